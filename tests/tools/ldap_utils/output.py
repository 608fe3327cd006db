"""Removes from the tools' output what LDAP leaves to the server."""

import re
from itertools import groupby

# Diagnostic texts, the echo of the request, and the number of round trips that a login took.
_DROPPED = re.compile(
    r"\s*(text|[Aa]dditional [Ii]nfo|search): "
    r"|#$|# (extended LDIF|LDAPv3|search result|search reference|num\w+: |with |requesting: )"
    r"|# (base <|filter pattern)|Press \[|Estimate entries"
    # Debian's slapd offers every mechanism that is installed, unless a file in /etc lists them.
    r"|supportedSASLMechanisms: (?!(EXTERNAL|PLAIN|ANONYMOUS|SCRAM-SHA-256(-PLUS)?)$)"
)
_MASKS = [
    (re.compile(pattern), replacement)
    for pattern, replacement in [
        # The tools print these controls a second time, decoded.
        (r"^(control: (1\.2\.840\.113556\.1\.4\.(319|474)|1\.3\.6\.1\.1\.13\.[12]) \w+) .*", r"\1"),
        (r"^(control: (2\.16\.840\.1\.113730\.3\.4\.10) \w+) .*", r"\1"),
        (r"^(control: (1\.3\.6\.1\.4\.1\.4203\.666\.5\.16) \w+) .*", r"\1"),
        (r"^(control: (1\.3\.6\.1\.4\.1\.42\.2\.27\.9\.5\.8) \w+) .*", r"\1"),
        (r" context=\S*", ""),
        (r"estimate=\d+ ", ""),
        (r"cookie=\S+", "cookie=COOKIE"),
        (r"expire=\d{6,}", "expire=YEARS"),
        (r"(userPassword)::? .*", r"\1: PASSWORD"),
        (r"(entryCSN): .*", r"\1: CSN"),
        # The cases write only times before 2021, and UUIDs that begin with zeros.
        (r"\b20(2[1-9]|[3-9]\d)\d{10}(\.\d+)?Z", "NOW"),
        (r"\b(?!0{8})[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b", "UUID"),
    ]
]


def _masked(line: str) -> str:
    for pattern, replacement in _MASKS:
        line = pattern.sub(replacement, line)
    return line.rstrip()


def _block(text: str) -> list[str]:
    lines = [_masked(line) for line in text.splitlines() if line and not _DROPPED.match(line)]
    if any(line.startswith("# ==> ") for line in lines):
        # The entries of the read controls stand between markers.
        runs = groupby(lines, lambda line: bool(re.match(r"(?!dn:|control:)[\w;-]+::? ", line)))
        return [line for are_values, run in runs for line in (sorted(run) if are_values else run)]
    for number, line in enumerate(lines):
        if line.startswith("dn:") and all(before.startswith("#") for before in lines[:number]):
            # The comment before the DN is a friendly form of it.
            return [line, *sorted(map(_dereferenced, lines[number + 1 :]))]
    return lines


def _dereferenced(line: str) -> str:
    """Sorts the values in a line like "# member: <cn=a>;<sn=b>;DN"."""
    if match := re.fullmatch(r"(# \S+ )((?:<.*?>;)+)(.*)", line):
        return match[1] + "".join(sorted(re.findall(r"<.*?>;", match[2]))) + match[3]
    return line


def normalised(output: str, ordered: bool) -> list[str]:
    """Sorts the values of each entry, and the entries of each search unless it is `ordered`."""
    blocks = filter(None, map(_block, re.split(r"\n#?\n", output)))
    lines: list[str] = []
    for is_found, run in groupby(blocks, lambda block: block[0].startswith(("dn:", "ref:"))):
        for block in sorted(run) if is_found and not ordered else run:
            lines += block
    return lines
