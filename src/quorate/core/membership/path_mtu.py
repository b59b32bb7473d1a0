"""The largest datagram that reaches one peer on one link, as the answers to probes show it.

Decided here: when the size goes down or up, and when a smaller size is certain enough to be reported. Not decided here: when probes are
sent (messaging/mtu_probes.py).

A search sends rounds of probes, one of each size. One answer proves that its size passes, so the size goes up at once. A missing answer
proves nothing, because any packet may be lost. So the size goes down only when a smaller probe was answered several times, and no larger
one at all. Without any answer, nothing changes.

Source: RFC 8899, Packetization Layer Path MTU Discovery for Datagram Transports.
"""

from __future__ import annotations

import msgspec

# 1200 fits the least MTU of IPv6, and 548 the least that an IPv4 host must accept. The last size is that of a heartbeat: it only shows
# that the peer answers.
SMALLER_SIZES = (1200, 900, 548, 256, 96)
DATAGRAM_BYTES_MIN = 256  # no packet is cut into smaller parts
ANSWERS_TO_LOWER = 3  # a mistake costs a little throughput, until the next rounds correct it
ANSWERS_TO_CONFIRM = 12  # a mistake would alarm an administrator
ROUNDS_MAX = 30


class PathMtu(msgspec.Struct):
    """What is known about the size of the datagrams that reach a peer on a link."""

    limit_bytes: int = 0  # the largest probe that is answered; 0: full packets pass
    is_confirmed: bool = False  # the limit is no accident of ordinary packet loss
    search: int = 0  # the number of the latest search; answers to earlier ones are ignored
    searched_at: int = 0
    rounds_left: int = 0
    answers: dict[int, int] = msgspec.field(default_factory=dict)  # of the latest search, by size

    @property
    def datagram_bytes(self) -> int:
        """The size of the datagrams to send on this path; 0 if it takes full packets."""
        return self.limit_bytes and max(self.limit_bytes, DATAGRAM_BYTES_MIN)

    def begin_search(self, now: int) -> None:
        self.search += 1
        self.searched_at = now
        self.rounds_left = ROUNDS_MAX
        self.answers = {}

    def on_answer(self, size: int, full_bytes: int) -> None:
        """Count the answer to a probe of the latest search. `full_bytes` is the size of a full packet on the link."""
        self.answers[size] = self.answers.get(size, 0) + 1
        largest = max(self.answers)
        if largest >= full_bytes:
            self.limit_bytes, self.is_confirmed, self.rounds_left = 0, False, 0
            return
        count = self.answers[largest]
        if count >= ANSWERS_TO_LOWER or 0 < self.limit_bytes < largest:
            self.limit_bytes = largest
        if count >= ANSWERS_TO_CONFIRM:
            self.is_confirmed, self.rounds_left = True, 0
