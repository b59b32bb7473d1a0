"""Reads what agents and systemd units have logged, so that a failed operation can report its cause.

Many agents report errors only in their log (`ocf_log err`, `ocf_run`). `ocf-shellfuncs` sends each line to syslog, and
appends it to the file that HA_DEBUGLOG names. Without that variable it appends to /dev/null, so setting it costs an
agent no extra process. All agents on a node share one file, because a service that an agent starts inherits the
variable and may write there for years. Each line names its resource. The file is emptied when it grows too large.

Source: `__ha_log` in `ocf-shellfuncs`, and `ocf.py`, both of resource-agents 4.12.
"""

from __future__ import annotations

import contextlib
import errno
import os
import re
from collections.abc import Iterator, Mapping
from pathlib import Path

from quorate.host.linux.preallocation import preallocate

DEBUG_LOG_VARIABLE = "HA_DEBUGLOG"
LOG_BYTES_MAX = 1024 * 1024  # The file's size limit, checked before each action.
PREALLOCATED_BYTES = 256 * 1024  # Preallocated past the end of the file before each action.
_BLOCK_BYTES = 512  # The unit of `st_blocks`.
READ_BYTES_MAX = 16 * 1024  # Only this much is read, from the end of what an action has logged.
# The first line of an entry: "nginx(web)[12]:", a tab, "Dec 23 00:00:00 ERROR: text". The pattern allows no parentheses
# in program and resource names. Otherwise a long line of parentheses would block the daemon for minutes.
_ENTRY_START = re.compile(r"^[^\t(]*\((?P<resource>[^\t()]*)\)\[\d+\]:\t.*?\b(?P<level>[A-Z]+): (?P<text>.*)$")
_LEVELS = {"CRIT": "ERROR", "CRITICAL": "ERROR", "ERROR": "ERROR", "WARN": "WARNING", "WARNING": "WARNING"}


class AgentsLog:
    """The log file of the resource agents.

    No method raises. Without the file, a failure reports its cause only if the agent wrote it to standard error.
    """

    def __init__(self, path: Path) -> None:
        self.path = path

    def prepare(self) -> None:
        """Recreate the file, empty and readable only by its owner."""
        with contextlib.suppress(OSError):
            self.path.unlink(missing_ok=True)
            os.close(os.open(self.path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600))

    def end_offset(self) -> int:
        """Return the offset at which the next line will be written. Empty the file first if it has grown too large."""
        try:
            size = os.stat(self.path).st_size
            if size <= LOG_BYTES_MAX:
                return size
            os.truncate(self.path, 0)
        except OSError:
            pass  # A later read will fail too.
        return 0

    def environment_for_agent(self, environment: Mapping[str, str], *, is_writable: bool = False) -> Mapping[str, str]:
        """Return an agent's environment, without HA_DEBUGLOG if the log has no space left.

        `ocf_log` fails when it cannot append. If that call is the last command of an action, the action would fail too.
        `is_writable` says that a file has just been written to the same file system.
        """
        if DEBUG_LOG_VARIABLE not in environment or (is_writable and self._is_allocated()) or self._allocate_ahead():
            return environment
        return {name: value for name, value in environment.items() if name != DEBUG_LOG_VARIABLE}

    def _is_allocated(self) -> bool:
        try:
            info = os.stat(self.path)
        except OSError:
            return False
        return info.st_blocks * _BLOCK_BYTES >= info.st_size + PREALLOCATED_BYTES

    def _allocate_ahead(self) -> bool:
        """Preallocate space for the next lines, in case the file system fills up during an action. Return whether there
        is space.
        """
        try:
            with open(os.open(self.path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o600), "wb", buffering=0) as file:
                size = os.fstat(file.fileno()).st_size
                if (error := preallocate(file.fileno(), size, PREALLOCATED_BYTES)) != errno.EOPNOTSUPP:
                    return not error
                stats = os.fstatvfs(file.fileno())
                return not stats.f_blocks or stats.f_bavail * stats.f_frsize >= PREALLOCATED_BYTES
        except OSError:
            return False

    def logged_errors(self, offset: int, resource: str, *, with_last_line: bool) -> str:
        """Return the errors and warnings that the resource's agent has logged since `offset`, one per line as "ERROR:
        text".

        If there are none and `with_last_line` is set, return the last line of any level, which shows how far the
        agent got.
        """
        entries = [(level, text) for name, level, text in _entries(self._read_since(offset)) if name == resource]
        errors = [f"{_LEVELS[level]}: {text}" for level, text in entries if level in _LEVELS]
        return "".join(f"{line}\n" for line in errors or [text for _, text in entries if with_last_line][-1:])

    def _read_since(self, offset: int) -> str:
        try:
            with open(self.path, "rb") as file:
                size = os.fstat(file.fileno()).st_size
                file.seek(max(offset if offset <= size else 0, size - READ_BYTES_MAX))
                return file.read(READ_BYTES_MAX).decode("utf-8", "replace")
        except OSError:
            return ""


def _entries(text: str) -> Iterator[tuple[str, str, str]]:
    """Yield (resource, level, text) for each log entry. An entry may span several lines, of which only the first has a
    prefix.
    """
    entry: list[str] = []
    for line in text.splitlines():
        header = _ENTRY_START.match(line)
        if header is None:
            entry[2:] = [f"{part} {line.strip()}" for part in entry[2:]]
            continue
        if entry:
            yield entry[0], entry[1], entry[2]
        entry = [header["resource"], header["level"], header["text"]]
    if entry:
        yield entry[0], entry[1], entry[2]
