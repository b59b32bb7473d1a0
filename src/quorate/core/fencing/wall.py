"""Wall time inside the core: the driver's last word plus what the one clock has counted since. For stamps and dates
only."""

from __future__ import annotations

import msgspec

from quorate.model.ids import SECOND
from quorate.model.zones import UTC, LocalTime, Zone


class WallTime(msgspec.Struct):
    """The wall clock, counted on from the time that the driver said last. `at` is the BOOTTIME instant at which the driver said `wall`."""

    wall: int = 0
    at: int = 0
    zone: Zone = UTC

    def set(self, wall: int, now: int, zone: Zone | None = None) -> None:
        self.wall, self.at = wall, now
        self.zone = self.zone if zone is None else zone

    @property
    def local(self) -> LocalTime:
        """The time and zone as the driver said them, for rules with dates."""
        return LocalTime(self.wall, self.zone)

    def seconds(self, now: int) -> int:
        return self.wall + max(0, now - self.at) // SECOND
