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
from failures import report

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
            ldap.tls.client_ca = "{self.cafile}"
            ldap.tls.client_cert_optional = true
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
        # As in the suite's configuration of slapd, the local user is the administrator.
        local = f"gidNumber={os.getgid()}[+]uidNumber={os.getuid()},cn=peercred,cn=external,cn=auth"
        self.admin("config", "set", "authz.regexp", f'authz-regexp "{local}" "{self.root_dn}"')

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


def patch(name: str, old: str, new: str) -> None:
    path = Path("Tests", name)
    path.write_bytes(path.read_bytes().replace(old.encode(), new.encode()))


def main() -> int:
    slapdtest.SlapdObject = slapdtest.SlapdTestCase.server_class = Node
    # The sync tests expect to read back the password that they add. Bindery keeps only hashes.
    patch("t_ldap_syncrepl.py", "userPassword: %(rootpw)s", f"userPassword: {HASH}")
    patch("t_ldap_syncrepl.py", "[b'password']", f"[b'{HASH}']")
    # slapd lowers the case of a name that a client has logged in with through SASL.
    patch("t_ldapobject.py", "self.server.root_dn.lower()", "self.server.root_dn")
    patch("t_ldapobject.py", "authz_id.lower()", "authz_id")
    result = unittest.TestResult()
    # Some tests assume that port 42 is closed. Give them a port that is ours and never listens.
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        for name in ("t_cext.py", "t_ldapobject.py"):
            patch(name, "127.0.0.1:42", f"127.0.0.1:{closed.getsockname()[1]}")
        unittest.defaultTestLoader.discover("Tests", pattern="t_*.py").run(result)

    failed = {test.id(): why for test, why in result.failures + result.errors + result.skipped}
    return report("python-ldap", result.testsRun, failed, FAILURES)


if __name__ == "__main__":
    sys.exit(main())
