"""A producer, a consumer and a group's member that send one request at a time, and fail on any error."""

import struct
import time
from dataclasses import dataclass

import wire
from wire import NULL, TIMEOUT_MS, Connection, array, compact

GROUP = compact(b"group")


@dataclass(frozen=True)
class Topic:
    name: bytes
    id: bytes
    partitions: int


def create_topic(port: int, name: str, partitions: int = 1) -> Topic:
    topic = compact(name.encode()) + struct.pack(">ih", partitions, 1) + array([]) + array([])
    response = Connection(port).call(wire.CREATE_TOPICS, array([topic]) + struct.pack(">i?", TIMEOUT_MS, False))
    response.take(5)
    created = Topic(response.short_string(), response.take(16), partitions)
    response.expect_success()
    return created


class Producer:
    """Writes the same batch to the first partition again and again, with acks=all."""

    def __init__(self, port: int, topic: Topic, records: int = 1) -> None:
        self.connection = Connection(port)
        partition = struct.pack(">i", 0) + compact(wire.batch([b"x" * 100] * records))
        self.request = NULL + struct.pack(">hi", -1, TIMEOUT_MS) + array([compact(topic.name) + array([partition])])

    def produce(self) -> None:
        response = self.connection.call(wire.PRODUCE, self.request)
        response.take(1)
        response.short_string()
        response.take(5)
        response.expect_success()


class Consumer:
    """Has a fetch session with all partitions of an empty topic. Only the first gets records, one at a time."""

    def __init__(self, port: int, topic: Topic) -> None:
        self.connection, self.topic = Connection(port), topic
        self.session_id = self.epoch = self.offset = 0
        self.send_fetch(topic.partitions, wait_ms=0)
        self.receive_fetched()

    def send_fetch(self, partitions: int = 1, wait_ms: int = TIMEOUT_MS) -> None:
        wanted = (struct.pack(">iiqiqi", index, -1, self.offset, -1, -1, 1 << 20) for index in range(partitions))
        limits = struct.pack(">iiibii", wait_ms, 1, 50 << 20, 0, self.session_id, self.epoch)
        self.connection.send(wire.FETCH, limits + array([self.topic.id + array(wanted)]) + array([]) + compact(b""))
        self.epoch += 1

    def receive_fetched(self) -> bytes:
        response = self.connection.receive()
        response.take(4)
        response.expect_success()
        self.session_id = response.number(4)
        return response.rest

    def tail(self, producer: Producer) -> None:
        self.send_fetch()
        producer.produce()
        if b"x" * 100 not in self.receive_fetched():
            raise RuntimeError(f"the record at offset {self.offset} wasn't fetched")
        self.offset += 1


class Member:
    """The only member of a classic group."""

    def __init__(self, port: int, topic: Topic) -> None:
        self.connection, self.topic, self.offset = Connection(port), topic, 0
        member_id = b""
        while True:
            self.connection.call(wire.FIND_COORDINATOR, GROUP + b"\0")
            identity = struct.pack(">ii", TIMEOUT_MS, TIMEOUT_MS) + compact(member_id) + NULL
            protocols = compact(b"bench") + array([compact(b"any") + compact(b"")])
            response = self.connection.call(wire.JOIN_GROUP, GROUP + identity + protocols)
            response.take(4)
            error_code, generation = response.number(2), response.take(4)
            _protocol, _leader, member_id = (response.short_string() for _ in range(3))
            if error_code == 0:
                break
            time.sleep(0.2)
        self.identity = GROUP + generation + compact(member_id) + NULL
        self.call(wire.SYNC_GROUP, array([]))

    def call(self, api: wire.Api, fields: bytes) -> None:
        response = self.connection.call(api, self.identity + fields)
        response.take(4)
        response.expect_success()

    def heartbeat(self) -> None:
        self.call(wire.HEARTBEAT, b"")

    def commit(self) -> None:
        self.offset += 1
        partition = struct.pack(">iqi", 0, self.offset, -1) + compact(b"")
        response = self.connection.call(wire.OFFSET_COMMIT, self.identity + array([compact(self.topic.name) + array([partition])]))
        response.take(5)
        response.short_string()
        response.take(5)
        response.expect_success()
