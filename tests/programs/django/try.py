"""django-auth-ldap: logins, groups of each type, flags and mirrored groups. Arguments: LDAP URL, CA file or ''."""
import sys
from typing import Any

import django
import ldap
from django.conf import settings
from django_auth_ldap.config import (GroupOfNamesType, GroupOfUniqueNamesType, LDAPSearch, LDAPSearchUnion,
                                     MemberDNGroupType, NestedGroupOfNamesType, PosixGroupType)

url, ca = sys.argv[1:3]
base = "dc=example,dc=com"
groups = "ou=groups," + base
settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes"],
    AUTHENTICATION_BACKENDS=["django_auth_ldap.backend.LDAPBackend"],
    AUTH_LDAP_SERVER_URI=url,
    AUTH_LDAP_START_TLS=bool(ca),
    AUTH_LDAP_CONNECTION_OPTIONS={ldap.OPT_X_TLS_CACERTFILE: ca, ldap.OPT_X_TLS_NEWCTX: 0} if ca else {},
    AUTH_LDAP_BIND_DN="cn=reader,ou=services," + base,
    AUTH_LDAP_BIND_PASSWORD="readerpw",
    AUTH_LDAP_USER_SEARCH=LDAPSearch("ou=people," + base, ldap.SCOPE_SUBTREE, "(uid=%(user)s)"),
    AUTH_LDAP_USER_ATTR_MAP={"first_name": "givenName", "last_name": "sn", "email": "mail"},
    AUTH_LDAP_MIRROR_GROUPS=True,
)
django.setup()
from django.core.management import call_command  # noqa: E402
call_command("migrate", verbosity=0)
from django.contrib.auth import authenticate  # noqa: E402

failed = False


def expect(what: str, wanted: object, got: object) -> None:
    global failed
    if wanted == got:
        print("ok   ", what)
    else:
        print(f"FAIL  {what}: wanted {wanted!r}, got {got!r}")
        failed = True


def login(name: str, password: str, **changed: object) -> Any:
    for key, value in changed.items():
        setattr(settings, "AUTH_LDAP_" + key, value)
    return authenticate(username=name, password=password)


kinds = {
    "groupOfNames": (GroupOfNamesType(), "staff", ["staff"]),
    "groupOfUniqueNames": (GroupOfUniqueNamesType(), "unique", ["unique"]),
    "posixGroup": (PosixGroupType(), "unix", ["unix"]),
    "groupOfNames in groups": (NestedGroupOfNamesType(), "all", ["all", "staff"]),
    "member of any class": (MemberDNGroupType("member"), "staff", ["staff", "urls"]),
}
for what, (kind, group, names) in kinds.items():
    dn = f"cn={group},{groups}"
    cls = what.split()[0] if what.startswith(("group", "posix")) else "*"
    user = login("ada", "adapw", GROUP_TYPE=kind, GROUP_SEARCH=LDAPSearch(groups, ldap.SCOPE_SUBTREE, f"(objectClass={cls})"),
                 REQUIRE_GROUP=dn, USER_FLAGS_BY_GROUP={"is_staff": dn, "is_superuser": "cn=nobody," + groups})
    expect(what + ": login, attributes, flags", ("Ada", "ada@example.com", True, False),
           user and (user.first_name, user.email, user.is_staff, user.is_superuser))
    expect(what + ": names", names, user and sorted(g.name for g in user.groups.all()))
expect("not in the group", None, login("ben", "benpw"))
expect("not ASCII", True, login("jörg", "joergpw") is not None)
expect("wrong password", None, login("ada", "wrong", REQUIRE_GROUP=None))
expect("no password", None, login("ada", ""))
expect("odd name", None, login("*)(uid=ada", "adapw"))
expect("DN by template", True, login("ada", "adapw", USER_DN_TEMPLATE="uid=%(user)s,ou=people," + base) is not None)
expect("searches as the user", True, login("ada", "adapw", BIND_AS_AUTHENTICATING_USER=True) is not None)
expect("two searches", True, login("ada", "adapw", USER_DN_TEMPLATE=None, USER_SEARCH=LDAPSearchUnion(
    LDAPSearch("ou=services," + base, ldap.SCOPE_SUBTREE, "(uid=%(user)s)"),
    LDAPSearch("ou=people," + base, ldap.SCOPE_ONELEVEL, "(uid=%(user)s)"))) is not None)
sys.exit(failed)
