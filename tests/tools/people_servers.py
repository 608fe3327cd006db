"""Starts servers that hold the people of peons.py with 21 indexes, and write durably."""

from __future__ import annotations

import json
import subprocess
import sys
import time
from base64 import b64encode
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from random import Random
from typing import Any

from servers import ENVIRONMENT, Broken, Slapd, execute, free_ports

TOOLS = Path(__file__).resolve().parent
SUFFIX = "dc=example,dc=com"
ADMIN, PASSWORD = f"cn=admin,{SUFFIX}", "secret"


def tool(name: str, port: int) -> list[str]:
    """Returns the command line that runs one of ldap-utils as the administrator."""
    return [name, "-x", "-H", f"ldap://127.0.0.1:{port}", "-D", ADMIN, "-w", PASSWORD]


def bench_outcomes(output: str) -> list[dict[str, Any]]:
    """Parses the output of `bindery bench -o json`, which must report no refused request."""
    outcomes = [json.loads(line) for line in output.splitlines()]
    if any(own["refused"] for own in outcomes):
        raise Broken(f"the server has refused requests: {output}")
    return outcomes


def cpu_s(pid: int) -> float:
    """Reads the clock that clock_getcpuclockid(3) names. /proc counts only whole ticks."""
    return time.clock_gettime(~pid << 3 | 2)


class People:
    """The data in `folder`. All servers end with `stack`."""

    def __init__(self, stack: ExitStack, folder: Path, count: int) -> None:
        self.stack, self.folder = stack, folder
        self.ldif, self.indexes, self.password = folder / "people", folder / "indexes", folder / "password"
        self.slapd_lines: list[str] = []
        self.node_settings = ""
        self.password.touch(0o600)
        self.password.write_text(PASSWORD)
        for path, argument in [(self.ldif, str(count)), (self.indexes, "--indices")]:
            with path.open("w") as out:
                subprocess.run([sys.executable, TOOLS / "peons.py", argument], stdout=out, check=True)

    def dns(self) -> Iterator[str]:
        """Yields the people's DNs. The nth has the uid `user.n` and the password `secretn`."""
        with self.ldif.open() as lines:
            yield from (line[4:-1] for line in lines if line.startswith("dn: uid="))

    def add_groups(self, groups: dict[str, list[str]]) -> None:
        """Appends groups, given as names and their members. slapd stores and indexes `memberOf`."""
        lines: dict[str, list[str]] = defaultdict(list)
        for name, members in groups.items():
            for member in members:
                lines[f"dn: {member}\n"].append(f"memberOf: cn={name},{SUFFIX}\n")
        people = self.ldif.read_text().splitlines(keepends=True)
        with self.ldif.open("w") as out:
            for line in people:
                out.writelines([line, *lines.get(line, [])])
            for name, members in groups.items():
                out.write(f"\ndn: cn={name},{SUFFIX}\nobjectClass: groupOfNames\ncn: {name}\n")
                out.writelines(f"member: {member}\n" for member in members)
        self.slapd_lines = ["moduleload memberof", "index member,memberOf eq", "overlay memberof"]

    def add_photos(self, size_bytes: int) -> None:
        """Gives each person a photo, which cannot be compressed."""
        source = Random(1)
        self.add_to_each(lambda _: f"jpegPhoto:: {b64encode(source.randbytes(size_bytes)).decode()}")

    def add_to_each(self, make: Callable[[int], str]) -> None:
        """Gives the nth person the line `make(n)`."""
        people = self.ldif.read_text().splitlines(keepends=True)
        with self.ldif.open("w") as out:
            for line in people:
                out.write(line)
                if line.startswith("uid: "):
                    out.write(make(int(line.removeprefix("uid: user."))) + "\n")

    def serve(self, port: int, *command: str | Path) -> subprocess.Popen[bytes]:
        """Runs `command`, and waits until the administrator can bind."""
        process = subprocess.Popen(command, stderr=subprocess.DEVNULL, env=ENVIRONMENT)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        probe = [*tool("ldapsearch", port), "-s", "base", "-b", ""]
        while subprocess.run(probe, capture_output=True, env=ENVIRONMENT).returncode:
            if process.poll() is not None:
                raise Broken(f"{command[0]} has ended with status {process.returncode}")
            time.sleep(0.1)
        return process

    def slapd(self) -> tuple[int, subprocess.Popen[bytes]]:
        """Returns the port and the process of a new slapd."""
        (port,), config, data = free_ports(1), self.folder / "slapd.conf", self.folder / "slapd"
        data.mkdir()
        lines = [f"include {Slapd.SCHEMAS}/{name}.schema" for name in ("core", "cosine", "inetorgperson", "nis")]
        lines += [f"modulepath {Slapd.MODULES}", "moduleload back_mdb", "database mdb", f"suffix {SUFFIX}"]
        lines += [f"rootdn {ADMIN}", f"rootpw {PASSWORD}", f"directory {data}", f"maxsize {32 << 30}"]
        lines += self.slapd_lines
        config.write_text("\n".join(lines) + "\n" + self.indexes.read_text())
        program = Slapd.PROGRAM or sys.exit("slapd is missing: apt-get install slapd")
        subprocess.run([program, "-T", "add", "-q", "-f", config, "-l", self.ldif], check=True)
        return port, self.serve(port, program, "-d", "0", "-f", config, "-h", f"ldap://127.0.0.1:{port}")

    def data(self, port: int) -> Path:
        return self.folder / str(port)

    def empty_bindery(self, program: str, memory: str = "512MiB") -> tuple[int, subprocess.Popen[bytes]]:
        """Returns the port and the process of a new node that has the indexes."""
        port, grpc = free_ports(2)
        data, config = self.data(port), self.folder / f"{port}.toml"
        config.write_text(
            f'data = "{data}"\nmemory = "{memory}"\nldap.listen = ["ldap://127.0.0.1:{port}"]\n'
            f'grpc.listen = "127.0.0.1:{grpc}"\n{self.node_settings}[bootstrap]\nsuffix = "{SUFFIX}"\n'
            f'admin_dn = "{ADMIN}"\nadmin_password_file = "{self.password}"\n'
        )
        process = self.serve(port, program, "serve", "--config", config)
        execute(program, "index", "add", "--data", data, "--file", self.indexes)
        return port, process

    def bindery(self, program: str, memory: str = "512MiB") -> tuple[int, subprocess.Popen[bytes]]:
        """Returns the port and the process of a new node that has the people."""
        port, process = self.empty_bindery(program, memory)
        loader = [program, "load", "--data", self.data(port), self.ldif]
        subprocess.run(loader, check=True, capture_output=True, env=ENVIRONMENT)
        return port, process

    def echo(self) -> tuple[int, subprocess.Popen[bytes]]:
        """Returns the port and the process of a new echo server."""
        (port,), program = free_ports(1), self.folder / "echo"
        execute("cc", "-O2", "-pthread", "-o", program, TOOLS / "echo.c")
        return port, self.serve(port, program, str(port))
