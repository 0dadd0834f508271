"""Sends one prepared batch many times over Kafka's protocol, so that each round is the same and the client uses little CPU."""

import socket
import struct
import time

PRODUCE, VERSION, ACKS_ALL, TIMEOUT_MS = 0, 8, -1, 30_000
IN_FLIGHT = 5


def varint(number):
    """The zigzag encoding of both Kafka and Avro."""
    rest = number << 1 ^ number >> 63
    encoded = bytearray()
    while rest > 0x7F:
        encoded.append(rest & 0x7F | 0x80)
        rest >>= 7
    return bytes([*encoded, rest])


def sized(data):
    return varint(len(data)) + data


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (crc & 1) * 0x82F63B78
    return crc ^ 0xFFFFFFFF


def batch(value, count):
    """An uncompressed batch of equal records without keys and headers."""
    records = (sized(b"\0\0" + varint(offset) + varint(-1) + sized(value) + b"\0") for offset in range(count))
    now = int(time.time() * 1000)
    checked = struct.pack(">hiqqqhii", 0, count - 1, now, now, -1, -1, -1, count) + b"".join(records)
    body = struct.pack(">ibI", -1, 2, crc32c(checked)) + checked
    return struct.pack(">qi", 0, len(body)) + body


def send(port, topic, records, times=1):
    """Writes the batch to partition 0, and returns the set of error codes in the answers."""
    # One topic with one partition. The answer repeats this between its correlation id and the error code.
    place = struct.pack(f">ih{len(topic)}sii", 1, len(topic), topic.encode(), 1, 0)
    head = struct.pack(">hhihhhi", PRODUCE, VERSION, 0, -1, -1, ACKS_ALL, TIMEOUT_MS)
    request = head + place + struct.pack(">i", len(records)) + records
    frame = struct.pack(">i", len(request)) + request
    codes = set()
    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection, connection.makefile("rb") as answers:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for step in range(times + IN_FLIGHT):
            if step >= IN_FLIGHT:
                [length] = struct.unpack(">i", answers.read(4))
                codes.update(struct.unpack_from(">h", answers.read(length), 4 + len(place)))
            if step < times:
                connection.sendall(frame)
    return codes
