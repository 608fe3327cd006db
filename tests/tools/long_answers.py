"""Measures searches that return thousands of entries.

A client that decodes such answers needs more time than the server. This one learns each answer
once. After that, it lets the kernel collect as many bytes, and only compares them.
"""

import socket
import struct
import time
from concurrent.futures import ThreadPoolExecutor

from people_servers import ADMIN, PASSWORD
from raw_ldap import TIMEOUT_S, Client, bind, message
from servers import Broken

CONNECTIONS = 16


class LongAnswers:
    """The answers of one server to `searches`. Its directory must not change."""

    def __init__(self, port: int, searches: list[bytes]) -> None:
        self.port = port
        client = self.log_in()
        responses = [client.call(own) for own in searches]
        self.requests, self.answers = list(map(message, searches)), list(map(b"".join, responses))
        self.entries = [len(own) - 1 for own in responses]

    def log_in(self) -> Client:
        client = Client(self.port)
        client.call(bind(ADMIN, PASSWORD))
        return client

    def entries_per_s(self, seconds: float) -> float:
        clients, began = [self.log_in() for _ in range(CONNECTIONS)], time.monotonic()
        with ThreadPoolExecutor(CONNECTIONS) as pool:
            runs = [pool.submit(self.repeat, own.socket, at, began + seconds) for at, own in enumerate(clients)]
            return sum(run.result() for run in runs) / (time.monotonic() - began)

    def repeat(self, connection: socket.socket, turn: int, until: float) -> int:
        """Sends the searches in turn, and returns the number of entries that they have found."""
        # With Python's own timeout, the socket would return every segment by itself.
        connection.settimeout(None)
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("ll", TIMEOUT_S, 0))
        found = 0
        while time.monotonic() < until:
            turn = (turn + 1) % len(self.requests)
            connection.sendall(self.requests[turn])
            if connection.recv(len(self.answers[turn]), socket.MSG_WAITALL) != self.answers[turn]:
                raise Broken(f"the server on port {self.port} has changed its answer to {self.requests[turn]!r}")
            found += self.entries[turn]
        return found
