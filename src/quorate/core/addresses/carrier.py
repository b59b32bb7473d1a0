"""Watches the carrier of an address's NIC. A loss counts after a delay, and a return counts at once."""

from __future__ import annotations


class CarrierWatch:
    """Whether the NIC of one address has lost its carrier."""

    def __init__(self) -> None:
        self.is_lost = False
        self.deadline: int | None = None  # when the missing carrier will count as lost

    def update(self, has_carrier: bool, delay_ns: int, now: int) -> None:
        if has_carrier:
            self.is_lost, self.deadline = False, None
        elif self.deadline is None and not self.is_lost:
            self.deadline = now + delay_ns
        elif self.deadline is not None and now >= self.deadline:
            self.is_lost, self.deadline = True, None
