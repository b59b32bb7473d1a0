"""Prints what was read from a recording, and reads and writes its moments as people do.

It is printed line by line: a stranger may have made the recording, and each step of it takes its time.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Iterable

import click

from quorate.model.harmless import one_line
from quorate.model.ids import SECOND
from quorate.model.time import in_calendar
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.when import parse_time


def say(lines: Iterable[str]) -> None:
    """Print lines, one by one. A failure ends the process with its code, and one sentence."""
    try:
        for line in lines:
            click.echo(one_line(line))
    except CommandFailed as failure:
        click.echo(f"quorate: {one_line(failure.message)}", err=True)
        sys.exit(failure.code)
    except BrokenPipeError:
        os._exit(141)


# Moments of a recording as people read and write them, in local time.


def clock(wall_ns: int) -> str:
    """The time of day, to the millisecond."""
    return f"{time.strftime('%H:%M:%S', time.localtime(in_calendar(wall_ns // SECOND)))}.{wall_ns % SECOND // 1_000_000:03}"


def day(wall_ns: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(in_calendar(wall_ns // SECOND)))


def moment(text: str, end_ns: int) -> int:
    """The end of that second. A time without a day is the last such time before the recording ends. Raises CommandFailed."""
    end = end_ns // SECOND + 1
    try:
        found = parse_time(text, end)
        if found > end and text.count(":") and "-" not in text:
            found = parse_time(text, end - 86_400)
    except ValueError as error:
        raise CommandFailed(Exit.USAGE, str(error)) from None
    return found * SECOND + SECOND - 1
