"""Moments of a recording as people read and write them, in local time."""

from __future__ import annotations

import time

from quorate.model.ids import SECOND
from quorate.model.time import in_calendar
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.when import parse_time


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
