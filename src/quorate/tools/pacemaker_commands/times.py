"""Times that are given to a command as the value of an option."""

from __future__ import annotations

from quorate.model.time import parse_interval_ms

from ..failure import CommandFailed, Exit
from ..options import Parsed


def given_ms(parsed: Parsed, option: str, default: int = 0) -> int:
    """Milliseconds; `default` where the option is not given. CommandFailed for what is no time, or a negative one."""
    text = parsed.get(option)
    value = default if text is None else parse_interval_ms(text)
    if value is None or value < 0:
        raise CommandFailed(
            Exit.USAGE, f"--{option} {text!r} is not a time: a number of seconds, or with a unit (5s, 100ms)"
        )
    return value


def check_times(parsed: Parsed, *options: str) -> None:
    """Check the times that these options give, also where the command does not need them this time."""
    for option in options:
        given_ms(parsed, option)
