"""Output and time helpers for the commands that read recordings (logs of a node's inputs), such as `quorate replay`.

Output is escaped, because a recording may come from an untrusted source. It is printed line by line, because a replay
can be slow.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Iterable

import click

from quorate.model.dates.time import clamp_to_calendar
from quorate.model.ids import SECOND
from quorate.model.text.escaping import escape_one_line
from quorate.tools.command_line.times import parse_time
from quorate.tools.failure import CommandFailed, Exit


def print_lines(lines: Iterable[str]) -> None:
    """Print the lines one by one. On a failure, print its message and exit with its code."""
    try:
        for line in lines:
            click.echo(escape_one_line(line))
    except CommandFailed as failure:
        click.echo(f"quorate: {escape_one_line(failure.message)}", err=True)
        sys.exit(failure.code)
    except BrokenPipeError:
        os._exit(141)


# Times in a recording, formatted and parsed in local time.


def format_time_of_day(wall_ns: int) -> str:
    """Format the time of day, with milliseconds."""
    return f"{time.strftime('%H:%M:%S', time.localtime(clamp_to_calendar(wall_ns // SECOND)))}.{wall_ns % SECOND // 1_000_000:03}"


def format_date_time(wall_ns: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(clamp_to_calendar(wall_ns // SECOND)))


def parse_time_ns(text: str, end_ns: int) -> int:
    """Parse a time, and return the last nanosecond of that second.

    A time without a date means its last occurrence before the recording ends. Raises CommandFailed.
    """
    end_seconds = end_ns // SECOND + 1
    try:
        seconds = parse_time(text, end_seconds)
        if seconds > end_seconds and text.count(":") and "-" not in text:
            seconds = parse_time(text, end_seconds - 86_400)
    except ValueError as error:
        raise CommandFailed(Exit.USAGE, str(error)) from None
    return seconds * SECOND + SECOND - 1
