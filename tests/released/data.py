"""The release's data directories, logs and backups open whole, and give the same answers."""

import json
from typing import Any

from nodes import SUFFIX, Bench, Broken, Node, equal, execute, includes, values


def opens(name: str, count: int, log: str, bench: Bench) -> None:
    bench.cluster([f"{name}{number + 1}" for number in range(count)], log)
    examine(bench, name)


def restores(bench: Bench) -> None:
    backup = bench.folder / "one.backup"
    dumped = execute(bench.program, "dump", "--from", backup).stdout
    equal("dump --from", facts(dumped), facts((bench.folder / "one.ldif").read_text("utf-8")))
    execute(bench.program, "restore", backup, "--config", bench.add("restored", []).write_config())
    examine(bench, "one")


def facts(ldif: str) -> list[str]:
    """Returns one line for each value of each entry."""
    found, dn = [], ""
    for line in ldif.replace("\n ", "").splitlines():
        dn = line if line.startswith("dn:") else dn
        if dn and line and not line.startswith("#"):
            found.append(f"{dn} | {line}")
    return found


def examine(bench: Bench, name: str) -> None:
    first, last = bench.nodes[0], bench.nodes[-1]
    answers = json.loads((bench.folder / "answers.json").read_text("utf-8"))
    stored = facts((bench.folder / f"{name}.ldif").read_text("utf-8"))
    bench.start_all()
    for node in bench.nodes:
        equal(f"dump of {node.name}", facts(node.admin("dump")), stored)
    settings(first, answers)
    # The kind of log has no bearing on the indexes.
    if name == "one":
        searches(first, answers)
    # Slow hashes take seconds, and the dumps show that the other nodes have kept theirs.
    if first.name == "one1":
        for dn, password, result in answers["logins"]:
            first.login(dn, password, result)
    writes(last, first)
    first.admin("verify")
    written = facts(first.admin("dump"))
    bench.kill_all()
    bench.start_all()
    equal("dump after a crash", facts(last.admin("dump")), written)
    bench.stop_all()
    for node in bench.nodes:
        node.admin("check")


def settings(node: Node, answers: dict[str, Any]) -> None:
    def squeezed(lines: list[str]) -> list[str]:
        return [" ".join(line.split()) for line in lines]

    for key, command in [("config", "config export"), ("schema", "schema list"), ("indexes", "index list")]:
        includes(command, squeezed(node.admin(*command.split()).splitlines()), squeezed(answers[key]))
    rules = [line for line in node.admin("access", "show").splitlines() if line and not line.startswith("#")]
    if rules != answers["access"]:
        raise Broken(f"the access rules are now {rules}")


def searches(node: Node, answers: dict[str, Any]) -> None:
    for base, condition, is_indexed, dns in answers["searches"]:
        equal(condition, values(node.search(base, "-M", condition, "1.1"), "dn"), dns)
        if is_indexed and json.loads(node.admin("explain", condition, "--base", base, "-o", "json"))["candidates"] is None:
            raise Broken(f"{condition} uses no index")
    aliases = node.search(f"ou=places,{SUFFIX}", "-a", "always", "(uid=*)", "1.1")
    equal("aliases", values(aliases, "dn"), answers["aliases"])
    equal("referrals", values(node.search(SUFFIX, "1.1"), "ref"), answers["referral"])
    equal("subentries", values(node.search(SUFFIX, "-E", "subentries=true", "1.1"), "dn"), answers["subentries"])


def writes(writer: Node, reader: Node) -> None:
    """The stored schema, indexes and unique attributes apply to new entries."""
    dn = f"uid=new,ou=people,{SUFFIX}"
    entry = f"dn: {dn}\nobjectClass: inetOrgPerson\nobjectClass: badgeHolder\ncn: N\nsn: N\nbadgeNumber: 987654\n"
    writer.ldap("ldapadd", feed=entry + "mail: u017@example.com\n", status=19)
    writer.ldap("ldapadd", feed=entry)
    found = reader.search(SUFFIX, "-E", "!dontUseCopy", "(badgeNumber>=987654)", "1.1")
    equal("a new entry", values(found, "dn"), [dn])
