"""HTTP on one keep-alive connection. It uses a plain socket, since http.client takes longer than a look-up does."""

import json
import re
import socket
import time
from collections import namedtuple

CONTENT_LENGTH = re.compile(rb"\r\ncontent-length: *(\d+)", re.IGNORECASE)

Answer = namedtuple("Answer", "body seconds")


class Refused(Exception):
    """The status isn't 200."""


class Connection:
    def __init__(self, port, prefix=""):
        self.prefix = prefix
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    def ask(self, method, path, content=None):
        """The time counts from sending the request until the last byte of the answer."""
        text = "" if content is None else json.dumps(content)
        request = (
            f"{method} {self.prefix}{path} HTTP/1.1\r\nHost: 127.0.0.1\r\n"
            f"Content-Type: application/vnd.schemaregistry.v1+json\r\nContent-Length: {len(text)}\r\n\r\n{text}"
        ).encode()
        received = bytearray()
        began = time.perf_counter()
        self.socket.sendall(request)
        while b"\r\n\r\n" not in received:
            received += self.receive()
        head, _, body = received.partition(b"\r\n\r\n")
        length = CONTENT_LENGTH.search(head)
        if not length:
            raise RuntimeError(f"{method} {path}: the answer has no Content-Length")
        while len(body) < int(length[1]):
            body += self.receive()
        seconds = time.perf_counter() - began
        if not head.startswith(b"HTTP/1.1 200"):
            raise Refused(f"{method} {path}: {head.splitlines()[0].decode()} {body.decode()}")
        return Answer(body, seconds)

    def register(self, subject, schema):
        """Returns the schema's id, and the seconds that it took."""
        answer = self.ask("POST", f"/subjects/{subject}/versions", {"schema": schema})
        return json.loads(answer.body)["id"], answer.seconds

    def receive(self):
        part = self.socket.recv(65536)
        if not part:
            raise ConnectionError("the server has closed the connection")
        return part
