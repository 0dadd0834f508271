"""The few requests of Kafka's protocol that the benchmark sends, byte for byte the same in every run."""

import socket
import struct
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

NO_TAGS = b"\0"
NULL = b"\0"
TIMEOUT_MS = 300_000


@dataclass(frozen=True)
class Api:
    """A key and a version that has compact fields."""

    key: int
    version: int


PRODUCE = Api(0, 10)
FETCH = Api(1, 16)
OFFSET_COMMIT = Api(8, 8)
FIND_COORDINATOR = Api(10, 3)
JOIN_GROUP = Api(11, 6)
HEARTBEAT = Api(12, 4)
SYNC_GROUP = Api(14, 4)
CREATE_TOPICS = Api(19, 7)


def varint(number: int) -> bytes:
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + varint(number >> 7)


def compact(content: bytes) -> bytes:
    return varint(len(content) + 1) + content


def array(structures: Iterable[bytes]) -> bytes:
    tagged = [structure + NO_TAGS for structure in structures]
    return varint(len(tagged) + 1) + b"".join(tagged)


def crc32c(content: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in content:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


def batch(values: Sequence[bytes]) -> bytes:
    """Uncompressed records without keys. Their numbers are zigzag-encoded, which doubles them, and -1 is 1."""
    bodies = [b"\0\0" + varint(2 * index) + b"\1" + varint(2 * len(value)) + value + b"\0" for index, value in enumerate(values)]
    now_ms = time.time_ns() // 1_000_000
    checked = struct.pack(">hiqqqhii", 0, len(values) - 1, now_ms, now_ms, -1, -1, -1, len(values))
    checked += b"".join(varint(2 * len(body)) + body for body in bodies)
    return struct.pack(">qiibI", 0, len(checked) + 9, -1, 2, crc32c(checked)) + checked


class Response:
    """Takes a response's fields from its start."""

    def __init__(self, content: bytes) -> None:
        self.rest = content

    def take(self, size: int) -> bytes:
        taken, self.rest = self.rest[:size], self.rest[size:]
        return taken

    def number(self, size: int) -> int:
        return int.from_bytes(self.take(size), signed=True)

    def short_string(self) -> bytes:
        return self.take(max(self.number(1) - 1, 0))

    def expect_success(self) -> None:
        if code := self.number(2):
            raise RuntimeError(f"the broker has answered with the error code {code}")


class Connection:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.incoming = self.socket.makefile("rb")

    def send(self, api: Api, body: bytes) -> None:
        request = struct.pack(">hhih5s", api.key, api.version, 0, 5, b"bench") + NO_TAGS + body + NO_TAGS
        self.socket.sendall(struct.pack(">i", len(request)) + request)

    def receive(self) -> Response:
        size = int.from_bytes(self.incoming.read(4))
        # Without the correlation id and the header's tags.
        return Response(self.incoming.read(size)[5:])

    def call(self, api: Api, body: bytes) -> Response:
        self.send(api, body)
        return self.receive()
