"""Parse and validate command-line options whose value is a duration, such as --timeout."""

from __future__ import annotations

from quorate.model.dates.time import parse_interval_ms

from ..command_line.options import ParsedArgs
from ..failure import CommandFailed, Exit


def duration_option_ms(parsed: ParsedArgs, option: str, default: int = 0) -> int:
    """Return an option's duration in milliseconds, or `default` if it is absent. An invalid or negative value causes
    CommandFailed.
    """
    text = parsed.get(option)
    value = default if text is None else parse_interval_ms(text)
    if value is None or value < 0:
        raise CommandFailed(
            Exit.USAGE, f"--{option} {text!r} is not a time: a number of seconds, or with a unit (5s, 100ms)"
        )
    return value


def check_duration_options(parsed: ParsedArgs, *options: str) -> None:
    """Validate the durations in these options, even if this call does not use them."""
    for option in options:
        duration_option_ms(parsed, option)
