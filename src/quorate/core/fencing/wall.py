"""Wall-clock time for the core, which has no clock of its own. It is used only for timestamps and date rules.

The time is the last value from the driver (the program that runs the state machines), plus the BOOTTIME that has
elapsed since.
"""

from __future__ import annotations

import msgspec

from quorate.model.dates.zones import UTC, LocalTime, Zone
from quorate.model.ids import SECOND


class WallTime(msgspec.Struct):
    """The wall clock, extrapolated from the driver's last report."""

    reported_seconds: int = msgspec.field(default=0, name="wall")
    reported_at: int = msgspec.field(default=0, name="at")  # The BOOTTIME of that report, in ns.
    zone: Zone = UTC

    def set(self, wall: int, now: int, zone: Zone | None = None) -> None:
        self.reported_seconds, self.reported_at = wall, now
        self.zone = self.zone if zone is None else zone

    @property
    def local_time(self) -> LocalTime:
        """The time and zone as last reported, for rules with dates."""
        return LocalTime(self.reported_seconds, self.zone)

    def seconds(self, now: int) -> int:
        return self.reported_seconds + max(0, now - self.reported_at) // SECOND
