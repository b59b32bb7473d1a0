"""What the probes share: raw ICMP sockets, and the repetition of a request until it is answered."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import struct
from collections.abc import Callable, Sequence
from typing import Protocol

ATTEMPTS = 3
ICMP_BY_IP_VERSION = {4: (socket.AF_INET, socket.IPPROTO_ICMP), 6: (socket.AF_INET6, socket.IPPROTO_ICMPV6)}
_PACKETS_PER_READ = 64
_ICMP_FILTER, _ICMP6_FILTER, _SOL_RAW = 1, 1, 255  # linux/icmp.h, linux/icmpv6.h


class Probe(Protocol):
    """A request on a non-blocking socket. `receive` reads one packet, and raises OSError."""

    sock: socket.socket

    def send(self) -> None: ...

    def receive(self) -> None: ...


async def ask_until(is_answered: Callable[[], bool], probes: Sequence[Probe], timeout_s: float) -> None:
    """Send the probes up to `ATTEMPTS` times within the timeout, and receive their replies."""
    loop, answered = asyncio.get_running_loop(), asyncio.Event()

    def on_readable(probe: Probe) -> None:
        for _ in range(_PACKETS_PER_READ):
            try:
                probe.receive()
            except BlockingIOError:
                break
            except OSError:
                continue  # This is an ICMP error that the kernel reports, and not a reply.
        if is_answered():
            answered.set()

    with contextlib.ExitStack() as readers:
        for probe in probes:
            loop.add_reader(probe.sock.fileno(), on_readable, probe)
            readers.callback(loop.remove_reader, probe.sock.fileno())
        for _ in range(ATTEMPTS):
            for probe in probes:
                probe.send()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(timeout_s / ATTEMPTS):
                    await answered.wait()
                return


def open_raw_icmp_socket(ip_version: int, message_type: int) -> socket.socket:
    """Return a non-blocking socket that receives only one type of message. Raises OSError."""
    family, protocol = ICMP_BY_IP_VERSION[ip_version]
    sock = socket.socket(family, socket.SOCK_RAW | socket.SOCK_NONBLOCK, protocol)
    blocked_types = [0xFFFFFFFF] * 8
    blocked_types[message_type >> 5] ^= 1 << (message_type & 31)
    if ip_version == 4:
        sock.setsockopt(_SOL_RAW, _ICMP_FILTER, struct.pack("=I", blocked_types[0]))
    else:
        sock.setsockopt(protocol, _ICMP6_FILTER, struct.pack("=8I", *blocked_types))
    return sock
