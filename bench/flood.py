"""Count or time ordered messages, taking the manager's place on the engine's socket. This runs inside a node.

Usage: `flood.py NODES SECONDS BYTES flood|ping|listen`

It joins the group, waits for NODES members, and then runs for SECONDS:
- `flood` keeps up to 64 messages (at most 1 MiB) in flight, and counts the deliveries from all nodes.
- `ping` sends one message at a time, and times its ordered delivery to this node.
- `listen` sends nothing.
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

from quorate.host.shared_memory.stamp import StampWriter
from quorate.model.engine import group

IN_FLIGHT_MAX = 64
IN_FLIGHT_BYTES_MAX = 1 << 20
RUN = Path("/run/quorate")


def now() -> int:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


class Flood:
    def __init__(self, size: int, mode: str) -> None:
        self._payload = b"x" * size
        self._window = {"listen": 0, "ping": 1}.get(mode, max(1, min(IN_FLIGHT_MAX, IN_FLIGHT_BYTES_MAX // size)))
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
        self.in_flight = 0
        self.delivered = 0
        self.lost = 0

    def send(self, *requests: group.EngineRequest) -> None:
        data = b"".join(struct.pack(">I", len(body)) + body for body in map(group.encode, requests))
        self._socket.sendall(data)

    def submit(self) -> None:
        count = self._window - self.in_flight
        requests = []
        for _ in range(count):
            self._token += 1
            requests.append(group.SubmitRequest(token=self._token, payload=self._payload))
        self.in_flight += count
        self._sent_at = now()
        if requests:
            self.send(*requests)

    def receive(self, timeout: float) -> None:
        self._stamp.write_timestamp(now())
        if not select.select([self._socket], [], [], timeout)[0]:
            return
        self._buffer += self._socket.recv(1 << 20)
        offset = 0
        while len(self._buffer) - offset >= 4:
            (length,) = struct.unpack_from(">I", self._buffer, offset)
            if len(self._buffer) - offset < 4 + length:
                break
            self.on_event(group.decode_event(bytes(self._buffer[offset + 4 : offset + 4 + length])))
            offset += 4 + length
        del self._buffer[:offset]

    def on_event(self, event: group.EngineEvent) -> None:
        if isinstance(event, group.ViewChanged):
            self.members = event.view.members
        elif isinstance(event, group.MessageDelivered):
            self.delivered += 1
            if event.token is not None:
                self.in_flight -= 1
                self.delays.append(now() - self._sent_at)
        elif isinstance(event, group.SubmissionLost):
            self.lost += 1
            self.in_flight -= 1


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
    delivered_before, began = flood.delivered, now()
    while now() < began + int(seconds * 1e9):
        flood.submit()
        flood.receive(0.05)
    rate = (flood.delivered - delivered_before) / ((now() - began) / 1e9)
    delays = flood.delays if mode == "ping" else []
    print(json.dumps({"rate": rate, "lost": flood.lost, "delays": delays}), flush=True)
    end = now() + int(2e9)  # keep sending, because other nodes may still be measuring
    while now() < end:
        flood.submit()
        flood.receive(0.05)


if __name__ == "__main__":
    main()
