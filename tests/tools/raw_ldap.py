"""Encodes a few LDAP requests and sends them, without any library."""

import socket

from servers import Broken

SEARCH_ENTRY = 0x64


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


def present(name: str) -> bytes:
    return text(name, 0x87)


class Client:
    def __init__(self, port: int) -> None:
        self.stream = socket.create_connection(("127.0.0.1", port), timeout=60).makefile("rwb")

    def call(self, request: bytes) -> None:
        """Sends `request`, skips the entries of its response, and fails unless it has succeeded."""
        self.stream.write(element(0x30, b"\x02\x01\x01", request))
        self.stream.flush()
        while True:
            _, length = self.stream.read(2)
            if length >= 0x80:
                length = int.from_bytes(self.stream.read(length - 0x80), "big")
            response = self.stream.read(length)
            if response[3] != SEARCH_ENTRY:
                break
        if response[5:8] != b"\x0a\x01\x00":
            raise Broken(f"{request!r} has failed: {response!r}")
