"""The service that must never run twice: `writer.py FILE ADDRESS PID_FILE`.

It appends the line `NODE STARTED_NS NOW_NS` (BOOTTIME) to the shared file every 50 ms, answers HTTP requests with the
node's name, and announces the virtual IP by gratuitous ARP. It knows nothing of the cluster, and writes until it is
killed.
"""

from __future__ import annotations

import contextlib
import os
import select
import socket
import sys
import time

WRITE_EVERY_NS = 50_000_000
ANNOUNCE_EVERY_NS = 500_000_000  # repeated, so that the client finds the service as soon as a network is repaired
PRIORITY = 5  # real-time, below the cluster's own processes: a busy machine must not look like a stopped service
INTERFACE = "eth0"


def now_ns() -> int:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


def announcement(mac: bytes, address: str) -> bytes:
    """Return the Ethernet frame of an ARP announcement (RFC 5227)."""
    ip = socket.inet_aton(address)
    return b"\xff" * 6 + mac + bytes.fromhex("0806 0001 0800 06 04 0001") + mac + ip + bytes(6) + ip


def answer(listener: socket.socket, node: str) -> None:
    with contextlib.suppress(OSError), listener.accept()[0] as connection:  # the client records what it does not get
        connection.settimeout(0.02)
        connection.recv(4096)
        connection.sendall(f"HTTP/1.0 200 OK\r\n\r\n{node}\n".encode())


def main() -> None:
    path, address, pid_file = sys.argv[1:]
    node, started = socket.gethostname(), now_ns()
    shared = os.open(path, os.O_WRONLY | os.O_APPEND)
    listener = socket.create_server(("", 80))
    listener.setblocking(False)
    wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
    wire.bind((INTERFACE, 0))
    frame = announcement(wire.getsockname()[4], address)
    if child := os.fork():
        with open(pid_file, "w") as file:
            file.write(f"{child}\n")
        return
    os.setsid()
    with contextlib.suppress(PermissionError):
        os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(PRIORITY))
    write_at = announce_at = 0
    while True:
        now = now_ns()
        if now >= write_at:
            write_at = now + WRITE_EVERY_NS
            os.write(shared, f"{node} {started} {now}\n".encode())
        if now >= announce_at:
            announce_at = now + ANNOUNCE_EVERY_NS
            with contextlib.suppress(OSError):  # the cable is pulled
                wire.send(frame)
        if select.select([listener], [], [], (write_at - now) / 1e9)[0]:
            answer(listener, node)


if __name__ == "__main__":
    main()
