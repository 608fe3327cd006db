"""Runs nodes and their clients, and compares what they say with a promise."""

from __future__ import annotations

import base64
import http.client
import json
import os
import subprocess
import time
from pathlib import Path
from typing import Iterable

RELEASE = Path(__file__).resolve().parent / "6bb25e0"
SUFFIX = "dc=example,dc=com"
ADMIN = f"cn=admin,{SUFFIX}"
# The stored cluster has recorded its gRPC ports.
LDAP_PORT, GRPC_PORT, HTTP_PORT = 27000, 27020, 27040
# Ample for any single step on a busy machine.
TIMEOUT_S = 90
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("BINDERY_")}


class Broken(Exception):
    """A promise does not hold."""


def promised(name: str) -> list[str]:
    return (RELEASE / f"{name}.txt").read_text().splitlines()


def includes(what: str, found: Iterable[str], expected: Iterable[str]) -> None:
    if lost := sorted(set(expected) - set(found)):
        raise Broken("\n  ".join([f"{what}: {len(lost)} missing", *(line[:200] for line in lost[:20])]))


def equal(what: str, found: list[str], expected: list[str]) -> None:
    """Compares lines in any order."""
    includes(what, found, expected)
    if len(found) != len(expected):
        raise Broken(f"{what}: {len(found)} instead of {len(expected)}: {sorted(set(found) - set(expected))[:5]}")


def execute(*command: str | Path, feed: str = "", status: int | None = 0) -> subprocess.CompletedProcess[str]:
    """Runs a command, which must exit with `status` unless that is None."""
    done = subprocess.run(command, input=feed, capture_output=True, encoding="utf-8", timeout=TIMEOUT_S, env=ENVIRONMENT)
    if status not in (None, done.returncode):
        raise Broken(f"{command}: exit status {done.returncode}, not {status}\n{done.stdout[-500:]}{done.stderr}")
    return done


def values(ldif: str, name: str) -> list[str]:
    """Returns all values of an attribute in unfolded LDIF."""
    rests = (line[len(name) + 1 :] for line in ldif.splitlines() if line.startswith(f"{name}:"))
    return [base64.b64decode(rest[1:]).decode() if rest.startswith(":") else rest[1:] for rest in rests]


class Node:
    def __init__(self, bench: Bench, name: str, number: int, peers: list[Node], log: str) -> None:
        self.program, self.name, self.number, self.peers, self.log = bench.program, name, number, peers, log
        self.data, self.output = bench.folder / name, bench.folder / f"{name}.log"
        self.url, self.endpoint = f"ldap://127.0.0.1:{LDAP_PORT + number}", f"127.0.0.1:{GRPC_PORT + number}"
        self.process: subprocess.Popen[bytes] | None = None

    def write_config(self) -> Path:
        keys = {
            "id": self.name,
            "data": str(self.data),
            "memory": "128MiB",
            "ldap.listen": [self.url],
            "grpc.listen": self.endpoint,
            "http.listen": f"127.0.0.1:{HTTP_PORT + self.number}",
            "cluster.peers": sorted({f"{peer.name}={peer.endpoint}" for peer in [self, *self.peers]}),
            "raft.log": self.log,
            # A busy machine must not cause an election.
            "raft.election_ms": [1000, 2000],
            "bootstrap.suffix": SUFFIX,
            "bootstrap.admin_password": "secret",
        }
        path = self.data.with_suffix(".toml")
        path.write_text("".join(f"{key} = {json.dumps(value)}\n" for key, value in keys.items()))
        path.chmod(0o600)
        return path

    def start(self) -> None:
        command = [str(self.program), "serve", "--stop-with-stdin", "--config", str(self.write_config())]
        with self.output.open("ab") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=log, stderr=log, env=ENVIRONMENT)

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
        self.process = None

    def get(self, path: str) -> tuple[int, str]:
        connection = http.client.HTTPConnection("127.0.0.1", HTTP_PORT + self.number, timeout=TIMEOUT_S)
        try:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.status, response.read().decode()
        except OSError as error:
            return 0, str(error)
        finally:
            connection.close()

    def wait(self, path: str = "/ready?write") -> None:
        end = time.monotonic() + TIMEOUT_S
        while (answer := self.get(path))[0] != 200:
            if self.process is None or self.process.poll() is not None or time.monotonic() > end:
                raise Broken(f"{self.name} does not serve: {answer}\n{self.output.read_text()[-2000:]}")
            if "clock" in answer[1]:
                # The stored data is more than 30 days old.
                self.admin("clock", "accept", status=None)
            time.sleep(0.05)

    def admin(self, *arguments: str | Path, status: int | None = 0) -> str:
        return execute(self.program, *arguments, "--data", self.data, status=status).stdout

    def ldap(self, tool: str, *arguments: str, feed: str = "", status: int = 0) -> str:
        return execute(tool, "-x", "-H", self.url, "-D", ADMIN, "-w", "secret", *arguments, feed=feed, status=status).stdout

    def search(self, base: str, *arguments: str) -> str:
        return self.ldap("ldapsearch", "-o", "ldif-wrap=no", "-b", base, *arguments)

    def login(self, dn: str, password: str, result: int) -> None:
        execute("ldapwhoami", "-x", "-H", self.url, "-D", dn, "-w", password, status=result)


class Bench:
    """The binary under test, a scratch folder with the stored data, and the nodes of one check."""

    def __init__(self, program: Path, folder: Path) -> None:
        self.program, self.folder = program, folder
        self.nodes: list[Node] = []

    def add(self, name: str, peers: list[Node], log: str = "split") -> Node:
        self.nodes.append(Node(self, name, len(self.nodes), peers, log))
        return self.nodes[-1]

    def cluster(self, names: list[str], log: str = "split") -> list[Node]:
        peers: list[Node] = []
        peers.extend([self.add(name, peers, log) for name in names])
        return peers

    def start_all(self) -> None:
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait()

    def stop_all(self) -> None:
        processes = [node.process for node in self.nodes if node.process]
        for process in processes:
            process.terminate()
        for process in processes:
            process.communicate(timeout=TIMEOUT_S)
        self.kill_all()

    def kill_all(self) -> None:
        for node in self.nodes:
            node.kill()
