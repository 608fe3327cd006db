"""Runs cases against one kind of server, and puts the entries back after each."""

import re
import shlex
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from servers import ENVIRONMENT, Broken, Cluster, Server, Slapd

from .case import ADMIN, Case, Setup, Step, delete, search, write
from .data import ENTRIES, GROUP_ENTRIES, PASSWORD, SUFFIX
from .output import normalised

STEP_TIMEOUT_S = 20
# The lines of each entry, by DN.
Entries = dict[str, set[str]]


@dataclass
class Answer:
    """What a server did in one case."""

    lines: list[str] = field(default_factory=list)
    statuses: list[int] = field(default_factory=list)
    # The output as it was, for people.
    raw: str = ""


def parsed(ldif: str) -> Entries:
    records = (record.splitlines() for record in ldif.split("\n\n") if record.strip())
    return {lines[0].removeprefix("dn: "): set(lines[1:]) for lines in records}


SOURCES = {dn: ldif for ldif in ENTRIES + GROUP_ENTRIES for dn in parsed(ldif)}


def passwords(lines: set[str]) -> set[str]:
    return {line for line in lines if line.startswith("userPassword:")}


def changes(before: Entries, after: Entries) -> list[str]:
    lines = [f"deleted {dn}" for dn in before.keys() - after.keys()]
    for dn, now in after.items():
        earlier = before.get(dn, set())
        lines += [f"{dn} gained {line}" for line in now - earlier]
        lines += [f"{dn} lost {line}" for line in earlier - now]
    # slapd numbers and respells grants, which one case shows. The others compare their effect.
    return sorted(line for line in lines if not re.search(" (gained|lost) authz(To|From):", line))


def repairs(found: Entries, wanted: Entries) -> str:
    """Returns the LDIF that turns one state into the other."""
    ldif = "".join(map(delete, sorted(found.keys() - wanted.keys(), key=len, reverse=True)))
    ldif += "".join(source for dn, source in SOURCES.items() if dn not in found)
    for dn in wanted.keys() & found.keys():
        if names := {line.partition(":")[0] for line in found[dn] ^ wanted[dn]}:
            ldif += f"dn: {dn}\nchangetype: modify\n"
            for name in names:
                values = [line for line in SOURCES[dn].splitlines() if line.startswith(f"{name}:")]
                ldif += "\n".join([f"replace: {name}", *values, "-\n"])
            ldif += "\n"
    return ldif


class Side:
    """One side of the comparison. The first of `servers` is the leader."""

    def __init__(self, servers: Sequence[Server]) -> None:
        self.servers = servers
        self.setup: Setup | None = None
        self.start_state: Entries = {}

    def start(self) -> None:
        raise NotImplementedError

    def configure(self, setup: Setup) -> None:
        raise NotImplementedError

    def rules(self, setup: Setup) -> str:
        lines: list[str] = []
        for line in setup.rules.strip().splitlines():
            lines += dict.fromkeys(self.filled(line, server) for server in self.servers)
        return "\n".join(lines) + "\n"

    @staticmethod
    def filled(text: str, server: Server) -> str:
        for name in ("ldap", "ldaps", "ldapi", "socket", "port"):
            text = text.replace(f"{{{name}}}", str(getattr(server, name)))
        return text.replace("{certs}", str(server.site.authority.folder))

    def call(self, step: Step, server: Server) -> tuple[int, str]:
        client = [self.filled(word, server) for word in shlex.split(step.client)]
        command = [step.tool, "-o", "ldif-wrap=no", *client, *step.arguments]
        errors = subprocess.PIPE
        if "-c" in step.arguments and step.writes:
            # Line buffering keeps each error next to the request that caused it.
            command, errors = ["stdbuf", "-oL", *command], subprocess.STDOUT
        try:
            done = subprocess.run(
                command,
                input=step.feed.encode(),
                stdout=subprocess.PIPE,
                stderr=errors,
                timeout=STEP_TIMEOUT_S,
                env=ENVIRONMENT,
            )
        except subprocess.TimeoutExpired:
            raise Broken(f"{server.folder.name} did not answer in {STEP_TIMEOUT_S} s") from None
        output = done.stdout + b"\n" + (done.stderr or b"")
        return done.returncode, output.decode(errors="replace")

    def must(self, step: Step) -> str:
        status, output = self.call(step, self.servers[0])
        if status:
            log = self.servers[0].log
            raise Broken(f"{step.tool}:\n{step.feed}{output}{log}:\n{log.read_text()[-1000:]}")
        return output

    def state(self) -> Entries:
        dump = search(f"-LLL -M -b {SUFFIX} (objectClass=*) * authzTo authzFrom", by=ADMIN)
        return parsed(self.must(dump))

    def run(self, case: Case, turn: int) -> Answer:
        if case.setup != self.setup:
            self.configure(case.setup)
            self.setup = case.setup
        if not self.start_state:
            self.start_state = self.state()
        # Even turns go to the leader, odd ones to a follower.
        server, answer = self.servers[turn % 2 % len(self.servers)], Answer()
        for step in case.steps:
            status, output = self.call(step, server)
            command = f"$ {step.tool} {step.client} {shlex.join(step.arguments)}"[:300]
            answer.lines += [command, *normalised(output, step.ordered), f"exit status {status}"]
            answer.statuses.append(status)
            answer.raw += f"{command}\n{step.feed[:2000]}{output[:20000]}exit status {status}\n"
        if any(step.writes for step in case.steps):
            found = self.state()
            changed = normalised("\n".join(changes(self.start_state, found)), True)
            answer.lines += changed or ["nothing has changed"]
            answer.raw += "\n".join(changed)
            self.restore(found)
        return answer

    def restore(self, found: Entries) -> None:
        # A repair can have side effects: deleting an entry removes it from its groups.
        for _ in range(3):
            if not (ldif := repairs(found, self.start_state)):
                return
            self.must(write(ldif, "-M"))
            if "changetype: delete" not in ldif and "userPassword" not in ldif:
                return
            found = self.state()
            for dn, lines in parsed(ldif).items():
                if passwords(lines):
                    # The same password has a new salt now.
                    self.start_state[dn] -= passwords(self.start_state[dn])
                    self.start_state[dn] |= passwords(found[dn])
        raise Broken(f"the entries cannot be restored:\n{ldif}")


class SlapdSide(Side):
    OVERLAYS = ("sssvlv\nsssvlv-max 16", "deref", "ppolicy", "memberof\nmemberof-refint true")
    # slapd 2.5 crashes now and then. On a busy machine, it also fails about one Cancel in ten,
    # because the search is still starting. Neither says anything about Bindery.
    MISHAP = re.compile(r"Can't contact LDAP server|cancel got (119|120|121):")
    RETRIES = 8

    def __init__(self, slapd: Slapd) -> None:
        super().__init__([slapd])
        self.slapd = slapd

    def start(self) -> None:
        self.write_config(Setup())
        self.slapd.load("".join(ENTRIES))
        self.slapd.restart()
        self.must(write("".join(GROUP_ENTRIES)))

    def write_config(self, setup: Setup) -> None:
        general = [
            f"authz-policy {setup.policy}",
            setup.mappings,
            "sasl-cbinding tls-endpoint",
            # With two threads, slapd ends a request before it starts the connection's next one.
            # Otherwise the next page of a sorted search can find the previous one still busy.
            # Cancel, however, must run beside the persistent search that it ends.
            f"threads {8 if 'syncprov' in setup.overlays else 2}",
            "sasl-secprops noplain" + ("" if "ANONYMOUS" in setup.mechanisms else ",noanonymous"),
        ]
        content = f"add_content_acl {'on' if setup.add_content else 'off'}"
        database = [content, setup.limits, self.rules(setup)]
        overlays = self.OVERLAYS + setup.overlays
        self.slapd.configure(overlays, "\n".join(general), "\n".join(database))

    def configure(self, setup: Setup) -> None:
        self.write_config(setup)
        self.slapd.restart()

    def run(self, case: Case, turn: int) -> Answer:
        for _ in range(self.RETRIES):
            with suppress(Broken):
                answer = super().run(case, turn)
                if not any(map(self.MISHAP.search, answer.lines)):
                    return answer
            self.slapd.restart()
            self.restore(self.state())
        return super().run(case, turn)


class BinderySide(Side):
    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster.nodes)
        self.cluster = cluster
        self.settings: dict[str, str] = {}

    def start(self) -> None:
        self.cluster.start()
        self.set(
            {
                "password.scheme": "{SSHA}",
                "password.throttle": "off",
                "names.escape": "hex",
                "sasl.unmapped": "users",
                # By default, a follower that a busy machine holds up serves its old state.
                "reads.level": "strict",
            }
        )
        # Most commands bind as the administrator, and Argon2 would take most of the time.
        self.cluster.admin("passwd", "--admin", "--new-password-file", "-", feed=PASSWORD)
        self.set({"password.scheme": "{SCRAM-SHA-256}"})
        # Sorting by uidNumber can use an index, and sorting by the other keys cannot.
        self.cluster.admin("index", "add", "uidNumber", "eq,ordering")
        self.cluster.admin("load", "--existing", "replace", "-", feed="".join(SOURCES.values()))

    def set(self, settings: dict[str, str]) -> None:
        for name, value in settings.items():
            if self.settings.get(name) != value:
                self.cluster.admin("config", "set", name, value)
                self.settings[name] = value

    def configure(self, setup: Setup) -> None:
        # slapd offers the variant with channel binding by itself.
        mechanisms = setup.mechanisms.replace("SCRAM-SHA-256", "SCRAM-SHA-256 SCRAM-SHA-256-PLUS")
        self.set(
            {
                "authz.policy": setup.policy,
                "authz.regexp": setup.mappings,
                "sasl.mechanisms": mechanisms,
                "limits.rules": setup.limits,
                "access.add_content": "on" if setup.add_content else "off",
            }
        )
        if self.setup is None or setup.rules != self.setup.rules:
            self.cluster.admin("access", "set", "--force", "-", feed=self.rules(setup))

    def run(self, case: Case, turn: int) -> Answer:
        try:
            return super().run(case, turn)
        finally:
            self.cluster.check()
