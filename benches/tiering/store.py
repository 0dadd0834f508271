"""As much of S3's API as a broker uses, in memory. A real store would take most of the cores that it shares with the brokers."""

import os
import re
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Lock
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

DELAY_SECONDS = 0.03
BUCKET = "bucket"
# Like S3 it repeats this header, but it doesn't spend the brokers' CPU time on verifying it.
CHECKSUM = "x-amz-checksum-crc64nvme"


class Store(ThreadingHTTPServer):
    request_queue_size = 256

    def __init__(self, reserved_bytes: int) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.objects: dict[str, memoryview] = {}
        self.requests = 0
        self.reserved = memoryview(bytearray(b"x") * reserved_bytes)
        self.lock = Lock()

    def allocate(self, size: int) -> memoryview:
        """Uses the reserved memory first. New pages would take the cores from the brokers while their latency is measured."""
        with self.lock:
            part, self.reserved = self.reserved[:size], self.reserved[size:]
        return part if len(part) == size else memoryview(bytearray(size))

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Nodes are killed in the middle of their requests."""
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(request, client_address)

    def serve_in_background(self) -> None:
        """On Linux, only the store's threads get the lower priority."""
        os.nice(19)
        self.serve_forever()


def key_of(path: str) -> str:
    return unquote(path).lstrip("/").removeprefix(BUCKET).lstrip("/")


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Store

    def do_PUT(self) -> None:
        source = self.headers["x-amz-copy-source"]
        self.server.objects[key_of(self.path)] = self.server.objects[key_of(source)] if source else self.body()
        self.answer(200, b"")

    def do_POST(self) -> None:
        keys = re.findall("<Key>(.*?)</Key>", str(self.body(), "utf-8"))
        for key in keys:
            self.server.objects.pop(key, None)
        deleted = "".join(f"<Deleted><Key>{key}</Key></Deleted>" for key in keys)
        self.answer(200, f"<DeleteResult>{deleted}</DeleteResult>".encode())

    def do_GET(self) -> None:
        contents = self.server.objects.get(key_of(self.path))
        if query := dict(parse_qsl(urlsplit(self.path).query)):
            self.answer(200, self.listing(query.get("prefix", "")))
        elif contents is None:
            self.answer(404, b"<Error><Code>NoSuchKey</Code></Error>")
        elif wanted := self.headers["range"]:
            first, last = map(int, re.findall(r"\d+", wanted))
            self.answer(206, contents[first : last + 1], f"bytes {first}-{last}/{len(contents)}")
        else:
            self.answer(200, contents)

    def listing(self, prefix: str) -> bytes:
        entries = set()
        for key, contents in self.server.objects.copy().items():
            if key.startswith(prefix):
                name, slash, _ = key.removeprefix(prefix).partition("/")
                details = f"<Key>{key}</Key><Size>{len(contents)}</Size><LastModified>2027-01-01T00:00:00Z</LastModified>"
                entries.add(f"<CommonPrefixes><Prefix>{prefix}{name}/</Prefix></CommonPrefixes>" if slash else f"<Contents>{details}</Contents>")
        return f"<ListBucketResult>{''.join(sorted(entries))}</ListBucketResult>".encode()

    def body(self) -> memoryview:
        body = self.server.allocate(int(self.headers["content-length"] or 0))
        return body[: self.rfile.readinto(body)]

    def answer(self, status: int, body: bytes | memoryview, part: str = "") -> None:
        self.server.requests += 1
        time.sleep(DELAY_SECONDS)
        self.send_response_only(status)
        self.send_header("content-length", str(len(body)))
        self.send_header("etag", '"1"')
        if checksum := self.headers[CHECKSUM]:
            self.send_header(CHECKSUM, checksum)
        if part:
            self.send_header("content-range", part)
        self.end_headers()
        self.wfile.write(body)
