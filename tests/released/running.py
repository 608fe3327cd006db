"""The interfaces of a running cluster: JSON, exit statuses, settings, HTTP and the root DSE."""

import json
import re
from pathlib import Path
from typing import Any, Iterator

from nodes import SUFFIX, Bench, Node, execute, includes, promised, values

PERSON, POLICY = f"uid=ada,{SUFFIX}", f"cn=default,{SUFFIX}"
ENTRIES = f"""dn: {SUFFIX}
objectClass: domain

dn: {PERSON}
objectClass: inetOrgPerson
cn: Ada
sn: Lovelace

dn: {POLICY}
objectClass: device
objectClass: pwdPolicy
pwdAttribute: userPassword
pwdLockout: TRUE
pwdMaxFailure: 2
pwdMaxAge: 1000000
pwdGraceAuthNLimit: 3

"""
SCHEMA = "attributetype ( 1.3.6.1.4.1.32473.1.1 NAME 'badge' EQUALITY integerMatch SYNTAX 1.3.6.1.4.1.1466.115.121.1.27 )\n"


def shape(path: str, value: Any) -> Iterator[str]:
    """Describes JSON in the notation of json.txt."""
    # Any field may be null while its value is unknown.
    yield f"{path} null"
    if value is None:
        yield from (f"{path} {kind}" for kind in ("text", "number", "flag"))
    elif isinstance(value, dict):
        for key, inner in value.items():
            yield from shape(f"{path}.{key}", inner)
    elif isinstance(value, list):
        yield f"{path} list"
        for inner in value:
            yield from shape(f"{path}[]", inner)
    elif isinstance(value, str):
        yield from (f"{path} text", f"{path} ={value}")
    else:
        yield f"{path} {'flag' if isinstance(value, bool) else 'number'}"


class Recorder:
    """Runs commands with `-o json`, and collects the shapes of their output."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self.shapes: set[str] = set()

    def __call__(self, command: str, *arguments: str | Path, status: int | None = 0) -> None:
        text = self.node.admin(*command.split(), *arguments, "-o", "json", status=status)
        while text := text.lstrip():
            value, end = json.JSONDecoder().raw_decode(text)
            self.shapes.update(shape(f"{command} ", value))
            text = text[end:]


def administer(bench: Bench, ask: Recorder) -> None:
    def file(name: str, text: str) -> Path:
        (bench.folder / name).write_text(text)
        return bench.folder / name

    entries, schema = file("entries.ldif", ENTRIES), file("badge.schema", SCHEMA)
    ask("load", entries)
    ask("load", entries, "--existing", "skip")
    ask("load", "--dry-run", file("faulty.ldif", ENTRIES + "dn: cn=x,dc=nowhere\nobjectClass: device\n"), status=1)
    ask("schema add", schema)
    ask("schema replace", schema)
    ask("schema list")
    ask("schema show", "inetOrgPerson")
    ask("schema drop", "badge")
    ask("index add", "title", "eq,sub")
    ask("index drop", "title", "sub")
    ask("config set", "password.policy", POLICY)
    ask("config apply", file("settings", "set log.access on\n"))
    ask("config unset", "log.access")
    ask("suffix add", "o=Other")
    ask("suffix drop", "o=Other")
    ask("access set", file("rules", "access to * by users read by anonymous auth\n"))
    ask("access show")
    ask("access check", "--to", SUFFIX, "--as", PERSON, "--attr", "cn")
    ask("access preset", "users")
    ask.node.ldap("ldappasswd", "-s", "something-long", PERSON)
    for _ in range(3):
        ask.node.login(PERSON, "wrong", 49)
    ask("account show", PERSON)
    ask("account unlock", PERSON)
    ask("explain", "(&(objectClass=person)(cn=a*)(description=x))", "--base", SUFFIX)
    ask.node.admin("backup", bench.folder / "new.backup")
    for command in ("index list", "index status", "config show", "suffix list", "verify", "member list"):
        ask(command)
    for command in ("leader show", "leader transfer", "feature show", "feature raise", "clock accept"):
        ask(command)


def use_every_operation(node: Node) -> None:
    node.search(SUFFIX, "(description=*x*)")
    node.ldap("ldapcompare", PERSON, "cn:Ada", status=6)
    node.ldap("ldapadd", feed=f"dn: cn=x,{SUFFIX}\nobjectClass: device\n")
    node.ldap("ldapmodify", feed=f"dn: cn=x,{SUFFIX}\nchangetype: modify\nreplace: l\nl: x\n")
    node.ldap("ldapmodrdn", f"cn=x,{SUFFIX}", "cn=y")
    node.ldap("ldapdelete", f"cn=y,{SUFFIX}")


def change_members(bench: Bench, ask: Recorder) -> None:
    first, second = (bench.add(name, ask.node.peers) for name in ("n3", "n4"))
    for node in (first, second):
        node.start()
        node.wait("/live")
    ask("member add", first.name, first.endpoint, "--replica")
    ask("member promote", first.name)
    ask("member replace", first.name, second.name, second.endpoint)
    second.kill()
    ask("status")
    ask("member remove", second.name)


def metrics(text: str) -> Iterator[str]:
    yield from re.findall(r"^# TYPE (.*)", text, re.M)
    for name, labels in re.findall(r"^(\w+)\{(.*)\} ", text, re.M):
        for label, value in re.findall(r'(\w+)="([^"]*)"', labels):
            yield from (f"{name} {label}={value}", f"{name} {label}=*")


# The first release had these two OIDs swapped. Correcting a wrong result keeps the promise.
CORRECTED = {
    f"attributeTypes 1.3.6.1.4.1.4754.1.99.{wrong} {name}": f"attributeTypes 1.3.6.1.4.1.4754.1.99.{right} {name}"
    for name, wrong, right in [("pwdUseCheckModule", 2, 3), ("pwdCheckModuleArg", 3, 2)]
}


def root_dse(node: Node) -> Iterator[str]:
    for name, value in re.findall(r"^(\w+): (.*)", node.search("", "-s", "base", "*", "+"), re.M):
        yield from (f"has {name}", f"{name} {value}")
    schema = node.search("cn=Subschema", "-s", "base", "+")
    for kind in ("ldapSyntaxes", "matchingRules", "attributeTypes", "objectClasses"):
        for oid, names in re.findall(r"^\( (\S+)(?: NAME (\(.*?\)|\S+))?", "\n".join(values(schema, kind)), re.M):
            yield from (f"{kind} {oid} {name}" for name in ["-", *re.findall(r"'(.*?)'", names)])


def settings(node: Node) -> None:
    shown = node.admin("config", "show").split()
    for name, value in map(str.split, promised("settings")):
        if value == "known":
            includes("settings", shown, [name])
        else:
            node.admin("config", "set", name, value)


def exit_statuses(node: Node) -> None:
    for line in promised("exits"):
        case, status = line.split(": exit status ")
        command = case.removesuffix(" (no node there)")
        if command == case and node.process:
            node.admin(*command.split(), status=int(status))
        elif command != case and not node.process:
            execute(node.program, *command.split(), "--endpoint", node.endpoint, status=int(status))


def interfaces(bench: Bench) -> None:
    nodes = bench.cluster(["n0", "n1", "n2"])
    bench.start_all()
    node, ask = nodes[0], Recorder(nodes[0])
    includes("HTTP", (f"{path} {node.get(path)[0]}" for path, _ in map(str.split, promised("http"))), promised("http"))
    administer(bench, ask)
    use_every_operation(node)
    ask("top", "--count", "2")
    ask("status")
    ask("status", "--local")
    ask("healthcheck", status=None)
    includes("root DSE and schema", root_dse(node), (CORRECTED.get(line, line) for line in promised("root_dse")))
    exit_statuses(node)
    change_members(bench, ask)
    includes("metrics", metrics("".join(one.get("/metrics")[1] for one in nodes)), promised("metrics"))
    settings(node)
    bench.stop_all()
    exit_statuses(node)
    ask("check")
    includes("JSON", ask.shapes, promised("json"))
