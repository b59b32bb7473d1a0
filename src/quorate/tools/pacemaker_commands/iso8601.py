"""iso8601: parse and display dates, periods and durations, as used in rules and lifetimes.

As in Pacemaker, a date with a time of day but no zone is local time. Output is in UTC unless `--local` is given. The
exception is the end of a duration, which is shown in the zone of its start, because its months and days were counted in
that zone.
"""

from __future__ import annotations

from lxml import etree

from quorate.model.dates.time import (
    Duration,
    add_duration,
    calendar_moment,
    format_utc_moment,
    parse_duration,
    parse_moment_with_zone,
)
from quorate.model.dates.zones import UTC, Zone

from ..command_line.options import APPLICATION_OPTIONS, OUTPUT_OPTIONS, OptionTable, ParsedArgs, opt
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from .output import CommandOutput, with_output

SECONDS_BEFORE_EPOCH = 62_135_596_800  # seconds from the first day of year 1 to 1970, as Pacemaker counts them
EXIT_INVALID_INPUT = 2

TABLE = OptionTable(
    "iso8601",
    "Display and parse ISO 8601 dates and times",
    (
        *OUTPUT_OPTIONS,
        opt("n now", "Display the current date/time", group="Commands"),
        opt(
            "d date",
            "Parse an ISO 8601 date/time (for example, '2019-09-24 00:30:00 +01:00' or '2019-040')",
            "DATE",
            group="Commands",
        ),
        opt(
            "p period",
            "Parse an ISO 8601 period (interval) with start time (for example, '2005-040/2005-043')",
            "PERIOD",
            group="Commands",
        ),
        opt("D duration", "Parse an ISO 8601 duration (for example, 'P1M')", "DURATION", group="Commands"),
        opt(
            "E expected",
            "Exit with error status if the result does not match this text. Requires: -n or -d",
            "TEXT",
            group="Commands",
        ),
        opt("s seconds", "Show result as seconds since the first day of the calendar", group="Output modifiers"),
        opt("S epoch", "Show result as seconds since the epoch (1970-001 00:00:00Z)", group="Output modifiers"),
        opt("L local", "Show result as a local date/time", group="Output modifiers"),
        opt("O ordinal", "Show result as an ordinal date/time", group="Output modifiers"),
        opt("W week", "Show result as a calendar week date/time", group="Output modifiers"),
        *APPLICATION_OPTIONS,
    ),
)


@with_output(TABLE)
def main(call: Invocation, parsed: ParsedArgs, output: CommandOutput) -> int:
    start = _requested_time(call, parsed)
    result_text = ""
    if start is not None:
        result_text = format_time(call, start[0], parsed)
        _print_result(output, "date", "Current date/time" if "now" in parsed else "Date", result_text)
    if (text := parsed.get("duration")) is not None:
        duration = _parse_duration_argument(text)
        _print_result(output, "duration", "Duration", format_duration(duration))
        if start is not None:
            end = time_after(*start, duration)
            result_text = format_time(call, end, parsed)
            _print_result(output, "duration_ends", "Duration ends at", format_time(call, end, parsed, start[1]))
    if (text := parsed.get("period")) is not None:
        period_start, period_end = (format_time(call, moment, parsed) for moment in parse_period(call, text))
        if output.root is None:
            output.print_line(f"Period: {period_start} to {period_end}")
        else:
            period_element = output.add_element("period")
            etree.SubElement(period_element, "start").text = period_start
            etree.SubElement(period_element, "end").text = period_end
    expected = parsed.get("expected")
    if expected is not None and start is None:
        raise CommandFailed(Exit.USAGE, "--expected needs --now or --date")
    return 0 if expected is None or expected == result_text else Exit.ERROR


def _print_result(output: CommandOutput, tag: str, title: str, text: str) -> None:
    if output.root is None:
        output.print_line(f"{title}: {text}")
    else:
        output.add_element(tag).text = text


def _requested_time(call: Invocation, parsed: ParsedArgs) -> tuple[int, Zone] | None:
    """Return the timestamp and time zone that --now or --date specifies, or None if neither is given."""
    if "now" in parsed:
        return int(call.wall_clock()), call.zone()
    text = parsed.get("date")
    return None if text is None else parse_date(call, text)


def parse_date(call: Invocation, text: str) -> tuple[int, Zone]:
    try:
        return parse_moment_with_zone(text, call.now())
    except ValueError as error:
        raise CommandFailed(EXIT_INVALID_INPUT, f"Invalid date/time specified: {text} ({error})") from None


def time_after(timestamp: int, zone: Zone, duration: Duration) -> int:
    """Return the timestamp `duration` after `timestamp`. Days and months follow the calendar in `zone`."""
    try:
        end = add_duration(timestamp + zone.offset(timestamp), duration)
        calendar_moment(end)  # raises if the date is out of range
    except (ValueError, OverflowError):
        raise CommandFailed(EXIT_INVALID_INPUT, "The resulting date is out of range: years are 1 to 9999") from None
    return zone.moment(end)


def parse_period(call: Invocation, text: str) -> tuple[int, int]:
    """Return the start and end timestamps of a period, START/END, of which one part may be a duration."""
    start_text, slash, end_text = text.partition("/")
    if not slash or not start_text or not end_text or start_text[0] == end_text[0] == "P":
        raise CommandFailed(
            EXIT_INVALID_INPUT, f"Invalid interval specified: {text} (it is START/END, with one duration at most)"
        )
    if start_text.startswith("P"):
        end = parse_date(call, end_text)
        return time_after(*end, Duration(*(-part for part in _parse_duration_argument(start_text)))), end[0]
    start = parse_date(call, start_text)
    return start[0], time_after(*start, _parse_duration_argument(end_text)) if end_text.startswith("P") else parse_date(
        call, end_text
    )[0]


def _parse_duration_argument(text: str) -> Duration:
    try:
        return parse_duration(text)
    except ValueError as error:
        raise CommandFailed(EXIT_INVALID_INPUT, f"Invalid duration specified: {text} ({error})") from None


def format_duration(duration: Duration) -> str:
    """Format a duration as Pacemaker does: years, months and days, then the time in seconds and spelled out."""
    days = duration.weeks * 7 + duration.days
    text = ""
    if duration.years:
        text += f"{duration.years:4d} year{'s' if duration.years != 1 else ''} "
    if duration.months:
        text += f"{duration.months:2d} month{'s' if duration.months != 1 else ''} "
    if days:
        text += f"{days:2d} day{'s' if days != 1 else ''} "
    seconds = duration.hours * 3600 + duration.minutes * 60 + duration.seconds
    if seconds:
        length = abs(seconds)
        parts = (("hour", length // 3600), ("minute", length // 60 % 60), ("second", length % 60))
        spelled_out = " ".join(f"{count} {name}{'s' if count != 1 else ''}" for name, count in parts if count)
        text += f"{seconds} second{'s' if seconds != 1 else ''}"
        text += f" ({spelled_out})" if length >= 60 else ""
    return text


def format_time(call: Invocation, timestamp: int, parsed: ParsedArgs, input_zone: Zone = UTC) -> str:
    """Format a timestamp according to the output options: in `input_zone` or, with --local, in the caller's zone."""
    if "seconds" in parsed:
        return str(timestamp + SECONDS_BEFORE_EPOCH)
    if "epoch" in parsed:
        return str(timestamp)
    offset = (call.zone() if "local" in parsed else input_zone).offset(timestamp)
    minutes = abs(offset) // 60
    zone = f" {'-' if offset < 0 else '+'}{minutes // 60:02}:{minutes % 60:02}" if offset else "Z"
    if "ordinal" not in parsed and "week" not in parsed:
        return format_utc_moment(timestamp + offset).removesuffix("Z") + zone
    fields = calendar_moment(timestamp + offset)
    clock = f"{fields.hours:02}:{fields.minutes:02}:{fields.seconds:02}{zone}"
    if "ordinal" in parsed:
        return f"{fields.years:04}-{fields.yeardays:03} {clock}"
    return f"{fields.weekyears:04}-W{fields.weeks:02}-{fields.weekdays} {clock}"
