# Derived from Pacemaker (rules.c): phase_of_the_moon.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Evaluates a `<date_spec>`: whether the calendar fields of a local time are in the given ranges, and when that changes
next.

Source: Pacemaker Explained, "Date Specifications".
"""

from __future__ import annotations

import functools
from collections.abc import Iterable

import msgspec

from quorate.model.dates.time import DAY, calendar_moment
from quorate.model.dates.zones import Zone
from quorate.model.sentences import say
from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import parse_digits
from quorate.model.words import LocalizedError

# The search for the next change looks this far ahead. If it finds none, the rule is evaluated again at that time.
LOOKAHEAD_DAYS = 40
_RANGE = lazy_pattern(r"^(\d*)(?:(-)(\d*))?$")
# The time-of-day fields, as (name, length in seconds, highest value).
_TIME_FIELDS = (("hours", 3600, 23), ("minutes", 60, 59), ("seconds", 1, 59))
_DAY_FIELDS = ("years", "months", "monthdays", "yeardays", "weekyears", "weeks", "weekdays", "moon")
_FIELDS = frozenset((*_DAY_FIELDS, *(name for name, _, _ in _TIME_FIELDS)))


class Range(msgspec.Struct, frozen=True):
    """The inclusive range from `low` to `high`. None means unbounded."""

    low: int | None
    high: int | None

    def contains(self, value: int) -> bool:
        return (self.low is None or value >= self.low) and (self.high is None or value <= self.high)


def parse_range(text: str) -> Range:
    """Parse a range such as `5`, `1-5`, `5-` or `-5`. Raises ValueError."""
    text = text.strip()
    match = _RANGE.match(text)
    if match is None or text in ("", "-"):
        raise LocalizedError(say("rules.no-range", text=text))
    low, dash, high = match.groups()
    if dash is None:
        return Range(parse_digits(low), parse_digits(low))
    return Range(parse_digits(low) if low else None, parse_digits(high) if high else None)


def phase_of_the_moon(year: int, yearday: int) -> int:
    """Return the phase of the moon as date_spec counts it: 0 is new and 4 is full. This uses the golden number and the
    epact.
    """
    golden = year % 19 + 1
    epact = (11 * golden + 18) % 30
    if epact == 24 or (epact == 25 and golden > 11):
        epact += 1
    return ((yearday + epact) * 6 + 11) % 177 // 22 & 7


def read_fields(attributes: Iterable[tuple[str, str]]) -> dict[str, Range]:
    """Return the range of each field of a date_spec. Raises ValueError."""
    fields = {}
    for name, text in attributes:
        if name == "id":
            continue
        if name not in _FIELDS:
            raise LocalizedError(say("rules.no-field", name=name))
        fields[name] = parse_range(text)
    return fields


@functools.lru_cache(1024)  # the same rule is evaluated for each resource and node
def evaluate_spec(attributes: tuple[tuple[str, str], ...], now: int, zone: Zone) -> tuple[bool, int | None]:
    """Return whether the spec matches at `now`, and when that may change next (None: never). Raises ValueError."""
    spec = _Spec(read_fields(attributes), zone)
    return spec.matches(now), spec.next_change(now)


_COMPARISON_ORDER = (
    "years",
    "months",
    "monthdays",
    "hours",
    "minutes",
    "seconds",
    "yeardays",
    "weekyears",
    "weeks",
    "weekdays",
    "moon",
)


def compare_to_spec(attributes: Iterable[tuple[str, str]], now: int, zone: Zone) -> int:
    """Return -1 if `now` is before the spec, 1 if it is after it, and 0 if it matches.

    As in Pacemaker, the first field that does not match decides.
    """
    fields, values = read_fields(attributes), _calendar_fields(now, zone)
    for name in _COMPARISON_ORDER:
        if name in fields and not fields[name].contains(values[name]):
            low = fields[name].low
            return -1 if low is not None and values[name] < low else 1
    return 0


def _calendar_fields(moment: int, zone: Zone) -> dict[str, int]:
    local = calendar_moment(moment, zone)
    return {**local._asdict(), "moon": phase_of_the_moon(local.years, local.yeardays)}


class _Spec:
    """A parsed date_spec in a time zone."""

    def __init__(self, fields: dict[str, Range], zone: Zone) -> None:
        self._zone = zone
        self._day_ranges = {name: fields[name] for name in _DAY_FIELDS if name in fields}
        self._time_ranges = [  # without fields that always match, so that a change is found in few steps
            (name, unit, fields[name])
            for name, unit, highest in _TIME_FIELDS
            if name in fields and not (fields[name].contains(0) and fields[name].contains(highest))
        ]
        self._is_impossible = any(
            name in fields and not any(map(fields[name].contains, range(highest + 1)))
            for name, _, highest in _TIME_FIELDS
        )

    def matches(self, moment: int) -> bool:
        return self._mismatched_unit(moment) is None

    def _mismatched_unit(self, moment: int) -> int | None:
        """Return the length of the coarsest unit (day, hour, minute or second) that does not match at `moment`, or None
        if all match.
        """
        values = _calendar_fields(moment, self._zone)
        if not all(field.contains(values[name]) for name, field in self._day_ranges.items()):
            return DAY
        return next((unit for name, unit, field in self._time_ranges if not field.contains(values[name])), None)

    def next_change(self, now: int) -> int | None:
        """Return when the result changes next, or the end of the lookahead if that comes first. Return None if it never
        changes.
        """
        if self._is_impossible or self._is_past_last_year(now) or not (self._day_ranges or self._time_ranges):
            return None
        matches_now = self.matches(now)
        finest_unit = self._time_ranges[-1][1] if self._time_ranges else DAY
        moment, end = now, now + LOOKAHEAD_DAYS * DAY
        while moment < end:
            moment = self._next_boundary(
                moment, finest_unit if matches_now else self._mismatched_unit(moment) or finest_unit
            )
            if self.matches(moment) != matches_now:
                return moment
        return moment

    def _is_past_last_year(self, now: int) -> bool:
        years = self._day_ranges.get("years")
        return years is not None and years.high is not None and calendar_moment(now, self._zone).years > years.high

    def _next_boundary(self, moment: int, unit: int) -> int:
        """Return when local time reaches the next whole `unit`, or when the UTC offset changes if that is earlier."""
        local = moment + self._zone.offset(moment)
        return self._zone.next_offset_change(moment, moment + unit - local % unit)
