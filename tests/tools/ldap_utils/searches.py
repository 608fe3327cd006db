"""Searches with controls, referrals and deep filters."""

from .case import ANONYMOUS, AS_ADA, AS_BOB, LOGINS, Cases, Setup, Step
from .case import delete, encoded, modify, read, rename, run, search, write
from .data import ACCOUNTS, ADA, BOARD, BOB, GROUPS, GUS, LINKS, NOBODY, PEOPLE, REMOTE, STAFF
from .data import SUFFIX, entry

SORT, WINDOW = "1.2.840.113556.1.4.473", "2.16.840.1.113730.3.4.9"
VALUES, DEREF = "1.2.826.0.1.3344810.2.3", "1.3.6.1.4.1.4203.666.5.16"
USABILITY = "1.3.6.1.4.1.42.2.27.9.5.8"
BY_NAME = "sn:caseIgnoreOrderingMatch"
EVERYONE = f"-b {PEOPLE} -s one (objectClass=person)"


def listing(options: str, status: int | None = 0, by: str = AS_BOB, feed: str = "") -> Step:
    return search(f"{options} {EVERYONE} sn uidNumber", status, by, feed, ordered=True)


def malformed(case: Cases, oid: str, *others: str) -> None:
    """Adds cases for a control without a value, and with values that are not what it needs."""
    values = {"no value": "", "empty value": "=:", "garbage": f"=::{encoded('ffff01')}"}
    values["truncated value"] = f"=::{encoded('30100401')}"
    values["empty sequence"] = f"=::{encoded('3000')}"
    for name, value in values.items():
        case(name, read(ADA, f"{' '.join(others)} -E !{oid}{value} 1.1", None))


def sorting(case: Cases) -> None:
    case.begin("sss")
    for name, keys in {
        "numbers": "uidNumber",
        "numbers, reversed": "-uidNumber",
        "named rule": BY_NAME,
        "named rule, reversed": f"-{BY_NAME}",
        "rule by OID": "sn:2.5.13.3",
        "attribute by OID": "1.3.6.1.1.1.1.0",
        "alias": "surname:2.5.13.3",
        "exact rule": "sn:caseExactOrderingMatch",
        "two keys": "gidNumber/-uidNumber",
        "absent values": "title:2.5.13.3/uidNumber",
        "absent values, reversed": "-title:2.5.13.3/uidNumber",
        "several values": "ou:2.5.13.3/uidNumber",
        "several values, reversed": "-ou:2.5.13.3/uidNumber",
        "attribute that nobody has": "shadowMax:integerOrderingMatch/uidNumber",
    }.items():
        case(name, listing(f"-E !sss={keys}"))
    case("not critical", listing("-E sss=-uidNumber"))
    case("no ordering rule", listing("-E !sss=sn", 18))
    case("no rule at all", listing("-E !sss=jpegPhoto", 18))
    case("unknown attribute", listing("-E !sss=nothing", 16))
    case("unknown rule", listing("-E !sss=sn:nothingMatch", 18))
    case("unknown attribute, not critical", search(f"-E sss=nothing {EVERYONE} 1.1", 16))
    case("unknown rule, not critical", search(f"-E sss=sn:nothingMatch {EVERYONE} 1.1", 18))
    case("size limit", listing("-E !sss=-uidNumber -z 3", 4))
    case("no entries", search(f"-E !sss=uidNumber -b {PEOPLE} (uid=nobody)"))
    case("base scope", read(ADA, "-E !sss=uidNumber uid"))
    case("missing base", search(f"-E !sss=uidNumber -b {NOBODY}", 32))
    case("key not requested", search(f"-E !sss=uidNumber {EVERYONE} 1.1", ordered=True))
    case("types only", listing("-A -E !sss=uidNumber"))
    case("references", search(f"-E !sss=ou:2.5.13.3 -b {LINKS} (objectClass=*) ou"))
    case("anonymous", listing("-E !sss=uidNumber", 50, ANONYMOUS))
    key = encoded("30063004 0402636e")
    case("critical on a compare", run("ldapcompare", f"-e !{SORT}={key} {ADA} uid:ada", 12))
    case("ignored on a compare", run("ldapcompare", f"-e {SORT}={key} {ADA} uid:ada", 6))
    malformed(case, SORT)
    case.setup = Setup(f"{LOGINS}\naccess to attrs=uidNumber by * none\naccess to * by * read")
    case("hidden key", listing(f"-E !sss=uidNumber/{BY_NAME}"))

    case.begin("sss with pr")
    for size in (1, 3, 7, 100):
        case(f"pages of {size}", listing(f"-E !sss=-uidNumber -E !pr={size}/noprompt"))
    case("two keys", listing(f"-E !sss=gidNumber/{BY_NAME} -E pr=2/noprompt"))
    case("changing page size", listing("-E !sss=uidNumber -E pr=1/prompt", feed="4\n1\n9\n"))
    case("no entries", search(f"-E !sss=uidNumber -E pr=2/noprompt -b {PEOPLE} (uid=nobody)"))
    case("size limit", listing("-E !sss=uidNumber -E pr=2/noprompt -z 5", 4))

    case.begin("pr", Setup(limits="limits users size=4"))
    for size, name in ((3, "within a page"), (2, "at the end of a page")):
        case(f"size limit {name}", search(f"-E pr={size}/noprompt {EVERYONE} 1.1", 4, AS_BOB))


def windows(case: Cases) -> None:
    def window(first: str, *later: str, keys: str = "uidNumber", status: int | None = 1) -> Step:
        # ldapsearch asks for windows until it cannot parse one, and then exits with 1.
        feed = "".join(f"{each}\n" for each in (*later, "end"))
        return listing(f"-E !sss={keys} -E !vlv={first}", status, feed=feed)

    case.begin("vlv")
    for name, wanted in {
        "first": "0/2/1/0",
        "middle": "1/1/4/0",
        "last": "2/2/7/0",
        "only the target": "0/0/3/0",
        "wider than the list": "50/50/3/0",
        "right count": "1/1/3/7",
        "scaled offset": "0/1/50/100",
        "scaled first": "0/1/1/100",
        "scaled last": "1/0/100/100",
        "value": "1/1:999",
        "value between two": "1/1:100",
        "value before all": "1/1:1",
        "value after all": "2/1:999999",
    }.items():
        case(name, window(wanted))
    case("value, reversed", window("1/1:100", keys="-uidNumber"))
    case("offset, reversed", window("1/1/2/0", keys="-uidNumber"))
    case("name", window("1/2:D", keys=BY_NAME))
    case("two keys", window("1/1:101", keys="gidNumber/uidNumber"))
    case("scrolling", window("0/1/1/0", "0/1/3/7", "1/0/7/7", "0/1:70"))
    case("offset 0", window("0/1/0/0", status=None))
    case("offset after the end", window("1/1/9/0", status=76))
    case("offset above the count", window("1/1/9/8", status=76))
    case("value of the wrong syntax", window("1/1:abc"))
    options = "-E !sss=uidNumber -E !vlv=0/1/1/0"
    case("no entries", search(f"{options} -b {PEOPLE} (uid=nobody)", 1, feed="end\n"))
    first = encoded("300e 020100 020101 a006 020101 020100")
    case("without sss", search(f"-E !{WINDOW}=::{first} {EVERYONE} 1.1", None))
    case("with pr", listing(f"-E !sss=uidNumber -E !{WINDOW}=::{first} -E !pr=2/noprompt", 53))
    malformed(case, WINDOW, "-E !sss=uidNumber")


def matched_values(case: Cases) -> None:
    case.begin("mv")
    for name, items in {
        "equality": "(mail=ADA@example.com)",
        "substring": "(mail=*.org)",
        "presence": "(mail=*)",
        "two items": "((mail=ada*)(sn=lovelace))",
        "two items for one attribute": "((mail=ada*)(mail=*.org))",
        "no match": "(mail=nobody@example.com)",
        "at least": "(uidNumber>=1000)",
        "at most": "(uidNumber<=1000)",
        "approximate": "(sn~=Lovelace)",
        "extensible": "(description:caseExactMatch:=Secret plan)",
        "extensible, no match": "(description:caseExactMatch:=secret plan)",
        "supertype": "(name=Lovelace)",
        "subtypes with options": "(description=*e*)",
        "option": "(description;lang-de=*)",
        "DN": f"(seeAlso={STAFF.upper()})",
        "object class": "(objectClass=posixAccount)",
        "unknown attribute": "((nothing=x)(sn=*))",
        "wrong syntax": "((uidNumber=x)(sn=*))",
    }.items():
        case(name, read(ADA, f"-E '!mv={items}'", by=AS_BOB))
    case("operational", read(ADA, f"-E !mv=(memberOf={STAFF}) memberOf entryUUID"))
    case("members", search(f"-E !mv=(member={ADA}) -b {GROUPS} (member=*) member"))
    case("types only", read(ADA, "-A -E !mv=(mail=ada*) mail sn"))
    case("hidden attribute", read(ADA, "-E !mv=(telephoneNumber=*)", by=AS_BOB))
    case("with sss and pr", listing("-E !mv=(sn=*e) -E !sss=uidNumber -E pr=4/noprompt"))
    malformed(case, VALUES)


def dereferencing(case: Cases) -> None:
    case.begin("deref")
    case("members", read(STAFF, "-E !deref=member:uid,mail member"))
    case("not critical", read(STAFF, "-E deref=member:uid 1.1"))
    case("two attributes", read(STAFF, "-E '!deref=member:uid;owner:cn,title' cn"))
    case("all groups", search(f"-E !deref=member:objectClass,cn -b {GROUPS} (cn=*) cn"))
    case("memberOf", read(ADA, "-E !deref=memberOf:cn,owner 1.1"))
    case("operational values", read(STAFF, "-E !deref=member:memberOf,entryUUID 1.1"))
    case("absent values", read(BOARD, "-E !deref=member:mail 1.1"))
    case("values with options", read(STAFF, "-E !deref=member:description 1.1"))
    case("no links", read(BOB, "-E !deref=seeAlso:cn 1.1"))
    case("dangling link", read(GUS, "-E !deref=manager:cn manager"))
    case("hidden values", read(STAFF, "-E !deref=member:telephoneNumber,uid 1.1", by=AS_BOB))
    case("own values", read(STAFF, "-E !deref=member:telephoneNumber,uid 1.1", by=AS_ADA))
    case("passwords", read(STAFF, "-E !deref=member:userPassword,uid 1.1", by=AS_BOB))
    case("with pr", search(f"-E !deref=manager:uid -E pr=2/noprompt -b {PEOPLE} (uid=ada) 1.1"))
    case("with sss", listing("-E !deref=secretary:uid -E !sss=uidNumber"))
    case("not a DN", read(STAFF, "-E !deref=cn:uid 1.1", 2))
    case("not a DN, not critical", read(STAFF, "-E deref=cn:uid 1.1"))
    case("unknown link", read(STAFF, "-E !deref=nothing:uid 1.1", 2))
    case("unknown attribute", read(STAFF, "-E !deref=member:nothing 1.1", 2))
    case("same link twice", read(STAFF, "-E '!deref=member:uid;member:cn' 1.1", 2))
    malformed(case, DEREF)
    for name, hidden in {
        "hidden link": "attrs=member",
        "hidden link value": f'attrs=member val="{ADA}"',
        "hidden target": f'dn.base="{ADA}"',
        "hidden target entry": f'dn.base="{ADA}" attrs=entry',
    }.items():
        case.setup = Setup(f"{LOGINS}\naccess to {hidden} by * none\naccess to * by * read")
        case(name, read(STAFF, "-E !deref=member:uid cn", by=AS_BOB))


def usability(case: Cases) -> None:
    case.begin("accountUsability")
    for name in ("usable", "locked", "expired", "graced", "expiring", "reset"):
        case(name, read(f"uid={name},{ACCOUNTS}", "-E accountUsability 1.1"))
    case("no policy", read(ADA, "-E accountUsability 1.1"))
    case("no account", read(STAFF, "-E accountUsability 1.1"))
    case("critical", read(f"uid=usable,{ACCOUNTS}", "-E !accountUsability 1.1"))
    case("by a user", read(f"uid=locked,{ACCOUNTS}", "-E accountUsability 1.1", by=AS_ADA))
    case("with a value", read(ADA, f"-E !{USABILITY}=:x 1.1", 2))


def referrals(case: Cases) -> None:
    case.begin("manageDSAit")
    for name, option, status in (("without", "", 10), ("with", "-M", 0), ("critical", "-MM", 0)):
        case(f"{name}, read", read(REMOTE, f"{option} * ref", status))
        case(f"{name}, search", search(f"{option} -b {LINKS} (objectClass=*) ou"))
        case(f"{name}, below", read(f"cn=x,{REMOTE}", option, 10))
        case(f"{name}, compare", run("ldapcompare", f"{option} {REMOTE} ou:remote", status or 6))
        case(f"{name}, modify", write(modify(REMOTE, "add description: x"), option, status))
        case(f"{name}, rename", write(rename(REMOTE, "ou=far"), option, status))
        case(f"{name}, delete", write(delete(REMOTE), option, status))
    referral = entry(f"ou=far,{LINKS}", "referral extensibleObject", "ref: ldap://ldap.invalid/")
    case("add", write(referral, "-M"))
    case.begin("domainScope")
    search_options = "1.2.840.113556.1.4.1340=::"
    for name, option in {
        "alone": "-E !domainScope",
        "with manageDSAit": "-E !domainScope -M",
        "as a search option": f"-E !{search_options}{encoded('3003020101')}",
        "beside an unknown option": f"-E {search_options}{encoded('3003020103')}",
    }.items():
        case(name, search(f"{option} -b {LINKS} (objectClass=*) ou"))


def deep_filters(case: Cases) -> None:
    def nested(operators: str, depth: int) -> str:
        opening = "".join(f"({operators[level % len(operators)]}" for level in range(depth))
        return f"{opening}(uid=ada){')' * depth}"

    case.begin("filter")
    for operators in ("&", "|", "!", "&|!!"):
        case(f"1,000 levels of {operators}", search(f"-b {PEOPLE} {nested(operators, 1000)} 1.1"))
    case("999 levels of !", search(f"-b {PEOPLE} {nested('!', 999)} 1.1"))
    comb = "".join(f"(|(uid=x{level})" for level in range(1000)) + "(uid=bob)" + ")" * 1000
    case("1,000 levels with a term each", search(f"-b {PEOPLE} {comb} 1.1", by=AS_ADA))
    case("1,001 levels", search(f"-b {PEOPLE} {nested('&', 1001)} 1.1", 2))
    case("5,000 levels", search(f"-b {PEOPLE} {nested('&', 5000)} 1.1", 2))
    wide = "".join(f"(uid=x{number})" for number in range(8000))
    case("8,000 terms", search(f"-b {SUFFIX} (|{wide}(uid=ada)) 1.1", by=AS_ADA))
    assertion = f"-e !assert={nested('&|', 1000)}"
    case("1,000 levels in an assertion", write(modify(ADA, "add l: here"), assertion))


def collect(case: Cases) -> None:
    for topic in (sorting, windows, matched_values, usability, referrals, deep_filters):
        topic(case)
    dereferencing(case)
