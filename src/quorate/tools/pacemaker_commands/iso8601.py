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

from ..command_line.options import (
    APPLICATION_OPTIONS,
    OUTPUT_OPTIONS,
    Example,
    OptionTable,
    ParsedArgs,
    opt,
    option_group,
)
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from .output import CommandOutput, with_output

SECONDS_BEFORE_EPOCH = 62_135_596_800  # seconds from the first day of year 1 to 1970, as Pacemaker counts them
EXIT_INVALID_INPUT = 2

TABLE = OptionTable(
    "iso8601",
    "Try out a date or duration before you put it into a rule",
    (
        *option_group(
            "What to read",
            opt(
                "d date", "Read DATE as a rule would: '2030-06-01 12:00:00', or a week date such as 2030-W22-6.", "DATE"
            ),
            opt("n now", "Take the date from this machine's clock."),
            opt("D duration", "Spell out DURATION, such as PT90M. With a date, also print when it ends.", "DURATION"),
            opt("p period", "Print both ends of a time span. One of them may be a duration.", "START/END"),
            opt("E expected", "Exit with 1 unless the date, after adding any duration, is written as TEXT.", "TEXT"),
        ),
        *option_group(
            "How to write dates",
            opt("L local", "In this machine's time zone, with its offset."),
            opt("W week", "As year, week and weekday: 2030-W22-6."),
            opt("O ordinal", "As year and day number: 2030-152."),
            opt("S epoch", "As a Unix timestamp, like `date +%s`."),
            opt("s seconds", "As a count of seconds that begins in the year 1."),
        ),
        *OUTPUT_OPTIONS,
        *APPLICATION_OPTIONS,
    ),
    usage="INPUT [OPTION ...]",
    description="A time of day without a zone is read as local time. Dates are printed in UTC, except that a "
    "duration ends in the zone where it began.",
    examples=(
        Example(
            "See when a ban with a lifetime of 36 hours would end",
            "iso8601 --date '2030-06-01 12:00:00Z' --duration PT36H",
        ),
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


def format_duration(duration: Duration) -> str:
    """Format a duration as years, months, days and seconds. From a minute on, the seconds are also broken down."""
    calendar = (
        (duration.years, "year", 4),
        (duration.months, "month", 2),
        (7 * duration.weeks + duration.days, "day", 2),
    )
    text = "".join(f"{_format_amount(count, unit, width)} " for count, unit, width in calendar if count)
    if seconds := 3600 * duration.hours + 60 * duration.minutes + duration.seconds:
        text += _format_amount(seconds, "second")
    if (length := abs(seconds)) >= 60:
        clock = ((length // 3600, "hour"), (length // 60 % 60, "minute"), (length % 60, "second"))
        text += f" ({' '.join(_format_amount(count, unit) for count, unit in clock if count)})"
    return text


def _format_amount(count: int, unit: str, width: int = 1) -> str:
    return f"{count:{width}} {unit}{'' if count == 1 else 's'}"
