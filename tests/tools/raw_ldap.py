"""Encodes a few LDAP requests and sends them, without any library."""

import socket

from servers import Broken

SEARCH_ENTRY = 0x64
TIMEOUT_S = 60


def element(tag: int, *parts: bytes) -> bytes:
    content = b"".join(parts)
    length = bytes([len(content)]) if len(content) < 0x80 else b"\x82" + len(content).to_bytes(2, "big")
    return bytes([tag]) + length + content


def text(value: str, tag: int = 0x04) -> bytes:
    return element(tag, value.encode())


def attribute(name: str, value: str) -> bytes:
    return element(0x30, text(name), element(0x31, text(value)))


def bind(dn: str, password: str) -> bytes:
    return element(0x60, b"\x02\x01\x03", text(dn), text(password, 0x80))


def search(base: str, scope: int, condition: bytes, *names: str) -> bytes:
    options = bytes([0x0A, 1, scope, 0x0A, 1, 0, 0x02, 1, 0, 0x02, 1, 0, 0x01, 1, 0])
    return element(0x63, text(base), options, condition, element(0x30, *map(text, names)))


def add_group(dn: str, members: list[str]) -> bytes:
    listed = element(0x30, text("member"), element(0x31, *map(text, members)))
    return element(0x68, text(dn), element(0x30, attribute("objectClass", "groupOfNames"), listed))


def replace(dn: str, name: str, value: str) -> bytes:
    return element(0x66, text(dn), element(0x30, element(0x30, b"\x0a\x01\x02", attribute(name, value))))


def equal(name: str, value: str) -> bytes:
    return element(0xA3, text(name), text(value))


def begins_with(name: str, prefix: str) -> bytes:
    return element(0xA4, text(name), element(0x30, text(prefix, 0x80)))


def all_of(*conditions: bytes) -> bytes:
    return element(0xA0, *conditions)


def any_of(*conditions: bytes) -> bytes:
    return element(0xA1, *conditions)


def present(name: str) -> bytes:
    return text(name, 0x87)


def message(request: bytes) -> bytes:
    return element(0x30, b"\x02\x01\x01", request)


class Client:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=TIMEOUT_S)
        self.stream = self.socket.makefile("rb")

    def call(self, request: bytes) -> list[bytes]:
        """Sends `request`, and returns the messages of its response. Fails unless it has succeeded."""
        self.socket.sendall(message(request))
        messages = []
        while True:
            head = self.stream.read(2)
            long_form = self.stream.read(max(head[1] - 0x80, 0))
            response = self.stream.read(int.from_bytes(long_form, "big") if long_form else head[1])
            messages.append(head + long_form + response)
            if response[3] != SEARCH_ENTRY:
                break
        if response[5:8] != b"\x0a\x01\x00":
            raise Broken(f"{request!r} has failed: {response!r}")
        return messages
