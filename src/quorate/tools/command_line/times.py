"""Parses times as people write them, in local time: `yesterday 18:00`, `2 hours ago`, `monday`, `2026-11-21 13:05`,
`2h`.
"""

from __future__ import annotations

import datetime
import re
import time

from quorate.model.text.patterns import lazy_pattern

_SECONDS_BY_UNIT = {"s": 1, "m": 60, "h": 3600, "d": 86_400, "w": 7 * 86_400}
_TIME_AGO = lazy_pattern(
    r"-?(\d{1,9})\s*(s|sec|secs|seconds?|m|min|mins|minutes?|h|hours?|d|days?|w|weeks?)(?:\s+ago)?"
)
_NAMED_DAY = lazy_pattern(
    r"(today|yesterday|(?:last\s+)?(?:mon|tues|wednes|thurs|fri|satur|sun)day)(?:\s+(?:at\s+)?(\S+))?"
)
_WEEKDAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_DATE_FORMATS = ("%Y-%m-%d %H:%M:%S", "%Y-%m-%dT%H:%M:%S", "%Y-%m-%d %H:%M", "%Y-%m-%dT%H:%M", "%Y-%m-%d")
_TIME_FORMATS = ("%H:%M:%S", "%H:%M")


def parse_time(text: str, now: float) -> int:
    """Parse a time, and return it in seconds since the epoch. A day without a time means the start of that day.

    Raises ValueError with a list of the accepted formats.
    """
    normalized = re.sub(r"\s+", " ", text.strip())
    lowercase = normalized.lower()
    if lowercase == "now":
        return int(now)
    if span := _TIME_AGO.fullmatch(lowercase):
        return int(now) - int(span[1]) * _SECONDS_BY_UNIT[span[2][0]]
    if day_match := _NAMED_DAY.fullmatch(lowercase):
        timestamp = _parse_time_of_day(_resolve_day(day_match[1], now), day_match[2] or "00:00")
    else:
        timestamp = _parse_time_of_day(datetime.date.fromtimestamp(now), lowercase)
        for time_format in _DATE_FORMATS if timestamp is None else ():
            timestamp = timestamp if timestamp is not None else _parse_local_time(normalized, time_format)
    if timestamp is None:
        examples = "2026-11-21 13:05:00, 13:05, 2026-11-21, yesterday 18:00, or a span before now as 2h"
        raise ValueError(f"{text!r} is not a valid time: write {examples}")
    return timestamp


def _resolve_day(day_name: str, now: float) -> datetime.date:
    """Return the date of "today", "yesterday" or a weekday. A weekday means its most recent occurrence before today."""
    today = datetime.date.fromtimestamp(now)
    if day_name in ("today", "yesterday"):
        return today - datetime.timedelta(days=day_name == "yesterday")
    days_ago = (today.weekday() - _WEEKDAYS.index(day_name.rpartition(" ")[2])) % 7 or 7
    return today - datetime.timedelta(days=days_ago)


def _parse_time_of_day(day: datetime.date, time_text: str) -> int | None:
    for time_format in _TIME_FORMATS:
        if (timestamp := _parse_local_time(f"{day.isoformat()} {time_text}", f"%Y-%m-%d {time_format}")) is not None:
            return timestamp
    return None


def _parse_local_time(text: str, time_format: str) -> int | None:
    try:
        return int(time.mktime(time.strptime(text, time_format)))
    except (ValueError, OverflowError):
        return None
