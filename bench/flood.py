"""Inside a node: takes the manager's place at the engine's socket and counts or times ordered messages.

`flood.py NODES SECONDS BYTES flood`: joins, waits until NODES members are there, then keeps up to 64 messages (of large
ones 1 MiB) under way and counts what is delivered, its own and the others', for SECONDS. `ping`: one message at a time,
and how long each takes until this node has it in order. `listen`: sends nothing.
"""

from __future__ import annotations

import json
import os
import select
import socket
import struct
import sys
import time
from pathlib import Path

from quorate.host.stamp import StampWriter
from quorate.model.engine import group

UNDER_WAY_MAX = 64
UNDER_WAY_BYTES_MAX = 1 << 20
RUN = Path("/run/quorate")


def now() -> int:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


class Flood:
    def __init__(self, size: int, mode: str) -> None:
        self._payload = b"x" * size
        self._most = {"listen": 0, "ping": 1}.get(mode, max(1, min(UNDER_WAY_MAX, UNDER_WAY_BYTES_MAX // size)))
        self._sent_at = 0
        self.delays: list[int] = []
        RUN.mkdir(parents=True, exist_ok=True)
        self._stamp = StampWriter(RUN / "manager.stamp", now())
        self._socket = socket.socket(socket.AF_UNIX)
        deadline = now() + 20 * 10**9
        while True:
            try:
                self._socket.connect(str(RUN / "engine.sock"))
                break
            except OSError:
                if now() > deadline:
                    raise
                time.sleep(0.05)
        self._buffer = bytearray()
        self._token = 0
        self.members: tuple[int, ...] = ()
        self.under_way = 0
        self.delivered = 0
        self.lost = 0

    def send(self, *requests: group.EngineRequest) -> None:
        data = b"".join(struct.pack(">I", len(each)) + each for each in map(group.encode, requests))
        self._socket.sendall(data)

    def submit(self) -> None:
        count = self._most - self.under_way
        requests = []
        for _ in range(count):
            self._token += 1
            requests.append(group.SubmitRequest(token=self._token, payload=self._payload))
        self.under_way += count
        self._sent_at = now()
        if requests:
            self.send(*requests)

    def receive(self, timeout: float) -> None:
        self._stamp.stamp(now())
        if not select.select([self._socket], [], [], timeout)[0]:
            return
        self._buffer += self._socket.recv(1 << 20)
        at = 0
        while len(self._buffer) - at >= 4:
            (length,) = struct.unpack_from(">I", self._buffer, at)
            if len(self._buffer) - at < 4 + length:
                break
            self.took(group.decode_event(bytes(self._buffer[at + 4 : at + 4 + length])))
            at += 4 + length
        del self._buffer[:at]

    def took(self, event: group.EngineEvent) -> None:
        if isinstance(event, group.ViewChanged):
            self.members = event.view.members
        elif isinstance(event, group.MessageDelivered):
            self.delivered += 1
            if event.token is not None:
                self.under_way -= 1
                self.delays.append(now() - self._sent_at)
        elif isinstance(event, group.SubmissionLost):
            self.lost += 1
            self.under_way -= 1


def main() -> None:
    nodes, seconds, size, mode = int(sys.argv[1]), float(sys.argv[2]), int(sys.argv[3]), sys.argv[4]
    flood = Flood(size, mode)
    flood.send(group.JoinRequest(incarnation=int.from_bytes(os.urandom(7), "big")))
    while len(flood.members) < nodes:
        flood.receive(0.1)
    begin = now() + int(0.5e9)
    while now() < begin:
        flood.submit()
        flood.receive(0.05)
    flood.delays.clear()
    counted, began = flood.delivered, now()
    while now() < began + int(seconds * 1e9):
        flood.submit()
        flood.receive(0.05)
    rate = (flood.delivered - counted) / ((now() - began) / 1e9)
    delays = flood.delays if mode == "ping" else []
    print(json.dumps({"rate": rate, "lost": flood.lost, "delays": delays}), flush=True)
    end = now() + int(2e9)  # the others measure on
    while now() < end:
        flood.submit()
        flood.receive(0.05)


if __name__ == "__main__":
    main()
