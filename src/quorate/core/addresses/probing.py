"""Rounds of ARP or NDP probes."""

from __future__ import annotations

import enum

import msgspec

from quorate.model.ids import MILLISECOND

PROBES_PER_ROUND = 3
PROBE_GAP_NS = 50 * MILLISECOND  # a holder answered 1,000 probes on a busy machine, the slowest in 14 ms
_REPLIES_MAX = 64


class Purpose(enum.Enum):
    """The question that a round of probes answers."""

    START = enum.auto()  # May this node add the address?
    AHEAD = enum.auto()  # The same, before the start is requested.
    WAIT = enum.auto()  # Is the obstacle still there?
    RIVAL = enum.auto()  # Does an absent node hold the address too?
    RECONNECTED = enum.auto()  # The same, after the carrier has returned or this node was paused.
    RECOVERED = enum.auto()  # The same, after a time in which no neighbour has answered.
    HOLDER_TEST = enum.auto()  # Does anything else answer for this node's address?
    STANDBY_TEST = enum.auto()  # Does the holder answer?
    RELEASE_TEST = enum.auto()  # Does anything answer in this node's name, now that it has removed the address?


class ProbeRound(msgspec.Struct, kw_only=True):
    """A few probes and their replies. The round is over one gap after its last probe."""

    purpose: Purpose
    due_at: int
    probe_count: int = PROBES_PER_ROUND
    is_doubted: bool = False  # this node may have been cut off when the round began
    sent_count: int = 0
    reply_macs: list[str] = []

    def record_reply(self, mac: str) -> None:
        if len(self.reply_macs) < _REPLIES_MAX:
            self.reply_macs.append(mac)

    def is_over(self, now: int) -> bool:
        return now >= self.due_at and self.sent_count >= self.probe_count

    def take_probe(self, now: int) -> bool:
        """Return whether a probe is due, and count it as sent.

        The gap counts from now, so a late process does not mistake its own delay for silence.
        """
        if now < self.due_at or self.sent_count >= self.probe_count:
            return False
        self.sent_count += 1
        self.due_at = now + PROBE_GAP_NS
        return True
