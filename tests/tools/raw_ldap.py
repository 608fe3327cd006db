"""Encodes a few LDAP requests and sends them, without any library."""

import socket

from servers import Broken

SEARCH_ENTRY, INTERMEDIATE_RESPONSE = 0x64, 0x79
ADD, DELETE, REPLACE = range(3)
TIMEOUT_S = 60


def element(tag: int, *parts: bytes) -> bytes:
    content = b"".join(parts)
    digits = len(content).to_bytes(2 if len(content) <= 0xFFFF else 4, "big")
    length = digits[1:] if len(content) < 0x80 else bytes([0x80 + len(digits)]) + digits
    return bytes([tag]) + length + content


def text(value: str, tag: int = 0x04) -> bytes:
    return element(tag, value.encode())


def attribute(name: str, *values: str) -> bytes:
    return element(0x30, text(name), element(0x31, *map(text, values)))


def bind(dn: str, password: str) -> bytes:
    return element(0x60, b"\x02\x01\x03", text(dn), text(password, 0x80))


def search(base: str, scope: int, condition: bytes, *names: str, size_limit: int = 0, aliases: int = 0) -> bytes:
    options = bytes([0x0A, 1, scope, 0x0A, 1, aliases, 0x02, 1, size_limit, 0x02, 1, 0, 0x01, 1, 0])
    return element(0x63, text(base), options, condition, element(0x30, *map(text, names)))


def add(dn: str, *attributes: bytes) -> bytes:
    return element(0x68, text(dn), element(0x30, *attributes))


def add_group(dn: str, members: list[str]) -> bytes:
    return add(dn, attribute("objectClass", "groupOfNames"), attribute("member", *members))


def modify(dn: str, operation: int, name: str, *values: str) -> bytes:
    return element(0x66, text(dn), element(0x30, element(0x30, bytes([0x0A, 1, operation]), attribute(name, *values))))


def replace(dn: str, name: str, *values: str) -> bytes:
    return modify(dn, REPLACE, name, *values)


def compare(dn: str, name: str, value: str) -> bytes:
    return element(0x6E, text(dn), element(0x30, text(name), text(value)))


def equal(name: str, value: str) -> bytes:
    return element(0xA3, text(name), text(value))


def matches(name: str, rule: str, value: str) -> bytes:
    return element(0xA9, text(rule, 0x81), text(name, 0x82), text(value, 0x83))


def begins_with(name: str, prefix: str) -> bytes:
    return element(0xA4, text(name), element(0x30, text(prefix, 0x80)))


def ends_with(name: str, suffix: str) -> bytes:
    return element(0xA4, text(name), element(0x30, text(suffix, 0x82)))


def all_of(*conditions: bytes) -> bytes:
    return element(0xA0, *conditions)


def any_of(*conditions: bytes) -> bytes:
    return element(0xA1, *conditions)


def present(name: str) -> bytes:
    return text(name, 0x87)


def control(oid: str, *fields: bytes) -> bytes:
    return element(0x30, text(oid), element(0x04, element(0x30, *fields)))


def sorted_by(name: str) -> bytes:
    return control("1.2.840.113556.1.4.473", element(0x30, text(name), text("caseIgnoreOrderingMatch", 0x80)))


def list_view(value: str, after: int, context: bytes = b"") -> bytes:
    """`context` is the whole element from an earlier response."""
    return control("2.16.840.1.113730.3.4.9", bytes([0x02, 1, 0, 0x02, 1, after]), text(value, 0x81), context)


def dereference(name: str, *wanted: str) -> bytes:
    return control("1.3.6.1.4.1.4203.666.5.16", element(0x30, text(name), element(0x30, *map(text, wanted))))


def matched_values(*items: bytes) -> bytes:
    return control("1.2.826.0.1.3344810.2.3", *items)


def refresh_and_persist() -> bytes:
    return control("1.3.6.1.4.1.4203.1.9.1.1", b"\x0a\x01\x03")


def with_controls(request: bytes, *controls: bytes) -> bytes:
    return request + element(0xA0, *controls)


def message(request: bytes) -> bytes:
    return element(0x30, b"\x02\x01\x01", request)


class Client:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=TIMEOUT_S)
        self.stream = self.socket.makefile("rb")

    def call(self, request: bytes, code: int = 0) -> list[bytes]:
        """Sends `request`, and returns the messages of its response. Fails unless its result is `code`.

        A sync search that persists has no result. Its response ends with the refresh.
        """
        self.socket.sendall(message(request))
        messages = []
        while True:
            head = self.stream.read(2)
            long_form = self.stream.read(max(head[1] - 0x80, 0))
            response = self.stream.read(int.from_bytes(long_form, "big") if long_form else head[1])
            messages.append(head + long_form + response)
            if response[3] != SEARCH_ENTRY:
                break
        if response[3] != INTERMEDIATE_RESPONSE and response[5:8] != bytes([0x0A, 1, code]):
            raise Broken(f"{request[:200]!r} has failed: {response!r}")
        return messages
