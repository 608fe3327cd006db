"""Starts Bindery clusters and slapd for the tests with other people's clients."""

from __future__ import annotations

import http.client
import json
import os
import platform
import shutil
import socket
import subprocess
import time
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

# Ample for any single step on a busy machine.
TIMEOUT_S = 60
POLL_S = 0.01
# Neither this machine's ldap.conf nor the caller's variables may redirect a client.
ENVIRONMENT = {
    name: value for name, value in os.environ.items() if not name.startswith(("BINDERY_", "LDAP"))
} | {"LDAPNOINIT": "1", "LC_ALL": "C"}


class Broken(Exception):
    """The test cannot go on."""


def execute(*command: str | Path, feed: str = "") -> str:
    """Runs a command that must succeed, and returns its output."""
    done = subprocess.run(
        command, input=feed, capture_output=True, text=True, timeout=TIMEOUT_S, env=ENVIRONMENT
    )
    if done.returncode:
        words = " ".join(map(str, command))
        raise Broken(f"{words}: exit status {done.returncode}\n{done.stdout[-500:]}{done.stderr}")
    return done.stdout


def free_ports(count: int) -> list[int]:
    """Returns distinct loopback ports that are free at the moment."""
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.socket()) for _ in range(count)]
        for each in sockets:
            each.bind(("127.0.0.1", 0))
        return [each.getsockname()[1] for each in sockets]


class Authority:
    """A certificate authority that keeps NAME.pem and NAME.key in a folder."""

    def __init__(self, folder: Path, name: str = "ca") -> None:
        self.folder, self.cert, self.key = folder, folder / f"{name}.pem", folder / f"{name}.key"
        folder.mkdir(parents=True, exist_ok=True)
        self._request(name, f"/CN={name}")

    def issue(self, name: str, subject: str) -> None:
        self._request(
            name,
            subject,
            *("-CA", self.cert, "-CAkey", self.key),
            *("-addext", "basicConstraints=critical,CA:FALSE"),
            *("-addext", "subjectAltName=IP:127.0.0.1,DNS:localhost"),
        )

    def _request(self, name: str, subject: str, *more: str | Path) -> None:
        execute(
            *"openssl req -x509 -nodes -days 2 -utf8 -multivalue-rdn".split(),
            *"-newkey ec -pkeyopt ec_paramgen_curve:P-256".split(),
            *("-subj", subject, *more),
            *("-out", self.folder / f"{name}.pem", "-keyout", self.folder / f"{name}.key"),
        )


@dataclass(frozen=True)
class Site:
    """What all servers of one test have in common. The authority has issued "server"."""

    suffix: str
    admin: str
    password: str
    authority: Authority


class Server:
    """A process with three LDAP listeners."""

    def __init__(self, folder: Path, site: Site, port: int, tls_port: int) -> None:
        folder.mkdir()
        self.folder, self.site, self.port, self.tls_port = folder, site, port, tls_port
        self.socket, self.log = folder / "ldapi", folder / "log"
        self.ldap, self.ldaps = f"ldap://127.0.0.1:{port}", f"ldaps://127.0.0.1:{tls_port}"
        self.ldapi = f"ldapi://{quote(str(self.socket), safe='')}"
        self.process: subprocess.Popen[bytes] | None = None

    def spawn(self, *command: str | Path, **variables: str) -> None:
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=log, stderr=log, env=ENVIRONMENT | variables
            )

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def is_ready(self) -> bool:
        raise NotImplementedError

    def wait(self) -> None:
        deadline = time.monotonic() + TIMEOUT_S
        while not self.is_ready():
            if not self.is_running() or time.monotonic() > deadline:
                raise Broken(f"{self.folder.name} does not serve:\n{self.log.read_text()[-2000:]}")
            time.sleep(POLL_S)

    def stop(self) -> None:
        if self.process:
            self.process.kill()
            self.process.communicate()


class Slapd(Server):
    PROGRAM = shutil.which("slapd", path=f"{os.environ.get('PATH', '')}:/usr/sbin")
    SCHEMAS, MODULES = Path("/etc/ldap/schema"), Path("/usr/lib/ldap")

    def __init__(self, folder: Path, site: Site, ports: list[int]) -> None:
        super().__init__(folder, site, *ports)
        self.config = folder / "slapd.conf"
        (folder / "data").mkdir()
        self.sasl = folder / "sasl"
        self.sasl.mkdir()
        # If slapd offered Kerberos, clients would choose it and fail.
        for plugin in Path("/usr/lib").glob(f"{platform.machine()}*/sasl2/lib*"):
            if not plugin.name.startswith(("libgssapi", "libgs2")):
                (self.sasl / plugin.name).symlink_to(plugin)

    def configure(self, overlays: Sequence[str], general: str, database: str) -> None:
        """Writes the configuration for the next start. An overlay is a name and its options."""
        certificates = self.site.authority.folder
        schemas = ("core", "cosine", "inetorgperson", "nis", "dyngroup")
        lines = [
            *(f"include {self.SCHEMAS}/{name}.schema" for name in schemas),
            f"modulepath {self.MODULES}",
            *(f"moduleload {each.split()[0]}" for each in ["back_mdb", *overlays]),
            f"TLSCACertificateFile {self.site.authority.cert}",
            f"TLSCertificateFile {certificates}/server.pem",
            f"TLSCertificateKeyFile {certificates}/server.key",
            "TLSVerifyClient try",
            "sasl-host localhost",
            general,
            "database mdb",
            f"directory {self.folder}/data",
            "dbnosync",
            f'suffix "{self.site.suffix}"',
            f'rootdn "{self.site.admin}"',
            f"rootpw {self.site.password}",
            database,
            *(f"overlay {each}" for each in overlays),
        ]
        self.config.write_text("\n".join(lines) + "\n")

    def load(self, ldif: str) -> None:
        execute(str(self.PROGRAM), "-T", "add", "-f", self.config, feed=ldif)

    def restart(self) -> None:
        self.stop()
        listeners = f"{self.ldap} {self.ldaps} {self.ldapi}"
        options = ("-d", "none", "-f", str(self.config), "-h", listeners)
        self.spawn(str(self.PROGRAM), *options, SASL_PATH=str(self.sasl))
        self.wait()

    def is_ready(self) -> bool:
        with socket.socket(socket.AF_UNIX) as probe:
            return probe.connect_ex(str(self.socket)) == 0


class Node(Server):
    def __init__(self, folder: Path, site: Site, ports: list[int]) -> None:
        super().__init__(folder, site, *ports[:2])
        self.name, self.data = folder.name, folder / "data"
        self.grpc, self.http = (f"127.0.0.1:{port}" for port in ports[2:])

    def start(self, program: Path, peers: list[Node], settings: dict[str, object]) -> None:
        certificates = self.site.authority.folder
        keys = {
            "id": self.name,
            "data": str(self.data),
            "memory": "256MiB",
            "ldap.listen": [self.ldap, self.ldaps, f"ldapi://{self.socket}"],
            "ldap.tls.cert": f"{certificates}/server.pem",
            "ldap.tls.key": f"{certificates}/server.key",
            "ldap.tls.client_ca": str(self.site.authority.cert),
            "ldap.tls.client_cert_optional": True,
            "grpc.listen": self.grpc,
            "http.listen": self.http,
            "cluster.peers": [f"{peer.name}={peer.grpc}" for peer in peers],
            "bootstrap.suffix": self.site.suffix,
            "bootstrap.admin_dn": self.site.admin,
            "bootstrap.admin_password": self.site.password,
            **settings,
        }
        path = self.folder / "bindery.toml"
        path.touch(0o600)
        path.write_text("".join(f"{key} = {json.dumps(value)}\n" for key, value in keys.items()))
        self.spawn(program, "serve", "--stop-with-stdin", "--config", path)

    def is_ready(self) -> bool:
        connection = http.client.HTTPConnection(self.http, timeout=TIMEOUT_S)
        try:
            connection.request("GET", "/ready?write")
            return connection.getresponse().status == 200
        except OSError:
            return False
        finally:
            connection.close()


class Cluster:
    """Three nodes. Once started, `nodes` begins with the leader."""

    PORTS = 12

    def __init__(self, program: Path, folder: Path, site: Site, ports: list[int]) -> None:
        self.program = program
        self.nodes = [Node(folder / f"node{n + 1}", site, ports[n::3]) for n in range(3)]

    def start(self, default_timeouts: bool = False) -> None:
        """Unless told otherwise, keeps a busy machine from causing an election."""
        settings: dict[str, object] = {} if default_timeouts else {"raft.election_ms": [1000, 2000]}
        for node in self.nodes:
            node.start(self.program, self.nodes, settings)
        for node in self.nodes:
            node.wait()
        leader = self.admin("leader", "show").strip()
        self.nodes.sort(key=lambda node: node.name != leader)

    def admin(self, *arguments: str, feed: str = "") -> str:
        return execute(self.program, *arguments, "--data", self.nodes[0].data, feed=feed)

    def check(self) -> None:
        """Fails if a node has died or panicked, even if no client noticed."""
        for node in self.nodes:
            log = node.log.read_text()
            if not node.is_running() or "panicked" in log:
                start = log.find("panicked") - 200 if "panicked" in log else len(log) - 2000
                raise Broken(f"{node.name} has crashed:\n{log[max(start, 0):][:2000]}")

    def stop(self) -> None:
        for node in self.nodes:
            node.stop()
