"""The interfaces that need no running node."""

import re
from typing import Iterator

from nodes import RELEASE, Bench, Broken, execute, includes, promised

OPTION = re.compile(r"^ {2,6}(?:(-\w)(?:, )?|(?=--))(--[\w-]+)?( [<\[]\S+)?", re.M)


def value(placeholder: str | None) -> str:
    """The name of a value is not promised, only whether there are none, one or many."""
    return "-" if not placeholder else "VALUE..." if placeholder.endswith("...") else "VALUE"


def choices(text: str) -> list[str]:
    inline = re.findall(r"\[possible\s+values:([^]]+)\]", text)
    return re.findall(r"[\w-]+", " ".join(inline)) + re.findall(r"^ +- ([\w-]+)(?::|$)", text, re.M)


def offered(help_text: str) -> Iterator[str]:
    """Describes a command in the notation of commands.txt."""
    yield "command"
    head, *options = OPTION.split(help_text)
    usage = head.partition("Usage: ")[2].splitlines()[0].split()
    arguments = [word for word in usage if word[0] in "<[" and word not in ("[OPTIONS]", "<COMMAND>")]
    for number, argument in enumerate(arguments, 1):
        yield from (f"#{number} VALUE", f"#{number} {value(argument)}")
    yield from (f"argument ={choice}" for choice in choices(head))
    for at in range(0, len(options), 4):
        short, long, placeholder, text = options[at : at + 4]
        for flag in filter(None, (short, long)):
            yield f"{flag} {value(placeholder)}"
            yield from (f"{flag} ={choice}" for choice in choices(text))
            yield from (f"{flag} env {name}" for name in re.findall(r"\[env:\s+(\w+)", text))


def commands(bench: Bench) -> None:
    found = []
    for name in (line.removesuffix(" command") for line in promised("commands") if line.endswith(" command")):
        text = execute(bench.program, *name.removeprefix("-").split(), "--help").stdout
        found += [f"{name} {fact}" for fact in offered(text)]
    includes("commands", found, promised("commands"))


def configuration(bench: Bench) -> None:
    def is_understood(line: str) -> bool:
        # A restore reads the configuration, and then stops at the missing backup. A key on its own
        # may also lack its companions, which is no fault.
        path = bench.folder / "key.toml"
        path.write_text(f"{line}\n")
        arguments = ["restore", str(bench.folder / "none"), "--config", str(path), "--data", str(bench.folder / "unused")]
        said = execute(bench.program, *arguments, status=None).stderr
        return not re.search(r"unknown|invalid type|not known|expected", said)

    for wrong in ("colour = 1", 'raft.log = "paper"', 'cluster.expect = "many"'):
        if is_understood(wrong):
            raise Broken(f"this check does not recognise the refusal of {wrong}")
    includes("configuration", filter(is_understood, promised("config")), promised("config"))


def grpc(_: Bench) -> None:
    """proto/tests/contract.rs ties contract.txt to the code. This keeps lines from leaving it."""
    contract = RELEASE.parents[2] / "proto/tests/contract.txt"
    includes("gRPC", contract.read_text().splitlines(), promised("grpc"))
