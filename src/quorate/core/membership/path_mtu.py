"""Path MTU discovery: finds the largest datagram that reaches one peer on one link, from the replies to probes.

This module decides when the size is lowered or raised, and when a smaller size is certain enough to be reported.
messaging/mtu_probes.py decides when probes are sent.

A search sends rounds of probes, one of each size. One reply proves that its size gets through, so the size is raised at
once. A missing reply proves nothing, because any packet may be lost. The size is therefore lowered only when a smaller
probe was answered several times and no larger one was answered at all. Without any reply, nothing changes.

Source: RFC 8899, Packetization Layer Path MTU Discovery for Datagram Transports.
"""

from __future__ import annotations

import msgspec

# 1200 fits the minimum MTU of IPv6, and 548 the minimum that an IPv4 host must accept. The last size is that of a
# heartbeat, and only shows that the peer replies.
SMALLER_SIZES = (1200, 900, 548, 256, 96)
DATAGRAM_BYTES_MIN = 256  # no packet is split into smaller parts
# replies needed to lower the size; a wrong decision only costs a little throughput until the next rounds correct it
ANSWERS_TO_LOWER = 3
# replies needed to report the size; a wrong decision would raise a false alarm for the administrator
ANSWERS_TO_CONFIRM = 12
ROUNDS_MAX = 30


class PathMtu(msgspec.Struct):
    """What is known about the size of the datagrams that reach a peer on a link."""

    limit_bytes: int = 0  # the largest probe that was answered; 0 if full packets get through
    is_confirmed: bool = False  # ordinary packet loss is ruled out as the cause of the limit
    search_number: int = msgspec.field(
        default=0, name="search"
    )  # the number of the latest search; answers to earlier ones are ignored
    searched_at: int = 0
    rounds_left: int = 0
    # the number of replies in the latest search, by size
    answers_by_size: dict[int, int] = msgspec.field(name="answers", default_factory=dict)

    @property
    def datagram_bytes(self) -> int:
        """The size of the datagrams to send on this path, or 0 if it carries full packets."""
        return self.limit_bytes and max(self.limit_bytes, DATAGRAM_BYTES_MIN)

    def begin_search(self, now: int) -> None:
        self.search_number += 1
        self.searched_at = now
        self.rounds_left = ROUNDS_MAX
        self.answers_by_size = {}

    def on_answer(self, size: int, full_bytes: int) -> None:
        """Count the answer to a probe of the latest search. `full_bytes` is the size of a full packet on the link."""
        self.answers_by_size[size] = self.answers_by_size.get(size, 0) + 1
        largest_size = max(self.answers_by_size)
        if largest_size >= full_bytes:
            self.limit_bytes, self.is_confirmed, self.rounds_left = 0, False, 0
            return
        count = self.answers_by_size[largest_size]
        if count >= ANSWERS_TO_LOWER or 0 < self.limit_bytes < largest_size:
            self.limit_bytes = largest_size
        if count >= ANSWERS_TO_CONFIRM:
            self.is_confirmed, self.rounds_left = True, 0
