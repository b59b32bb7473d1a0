"""Formats entries of systemd's journal like the lines of quorate's log file, which name their severity.

Source: systemd's "Journal JSON Format".
"""

from __future__ import annotations

from datetime import UTC, datetime

import msgspec

from quorate.model.encoding.untrusted import decode_json
from quorate.model.text.escaping import escape_lines
from quorate.model.text.patterns import lazy_pattern

JOURNALCTL_OPTIONS = ("--all", "-o", "json", "--output-fields=MESSAGE,PRIORITY,SYSLOG_IDENTIFIER,_HOSTNAME")
_SEVERITIES = dict(zip("01234567", ("critical",) * 3 + ("error", "warning", "notice", "info", "debug"), strict=True))
_OWN_MESSAGE = lazy_pattern(r"(\S+ [a-z-]+) (?=[a-z-]+: )")  # The node and the process, before a code.


class _Entry(msgspec.Struct, frozen=True):
    microseconds: str = msgspec.field(name="__REALTIME_TIMESTAMP")
    message: str | list[int] = msgspec.field(default="", name="MESSAGE")  # Bytes, unless it is printable UTF-8.
    priority: str = msgspec.field(default="6", name="PRIORITY")
    host: str = msgspec.field(default="-", name="_HOSTNAME")
    program: str = msgspec.field(default="-", name="SYSLOG_IDENTIFIER")


def format_journal_line(line: str) -> str:
    """Format a line that journalctl has printed. One that is no entry, such as an error message, stays as it is."""
    try:
        entry = decode_json(line.encode(), _Entry)
        at = datetime.fromtimestamp(int(entry.microseconds) / 1e6, UTC)
        text = entry.message if isinstance(entry.message, str) else bytes(entry.message).decode(errors="replace")
    except (msgspec.MsgspecError, ValueError, OverflowError, OSError):
        return line
    source = f"{entry.host} {entry.program}"
    if entry.program == "quorate" and (match := _OWN_MESSAGE.match(text)):
        source, text = match[1], text[match.end() :]
    time_text = at.isoformat(timespec="milliseconds").replace("+00:00", "Z")
    formatted = f"{time_text} {source} {_SEVERITIES.get(entry.priority, 'info')} {text}"
    return escape_lines(formatted).replace("\n", "\n  ")  # The next line of a message must not look like an entry.
