"""A table of access rules. Each is tried with reads, filters, compares and writes."""

from dataclasses import dataclass

from .case import ANONYMOUS, AS_ADA, AS_BOB, LDAPI, LDAPS, LOGINS, STARTTLS, Cases, Setup, Step
from .case import modify, rename, run, search, simple, write
from .data import ADA, BOARD, BOB, CYD, DAN, DISK, EVE, FAY, GROUPS, GUS, LAPTOP, NEW, PEOPLE
from .data import PROXY, SERVICES, STAFF, SUFFIX, UNIQUE, entry

CLIENTS = {
    "anonymous": ANONYMOUS,
    "ada": AS_ADA,
    "bob": AS_BOB,
    "cyd": simple(CYD),
    "dan": simple(DAN),
    "laptop": simple(LAPTOP),
    "ldaps": simple(ADA, LDAPS),
    "starttls": simple(ADA, STARTTLS),
    "ldapi": simple(ADA, LDAPI),
    "proxy-as-ada": f"{simple(PROXY)} -e !authzid=dn:{ADA}",
    "bob-as-ada": f"{AS_BOB} -e !authzid=dn:{ADA}",
    "ada-as-bob": f"{AS_ADA} -e !authzid=dn:{BOB}",
}


@dataclass(frozen=True)
class Probe:
    """The requests that show what a rule allows. Each write stands alone."""

    attributes: str
    filters: list[str]
    compares: list[str]
    writes: list[str]

    def steps(self, client: str) -> list[Step]:
        filters = "".join(f"{each}\n" for each in self.filters)
        return [
            search(f"-c -f - -b {SUFFIX} (%s) {self.attributes}", None, client, filters),
            *(run("ldapcompare", each, None, client) for each in self.compares),
            write("".join(self.writes), "-c", None, client),
        ]


_SUBJECTS = "|(uid=ada)(uid=bob)(uid=dan)(cn=laptop)(cn=disk)(cn=staff)"
DESCRIPTIONS = Probe(
    "description",
    [_SUBJECTS, "description=public"],
    [f"{ADA} description:public"],
    [modify(dn, "add description: new") for dn in (ADA, BOB, LAPTOP, STAFF)],
)
# For rules that treat all entries alike.
ONE_ENTRY = Probe(
    "description",
    ["uid=ada", "description=secret plan"],
    [f"{ADA} description:public"],
    [modify(ADA, "add description: new")],
)
_VALUE_WRITES = [
    modify(ADA, "add description: Secret two"),
    modify(ADA, "add description: harmless"),
    modify(ADA, "delete description: secret PLAN"),
    modify(BOB, "replace description: Secret plan"),
    modify(LAPTOP, "replace description: other"),
    modify(DISK, "delete description"),
]
VALUES = Probe(
    "description",
    [_SUBJECTS, "description=secret plan", "description=public"],
    [f"{ADA} 'description:secret plan'", f"{ADA} description:public"],
    _VALUE_WRITES,
)
PARTS_OF_VALUES = Probe("1.1", ["description=secret*", "description=*plan"], [], [])
LINKS = Probe(
    "seeAlso",
    ["uid=ada", f"seeAlso={STAFF}", f"seeAlso={CYD}"],
    [f"{ADA} seeAlso:{STAFF}", f"{ADA} seeAlso:{CYD}"],
    [modify(BOB, f"add seeAlso: {dn}") for dn in (GROUPS, BOARD, f"cn=x,{BOARD}", EVE)],
)
MEMBERS = Probe(
    "member uniqueMember",
    ["|(cn=staff)(cn=board)(cn=unique)", f"member={ADA}"],
    [f"{STAFF} member:{ADA}"],
    [
        *(modify(STAFF, f"add member: {dn}") for dn in (BOB, EVE)),
        modify(BOARD, f"add member: {ADA} | {FAY}"),
        modify(BOARD, f"add member: {ADA}"),
        modify(UNIQUE, f"add uniqueMember: {ADA}"),
        *(modify(STAFF, f"delete member: {dn}") for dn in (DAN, ADA)),
        modify(BOARD, f"replace member: {BOB}"),
    ],
)
OPTIONS = Probe(
    "description",
    ["uid=ada", "description;lang-de=geheim", "description;lang-en-gb=*", "description=public"],
    [f"{ADA} description;lang-de:geheim"],
    [modify(BOB, f"add description{tag}: new") for tag in ("", ";lang-de", ";lang-en-us")],
)


def table(
    case: Cases, probe: Probe, clients: str, rules: dict[str, str], policy: str = "none"
) -> None:
    """Adds a case for each rule and client. Whatever a rule does not cover is readable."""
    for name, rule in rules.items():
        case.setup = Setup(f"{LOGINS}\naccess to {rule}\naccess to * by * read", policy=policy)
        for client in clients.split():
            case(f"{name}, {client}", *probe.steps(CLIENTS[client]))


def who(*clauses: str) -> dict[str, str]:
    return {clause: f"attrs=description\n  by {clause} write" for clause in clauses}


def connections(case: Cases) -> None:
    case.begin("connection")
    addresses = who(
        "peername.ip=127.0.0.1",
        "peername.ip=127.0.0.0%255.0.0.0",
        "peername.regex=^IP=127[.]0[.]0[.]1:[0-9]+$",
        "peername.regex=^PATH=",
        "peername.path={socket}",
        "sockname=PATH={socket}",
        "sockurl={ldap}",
        "sockurl.regex=^ldapi://",
        "transport_ssf=71",
    )
    table(case, ONE_ENTRY, "ada ldapi", addresses)
    strangers = who(
        "peername.ip=192.0.2.0%255.255.255.0",
        "peername.ip=127.0.0.1{1}",
        "peername.ipv6=::1",
        "sockname=IP=127.0.0.1:{port}",
        "sasl_ssf=1",
    )
    table(case, ONE_ENTRY, "ada", strangers)
    table(case, ONE_ENTRY, "ada ldaps ldapi", who("ssf=71", "ssf=128", "tls_ssf=1"))
    table(case, ONE_ENTRY, "ldaps starttls", who("tls_ssf=128", "sockurl.regex=^ldaps://"))
    table(case, ONE_ENTRY, "ldaps", who("ssf=512", "transport_ssf=1"))
    table(case, ONE_ENTRY, "ada ldaps", who("self ssf=128"))
    table(case, ONE_ENTRY, "anonymous ada", who("users peername.ip=127.0.0.1"))


def values(case: Cases) -> None:
    case.begin("val")
    hidden = {
        "exact": 'attrs=description val="secret plan" by * none',
        "regex": 'attrs=description val.regex="^secret" by * none',
    }
    rest = "\naccess to attrs=description by users write"
    table(case, VALUES, "bob", {name: rule + rest for name, rule in hidden.items()})
    table(case, PARTS_OF_VALUES, "bob", {"substrings of a hidden value": hidden["exact"]})
    rules = {
        "matching rule": f'attrs=description val/caseExactMatch="Secret plan" by * none{rest}',
        "searchable only": f'attrs=description val.exact="secret plan" by * search{rest}',
        "only these writable": 'attrs=description val.regex="^secret" by users write',
    }
    table(case, VALUES, "bob", rules)
    rest = "\naccess to attrs=seeAlso by users write"
    styles = {"base": STAFF, "one": GROUPS, "subtree": GROUPS, "children": GROUPS}
    rules = {s: f'attrs=seeAlso val.{s}="{dn}" by * none{rest}' for s, dn in styles.items()}
    table(case, LINKS, "bob", rules)


def own_names(case: Cases) -> None:
    case.begin("self")
    rules = {
        "selfwrite": "attrs=member,uniqueMember by users selfwrite",
        "selfwrite, then read": "attrs=member by users selfwrite by * read",
        "selfadd": "attrs=member by users selfadd by * read",
        "dnattr": "attrs=member by dnattr=member write by * read",
        "dnattr with selfwrite": "attrs=member by dnattr=member selfwrite by * read",
        "dnattr of another attribute": "attrs=member by dnattr=owner selfwrite by * read",
    }
    table(case, MEMBERS, "ada bob", rules)
    case.begin("level")
    levels = who(*(f"self.level{{{level}}}" for level in (0, 1, -1, -2)))
    table(case, DESCRIPTIONS, "ada laptop", levels)
    table(case, ONE_ENTRY, "ada laptop", who(*(f'dn.level{{{n}}}="{SUFFIX}"' for n in (2, 3))))


def sets(case: Cases) -> None:
    case.begin("set")
    for clients, expressions in {
        "ada bob": [
            "this & user",
            "this/manager & user",
            "this/-1 & user",
            f"user & [{ADA}]",
            "user/title & [engineer]",
            "this/ou & user/ou",
            "(this/manager | this/owner) & user",
            f"([uid=] + user/uid + [,{PEOPLE}]) & this",
            f"[{STAFF}]/member & user",
        ],
        "ada cyd": [
            "this/manager* & user",
            "this/manager/manager & user",
            f"[{BOARD}]/member* & user",
        ],
        "ada": [
            "this/-* & user",
            "this/-2 & user",
            "user/-1 & this/-1",
            "user/title & [Engineer]",
            f"user/memberOf & [{STAFF}]",
            "this/owner | this/secretary",
            "this/manager | this/owner & user",
        ],
        "anonymous": ["user", "this/manager"],
    }.items():
        table(case, DESCRIPTIONS, clients, who(*(f'set="{each}"' for each in expressions)))
    owners = f'dn.regex="uid=([^,]+),{PEOPLE}$" attrs=description by set.expand='
    rules = {
        "expand to a DN": f'{owners}"[uid=$1,{PEOPLE}]/manager & user" write',
        "expand to a value": f'{owners}"user/uid & [$1]" write',
    }
    table(case, DESCRIPTIONS, "ada bob", rules)


def real_names(case: Cases) -> None:
    case.begin("real")
    rules = who(f'realdn.exact="{BOB}"', "realself", "realdnattr=manager")
    rules |= who(f'dn.exact="{ADA}" realdn.subtree="{SERVICES}"')
    table(case, DESCRIPTIONS, "bob proxy-as-ada bob-as-ada", rules, "from")
    table(case, ONE_ENTRY, "anonymous ada-as-bob", who("realusers", "realanonymous"), "from")


def options(case: Cases) -> None:
    case.begin("attrs")
    rest = "by * none\naccess to attrs=description by users write"
    names = ("description;lang-de", "description;lang-en-", "description;lang-")
    table(case, OPTIONS, "bob", {name: f"attrs={name} {rest}" for name in names})
    table(case, OPTIONS, "bob", {"only one language": "attrs=description;lang-de by users write"})
    case.setup = Setup(f"{LOGINS}\naccess to attrs={names[0]} by * none\naccess to * by * read")
    compare = run("ldapcompare", f"{ADA} description:public", 50, AS_BOB)
    case("compare beside a hidden option", compare)


def additions(case: Cases) -> None:
    rules = {
        "attribute": "attrs=description by * read",
        "value": "attrs=objectClass val=uidObject by * read",
        "RDN": "attrs=cn by * read",
        "add without delete": "attrs=description by * =ar",
        "filter": "filter=(description=x) attrs=sn by * read",
    }
    ldif = (
        entry(NEW, "person", "sn: New")
        + entry(f"cn=described,{PEOPLE}", "person", "sn: New", "description: x")
        + entry(f"cn=numbered,{PEOPLE}", "person uidObject", "sn: New", "uid: n")
    )
    for is_on in (False, True):
        case.begin(f"add_content_acl {'on' if is_on else 'off'}")
        for name, rule in rules.items():
            text = f"{LOGINS}\naccess to {rule}\naccess to * by users write"
            case.setup = Setup(text, add_content=is_on)
            case(name, write(ldif, "-c", None, AS_BOB))


def renames(case: Cases) -> None:
    case.begin("rename")
    needed = {
        "old parent": (f'dn.base="{PEOPLE}" attrs=children', "z"),
        "new parent": (f'dn.base="{SERVICES}" attrs=children', "a"),
        "entry": ("attrs=entry", "w"),
        "RDN": ("attrs=uid", "w"),
    }
    variants: dict[str, dict[str, str]] = {"least rights": {}}
    others = {"old parent": "aw", "new parent": "z", "entry": "az", "RDN": "az"}
    for part, choices in others.items():
        variants |= {f"{rights} on the {part}": {part: rights} for rights in choices}
    ldif = (
        rename(FAY, "uid=fay", SERVICES)
        + rename(EVE, "uid=eva")
        + rename(GUS, "uid=gustav", SERVICES, keep=True)
    )
    for name, changed in variants.items():
        rules = [
            f"access to {what} by users ={changed.get(part, rights)}rscxd"
            for part, (what, rights) in needed.items()
        ]
        case.setup = Setup("\n".join([LOGINS, *rules, "access to * by * read"]))
        case(name, write(ldif, "-c", None, AS_BOB))


def collect(case: Cases) -> None:
    for topic in (connections, values, own_names, sets, real_names, options, additions, renames):
        topic(case)
