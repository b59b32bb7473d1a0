"""`random_visits.py USER SEED SECONDS [TOKEN]` sends random traffic to a lab node's ports and console login socket.

Without a token it sends what an anonymous client can: floods from one address, idle connections, malformed requests,
guessed login codes, and unauthenticated heartbeat fragments. With a token it sends a large amount of permitted work:
large documents, many requests for login links, and incomplete requests. The seed determines all of it. The script
prints JSON with the count of each result code per kind of input, and an empty table of examples.
"""

from __future__ import annotations

import contextlib
import http.client
import json
import random
import socket
import struct
import sys
import time
from collections import Counter

from asking import become

from quorate.host import clock

CONSOLE = ("127.0.0.1", 7480)
DOOR = "/run/quorate/door.sock"
HEARTBEATS = (("10.77.0.2", 5405), ("10.78.0.2", 5406))  # the addresses of n2
PAUSE_SECONDS = 0.2
ANSWER_SECONDS = 60
HELD_MAX = 80

PATHS = (
    "/",
    "/enter?code=x",
    "/static/page.css",
    "/api/v1/status",
    "/api/v1/configuration",
    "/answer?t=x",
    "/metrics",
    "/duty?t=x",
    "/../x",
)
RAW = (
    b"GET / HTTP/1.1\r\nHost: 127.0.0.1\r\nHost: elsewhere.example\r\n\r\n",
    b"GET /" + b"a" * 100_000,
    b"\x16\x03\x01" + bytes(500),
    b"POST /enter HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 1000000\r\n\r\ncode=",
    b"GET / HTTP/1.1\r\n" + b"X: y\r\n" * 5_000,
)


class Visitor:
    def __init__(self, seed: str, token: str) -> None:
        self.draw = random.Random(seed)
        self.told: Counter[str] = Counter()
        self._token = {"Authorization": f"Bearer {token}"} if token else {}
        self._held: list[socket.socket] = []

    def once(self) -> None:
        acts = (
            (self.read, self.stage, self.links, self.half)
            if self._token
            else (self.flood, self.hold, self.raw, self.parts)
        )
        act = self.draw.choice(acts)
        try:
            act()
        except (OSError, http.client.HTTPException) as error:
            self.told[f"{act.__name__}: {type(error).__name__}"] += 1

    def ask(self, console: http.client.HTTPConnection, method: str, path: str, body: bytes | None = None) -> None:
        console.request(method, path, body, {**self._token, "Cookie": f"quorate-n1={self.draw.random()}"})
        answer = console.getresponse()
        answer.read()
        self.told[f"{method} {path.partition('?')[0]}: {answer.status}"] += 1

    def flood(self) -> None:
        """Send a burst of requests from one address."""
        for _ in range(self.draw.randrange(400)):
            with contextlib.closing(http.client.HTTPConnection(*CONSOLE, timeout=ANSWER_SECONDS)) as console:
                self.ask(console, "GET", self.draw.choice(PATHS))

    def hold(self) -> None:
        """Open connections and send nothing on them."""
        for _ in range(self.draw.randrange(300)):
            self._held.append(socket.create_connection(CONSOLE, ANSWER_SECONDS))
            if len(self._held) > HELD_MAX:
                self._held.pop(0).close()
        self.told["silent connections"] += 1

    def raw(self) -> None:
        with socket.create_connection(CONSOLE, ANSWER_SECONDS) as console:
            console.sendall(self.draw.choice(RAW))
            console.shutdown(socket.SHUT_WR)
            self.told[f"damaged request: {console.recv(65_536)[9:12].decode(errors='replace')}"] += 1

    def parts(self) -> None:
        """Send fragments of heartbeat packets that are never completed."""
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sender:
            for _ in range(self.draw.randrange(2_000)):
                header = b"P" + bytes((self.draw.randrange(16), 16)) + self.draw.randbytes(8)
                sender.sendto(header + bytes(self.draw.choice((100, 1_200, 65_000))), self.draw.choice(HEARTBEATS))
        self.told["parts"] += 1

    def read(self) -> None:
        with contextlib.closing(http.client.HTTPConnection(*CONSOLE, timeout=ANSWER_SECONDS)) as console:
            for _ in range(self.draw.randrange(30)):
                self.ask(console, "GET", self.draw.choice(PATHS))

    def stage(self) -> None:
        """Submit a document with very many attributes."""
        attributes = " ".join(f'a{number}="1"' for number in range(self.draw.choice((10, 25_000, 300_000))))
        document = (
            f'<cib><configuration><resources><primitive id="web" {attributes}/></resources></configuration></cib>'
        )
        with contextlib.closing(http.client.HTTPConnection(*CONSOLE, timeout=ANSWER_SECONDS)) as console:
            self.ask(console, "POST", "/api/v1/changes", document.encode())

    def _question(self, data: bytes) -> socket.socket:
        door = socket.socket(socket.AF_UNIX)
        door.settimeout(ANSWER_SECONDS)
        door.connect(DOOR)
        door.sendall(data)
        return door

    def links(self) -> None:
        for _ in range(self.draw.randrange(300)):
            with self._question(struct.pack(">I", 2) + b"{}") as door:
                door.recv(65_536)
        self.told["links"] += 1

    def half(self) -> None:
        for _ in range(self.draw.randrange(HELD_MAX)):
            self._held.append(self._question(bytes(2)))
            if len(self._held) > HELD_MAX:
                self._held.pop(0).close()
        self.told["half questions"] += 1


def main(user: str, seed: str, seconds: str, token: str = "") -> None:
    become(user)
    visitor, end = Visitor(f"{user}-{seed}", token), clock.now() + int(float(seconds) * 1e9)
    while clock.now() < end:
        visitor.once()
        time.sleep(PAUSE_SECONDS)
    print(json.dumps([visitor.told, {}]))


if __name__ == "__main__":
    main(*sys.argv[1:])
