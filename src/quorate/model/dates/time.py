"""Converts ISO 8601 dates and durations, and Pacemaker's interval notation, to plain integers.

A *moment* is wall-clock seconds since 1970 in UTC. A date and time without a zone is local time in the zone that the
caller gives, by default UTC. Calendar arithmetic uses `datetime.date`. If adding months gives a day that does not
exist, the last day of that month is used.

Source: ISO 8601; Pacemaker Explained, "Rules", and its notation for intervals.
"""

from __future__ import annotations

import datetime
import functools
from typing import NamedTuple

from ..sentences import Sentence, say
from ..text.patterns import lazy_pattern
from ..values import parse_integer
from ..words import LocalizedError
from .zones import UTC, LocalTime, Zone, fixed_zone, zone_of

EPOCH_DAY = datetime.date(1970, 1, 1).toordinal()
DAY = 86_400
_MOMENT_MIN, _MOMENT_END = (
    (datetime.date(year, 1, 1).toordinal() - EPOCH_DAY) * DAY for year in (2, 9999)
)  # leaves room for adding a zone offset
INTERVAL_MS_MAX = 100 * 365 * DAY * 1000  # now plus this interval still fits into 64 bits of nanoseconds


class Duration(NamedTuple):
    """A calendar-aware time span. Add it to a moment with `add_duration`."""

    years: int = 0
    months: int = 0
    weeks: int = 0
    days: int = 0
    hours: int = 0
    minutes: int = 0
    seconds: int = 0


_MONTH = lazy_pattern(r"^(\d{4})-(\d{1,2})$")
_DATE_FORMS = (
    (lazy_pattern(r"^([+-]?\d{4,})-W(\d{1,2})(?:-(\d))?$"), "week"),
    (lazy_pattern(r"^(\d{4})W(\d{2})(\d)?$"), "week"),
    (lazy_pattern(r"^(\d{4})-(\d{1,2})-(\d{1,2})$"), "calendar"),
    (lazy_pattern(r"^(\d{4})(\d{2})(\d{2})$"), "calendar"),
    (lazy_pattern(r"^(\d{4})-(\d{3})$"), "ordinal"),
    (lazy_pattern(r"^(\d{4})(\d{3})$"), "ordinal"),
    (_MONTH, "month"),
)
_REGIONAL_DATE = lazy_pattern(r"^(\d{1,2})([./-])(\d{1,2})\2(\d{4})$")
_TIME = lazy_pattern(r"^(\d{1,2})(?::?(\d{2}))?(?::?(\d{2}))?(?:[.,]\d+)?$")
_ZONE = lazy_pattern(r"^([+-])(\d{2})(?::?(\d{2}))?$")


def midnight_moment(day: datetime.date) -> int:
    return (day.toordinal() - EPOCH_DAY) * DAY


def _parse_day(text: str) -> datetime.date:
    try:
        return _make_day(text)
    except OverflowError:  # A number is too large even to be checked.
        raise LocalizedError(say("values.no-date", text=text, instead="YYYY-MM-DD")) from None


def _make_day(text: str) -> datetime.date:
    for form, kind in _DATE_FORMS:
        match = form.match(text)
        if match is None:
            continue
        first, second, *rest = match.groups()
        if kind == "week":
            if abs(int(first)) > datetime.MAXYEAR:  # The error for that depends on the version of Python.
                break
            return datetime.date.fromisocalendar(int(first), int(second), int(rest[0] or 1))
        if kind == "calendar":
            return datetime.date(int(first), int(second), int(rest[0]))
        if kind == "month":
            return datetime.date(int(first), int(second), 1)
        start = datetime.date(int(first), 1, 1)
        day = start + datetime.timedelta(days=int(second) - 1)
        if day.year != start.year:
            raise LocalizedError(say("values.no-day", text=text, day=second))
        return day
    raise LocalizedError(say("values.no-date", text=text, instead=_suggest_iso_date(text)))


def ambiguous_month_warning(text: str) -> Sentence | None:
    """Return a warning if the text is a month without a day, such as 2026-03.

    ISO 8601 means the first day of that month, but Pacemaker reads the number as a day of the year.
    """
    match = _MONTH.match(text.strip())
    return (
        None if match is None else say("values.month-or-day", text=match[0], first=f"{match[1]}-{int(match[2]):02}-01")
    )


def _suggest_iso_date(text: str) -> str:
    """Return the ISO form of a date in a regional format, such as 24.12.2026 or 12/24/2026, or "YYYY-MM-DD" if it is
    unclear.
    """
    match = _REGIONAL_DATE.match(text)
    if match is not None:
        first, separator, second, year = int(match[1]), match[2], int(match[3]), int(match[4])
        day, month = (first, second) if separator == "." or first > 12 else (second, first)
        if 1 <= month <= 12 and 1 <= day <= 31 and (separator == "." or max(first, second) > 12 or first == second):
            return f"{year:04}-{month:02}-{day:02}"
    return "YYYY-MM-DD"


def _parse_time(text: str) -> tuple[int, int | None]:
    """Return the seconds after midnight, and the UTC offset if the text has one."""
    text = text.strip()
    offset: int | None = None
    if text.endswith(("Z", "z")):
        text = text[:-1].strip()
        offset = 0
    else:
        sign_index = max(text.rfind("+"), text.rfind("-"))
        if sign_index > 0:
            zone = _ZONE.match(text[sign_index:].strip())
            if zone is None:
                raise LocalizedError(say("values.no-zone", text=text[sign_index:]))
            hours, minutes = int(zone[2]), int(zone[3] or 0)
            if hours > 23 or minutes > 59:
                raise LocalizedError(say("values.no-zone", text=text[sign_index:]))
            offset = hours * 3600 + minutes * 60
            if zone[1] == "-":
                offset = -offset
            text = text[:sign_index].strip()
    match = _TIME.match(text)
    if match is None:
        raise LocalizedError(say("values.no-time", text=text))
    hours, minutes, seconds = int(match[1]), int(match[2] or 0), int(match[3] or 0)
    if hours > 24 or minutes > 59 or seconds > 60 or (hours == 24 and (minutes or seconds)):
        raise LocalizedError(say("values.no-time", text=text))
    return hours * 3600 + minutes * 60 + seconds, offset


def parse_moment(text: str, now: int | None = None, zone: Zone | None = None) -> int:
    """Return the wall-clock seconds of an ISO 8601 date, a date and time, or a time on the day of `now`. Raises
    ValueError.
    """
    return parse_moment_with_zone(text, now, zone)[0]


def parse_moment_with_zone(text: str, now: int | None = None, zone: Zone | None = None) -> tuple[int, Zone]:
    """Like `parse_moment`, but also return the zone of the text: its own, or else `zone`, or else that of `now`.

    As in Pacemaker, a date without a time means midnight UTC.
    """
    zone = zone_of(now) if zone is None else zone
    text = text.strip()
    if not text:
        raise LocalizedError(say("values.empty-date"))
    if text == "epoch":
        return 0, UTC
    for separator in ("T", " "):
        if separator in text and not text.startswith("T"):
            day, _, time_text = text.partition(separator)
            return _moment_on_day(midnight_moment(_parse_day(day)), time_text, zone)
    if text.startswith("T") or (":" in text and now is not None):
        today = 0 if now is None else now + zone.offset(now)
        return _moment_on_day(today - today % DAY, text.removeprefix("T"), zone)
    return midnight_moment(_parse_day(text)), UTC


def parse_rule_time(text: str, now: LocalTime) -> LocalTime:
    """Parse the time at which a user wants rules to be evaluated, as for `crm_simulate`. Raises ValueError.

    If the text has a UTC offset, calendar fields such as the hour are read in that offset.
    """
    moment, text_zone = parse_moment_with_zone(text, now)
    return LocalTime(moment, now.zone, text_zone)


def _moment_on_day(midnight: int, time_text: str, zone: Zone) -> tuple[int, Zone]:
    seconds, offset = _parse_time(time_text)
    if offset is None:
        return zone.moment(midnight + seconds), zone
    return midnight + seconds - offset, fixed_zone(offset)


_DURATION = lazy_pattern(r"(-?\d{1,100})([YMWDHS])")


def parse_duration(text: str) -> Duration:
    """Parse an ISO 8601 duration such as P1Y2M3DT4H5M6S. Each part may be negative, as in P-1M. Raises ValueError."""
    text = text.strip()
    if not text.startswith("P") or len(text) < 2:
        raise LocalizedError(say("values.no-duration", text=text))
    day_part, has_time, time_part = text[1:].partition("T")
    fields: dict[str, int] = {}
    for part, names in (
        (
            day_part,
            {"Y": "years", "M": "months", "W": "weeks", "D": "days", "H": "hours", "S": "seconds"},
        ),  # H and S are accepted without T, because users often write P10S
        (time_part, {"H": "hours", "M": "minutes", "S": "seconds"}),
    ):
        if "".join(number + unit for number, unit in _DURATION.findall(part)) != part:
            raise LocalizedError(say("values.no-duration", text=text))
        for number, unit in _DURATION.findall(part):
            if unit not in names:
                raise LocalizedError(say("values.no-duration", text=text))
            fields[names[unit]] = int(number)
    if has_time and not time_part:
        raise LocalizedError(say("values.no-duration", text=text))
    return Duration(**fields)


def add_months(day: datetime.date, months: int) -> datetime.date:
    total = day.year * 12 + day.month - 1 + months
    year, month = divmod(total, 12)
    month += 1
    next_month_start = datetime.date(year + (month == 12), month % 12 + 1, 1)
    days_in_month = (next_month_start - datetime.timedelta(days=1)).day
    return datetime.date(year, month, min(day.day, days_in_month))


def add_duration(moment: int, span: Duration) -> int:
    """Return `moment` plus a calendar-aware span, applied from years down to seconds, without any zone conversion.

    Raises ValueError if the result is outside the calendar, which ends with the year 9999.
    """
    days, seconds_of_day = divmod(moment, DAY)
    try:
        day = datetime.date.fromordinal(days + EPOCH_DAY)
        day = add_months(day, span.years * 12)
        day = add_months(day, span.months)
    except OverflowError:
        raise LocalizedError(say("values.beyond-calendar")) from None
    result = (
        midnight_moment(day)
        + seconds_of_day
        + (span.weeks * 7 + span.days) * DAY
        + span.hours * 3600
        + span.minutes * 60
        + span.seconds
    )
    if not _MOMENT_MIN <= result < _MOMENT_END:
        raise LocalizedError(say("values.beyond-calendar"))
    return result


def duration_seconds(span: Duration) -> int:
    """Return the length of a span when counted from the epoch. Months and years have no fixed length."""
    return add_duration(0, span)


class CalendarMoment(NamedTuple):
    """The calendar fields of a moment, named as in `date_spec`."""

    years: int
    months: int
    monthdays: int
    yeardays: int
    weekyears: int
    weeks: int
    weekdays: int  # 1 is Monday
    hours: int
    minutes: int
    seconds: int


def calendar_moment(moment: int, zone: Zone = UTC) -> CalendarMoment:
    """Return the calendar fields of a moment in the local time of `zone`."""
    days, seconds_of_day = divmod(moment + zone.offset(moment), DAY)
    day = datetime.date.fromordinal(days + EPOCH_DAY)
    week_year, week, week_day = day.isocalendar()
    return CalendarMoment(
        day.year,
        day.month,
        day.day,
        day.timetuple().tm_yday,
        week_year,
        week,
        week_day,
        seconds_of_day // 3600,
        seconds_of_day // 60 % 60,
        seconds_of_day % 60,
    )


_UNITS_MS = (("ms", 1.0), ("us", 0.001), ("s", 1000.0), ("m", 60_000.0), ("h", 3_600_000.0))
_INTERVAL = lazy_pattern(r"^(-?[0-9]++)(?:\.[0-9]*+)?+\s*+(.*)$")


@functools.lru_cache(1024)  # a configuration repeats the same few values many times
def parse_interval_ms(text: str | None, default: int | None = None) -> int | None:
    """Return the milliseconds for "10s", "5min", "200ms", "PT1H" or a bare number of seconds, or `default` for any
    other text.

    As in Pacemaker, a unit is recognized by its prefix (30seconds), and decimals are ignored.
    """
    if text is None:
        return default
    text = text.strip()
    if text.startswith("P"):
        try:
            milliseconds = duration_seconds(parse_duration(text)) * 1000
        except ValueError:
            return default
        return default if milliseconds < 0 else min(milliseconds, INTERVAL_MS_MAX)
    match = _INTERVAL.match(text)
    if match is None:
        return default
    unit = match[2].lower()
    factor = next((factor for name, factor in _UNITS_MS if unit.startswith(name)), None) if unit else 1000.0
    if factor is None:
        return default
    return int(max(-INTERVAL_MS_MAX, min(INTERVAL_MS_MAX, (parse_integer(match[1]) or 0) * factor)))


def format_interval(ms: int) -> str:
    """Format a time for the configuration: "10s", or "1500ms" if it is not a whole number of seconds."""
    return f"{ms // 1000}s" if ms % 1000 == 0 else f"{ms}ms"


def clamp_to_calendar(moment: float) -> float:
    """Clamp a moment to the range of the calendar. External data may hold values outside it, which cannot be shown as
    dates.
    """
    return max(_MOMENT_MIN, min(_MOMENT_END, moment))


def format_utc_moment(moment: int) -> str:
    """Format a moment in UTC, as in 2024-01-31 12:00:00Z."""
    fields = calendar_moment(moment)
    return f"{fields.years:04}-{fields.months:02}-{fields.monthdays:02} {fields.hours:02}:{fields.minutes:02}:{fields.seconds:02}Z"
