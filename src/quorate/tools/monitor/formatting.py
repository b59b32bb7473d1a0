"""Formats exit codes, times, nested lists and the fencing history as Pacemaker's tools print them.

The formats follow the output of crm_mon and crm_resource (2.1.5 and 3).
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from quorate.model.agents.results import RC_TEXT as RC_TEXT
from quorate.model.agents.results import result_message as result_message
from quorate.model.dates.time import clamp_to_calendar
from quorate.model.messages import protocol
from quorate.model.return_codes import OP_STATUS_TEXT, OP_STATUS_UNKNOWN
from quorate.model.state.fencings import MANUAL_DEVICE
from quorate.model.text.escaping import escape_one_line


def rc_text(code: int) -> str:
    return RC_TEXT.get(code, "unknown")


def status_text(status: int) -> str:
    return "unknown" if status == OP_STATUS_UNKNOWN else OP_STATUS_TEXT.get(status, "UNKNOWN!")


def format_ctime(seconds: float) -> str:
    """Format a timestamp in local time, as in `Sat Nov 21 11:59:11 2026`."""
    return time.strftime("%a %b %e %H:%M:%S %Y", time.localtime(clamp_to_calendar(seconds)))


def format_iso_time(seconds: float) -> str:
    """Format a timestamp as in `2026-11-21 11:59:11Z`, with the local zone's offset in place of `Z` if it is not UTC."""
    local_time = time.localtime(clamp_to_calendar(seconds))
    offset = local_time.tm_gmtoff
    if offset == 0:
        return time.strftime("%Y-%m-%d %H:%M:%SZ", local_time)
    sign = "-" if offset < 0 else "+"
    minutes = abs(offset) // 60
    return time.strftime("%Y-%m-%d %H:%M:%S ", local_time) + f"{sign}{minutes // 60:02d}:{minutes % 60:02d}"


def format_interval(milliseconds: int) -> str:
    """Format a duration, as in `10s`, `1m30s`, `15.001s` or `33ms`."""
    if milliseconds <= 0:
        return "0s"
    seconds, remainder_ms = divmod(milliseconds, 1000)
    minutes, seconds = divmod(seconds, 60)
    hours, minutes = divmod(minutes, 60)
    days, hours = divmod(hours, 24)
    parts = [f"{value}{unit}" for value, unit in ((days, "d"), (hours, "h"), (minutes, "m")) if value]
    if seconds and remainder_ms:
        parts.append(f"{seconds}.{remainder_ms:03d}s")
    elif seconds:
        parts.append(f"{seconds}s")
    elif remainder_ms:
        parts.append(f"{remainder_ms}ms")
    return "".join(parts)


def format_count(count: int, noun: str) -> str:
    return f"{count} {noun}" if count == 1 else f"{count} {noun}s"


# Nested lists as text: `* item`, indented by two spaces per level, in titled sections separated by an empty line.


class Item(NamedTuple):
    """An entry of a nested list. One without a text only indents its children."""

    text: str
    children: Sequence[Item] = ()


def name_lists(labels: Iterable[str], entries: Iterable[tuple[str, str]]) -> list[Item]:
    """Return `LABEL: [ NAME ... ]` for each of the labels that has names. An entry is a label and a name."""
    distinct = dict.fromkeys(entries)
    names = {label: [name for key, name in distinct if key == label] for label in labels}
    return [Item(f"{label}: [ {' '.join(names[label])} ]") for label in names if names[label]]


class ListWriter:
    """A builder for the lines of a nested list. Each text becomes exactly one line, whatever characters it contains."""

    def __init__(self) -> None:
        self.lines: list[str] = []
        self._indent_level = 0

    def begin_section(self, title: str) -> None:
        """Begin a top-level section, separated from the previous output by an empty line."""
        if self.lines:
            self.lines.append("")
        self.add_line(f"{title}:")
        self._indent_level = 1

    def begin_adjacent_section(self, title: str) -> None:
        """Begin a top-level section without an empty line before it."""
        self.add_line(f"{title}:")
        self._indent_level = 1

    def end_section(self) -> None:
        self._indent_level = 0

    def add_item(self, text: str) -> None:
        self.add_line(f"{'  ' * self._indent_level}* {text}")

    def add_items(self, items: Iterable[Item]) -> None:
        for text, children in items:
            if text:
                self.add_item(text)
            self._indent_level += 1
            self.add_items(children)
            self._indent_level -= 1

    def add_line(self, text: str) -> None:
        self.lines.append(escape_one_line(text))

    def begin_list(self, title: str) -> None:
        """Begin a nested list under the item `title`."""
        self.add_item(title)
        self._indent_level += 1

    def end_list(self) -> None:
        self._indent_level -= 1

    @property
    def text(self) -> str:
        return "\n".join(self.lines) + "\n" if self.lines else ""


def newest_first(records: Iterable[protocol.FenceRecord]) -> list[protocol.FenceRecord]:
    """Return the fencing records newest first.

    `records` must be in log order, oldest first, because the timestamps cannot order two records from the same second.
    """
    return sorted(reversed(list(records)), key=lambda record: -(record.ended_at or record.began_at))


def format_resolved_suffix(record: protocol.FenceRecord, records: Sequence[protocol.FenceRecord]) -> str:
    """Return a suffix for a failed fencing if a later attempt succeeded or an operator confirmed it, else "".

    `records` is the fencing history, newest first.
    """
    if record.state != "failed":
        return ""
    later_successes = [
        later_record
        for later_record in records[: records.index(record)]
        if later_record.state == "success" and later_record.target == record.target
    ]
    executors = [
        later_record.executor
        for later_record in later_successes
        if later_record.action == record.action and later_record.device != MANUAL_DEVICE
    ]
    if executors:
        return f" (a later attempt from {record.executor if record.executor in executors else executors[0]} succeeded)"
    return (
        " (confirmed as off by a person since)"
        if any(later_record.device == MANUAL_DEVICE for later_record in later_successes)
        else ""
    )
