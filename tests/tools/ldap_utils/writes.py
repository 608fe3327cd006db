"""Changes with controls, transactions, and other extended operations."""

from .case import ADMIN, ANONYMOUS, AS_ADA, AS_BOB, LOGINS, Cases, Setup, Step
from .case import delete, encoded, modify, read, rename, run, search, simple, whoami, write
from .data import ADA, BOB, CYD, DAN, DISK, EVE, FAY, GROUPS, LAPTOP, NEW, NOBODY, PEOPLE
from .data import SERVICES, STAFF, entry

PERMISSIVE, TREE_DELETE = "1.2.840.113556.1.4.1413", "1.2.840.113556.1.4.805"
PRE_READ, POST_READ, NO_OP = "1.3.6.1.1.13.1", "1.3.6.1.1.13.2", "1.3.6.1.4.1.4203.666.5.2"
RELAX, TRACKING = "1.3.6.1.4.1.4203.666.5.12", "1.3.6.1.4.1.21008.108.63.1"
START, SPECIFY, END = (f"1.3.6.1.1.21.{number}" for number in (1, 2, 3))
# The low byte of the result code 16654.
NO_OPERATION = 14

ADD = entry(NEW, "person", "sn: New")
RETITLE = modify(ADA, "replace title: Countess")
RENAME, DELETE = rename(EVE, "uid=eva"), delete(FAY)
CHANGES = {"add": ADD, "modify": RETITLE, "rename": RENAME, "delete": DELETE}


def read_controls(case: Cases) -> None:
    for control, impossible in (("preread", "add"), ("postread", "delete")):
        case.begin(control)
        for name, ldif in CHANGES.items():
            status = 12 if name == impossible else 0
            case(name, write(ldif, f"-e !{control}=uid,sn,title", status))
        case(f"{impossible}, not critical", write(CHANGES[impossible], f"-e {control}=sn"))
        for name, wanted in {
            "no list": "",
            "all": "=*",
            "none": "=1.1",
            "operational": "=modifiersName,modifyTimestamp,entryUUID,memberOf",
            "entryDN": "=entryDN,hasSubordinates",
            "supertype": "=name",
            "option": "=description;lang-de",
        }.items():
            case(name, write(RETITLE, f"-e '!{control}{wanted}'", by=AS_BOB))
        case("class", write(RETITLE, f"-e !{control}=@posixAccount", 17))
        case("unknown attribute", write(RETITLE, f"-e !{control}=nothing,sn", 17))
        case("unknown attribute, not critical", write(RETITLE, f"-e {control}=nothing,sn"))
        hidden = f"-e !{control}=telephoneNumber,userPassword,sn"
        case("hidden attributes", write(RETITLE, hidden, by=AS_BOB))
        case("own attributes", write(RETITLE, hidden, by=AS_ADA))
        case("failed change", write(modify(ADA, "delete l"), f"-e !{control}=sn", 16))
        case("refused change", write(modify(BOB, "add l: x"), f"-e !{control}=sn", 50, AS_ADA))
        case("ldapmodrdn", run("ldapmodrdn", f"-e !{control}=uid -r -s {SERVICES} {FAY} uid=f"))
        case("on a search", read(ADA, f"-e !{control}=sn 1.1", 12))
        case("on a compare", run("ldapcompare", f"-e {control}=sn {ADA} uid:ada", 6))
        oid = PRE_READ if control == "preread" else POST_READ
        case("no value", write(RETITLE, f"-e !{oid}", 2))
        case("garbage", write(RETITLE, f"-e !{oid}={encoded('ffff01')}", 2))
    case.begin("preread and postread")
    both = "-e preread=uidNumber,member -e postread=uidNumber,member"
    case("increment", write(modify(ADA, "increment uidNumber: 5"), both))
    case("members", write(modify(STAFF, f"add member: {EVE}", f"delete member: {ADA}"), both))
    case("ldapdelete", run("ldapdelete", f"-e !preread=* {FAY}"))
    blind = f"access to dn.base={ADA} by users =w\naccess to * by * read"
    case.setup = Setup(f"{LOGINS}\n{blind}")
    case("unreadable entry", write(RETITLE, "-e preread=sn -e postread=sn", by=AS_BOB))
    case("unreadable entry, critical", write(RETITLE, "-e !preread=sn", None, AS_BOB))


def assertions(case: Cases) -> None:
    case.begin("assert")
    for name, ldif in CHANGES.items():
        case(f"{name}, true", write(ldif, "-e !assert=(sn=*)"))
        case(f"{name}, false", write(ldif, "-e !assert=(sn=other)", 122))
    case("search", read(ADA, "-e assert=(uid=ada) 1.1"), read(ADA, "-e assert=(uid=b) 1.1", 122))
    case("compare", run("ldapcompare", f"-e assert=(uid=b) {ADA} uid:ada", 122))
    case("undefined", write(RETITLE, "-e assert=(nothing=x)", 122))
    case("hidden attribute", write(RETITLE, "-e assert=(telephoneNumber=*)", 122, AS_BOB))
    case("with postread", write(RETITLE, "-e assert=(title=engineer) -e postread=title"))


def no_op(case: Cases) -> None:
    case.begin("noop")
    for name, ldif in CHANGES.items():
        case(name, write(ldif, "-e !noop", NO_OPERATION))
    case("not critical", write(RETITLE, "-e noop", NO_OPERATION))
    case("existing entry", write(entry(ADA, "account"), "-e !noop", 68))
    case("schema violation", write(modify(ADA, "delete sn"), "-e !noop", 65))
    case("entry with children", run("ldapdelete", f"-e !noop {ADA}", 66))
    case("refused", write(modify(BOB, "add l: x"), "-e !noop", 50, AS_ADA))
    case("false assertion", write(RETITLE, "-e !noop -e assert=(sn=other)", 122))
    case("with postread", write(RETITLE, "-e !noop -e postread=title", NO_OPERATION))
    case("ldappasswd", run("ldappasswd", f"-e !noop -s other {CYD}", None), whoami(simple(CYD)))
    case("search", read(ADA, "-e !noop 1.1", None))
    case("with a value", write(RETITLE, f"-e !{NO_OP}={encoded('00')}", 2))


def permissive(case: Cases) -> None:
    case.begin("permissive")
    for name, change, strict, lenient in [
        ("add a present value", "add mail: ADA@example.com", 20, 0),
        ("add a present and a new value", "add mail: ada@example.com | new@example.com", 20, 0),
        ("add a value twice", "add l: x | x", 20, 20),
        ("add a second single value", "add uidNumber: 7", 19, 19),
        ("add the present single value", "add uidNumber: 1003", 20, 0),
        ("delete an absent value", "delete mail: other@example.com", 16, 16),
        ("delete an absent and a present value", "delete mail: x@y | ada@example.com", 16, 0),
        ("delete an absent attribute", "delete l", 16, 0),
        ("delete a value of an absent attribute", "delete l: x", 16, 0),
        ("delete a required attribute", "delete sn", 65, 65),
        ("increment an absent attribute", "increment shadowMax: 1", 16, 65),
    ]:
        ldif = modify(ADA, change)
        case(name, write(ldif, "", strict), write(ldif, f"-e !{PERMISSIVE}", lenient))
    members = modify(STAFF, f"add member: {ADA} | {EVE}", f"delete member: {FAY} | {DAN}")
    case("members", write(members, f"-e {PERMISSIVE}"), read(EVE, "memberOf"))
    case("refused", write(modify(BOB, "delete l"), f"-e {PERMISSIVE}", 50, AS_ADA))
    case("on an add", write(ADD, f"-e !{PERMISSIVE}", 12))
    case("with a value", write(RETITLE, f"-e !{PERMISSIVE}={encoded('00')}", 2))


def relax(case: Cases) -> None:
    time, uuid = "20010203040506Z", "00000000-1111-4222-8333-444444444444"
    values = {"createTimestamp": time, "modifyTimestamp": time, "entryUUID": uuid}
    values |= {"creatorsName": CYD, "modifiersName": CYD}

    def relaxed(ldif: str, status: int | None = 0, by: str = ADMIN) -> Step:
        return write(ldif, "-e !relax", status, by)

    case.begin("relax")
    for name, value in values.items():
        add = entry(NEW, "person", "sn: New", f"{name}: {value}")
        case(f"add with {name}", write(add, "", 19), relaxed(add), read(NEW, name))
        ldif = modify(NEW, f"replace {name}: {value}")
        case(f"modify {name}", write(ADD), write(ldif, "", 19), relaxed(ldif), read(NEW, name))
    for change in (f"entryDN: {NEW}", "hasSubordinates: TRUE", "subschemaSubentry: cn=x"):
        case(f"modify {change.split(':')[0]}", relaxed(modify(ADA, f"replace {change}"), 19))
    promotion = modify(NEW, "replace objectClass: inetOrgPerson")
    case(
        "structural class",
        *(write(ADD), write(promotion, "", 69), relaxed(promotion)),
        read(NEW, "structuralObjectClass"),
    )
    case("wrong syntax", relaxed(modify(ADA, "replace createTimestamp: yesterday"), 21))
    case("required attribute", relaxed(modify(ADA, "delete sn"), 65))
    changed = modify(NEW, f"replace pwdChangedTime: {time}")
    case("pwdChangedTime", write(ADD), relaxed(changed), read(NEW, "pwdChangedTime"))
    for name, ldif in CHANGES.items():
        case(f"ordinary {name}", relaxed(ldif))
    case("on a search", read(ADA, "-e !relax 1.1", 12))
    case("with a value", write(RETITLE, f"-e !{RELAX}={encoded('00')}", 2))
    backdate = modify(NEW, f"replace createTimestamp: {time}")
    old = entry(NEW, "person", "sn: New", f"createTimestamp: {time}")
    for level, status in (("write", 50), ("manage", 0)):
        case.setup = Setup(f"{LOGINS}\naccess to * by users {level}")
        case(f"modify with {level}", write(ADD), relaxed(backdate, status, AS_BOB))
        case(f"add with {level}", relaxed(old, None, AS_BOB))
        case(f"structural class with {level}", write(ADD), relaxed(promotion, None, AS_BOB))
        case(f"ordinary change with {level}", relaxed(RETITLE, None, AS_BOB))


def transactions(case: Cases) -> None:
    def commit(ldif: str, status: int | None = 0, by: str = ADMIN, options: str = "") -> Step:
        return write(ldif, f"-E !txn=commit {options}", status, by)

    case.begin("txn")
    everything = "".join(CHANGES.values())
    for name, ldif in CHANGES.items():
        case(name, commit(ldif))
    case("four changes", commit(everything))
    case("abort", write(everything, "-E !txn=abort"))
    case("empty", commit("", None))
    case("parent and child", commit(ADD + entry(f"cn=child,{NEW}", "device")))
    case("add and modify", commit(ADD + modify(NEW, "replace sn: Newer")))
    case("add and delete", commit(ADD + delete(NEW)))
    case("child and parent", commit(delete(DISK) + delete(LAPTOP), None))
    case("two increments", commit(modify(ADA, "increment uidNumber: 1") * 2))
    case("last change fails", commit(RETITLE + ADD + delete(NOBODY), 32))
    case("first change fails", commit(modify(ADA, "delete l") + ADD, 16))
    case("same entry twice", commit(ADD + ADD, 68))
    case("schema violation", commit(ADD + modify(ADA, "delete sn"), 65))
    case("unknown attribute", commit(ADD + modify(ADA, "add nothing: x"), 17))
    case("by a user", commit(RETITLE + modify(ADA, "add l: x"), by=AS_ADA))
    case("one change refused", commit(RETITLE + modify(BOB, "add l: x"), 50, AS_ADA))
    case("anonymous", commit(RETITLE, None, ANONYMOUS))
    case("permissive", commit(modify(ADA, "delete l") + RETITLE, options=f"-e {PERMISSIVE}"))
    case("false assertion", commit(RETITLE * 2, 122, options="-e assert=(title=engineer)"))
    case("postread", commit(RETITLE, None, options="-e !postread=title"))
    case("preread", commit(RETITLE, None, options="-e !preread=title"))
    case("start with a value", run("ldapexop", f"{START}:x", 1))
    case("end without a value", run("ldapexop", END, 1))
    case("end without a start", run("ldapexop", f"{END}::{encoded('3003 040178')}", 1))
    case("end with garbage", run("ldapexop", f"{END}::{encoded('ffff01')}", 1))
    case("change without a start", write(RETITLE, f"-e !{SPECIFY}={encoded('78')}", None))
    case("control without a value", write(RETITLE, f"-e !{SPECIFY}", 2))


def others(case: Cases) -> None:
    case.begin("sessiontracking")
    case("search", read(ADA, "-e sessiontracking uid"))
    case("modify", write(RETITLE, "-e sessiontracking=someone"))
    case("compare", run("ldapcompare", f"-e sessiontracking {ADA} uid:ada", 6))
    case("whoami", whoami(AS_ADA, "-e sessiontracking=someone"))
    case("ldappasswd", write(ADD), run("ldappasswd", f"-e sessiontracking -s other-one {NEW}"))
    tracking = encoded("300e 0400 0400 0405312e322e33 040178")
    case("by OID", read(ADA, f"-E {TRACKING}=::{tracking} 1.1"))
    case("critical", read(ADA, f"-E !{TRACKING}=::{tracking} 1.1", 2))
    case("no value", read(ADA, f"-E {TRACKING} 1.1", 2))
    case("garbage", read(ADA, f"-E {TRACKING}=::{encoded('ffff01')} 1.1", 2))

    case.begin("cancel")
    case("unknown operation", run("ldapexop", "cancel 99", 1))
    case("finished operation", run("ldapexop", "cancel 1", 1))
    case("anonymous", run("ldapexop", "cancel 99", 1, ANONYMOUS))
    case("no value", run("ldapexop", "1.3.6.1.1.8", 1))
    case("garbage", run("ldapexop", f"1.3.6.1.1.8::{encoded('ffff01')}", 1))
    case("negative number", run("ldapexop", f"1.3.6.1.1.8::{encoded('3003 0201ff')}", 1))
    # Only a search that never ends is sure to be running when the request to cancel it arrives.
    case.setup = Setup(overlays=("syncprov",))
    case("running search", search(f"-e !cancel -E !sync=rp -b {PEOPLE} (uid=nobody) 1.1", 255))

    case.begin("tree delete")
    case("subtree", run("ldapdelete", f"-e !{TREE_DELETE} {LAPTOP}", 12))
    case("refused", run("ldapdelete", f"-e !{TREE_DELETE} {GROUPS}", 12, AS_ADA))
    case("by the client", run("ldapdelete", f"-r {LAPTOP}"))

    case.begin("unknown")
    case("critical control", read(PEOPLE, "-E !1.2.3.4 1.1", 12), write(ADD, "-e !1.2.3.4", 12))
    case("control", read(PEOPLE, "-E 1.2.3.4 1.1"), write(ADD, "-e 1.2.3.4"))
    case("extended operation", run("ldapexop", "1.2.3.4", 1))


def collect(case: Cases) -> None:
    for topic in (assertions, no_op, permissive, transactions, others, read_controls, relax):
        topic(case)
