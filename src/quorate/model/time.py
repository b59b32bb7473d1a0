"""ISO 8601 dates, durations and Pacemaker's interval notation, as plain integers.

A moment is wall seconds since 1970 in UTC. A date and time that names no zone is local: whoever reads it gives the zone, UTC if
none is given. Calendar arithmetic is done on `datetime.date`; a day that does not exist in a month after adding months becomes
that month's last day.
Source: ISO 8601; Pacemaker Explained, "Rules", and its notation for intervals.
"""

from __future__ import annotations

import datetime
import functools
from typing import NamedTuple

from .patterns import lazy_pattern
from .sentences import Sentence, say
from .values import parse_integer
from .words import SaidError
from .zones import UTC, LocalTime, Zone, fixed, zone_of

EPOCH_DAY = datetime.date(1970, 1, 1).toordinal()
DAY = 86_400
_FIRST, _END = (
    (datetime.date(year, 1, 1).toordinal() - EPOCH_DAY) * DAY for year in (2, 9999)
)  # a zone may still be added
INTERVAL_MS_MAX = 100 * 365 * DAY * 1000  # so much from now on is still a moment in nanoseconds of 64 bits


class Duration(NamedTuple):
    """Calendar-aware span; add it with `add_duration`."""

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
_AT_HOME = lazy_pattern(r"^(\d{1,2})([./-])(\d{1,2})\2(\d{4})$")
_TIME = lazy_pattern(r"^(\d{1,2})(?::?(\d{2}))?(?::?(\d{2}))?(?:[.,]\d+)?$")
_ZONE = lazy_pattern(r"^([+-])(\d{2})(?::?(\d{2}))?$")


def day_seconds(day: datetime.date) -> int:
    return (day.toordinal() - EPOCH_DAY) * DAY


def _parse_day(text: str) -> datetime.date:
    for form, kind in _DATE_FORMS:
        match = form.match(text)
        if match is None:
            continue
        first, second, *rest = match.groups()
        if kind == "week":
            return datetime.date.fromisocalendar(int(first), int(second), int(rest[0] or 1))
        if kind == "calendar":
            return datetime.date(int(first), int(second), int(rest[0]))
        if kind == "month":
            return datetime.date(int(first), int(second), 1)
        start = datetime.date(int(first), 1, 1)
        day = start + datetime.timedelta(days=int(second) - 1)
        if day.year != start.year:
            raise SaidError(say("values.no-day", text=text, day=second))
        return day
    raise SaidError(say("values.no-date", text=text, instead=_as_meant(text)))


def other_day(text: str) -> Sentence | None:
    """What to say of a month without a day: ISO 8601 means its first day, and Pacemaker the day of the year with this number."""
    match = _MONTH.match(text.strip())
    return (
        None if match is None else say("values.month-or-day", text=match[0], first=f"{match[1]}-{int(match[2]):02}-01")
    )


def _as_meant(text: str) -> str:
    """How a date is written that somebody has typed as at home: 24.12.2026, 12/24/2026. "YYYY-MM-DD" where that is not certain."""
    match = _AT_HOME.match(text)
    if match is not None:
        first, mark, second, year = int(match[1]), match[2], int(match[3]), int(match[4])
        day, month = (first, second) if mark == "." or first > 12 else (second, first)
        if 1 <= month <= 12 and 1 <= day <= 31 and (mark == "." or max(first, second) > 12 or first == second):
            return f"{year:04}-{month:02}-{day:02}"
    return "YYYY-MM-DD"


def _parse_time(text: str) -> tuple[int, int | None]:
    """Seconds after midnight, and the offset from UTC if one is written."""
    text = text.strip()
    offset: int | None = None
    if text.endswith(("Z", "z")):
        text = text[:-1].strip()
        offset = 0
    else:
        at = max(text.rfind("+"), text.rfind("-"))
        if at > 0:
            zone = _ZONE.match(text[at:].strip())
            if zone is None:
                raise SaidError(say("values.no-zone", text=text[at:]))
            hours, minutes = int(zone[2]), int(zone[3] or 0)
            if hours > 23 or minutes > 59:
                raise SaidError(say("values.no-zone", text=text[at:]))
            offset = hours * 3600 + minutes * 60
            if zone[1] == "-":
                offset = -offset
            text = text[:at].strip()
    match = _TIME.match(text)
    if match is None:
        raise SaidError(say("values.no-time", text=text))
    hours, minutes, seconds = int(match[1]), int(match[2] or 0), int(match[3] or 0)
    if hours > 24 or minutes > 59 or seconds > 60 or (hours == 24 and (minutes or seconds)):
        raise SaidError(say("values.no-time", text=text))
    return hours * 3600 + minutes * 60 + seconds, offset


def parse_moment(text: str, now: int | None = None, zone: Zone | None = None) -> int:
    """Wall seconds of an ISO 8601 date, date and time, or time of the day `now` lies in. Raises ValueError."""
    return parse_zoned(text, now, zone)[0]


def parse_zoned(text: str, now: int | None = None, zone: Zone | None = None) -> tuple[int, Zone]:
    """The same, with the zone in which it is written: its own, else `zone`, else that of `now`. A day alone begins at midnight UTC,
    as for Pacemaker."""
    zone = zone_of(now) if zone is None else zone
    text = text.strip()
    if not text:
        raise SaidError(say("values.empty-date"))
    if text == "epoch":
        return 0, UTC
    for separator in ("T", " "):
        if separator in text and not text.startswith("T"):
            day, _, clock = text.partition(separator)
            return _place(day_seconds(_parse_day(day)), clock, zone)
    if text.startswith("T") or (":" in text and now is not None):
        today = 0 if now is None else now + zone.offset(now)
        return _place(today - today % DAY, text.removeprefix("T"), zone)
    return day_seconds(_parse_day(text)), UTC


def given_time(text: str, now: LocalTime) -> LocalTime:
    """A moment in which somebody wants to look at rules: the clock on the wall shows what is written. Raises ValueError."""
    moment, clock = parse_zoned(text, now)
    return LocalTime(moment, now.zone, clock)


def _place(day: int, clock: str, zone: Zone) -> tuple[int, Zone]:
    seconds, offset = _parse_time(clock)
    if offset is None:
        return zone.moment(day + seconds), zone
    return day + seconds - offset, fixed(offset)


_DURATION = lazy_pattern(r"(-?\d{1,100})([YMWDHS])")


def parse_duration(text: str) -> Duration:
    """An ISO 8601 duration such as P1Y2M3DT4H5M6S. Each part may be negative, as in P-1M. Raises ValueError."""
    text = text.strip()
    if not text.startswith("P") or len(text) < 2:
        raise SaidError(say("values.no-duration", text=text))
    day_part, has_time, time_part = text[1:].partition("T")
    found: dict[str, int] = {}
    for part, names in (
        (
            day_part,
            {"Y": "years", "M": "months", "W": "weeks", "D": "days", "H": "hours", "S": "seconds"},
        ),  # as in P10S, which is meant often
        (time_part, {"H": "hours", "M": "minutes", "S": "seconds"}),
    ):
        if "".join(number + unit for number, unit in _DURATION.findall(part)) != part:
            raise SaidError(say("values.no-duration", text=text))
        for number, unit in _DURATION.findall(part):
            if unit not in names:
                raise SaidError(say("values.no-duration", text=text))
            found[names[unit]] = int(number)
    if has_time and not time_part:
        raise SaidError(say("values.no-duration", text=text))
    return Duration(**found)


def add_months(day: datetime.date, months: int) -> datetime.date:
    total = day.year * 12 + day.month - 1 + months
    year, month = divmod(total, 12)
    month += 1
    following = datetime.date(year + (month == 12), month % 12 + 1, 1)
    last = (following - datetime.timedelta(days=1)).day
    return datetime.date(year, month, min(day.day, last))


def add_duration(moment: int, span: Duration) -> int:
    """`moment` plus a calendar-aware span, applied from years down to seconds, by the calendar and clock that count `moment`. Raises
    ValueError for what is beyond the calendar, which ends with the year 9999."""
    days, rest = divmod(moment, DAY)
    try:
        day = datetime.date.fromordinal(days + EPOCH_DAY)
        day = add_months(day, span.years * 12)
        day = add_months(day, span.months)
    except OverflowError:
        raise SaidError(say("values.beyond-calendar")) from None
    found = (
        day_seconds(day)
        + rest
        + (span.weeks * 7 + span.days) * DAY
        + span.hours * 3600
        + span.minutes * 60
        + span.seconds
    )
    if not _FIRST <= found < _END:
        raise SaidError(say("values.beyond-calendar"))
    return found


def duration_seconds(span: Duration) -> int:
    """Length when counted from the epoch (months and years have no length of their own)."""
    return add_duration(0, span)


class CalendarMoment(NamedTuple):
    """A moment's fields as `date_spec` names them."""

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
    """The fields of a moment, as the calendar and the clock on the wall show it in `zone`."""
    days, rest = divmod(moment + zone.offset(moment), DAY)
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
        rest // 3600,
        rest // 60 % 60,
        rest % 60,
    )


_UNITS_MS = (("ms", 1.0), ("us", 0.001), ("s", 1000.0), ("m", 60_000.0), ("h", 3_600_000.0))
_INTERVAL = lazy_pattern(r"^(-?[0-9]++)(?:\.[0-9]*+)?+\s*+(.*)$")


@functools.lru_cache(1024)  # a configuration says "10s" a thousand times
def parse_interval_ms(text: str | None, default: int | None = None) -> int | None:
    """Milliseconds of "10s", "5min", "200ms", "PT1H" or a bare number of seconds; `default` when it is none of these. As in
    Pacemaker a unit is known by how it begins (30seconds), and what stands behind a point does not count."""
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


def interval_text(ms: int) -> str:
    """A time as the configuration has it: "10s", or "1500ms" if it is no whole number of seconds."""
    return f"{ms // 1000}s" if ms % 1000 == 0 else f"{ms}ms"


def in_calendar(moment: float) -> float:
    """The same, or the end of the calendar: others write such numbers, and no program can show a date beyond."""
    return max(_FIRST, min(_END, moment))


def moment_text(moment: int) -> str:
    """2024-01-31 12:00:00Z"""
    c = calendar_moment(moment)
    return f"{c.years:04}-{c.months:02}-{c.monthdays:02} {c.hours:02}:{c.minutes:02}:{c.seconds:02}Z"
