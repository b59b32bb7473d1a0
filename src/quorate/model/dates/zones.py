"""Time zones as data: the offset of local time from UTC, and when it changes.

A `Zone` holds a compiled time zone (TZif), or nothing for UTC. Code that reads the machine's zone (see `find_zone`)
passes it on together with the time, so that every recipient computes the same result.

Source: RFC 8536 (TZif); POSIX.1-2017, chapter 8.3, TZ; tzset(3).
"""

from __future__ import annotations

import functools
import io
from collections.abc import Callable
from typing import TYPE_CHECKING

import msgspec

from ..text.patterns import lazy_pattern

if TYPE_CHECKING:
    from zoneinfo import ZoneInfo

LOCALTIME_FILE = "/etc/localtime"
ZONEINFO_DIRECTORY = "/usr/share/zoneinfo"
DAY = 86_400
_SAMPLE_INTERVAL_DAYS, _YEAR_DAYS = 5, 366
_DAYLIGHT_RULES = ",M3.2.0,M11.1.0"  # the C library's default if TZ names a daylight saving time without rules
_POSIX_TZ_PATTERN = lazy_pattern(
    r"^(?:<[A-Za-z0-9+-]{3,}>|[A-Za-z]{3,})[+-]?\d{1,2}(?::\d{2}){0,2}(?P<daylight><?[A-Za-z][^,]*)?(?P<rules>,.+)?$"
)


class Zone(msgspec.Struct, frozen=True):
    """A time zone."""

    name: str = "UTC"  # for display
    data: bytes = b""  # the contents of a TZif file; empty for UTC

    def offset(self, moment: int) -> int:
        """Return how many seconds local time is ahead of UTC at `moment` (wall-clock seconds)."""
        return _offset(self.data, moment) if self.data else 0

    def moment(self, local_seconds: int) -> int:
        """Convert a local time, given as seconds since 1970, to wall-clock seconds (Unix time).

        If that local time occurs twice, return the first occurrence. If the clock skips it, return the moment of the
        jump.
        """
        if not self.data:
            return local_seconds
        early, late = local_seconds - self.offset(local_seconds - DAY), local_seconds - self.offset(local_seconds + DAY)
        if early == late:
            return early
        for moment in sorted((early, late)):
            if moment + self.offset(moment) == local_seconds:
                return moment
        return self.next_offset_change(min(early, late), max(early, late))

    def next_offset_change(self, start: int, end: int) -> int:
        """Return the first moment after `start` with a different offset, or `end` if there is none. The range may
        contain at most one change.
        """
        offset = self.offset(start)
        if self.offset(end) == offset:
            return end
        while end - start > 1:
            middle = (start + end) // 2
            if self.offset(middle) == offset:
                start = middle
            else:
                end = middle
        return end

    def sample_offsets(self, now: int) -> tuple[int, ...]:
        """Return samples of the offset over the coming year. Zones with equal samples are treated as the same zone."""
        return tuple(self.offset(now - now % DAY + day * DAY) for day in range(0, _YEAR_DAYS, _SAMPLE_INTERVAL_DAYS))


UTC = Zone()


class LocalTime(int):
    """Wall-clock seconds together with the time zone of the machine that supplied them.

    Code that reads dates takes the zone from here, so that time and zone always have the same source. A plain number
    means UTC.
    """

    zone: Zone
    # the zone in which this moment is expressed; it differs from `zone` if a user wrote the moment with another zone
    display_zone: Zone

    def __new__(cls, seconds: float, zone: Zone = UTC, display_zone: Zone | None = None) -> LocalTime:
        instance = super().__new__(cls, seconds)
        instance.zone, instance.display_zone = zone, display_zone or zone
        return instance


def zone_of(now: int | None) -> Zone:
    return now.zone if isinstance(now, LocalTime) else UTC


def fixed_zone(offset: int) -> Zone:
    """Return the zone that is always `offset` seconds ahead of UTC."""
    if offset == 0:
        return UTC
    hours, rest = divmod(abs(offset), 3600)
    sign = "-" if offset > 0 else "+"  # POSIX offsets are positive to the west
    name = f"{'+' if offset > 0 else '-'}{hours:02}{rest // 60:02}"
    return Zone(name, _tzif_from_rule(f"<{name}>{sign}{hours}:{rest // 60:02}:{rest % 60:02}"))


def find_zone(tz_value: str | None, read_file: Callable[[str], bytes]) -> Zone:
    """Return the zone that the environment variable TZ selects. `tz_value` is its value, or None if it is unset.

    `read_file` returns the contents of a file or raises OSError. As in the C library, an invalid value means UTC.
    """
    text = LOCALTIME_FILE if tz_value is None else tz_value.removeprefix(":")
    if not text:
        return UTC
    name = "local" if tz_value is None else text
    try:
        data = read_file(text if text.startswith("/") else f"{ZONEINFO_DIRECTORY}/{text}")
    except (OSError, ValueError):
        match = _POSIX_TZ_PATTERN.match(text)
        if match is None:
            return UTC
        data = _tzif_from_rule(text + _DAYLIGHT_RULES if match["daylight"] and not match["rules"] else text)
    try:
        if data != _tzif_from_rule("UTC0"):  # The usual zone of a server needs no check, which saves an import.
            _zone_info(data)
    except (ValueError, EOFError, IndexError):
        return UTC
    return Zone(name, data)


def _tzif_from_rule(rule: str) -> bytes:
    """Return a TZif file that has no transitions, only the rule in its footer."""
    header = b"TZif2" + bytes(15)
    counts = b"".join(count.to_bytes(4, "big") for count in (0, 0, 0, 0, 1, 4))  # one type, and its name of four bytes
    block = header + counts + bytes(6) + b"UTC\0"
    return block + block + b"\n" + rule.encode("ascii", "replace") + b"\n"


@functools.lru_cache(16)
def _zone_info(data: bytes) -> ZoneInfo:
    from zoneinfo import ZoneInfo  # not every process needs it

    return ZoneInfo.from_file(io.BytesIO(data))


@functools.lru_cache(4096)
def _offset(data: bytes, moment: int) -> int:
    import datetime

    try:
        offset = datetime.datetime.fromtimestamp(moment, _zone_info(data)).utcoffset()
    except (OverflowError, ValueError):  # the year is out of range
        return 0
    return 0 if offset is None else round(offset.total_seconds())
