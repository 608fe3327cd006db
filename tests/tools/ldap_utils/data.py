"""The entries and certificates that both servers start with."""

import base64
import hashlib

SUFFIX = "dc=example,dc=com"
ADMIN_DN = f"cn=admin,{SUFFIX}"
PEOPLE, GROUPS, SERVICES, ACCOUNTS, LINKS = (
    f"ou={name},{SUFFIX}" for name in ("people", "groups", "services", "accounts", "links")
)
ADA, BOB, CYD, DAN, EVE, FAY, GUS = (
    f"uid={name},{PEOPLE}" for name in ("ada", "bob", "cyd", "dan", "eve", "fay", "gus")
)
LAPTOP = f"cn=laptop,{ADA}"
DISK = f"cn=disk,{LAPTOP}"
STAFF, BOARD, UNIQUE = (f"cn={name},{GROUPS}" for name in ("staff", "board", "unique"))
PROXY, SAM = f"uid=proxy,{SERVICES}", f"uid=sam,{ACCOUNTS}"
REMOTE = f"ou=remote,{LINKS}"
# These names have no entry.
NEW, NOBODY = f"cn=new,{PEOPLE}", f"uid=nobody,{PEOPLE}"

PASSWORD = "secret"
_SALT = b"salt"
_DIGEST = hashlib.sha1(PASSWORD.encode() + _SALT).digest()
# Binds with this hash cost next to nothing, even in a debug build.
SSHA = "{SSHA}" + base64.b64encode(_DIGEST + _SALT).decode()
_HASHED, _CLEAR = f"userPassword: {SSHA}", f"userPassword: {PASSWORD}"

# The subjects of the client certificates.
SUBJECTS = {
    "ada": "/O=Example/CN=ada",
    "by-mail": "/O=Mail/CN=bob@example.com",
    "proxy": "/O=Services/CN=proxy",
    "entry": "/DC=com/DC=example/OU=people/UID=cyd",
    "unmapped": "/C=SE/O=Elsewhere/OU=Unit/CN=Some One",
    "odd": "/O=Elsewhere/CN=Berg, Åsa/emailAddress=asa@example.com",
    "two-values": "/O=Elsewhere/CN=one+UID=two",
    "no-entry": "/O=Example/CN=nobody",
    "no-match": "/O=Mail/CN=nobody@example.com",
    "two-matches": "/O=Mail/CN=shared@example.com",
    "wildcard": "/O=Mail/CN=bob@*",
}


def entry(dn: str, classes: str, *lines: str) -> str:
    """Returns the LDIF of an entry, including the value of its RDN."""
    rdn = dn.partition(",")[0].replace("=", ": ")
    kinds = [f"objectClass: {name}" for name in classes.split()]
    return "\n".join([f"dn: {dn}", *kinds, rdn, *lines]) + "\n\n"


def person(dn: str, name: str, number: int, *lines: str) -> str:
    posix = (f"uidNumber: {number}", f"gidNumber: {100 + number % 2}", "homeDirectory: /home")
    names = (f"cn: {name}", f"sn: {name.split()[-1]}")
    return entry(dn, "inetOrgPerson posixAccount", *names, *posix, *lines)


def account(name: str, *lines: str) -> str:
    return entry(f"uid={name},{ACCOUNTS}", "account simpleSecurityObject", *lines)


def governed(name: str, policy: str, *lines: str) -> str:
    subentry = f"pwdPolicySubentry: cn={policy},{ACCOUNTS}"
    return account(name, _CLEAR, subentry, *lines)


def policy(name: str, *lines: str) -> str:
    return entry(f"cn={name},{ACCOUNTS}", "device pwdPolicy", "pwdAttribute: 2.5.4.35", *lines)


# These grants have no effect unless a case sets a policy.
_TO_PEOPLE, _FROM_ALL = f"authzTo: dn.children:{PEOPLE}", f"authzFrom: dn.subtree:{SUFFIX}"
_LONG_AGO = "pwdChangedTime: 20200101000000Z"

ENTRIES = [
    entry(SUFFIX, "domain"),
    *(entry(dn, "organizationalUnit") for dn in (PEOPLE, GROUPS, SERVICES, ACCOUNTS, LINKS)),
    person(
        *(ADA, "Ada Lovelace", 1003, _HASHED, f"manager: {BOB}", f"secretary: {DAN}"),
        *("mail: ada@example.com", "mail: lovelace@example.org", "title: Engineer", "ou: Research"),
        *("description: public", "description: Secret plan", "description;lang-de: Geheim"),
        *("description;lang-en-gb: colour", f"seeAlso: {STAFF}", f"seeAlso: {CYD}"),
        *("telephoneNumber: +1 555 0100", _FROM_ALL),
    ),
    person(
        *(BOB, "Bob babbage", 20, _HASHED, f"manager: {CYD}", "mail: bob@example.com"),
        *("title: Manager", "ou: Research", "ou: Sales", "description: public", _FROM_ALL),
    ),
    person(CYD, "Cyd Curie", 100000, _HASHED, "title: Director", "ou: Board"),
    person(DAN, "Dan Dirac", 999, _HASHED, f"manager: {BOB}", "title: engineer", "ou: Sales"),
    person(EVE, "Eve Euler", 5, "mail: shared@example.com", "mail: a@example.com"),
    person(FAY, "Fay Zuse", 1004, "mail: shared@example.com", "mail: z@example.com"),
    person(GUS, "Gus de Morgan", 70, f"manager: {NOBODY}", "title: Analyst"),
    entry(LAPTOP, "device simpleSecurityObject", _HASHED, f"owner: {BOB}", "description: public"),
    entry(DISK, "device", "description: public"),
    entry(PROXY, "account simpleSecurityObject", _HASHED, _TO_PEOPLE),
    entry(REMOTE, "referral extensibleObject", "ref: ldap://ldap.invalid/ou=remote,dc=elsewhere"),
    # slapd needs passwords in clear text for SASL. Bindery hashes them as it loads them.
    account("sam", _CLEAR, _TO_PEOPLE),
    account("odd name", "userPassword:: " + base64.b64encode("pä ss,=".encode()).decode()),
    policy("lockout", "pwdLockout: TRUE", "pwdMaxFailure: 3"),
    policy("expiry", "pwdMaxAge: 86400"),
    policy("grace", "pwdMaxAge: 86400", "pwdGraceAuthNLimit: 3"),
    policy("decades", "pwdMaxAge: 2000000000"),
    policy("reset", "pwdMustChange: TRUE"),
    governed("usable", "lockout"),
    governed("locked", "lockout", "pwdAccountLockedTime: 000001010000Z"),
    governed("expired", "expiry", _LONG_AGO),
    governed("graced", "grace", _LONG_AGO),
    governed("expiring", "decades", _LONG_AGO),
    governed("reset", "reset", "pwdReset: TRUE"),
]

# slapd computes memberOf only for the groups that are added while it runs.
GROUP_ENTRIES = [
    entry(STAFF, "groupOfNames", f"member: {ADA}", f"member: {DAN}", f"owner: {BOB}"),
    entry(BOARD, "groupOfNames", f"member: {CYD}", f"member: {STAFF}", f"member: {PROXY}"),
    entry(UNIQUE, "groupOfUniqueNames", f"uniqueMember: {CYD}", f"uniqueMember: {PROXY}"),
]
