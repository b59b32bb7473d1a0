"""Runs inside a lab node and records when the node holds the watched IP addresses, from netlink events and by polling
every 10 ms.

Usage: `observer.py FILE ADDRESS...`. It appends lines `BOOTTIME_NS up|down|seen|gone|gap ADDRESS`, with one write each,
so that nothing is lost when the node's power is cut. `up` and `down` are kernel events. `seen` and `gone` are the same
changes as found by polling, in case a kernel event was missed. `gap` is a pause of more than 50 ms in the observer
itself, and is followed by its length.
"""

from __future__ import annotations

import array
import fcntl
import os
import select
import socket
import struct
import sys
import time
from collections.abc import Iterator

RTM_NEWADDR, RTM_DELADDR = 20, 21
RTMGRP_IPV4_IFADDR = 0x10
IFA_LOCAL = 2
SIOCGIFCONF = 0x8912
IFREQ_BYTES, ADDRESS_OFFSET = 40, 20  # Each entry in the ioctl's result is a name followed by a sockaddr_in.
POLL_INTERVAL_MS = 10
PRIORITY = 10  # Below that of the nodes' own heartbeats.


def now() -> int:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


def parse_address_messages(data: bytes) -> Iterator[tuple[int, str]]:
    """Yield the type and IPv4 address of each netlink address message."""
    while len(data) >= 16:
        length, kind = struct.unpack_from("=IH", data)
        if kind in (RTM_NEWADDR, RTM_DELADDR):
            body = data[24:length]
            while len(body) >= 4:
                size, attribute = struct.unpack_from("=HH", body)
                if attribute == IFA_LOCAL:
                    yield kind, socket.inet_ntoa(body[4:8])
                if size < 4:
                    break
                body = body[(size + 3) & ~3 :]
        data = data[(length + 3) & ~3 :]


class AddressReader:
    """Reads all IPv4 addresses of this network namespace with one ioctl. It must be cheap: every node calls it 100
    times a second.
    """

    def __init__(self) -> None:
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._buffer = array.array("B", bytes(400 * IFREQ_BYTES))
        self._ifconf = struct.pack("iL", len(self._buffer), self._buffer.buffer_info()[0])

    def read_raw_list(self) -> bytes:
        """Return the kernel's raw address list. Equal bytes mean equal addresses."""
        length, _ = struct.unpack("iL", fcntl.ioctl(self._socket, SIOCGIFCONF, self._ifconf))
        return self._buffer[:length].tobytes()


def parse_addresses(raw_list: bytes) -> set[str]:
    """Parse the result of `AddressReader.read_raw_list` into a set of addresses."""
    return {
        socket.inet_ntoa(raw_list[offset + ADDRESS_OFFSET : offset + ADDRESS_OFFSET + 4])
        for offset in range(0, len(raw_list), IFREQ_BYTES)
    }


def use_realtime_priority() -> None:
    """Switch to real-time priority, so that this process does not queue behind those that it observes. If that is
    refused, carry on.
    """
    try:
        os.sched_setscheduler(0, os.SCHED_RR | os.SCHED_RESET_ON_FORK, os.sched_param(PRIORITY))
    except PermissionError:
        pass


def main() -> None:
    path, watched_addresses = sys.argv[1], sys.argv[2:]
    use_realtime_priority()
    file = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)

    def record(time_ns: int, event: str, subject: str) -> None:
        os.write(file, f"{time_ns} {event} {subject}\n".encode())

    netlink = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE)
    netlink.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
    netlink.bind((0, RTMGRP_IPV4_IFADDR))
    poller = select.poll()
    poller.register(netlink, select.POLLIN)
    reader = AddressReader()
    record(now(), "boot", "-")
    held_addresses: set[str] = set()
    previous_raw = b""
    last_poll_at = now()
    while True:
        polled_at = now()
        if polled_at - last_poll_at > 5 * POLL_INTERVAL_MS * 1_000_000:
            record(polled_at, "gap", str(polled_at - last_poll_at))
        last_poll_at = polled_at
        raw = reader.read_raw_list()
        if raw != previous_raw:
            previous_raw, current = raw, parse_addresses(raw)
            for address in watched_addresses:
                if (address in current) != (address in held_addresses):
                    record(polled_at, "seen" if address in current else "gone", address)
            held_addresses = current.intersection(watched_addresses)
        if poller.poll(POLL_INTERVAL_MS):
            for kind, address in parse_address_messages(netlink.recv(65536)):
                if address in watched_addresses:
                    record(now(), "up" if kind == RTM_NEWADDR else "down", address)


if __name__ == "__main__":
    main()
