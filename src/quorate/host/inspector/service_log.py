"""Selects the recent errors from a service's own log file. The agents of databases report none of them.

It is part of the inspector, and uses only the standard library.
"""

from __future__ import annotations

import os
import re
import stat
import time

from quorate.base.checks.links import open_file

TAIL_BYTES = 64 * 1024
_LINE_CHARACTERS_MAX = 1000
_TIME = re.compile(r"\[?(\d{4})[-/](\d\d)[-/](\d\d)[ T]+(\d\d?):(\d\d):(\d\d)(\.\d+)?\S*(?: [A-Z]{3,5}(?= \[))? *")
_PROCESS = re.compile(r"^\[?\d+\]? ")
_CRASH = re.compile(r"\bPANIC:|\[FATAL\]|terminated by signal|got signal")
_ERROR = re.compile(
    r"\bFATAL\b|\[(?:ERROR|(?:\w+:)?(?:emerg|alert|crit))\]|^ERROR [^:]|already running on port"
    r"|(?:\bLOG: +|^[\w./-]+: )(?:could not|cannot|invalid|syntax error|unrecognized|received \w+ shutdown)"
    r"|Permission denied|No space left|Read-only file system|already in use"
)
# These concern one client, may quote its data, or only follow from an earlier error.
_UNRELATED = re.compile(
    r"^\s|\b(?:ERROR|NOTICE|STATEMENT|DETAIL|CONTEXT|QUERY):  |LOG:  (?:statement|duration|execute)|authentication failed"
    r"|(?:from|to) client|client[: ]|the database system is|terminating connection|startup packet|no pg_hba.conf entry"
    r'|(?:role|database) "[^"]*" does not exist|invalid record length|\] Aborting'
    r"|\bQuery(?::| \()|Duplicate entry|unsupported frontend protocol"
)


def find_errors(path: str, since: float) -> list[str]:
    """Return the errors that were logged since a wall-clock time, or none if the file cannot be read."""
    try:
        if not stat.S_ISREG(os.stat(path).st_mode):
            return []
        with open(open_file(path, os.O_RDONLY | os.O_NONBLOCK | os.O_NOCTTY, 0), "rb") as file:
            status = os.fstat(file.fileno())
            if not stat.S_ISREG(status.st_mode) or status.st_mtime < since:
                return []
            file.seek(max(0, status.st_size - TAIL_BYTES))
            return select_errors(file.read(TAIL_BYTES).decode(errors="replace"), since, status.st_mtime)
    except OSError:
        return []


def select_errors(text: str, since: float, written_at: float) -> list[str]:
    """Return the errors in the end of a log that was last written at `written_at`, or only its crashes if it has any.

    A line is recent if it has a recent timestamp, or follows a line that has one. So is a last line without a
    timestamp. One with an old timestamp is not, because agents touch the file before a start.
    """
    lines = [line[:_LINE_CHARACTERS_MAX] for line in text.rstrip().split("\n")]
    first_index = len(lines) if _TIME.match(lines[-1]) else len(lines) - 1
    for index in reversed(range(len(lines))):
        if timestamp := _TIME.match(lines[index]):
            if not _is_between(timestamp, since, written_at + 1):
                break
            first_index = index
            lines[index] = _PROCESS.sub("", lines[index][timestamp.end() :])
    messages = dict.fromkeys(" ".join(line.split()) for line in lines[first_index:] if not _UNRELATED.search(line))
    return list(filter(_CRASH.search, messages)) or list(filter(_ERROR.search, messages))


def _is_between(timestamp: re.Match[str], earliest: float, latest: float) -> bool:
    """Return whether a timestamp lies in a period, either as local time or as UTC."""
    fields = (
        *map(int, timestamp.groups()[:6]),
        float(timestamp[7] or 1),
    )  # Without a fraction, the whole second counts.
    return any(
        (*convert(earliest)[:6], earliest % 1) <= fields <= (*convert(latest)[:6], 1)
        for convert in (time.localtime, time.gmtime)
    )
