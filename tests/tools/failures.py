"""Compares the failures of someone else's test suite with the list of those that are expected."""

import sys
from pathlib import Path


def expected_failures(path: str) -> set[str]:
    names = set()
    for number, line in enumerate(Path(path).read_text().splitlines(), 1):
        if line and not line.startswith("#"):
            name, _, reason = line.partition(": ")
            if not reason.strip():
                sys.exit(f"{path}, line {number}: write TEST: REASON")
            names.add(name)
    return names


def report(suite: str, count: int, failed: dict[str, str], path: str) -> int:
    """Prints what is unexpected, and returns the exit status. `failed` has the reason by test."""
    expected = expected_failures(path)
    for name in sorted(failed.keys() - expected):
        print(f"FAILED {name}\n{failed[name]}")
    for name in sorted(expected - failed.keys()):
        print(f"{name} no longer fails: remove it from {path}")
    print(f"{suite}: {count} tests, {len(failed)} failures, {len(expected)} listed")
    return int(failed.keys() != expected)
