"""The vocabulary in which cases are written."""

import base64
import shlex
from dataclasses import dataclass, field

from .data import ADA, ADMIN_DN, BOB, PASSWORD, PEOPLE, SERVICES, SUFFIX

# A client is a string of options. The runner fills in {ldap}, {ldaps}, {ldapi} and {certs}.
PLAIN, LDAPI = "-H {ldap}", "-H {ldapi}"
LDAPS = "-H {ldaps} -o TLS_CACERT={certs}/ca.pem"
STARTTLS = "-H {ldap} -ZZ -o TLS_CACERT={certs}/ca.pem"


def simple(dn: str, over: str = PLAIN, password: str = PASSWORD) -> str:
    return f"{over} -x -D '{dn}' -w '{password}'"


ANONYMOUS = f"{PLAIN} -x"
ADMIN, AS_ADA, AS_BOB = simple(ADMIN_DN), simple(ADA), simple(BOB)

LOGINS = "access to attrs=userPassword by self write by * auth"
RULES = f"""
{LOGINS}
access to attrs=telephoneNumber by self write
access to * by dn.exact="{BOB}" write by self write by users read by * auth
"""
MAPPINGS = f"""
authz-regexp "^uid=([^,]+),(cn=[^,]+,)*cn=auth$" "ldap:///{SUFFIX}??sub?(uid=$1)"
authz-regexp "^cn=([^,]+),o=example$" "uid=$1,{PEOPLE}"
authz-regexp "^cn=([^,]+),o=services$" "uid=$1,{SERVICES}"
authz-regexp "^cn=([^,]+),o=mail$" "ldap:///{PEOPLE}??one?(mail=$1)"
"""


@dataclass(frozen=True)
class Setup:
    """The configuration of both servers.

    A line of `rules` with {socket}, {ldap} or {port} is repeated for each node.
    """

    rules: str = RULES
    mappings: str = MAPPINGS
    policy: str = "none"
    mechanisms: str = "EXTERNAL PLAIN SCRAM-SHA-256"
    add_content: bool = False
    limits: str = "limits anonymous size=500"
    # What slapd needs beyond the overlays that all cases have.
    overlays: tuple[str, ...] = ()


@dataclass(frozen=True)
class Step:
    """One command. `status` is what slapd must exit with, lest both fail for a silly reason."""

    tool: str
    client: str
    arguments: list[str]
    status: int | None = 0
    feed: str = ""
    ordered: bool = False

    @property
    def writes(self) -> bool:
        return self.tool in ("ldapmodify", "ldapdelete", "ldapmodrdn", "ldappasswd")


@dataclass(frozen=True)
class Case:
    """Commands whose answers are compared, as are the entries that they have changed."""

    name: str
    steps: tuple[Step, ...]
    setup: Setup


@dataclass
class Cases:
    """Collects cases. Each one gets the `topic` and `setup` that are current."""

    topic: str = ""
    setup: Setup = Setup()
    all: list[Case] = field(default_factory=list)

    def begin(self, topic: str, setup: Setup = Setup()) -> None:
        self.topic, self.setup = topic, setup

    def __call__(self, name: str, *steps: Step) -> None:
        self.all.append(Case(f"{self.topic}: {name}", steps, self.setup))


def run(tool: str, arguments: str, status: int | None = 0, by: str = ADMIN, feed: str = "") -> Step:
    return Step(tool, by, shlex.split(arguments), status, feed)


def search(
    arguments: str, status: int | None = 0, by: str = ADMIN, feed: str = "", ordered: bool = False
) -> Step:
    return Step("ldapsearch", by, shlex.split(arguments), status, feed, ordered)


def read(dn: str, arguments: str = "", status: int | None = 0, by: str = ADMIN) -> Step:
    return search(f"-s base -b '{dn}' {arguments}", status, by)


def write(ldif: str, options: str = "", status: int | None = 0, by: str = ADMIN) -> Step:
    """Records without a changetype are additions."""
    return run("ldapmodify", f"-a {options}", status, by, ldif)


def whoami(by: str, options: str = "", status: int | None = 0) -> Step:
    return run("ldapwhoami", options, status, by)


def modify(dn: str, *changes: str) -> str:
    """Returns LDIF for changes like "add mail: a@b", "delete mail" or "replace cn: x | y"."""
    lines = [f"dn: {dn}", "changetype: modify"]
    for change in changes:
        head, _, values = change.partition(": ")
        action, name = head.split()
        lines.append(f"{action}: {name}")
        lines += [f"{name}: {value}" for value in values.split(" | ") if value] + ["-"]
    return "\n".join(lines) + "\n\n"


def delete(dn: str) -> str:
    return f"dn: {dn}\nchangetype: delete\n\n"


def rename(dn: str, rdn: str, parent: str = "", keep: bool = False) -> str:
    move = f"newsuperior: {parent}\n" if parent else ""
    return f"dn: {dn}\nchangetype: modrdn\nnewrdn: {rdn}\ndeleteoldrdn: {int(not keep)}\n{move}\n"


def encoded(hexadecimal: str) -> str:
    """Returns the value of a control or an extended request as the tools expect it."""
    return base64.b64encode(bytes.fromhex(hexadecimal)).decode()
