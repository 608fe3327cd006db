"""Runs the python-ldap suite in ./Tests with Bindery in slapd's place. See tests/python-ldap."""

import os
import socket
import subprocess
import sys
import time
import unittest
import urllib.request
from pathlib import Path

# libldap must not read this machine's ldap.conf.
os.environ["LDAPNOINIT"] = "1"

import slapdtest

BINDERY, FAILURES = sys.argv[1:]
START_SECONDS = 60
# The hash of the suite's password, "password".
HASH = "{SSHA}yrht1iYXEIkejLVu42JWkadd80RzYWx0c2FsdA=="


class Node(slapdtest.SlapdObject):
    """A cluster of one node, behind the interface through which the suite controls slapd."""

    # The base class insists on slapd's schema folder, which a node does not need.
    SCHEMADIR = ""

    def __init__(self) -> None:
        super().__init__()
        self.cli_sasl_external = False
        self.folder = Path(self.testrundir)
        self.http = f"127.0.0.1:{self._avail_tcp_port()}"

    def _find_commands(self) -> None:
        for tool in ("ldapadd", "ldapdelete", "ldapmodify", "ldapwhoami"):
            setattr(self, f"PATH_{tool.upper()}", self._find_command(tool))

    def _write_config(self) -> None:
        (self.folder / "password").write_text(self.root_pw)
        (self.folder / "bindery.toml").write_text(f"""
            id = "node1"
            data = "{self.folder}/data"
            memory = "256MiB"
            ldap.listen = ["ldap://{self.hostname}:{self.port}", "ldapi://{self.folder}/ldapi"]
            ldap.tls.cert = "{self.servercert}"
            ldap.tls.key = "{self.serverkey}"
            grpc.listen = "127.0.0.1:{self._avail_tcp_port()}"
            http.listen = "{self.http}"
            bootstrap.suffix = "{self.suffix}"
            bootstrap.admin_dn = "{self.root_dn}"
            bootstrap.admin_password_file = "{self.folder}/password"
        """)

    def _test_config(self) -> None:
        """The node checks its configuration when it starts."""

    def _start_slapd(self) -> None:
        log = self.folder / "log"
        with log.open("a") as output:
            command = [BINDERY, "serve", "--config", str(self.folder / "bindery.toml")]
            self._proc = subprocess.Popen(command, stdout=output, stderr=output)
        deadline = time.monotonic() + START_SECONDS
        while not self.is_ready():
            if self._proc.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError(f"the node did not start:\n{log.read_text()}")
            time.sleep(0.05)
        # Without rules, slapd lets everyone read.
        self.admin("access", "preset", "anonymous-read")

    def is_ready(self) -> bool:
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            direct.open(f"http://{self.http}/ready?write", timeout=START_SECONDS).close()
        except OSError:
            return False
        return True

    def admin(self, *arguments: str) -> None:
        environment = {"BINDERY_DATA": str(self.folder / "data")}
        subprocess.run([BINDERY, *arguments], env=environment, stdout=subprocess.DEVNULL, check=True)

    def slapadd(self, ldif: str, extra_args: list[str] | None = None) -> None:
        """The suite uses slapadd only to extend the schema."""
        path = self.folder / "schema.ldif"
        path.write_text(ldif)
        self.admin("schema", "add", str(path))


def expected_failures() -> set[str]:
    names = set()
    for number, line in enumerate(Path(FAILURES).read_text().splitlines(), 1):
        if line and not line.startswith("#"):
            name, _, reason = line.partition(": ")
            if not reason.strip():
                sys.exit(f"{FAILURES}, line {number}: write TEST: REASON")
            names.add(name)
    return names


def patch(name: str, old: str, new: str) -> None:
    path = Path("Tests", name)
    path.write_bytes(path.read_bytes().replace(old.encode(), new.encode()))


def main() -> int:
    expected = expected_failures()
    slapdtest.SlapdObject = slapdtest.SlapdTestCase.server_class = Node
    # The sync tests expect to read back the password that they add. Bindery keeps only hashes.
    patch("t_ldap_syncrepl.py", "userPassword: %(rootpw)s", f"userPassword: {HASH}")
    patch("t_ldap_syncrepl.py", "[b'password']", f"[b'{HASH}']")
    # This test ignores the answer to Cancel, and would wait forever after a refusal.
    cancel = "SimpleLDAPObject.cancel(self, self.search_id)"
    patch("t_ldap_syncrepl.py", cancel, f"self.result({cancel})")
    result = unittest.TestResult()
    # Some tests assume that port 42 is closed. Give them a port that is ours and never listens.
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        for name in ("t_cext.py", "t_ldapobject.py"):
            patch(name, "127.0.0.1:42", f"127.0.0.1:{closed.getsockname()[1]}")
        unittest.defaultTestLoader.discover("Tests", pattern="t_*.py").run(result)

    failed = {test.id(): why for test, why in result.failures + result.errors + result.skipped}
    for name in sorted(failed.keys() - expected):
        print(f"FAILED {name}\n{failed[name]}")
    for name in sorted(expected - failed.keys()):
        print(f"{name} no longer fails: remove it from {FAILURES}")
    print(f"python-ldap: {result.testsRun} tests, {len(failed)} failures, {len(expected)} listed")
    return int(failed.keys() != expected)


if __name__ == "__main__":
    sys.exit(main())
