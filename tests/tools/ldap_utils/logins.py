"""SASL binds, and acting as someone else."""

import os

from .case import ADMIN, ANONYMOUS, AS_ADA, AS_BOB, LDAPI, LDAPS, LOGINS, MAPPINGS, PLAIN
from .case import STARTTLS, Cases, Setup, Step
from .case import encoded, modify, read, run, simple, whoami, write
from .data import ACCOUNTS, ADA, ADMIN_DN, BOARD, BOB, CYD, DAN, EVE, LAPTOP, NEW, NOBODY
from .data import PASSWORD, PEOPLE, PROXY, SAM, SERVICES, STAFF, SUBJECTS, SUFFIX, UNIQUE, entry

PROXIED = "2.16.840.1.113730.3.4.18"
AS_PROXY = simple(PROXY)
LOCAL = f"{LDAPI} -Q -Y EXTERNAL"
BINDING = "-o SASL_CBINDING=tls-endpoint"
# The options with which each mechanism takes a password.
MECHANISMS = {
    "PLAIN": f"{LDAPS} -Y PLAIN",
    "SCRAM-SHA-256": f"{PLAIN} -Y SCRAM-SHA-256",
    "SCRAM-SHA-256-PLUS": f"{LDAPS} {BINDING} -Y SCRAM-SHA-256-PLUS",
}
# Both "not authorized" and "no such user" are common here, and the comparison tells which.
ANY = None


def certified(name: str, over: str = LDAPS) -> str:
    return f"{over} -o TLS_CERT={{certs}}/{name}.pem -o TLS_KEY={{certs}}/{name}.key -Q -Y EXTERNAL"


def named(options: str, user: str = "sam", password: str = PASSWORD) -> str:
    return f"{options} -Q -N -U '{user}' -w '{password}'"


def acting_as(target: str, status: int | None = ANY, by: str = AS_PROXY) -> Step:
    return whoami(by, f"-e '!authzid={target}'", status)


def grant(*values: str, to: str = PROXY, name: str = "authzTo", status: int = 0) -> Step:
    return write(modify(to, f"replace {name}: {' | '.join(values)}"), "", status)


def external(case: Cases) -> None:
    case.begin("EXTERNAL")
    case("ldapi", whoami(LOCAL))
    case("ldapi, rights", read(ADA, "sn telephoneNumber", by=LOCAL))
    case("ldapi, write", write(modify(ADA, "add l: x"), "", 50, LOCAL))
    for name in SUBJECTS:
        case(f"certificate {name}", whoami(certified(name)))
    case("StartTLS", whoami(certified("ada", STARTTLS)))
    ada = certified("ada")
    case("rights", write(modify(ADA, "add l: x"), "-e postread=modifiersName", by=ada))
    case("rights without an entry", read(ADA, "sn telephoneNumber", by=certified("unmapped")))
    case("certificate of another CA", whoami(certified("forged"), "", ANY))
    case("no certificate", whoami(f"{LDAPS} -Q -Y EXTERNAL", "", ANY))
    case("simple bind with a certificate", whoami(ada.replace("-Q -Y EXTERNAL", "-x")))
    case("as oneself", whoami(ada, f"-X dn:{ADA}"), whoami(ada, "-X u:ada"))
    case("as another", whoami(ada, f"-X dn:{BOB}", 50))
    peer = rf"gidNumber={os.getgid()}\\+uidNumber={os.getuid()},cn=peercred,cn=external,cn=auth"
    for name, target in (("an entry", ADA), ("the administrator", ADMIN_DN)):
        case.setup = Setup(mappings=f'authz-regexp "{peer}" "{target}"{MAPPINGS}')
        case(f"ldapi mapped to {name}", whoami(LOCAL), read(ADA, "telephoneNumber", by=LOCAL))


def passwords(case: Cases) -> None:
    for mechanism, options in MECHANISMS.items():
        case.begin(mechanism)
        case("login", whoami(named(options)))
        case("rights", read(SAM, "userPassword", by=named(options)))
        case("name in capitals", whoami(named(options, "SAM")))
        case("odd name and password", whoami(named(options, "odd name", "pä ss,=")))
        case("wrong password", whoami(named(options, password="wrong"), "", 49))
        case("unknown user", whoami(named(options, "nobody"), "", 49))
        case("wildcard as a name", whoami(named(options, "sa*")))
        case("entry without a password", whoami(named(options, "eve"), "", 49))
        case("SSHA password", whoami(named(options, "ada"), "", 49))
        case("locked account", whoami(named(options, "locked"), "", ANY))
        case("expired password", whoami(named(options, "expired"), "", ANY))
        case("as oneself", whoami(named(options), "-X u:sam"))
        case("as another", whoami(named(options), "-X u:ada", 50))
        new = entry(NEW, "person uidObject", "sn: New", "uid: new", "userPassword: first-one")
        case(
            "changed password",
            write(new + modify(NEW, "replace userPassword: second-one")),
            whoami(named(options, "new", "first-one"), "", 49),
            whoami(named(options, "new", "second-one")),
        )
        twin = entry(NEW, "person uidObject", "sn: New", "uid: sam", f"userPassword: {PASSWORD}")
        case("ambiguous name", write(twin), whoami(named(options), "", 49))

    case.begin("SASL")
    case("PLAIN after StartTLS", whoami(named(f"{STARTTLS} -Y PLAIN")))
    case("PLAIN over ldapi", whoami(named(f"{LDAPI} -Y PLAIN")))
    case("PLAIN without TLS", whoami(named(f"{PLAIN} -O none -Y PLAIN"), "", ANY))
    case("SCRAM over TLS", whoami(named(f"{LDAPS} -Y SCRAM-SHA-256")))
    case("SCRAM over ldapi", whoami(named(f"{LDAPI} -Y SCRAM-SHA-256")))
    case("SCRAM-PLUS after StartTLS", whoami(named(f"{STARTTLS} {BINDING} -Y SCRAM-SHA-256-PLUS")))
    case("SCRAM although binding is possible", whoami(named(f"{LDAPS} {BINDING} -Y SCRAM-SHA-256")))
    case("the client's choice", whoami(named(LDAPS)))
    case("the client's choice with binding", whoami(named(f"{LDAPS} {BINDING}")))
    case("mechanism not on offer", whoami(named(f"{LDAPS} -Y SCRAM-SHA-1")))
    case("ANONYMOUS not on offer", whoami(f"{PLAIN} -Q -O none -Y ANONYMOUS -U x -w x", "", ANY))
    ada = certified("ada").replace("-Q -Y EXTERNAL", "")
    for name, over in {"ldap": PLAIN, "ldaps": LDAPS, "ldapi": LDAPI, "a certificate": ada}.items():
        case(f"mechanisms with {name}", read("", "supportedSASLMechanisms", by=f"{over} -x"))
    exact = f'authz-regexp "^uid=([^,]+),cn=plain,cn=auth$" "uid=$1,{ACCOUNTS}"'
    case.setup = Setup(mappings=exact)
    case("mapping for this mechanism", whoami(named(MECHANISMS["PLAIN"])))
    case("mapping for another mechanism", whoami(named(MECHANISMS["SCRAM-SHA-256"]), "", 49))
    for name, hidden in {"password": "userPassword", "name": "uid"}.items():
        case.setup = Setup(f"access to attrs={hidden} by * none\naccess to * by * read")
        for mechanism in ("PLAIN", "SCRAM-SHA-256"):
            client = named(MECHANISMS[mechanism])
            case(f"{mechanism} without auth on the {name}", whoami(client, "", 49))

    case.begin("ANONYMOUS", Setup(mechanisms="ANONYMOUS EXTERNAL"))
    anonymous = f"{PLAIN} -Q -O none -Y ANONYMOUS -U x -w x"
    case("login", whoami(anonymous))
    case("rights", read(ADA, "sn", 50, anonymous))
    case("PLAIN not on offer", whoami(named(MECHANISMS["PLAIN"])))


def identity_control(case: Cases) -> None:
    case.begin("bauthzid")
    case("user", whoami(AS_ADA, "-e bauthzid"))
    case("critical", whoami(AS_ADA, "-e !bauthzid", ANY))
    case("anonymous", whoami(ANONYMOUS, "-e bauthzid"))
    case("wrong password", whoami(simple(ADA, password="wrong"), "-e bauthzid", 49))
    case("SASL", whoami(certified("ada"), "-e bauthzid"))


def proxying(case: Cases) -> None:
    as_ada = f"-e !authzid=dn:{ADA}"
    case.begin("authzid")
    case("policy none", acting_as(f"dn:{ADA}", 1))
    case("policy none, administrator", acting_as(f"dn:{ADA}", ANY, ADMIN))
    case("policy none, oneself", acting_as(f"dn:{PROXY}"))

    case.begin("authzid", Setup(policy="to"))
    case("not granted", acting_as(f"dn:{SAM}", 1), read(ADA, as_ada, 123, AS_BOB))
    case("administrator", acting_as(f"dn:{ADA}", 0, ADMIN), read(BOB, f"{as_ada} userPassword"))
    case("oneself", acting_as(f"dn:{PROXY}", 0))
    case("anonymous client", acting_as(f"dn:{ADA}", 1, ANONYMOUS))
    for name, target in {
        "user name": "u:ada",
        "unknown user name": "u:nobody",
        "DN in capitals": f"dn:{ADA.upper()}",
        "missing entry": f"dn:{NOBODY}",
        "anonymous": "",
        "empty DN": "dn:",
        "invalid DN": "dn:nonsense",
        "no prefix": ADA,
    }.items():
        case(name, acting_as(target))
    case("search", read(ADA, f"{as_ada} telephoneNumber", by=AS_PROXY))
    compare = f"{as_ada} {ADA} 'telephoneNumber:+1 555 0100'"
    case("compare", run("ldapcompare", compare, 6, AS_PROXY))
    change = modify(ADA, "add l: x")
    case("modify", write(change, f"{as_ada} -e postread=modifiersName", by=AS_PROXY))
    case("refused modify", write(modify(BOB, "add l: x"), as_ada, 50, AS_PROXY))
    add, as_bob = entry(NEW, "person", "sn: New"), f"-e !authzid=dn:{BOB}"
    case("add", write(add, as_bob, by=AS_PROXY), read(NEW, "creatorsName"))
    case("delete", run("ldapdelete", f"{as_bob} uid=fay,{PEOPLE}", by=AS_PROXY))
    case(
        "ldappasswd",
        run("ldappasswd", f"-e !authzid=dn:{DAN} -s another-one", by=AS_PROXY),
        *(whoami(simple(DAN, password="another-one")), whoami(AS_PROXY)),
    )
    value = encoded(f"dn:{ADA}".encode().hex())
    case("not critical", whoami(AS_PROXY, f"-e {PROXIED}={value}", ANY))
    case("no value", whoami(AS_PROXY, f"-e !{PROXIED}", 1))
    case("as the administrator", grant("dn.regex:.*"), acting_as(f"dn:{ADMIN_DN}"))
    case("as a locked account", grant("dn.regex:.*"), acting_as(f"dn:uid=locked,{ACCOUNTS}"))
    clients = {name: named(options) for name, options in MECHANISMS.items()}
    for name, client in {**clients, "EXTERNAL": certified("proxy")}.items():
        case(
            f"-X with {name}",
            whoami(client, f"-X dn:{ADA}"),
            *(whoami(client, "-X u:usable", 50), read(ADA, "-X u:ada telephoneNumber", by=client)),
        )
    case("-X and the control", whoami(certified("proxy"), f"-X u:bob {as_ada}", ANY))

    hidden = f"{LOGINS}\naccess to attrs=authzTo by * none\naccess to * by * read"
    case.setup = Setup(hidden, policy="to")
    case("no auth on authzTo", acting_as(f"dn:{ADA}", 1))


def value_forms(case: Cases) -> None:
    def forms(dn: str, parent: str, uid: str, group: str) -> dict[str, str]:
        return {
            "bare DN": dn,
            "dn": f"dn:{dn.upper()}",
            "dn.exact": f"dn.exact:{dn}",
            "dn.onelevel": f"dn.onelevel:{parent}",
            "dn.children": f"dn.children:{dn}",
            "dn.subtree": f"dn.subtree:{dn}",
            "dn.regex": f"dn.regex:^uid={uid[0]}[^,]*,ou=",
            "star": "*",
            "dn with a star": "dn:*",
            "user": f"u:{uid}",
            "user with a mechanism": f"u.PLAIN:{uid}",
            "group": f"group:{group}",
            "group with a class": f"group/groupOfNames:{group}",
            "group with an attribute": f"group/groupOfUniqueNames/uniqueMember:{UNIQUE}",
            "URL": f"ldap:///{SUFFIX}??sub?(|(uid={uid})(sn=Curie))",
            "URL of one level": f"ldap:///{parent}??one?(objectClass=*)",
            "URL of a base": f"ldap:///{dn}??base?(objectClass=*)",
            "numbered, as slapcat writes it": f"{{0}}dn:{dn}",
            "several values": f"dn:{NOBODY} | dn:{dn}",
        }

    case.begin("authzTo", Setup(policy="to"))
    for name, value in forms(ADA, PEOPLE, "ada", STAFF).items():
        case(name, grant(value), *(acting_as(f"dn:{dn}") for dn in (ADA, CYD, LAPTOP)))
    case("URL without a filter", grant(f"ldap:///{ADA}"))
    case("reading it back", grant(f"dn:{ADA}"), read(PROXY, "authzTo"))
    for name, value in {
        "invalid DN": "dn:nonsense",
        "unknown style": f"dn.nothing:{ADA}",
        "URL with a host": f"ldap://ldap.invalid/{PEOPLE}??sub?(uid=ada)",
        "URL with a bad filter": f"ldap:///{PEOPLE}??sub?(uid=",
    }.items():
        case(name, grant(value, status=21))

    case.begin("authzFrom", Setup(policy="from"))
    for name, value in forms(PROXY, SERVICES, "proxy", BOARD).items():
        tries = (acting_as(f"dn:{BOB}", ANY, client) for client in (AS_PROXY, AS_ADA))
        case(name, grant(value, to=BOB, name="authzFrom"), *tries)

    grants = write(
        modify(PROXY, f"replace authzTo: dn:{CYD} | dn:{BOB}")
        + modify(DAN, f"add authzFrom: dn:{PROXY}")
    )
    for policy in ("from", "to", "any", "all"):
        case.begin("authz-policy", Setup(policy=policy))
        case(policy, grants, *(acting_as(f"dn:{dn}") for dn in (CYD, BOB, DAN, EVE)))


def collect(case: Cases) -> None:
    for topic in (identity_control, external, passwords, proxying, value_forms):
        topic(case)
