"""Decides when a member acknowledges how far it is with the view's entries."""

from __future__ import annotations

from quorate.model.ids import MILLISECOND

ACK_DELAY_NS = 20 * MILLISECOND  # what came is told after this, if the disk has not answered before
ACK_RETRY_NS = 50 * MILLISECOND  # before one is said again that the engine lost
ACK_TIMER = "replication-ack"


class Acknowledgements:
    """One is under way at a time, and a change of the configuration is acknowledged once, when it is on disk (or late):
    load makes acknowledgements fewer, not more."""

    def __init__(self) -> None:
        self._sent = (0, 0)  # received, durable
        self._is_under_way = False
        self._is_wanted = False
        self._hurries = False  # it need not wait for the disk

    def want(self, *, hurries: bool) -> None:
        """Somebody waits for this member's word."""
        self._is_wanted = True
        self._hurries = self._hurries or hurries

    def hurry(self) -> None:
        """The disk is late: what has been received is told without it."""
        self._hurries = True

    def take(self, received: int, durable: int) -> bool:
        """Whether one is due that says so much; it counts as under way then."""
        if self._is_under_way or not self._is_wanted or (received <= self._sent[0] and durable <= self._sent[1]):
            return False
        if durable <= self._sent[1] and not self._hurries:
            return False  # the disk's answer, or the timer, brings us here again
        self._is_under_way = True
        self._hurries = False
        self._sent = (received, durable)
        if received == durable:
            self._is_wanted = False
        return True

    def arrived(self) -> None:
        self._is_under_way = False

    def lost(self) -> None:
        """The engine could not send it: all of it is to be said again."""
        self._sent = (0, 0)
        self._is_under_way = False
        self._is_wanted = self._hurries = True
