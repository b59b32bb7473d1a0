"""Network probes: which addresses reply to a ping (`echo`), who holds an address (`neighbour`), and routes and
interface states (`interface`).

Each probe is bounded in time, packets and memory. It raises `ProbeError` if it could not be run at all, which is
different from getting no reply.
"""

from __future__ import annotations

import struct


class ProbeError(Exception):
    """The probe could not be run. The message is one sentence, with the remedy if there is one."""


def icmp6_filter(message_type: int) -> bytes:
    """Return a filter for raw ICMPv6 sockets that passes only one message type (linux/icmpv6.h: a set bit blocks)."""
    words = [0xFFFFFFFF] * 8
    words[message_type >> 5] &= ~(1 << (message_type & 31)) & 0xFFFFFFFF
    return struct.pack("=8I", *words)
