"""Records the requests of open tabs and sends them again. A browser would take the node's cores, unlike one on another machine."""

import http.client
import json
import time
from contextlib import closing
from dataclasses import dataclass
from typing import Any

from node import Node
from playwright.sync_api import BrowserContext, Request


@dataclass
class Recorded:
    after_seconds: float
    path: str
    # Only the live view sends one.
    body: Any


def record(window: BrowserContext, node: Node, seconds: float) -> list[Recorded]:
    requests: list[Recorded] = []
    began = time.monotonic()

    def note(request: Request) -> None:
        requests.append(Recorded(time.monotonic() - began, request.url.removeprefix(node.url), request.post_data_json))

    window.on("request", note)
    window.pages[0].wait_for_timeout(1000 * seconds)
    return requests.copy()


def replay(requests: list[Recorded], node: Node, cursor: object) -> None:
    """The live view continues at the cursor."""
    began = time.monotonic()
    with closing(http.client.HTTPConnection(node.url.removeprefix("http://"))) as connection:
        for request in requests:
            time.sleep(max(0, began + request.after_seconds - time.monotonic()))
            body = request.body and json.dumps(request.body | {"cursor": cursor}).encode()
            headers = {"Content-Type": "application/json"}
            connection.request("POST" if body else "GET", request.path, body, headers)
            answer = connection.getresponse()
            content = answer.read()
            assert answer.status == 200, content
            if body:
                cursor = json.loads(content)["newer"]
