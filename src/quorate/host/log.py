"""The log of a node's processes: one line per report, with the time, severity, code, message and fields.

    2026-11-21T13:40:02.123Z n1 manager notice view-changed: The group is now n1 n2; up: n1 n2; lost: n3 (view=3.1.0)

The message texts are in `quorate.model.words`. For systemd's journal, a line begins with the priority in angle
brackets. A log file is opened for appending, and reopened after SIGHUP.

Logging never waits for a reader or a disk, because heartbeats must not depend on it. A regular file is written in a
thread. If that thread's queue, a pipe or the journal's socket is full, lines are dropped, and their number is logged
with the next line that gets through.
"""

from __future__ import annotations

import os
import select
import stat
from collections.abc import Callable, Mapping
from functools import partial

from quorate.base.checks.links import open_file
from quorate.base.shortages import is_shortage
from quorate.base.timestamps import timestamp
from quorate.host.event_loop.disk_threads import WriteQueue
from quorate.host.linux.journal import Journal
from quorate.model.masking.masks import mask_commands
from quorate.model.sentences import LocalizedText
from quorate.model.words.reports import format_log_entry


def is_read_by_journal(descriptor: int = 2) -> bool:
    """Return whether a descriptor is connected to systemd's journal, which expects a priority before each line and adds
    the time itself.

    JOURNAL_STREAM stays set even if the output was later redirected, for example to a file, so it is compared with the
    descriptor: systemd.exec(5).
    """
    try:
        status = os.fstat(descriptor)
    except OSError:
        return False
    return os.environ.get("JOURNAL_STREAM") == f"{status.st_dev}:{status.st_ino}"


def _is_regular_file(descriptor: int) -> bool:
    try:
        return stat.S_ISREG(os.fstat(descriptor).st_mode)
    except OSError:
        return False


_SYSLOG_PRIORITIES = {"critical": 2, "error": 3, "warning": 4, "notice": 5, "info": 6, "debug": 7}
_LINE_BYTES_MAX = 4096  # PIPE_BUF, so that each write is atomic
STANDARD_ERROR = 2


class Log:
    """The log of one process.

    `process` is the name shown in each line. If `path` is empty, the log goes to standard error. Messages less severe
    than `threshold` are dropped.
    """

    def __init__(self, node: str, process: str, path: str = "", threshold: str = "info") -> None:
        self._source = f"{node} {process}"
        self._node, self._path = node, path
        self._journal: Journal | None = None
        self._threshold = _SYSLOG_PRIORITIES[threshold]
        self._descriptor = STANDARD_ERROR
        self._dropped_lines = 0
        self._is_journal = not path and is_read_by_journal()
        self._is_on_disk = bool(path) or _is_regular_file(STANDARD_ERROR)
        self._queue = WriteQueue()
        if path:
            self._queue.put(self._open)
            self._queue.finish()  # The process may be about to drop the privileges that this needs.

    def use_journal_fields(self) -> None:
        """If the log goes to the journal, add fields to its entries. A confined process may not open that socket."""
        if self._is_journal:
            self._journal = Journal(self._node)

    def reopen(self, on_reopened: Callable[[], None] | None = None) -> None:
        """Reopen the file after it has been rotated (SIGHUP). `on_reopened` is called in another thread."""
        if self._path:
            self._queue.put(self._open)
            if on_reopened is not None:
                self._queue.put(on_reopened)

    def _open(self) -> None:
        try:
            self.set_descriptor(open_file(self._path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o640))
        except OSError as error:
            if not is_shortage(error):
                self.set_descriptor(STANDARD_ERROR)
            self.write("error", "log-file", {"file": self._path, "error": str(error.strerror)})

    @property
    def file(self) -> int | None:
        """The descriptor of the log file; None for standard error."""
        return None if self._descriptor == STANDARD_ERROR else self._descriptor

    def switch_to(self, descriptor: int) -> None:
        """Write to this descriptor once the earlier lines are written."""
        if not self._queue.put(partial(self.set_descriptor, descriptor)):
            os.close(descriptor)

    def set_descriptor(self, descriptor: int) -> None:
        """Write to this descriptor from now on, and close the previous file. No line may be on its way."""
        previous, self._descriptor = self._descriptor, descriptor
        if previous not in (STANDARD_ERROR, descriptor):
            os.close(previous)

    def write(self, severity: str, code: str, fields: Mapping[str, LocalizedText]) -> None:
        priority = _SYSLOG_PRIORITIES.get(severity, 4)
        if priority > self._threshold:
            return
        text = mask_commands(format_log_entry(code, fields))
        if self._journal is not None and not self._dropped_lines:
            if self._journal.send(priority, code, f"{self._source} {code}: {text}", fields):
                return
        if self._is_journal:
            line = f"<{priority}>{self._source} {code}: {text}\n"
        else:
            line = f"{timestamp()} {self._source} {severity} {code}: {text}\n"
        data = line.encode(errors="replace")
        if len(data) > _LINE_BYTES_MAX:
            data = data[: _LINE_BYTES_MAX - 5] + b" ...\n"
        if not self._is_on_disk:
            self._write_line(data)
        elif not self._queue.put(partial(self._write_line, data)):
            self._dropped_lines += 1

    def _write_line(self, data: bytes) -> None:
        if self._dropped_lines and self._try_write(
            f"{self._source} log-full: {self._dropped_lines} lines were left out\n".encode()
        ):
            self._dropped_lines = 0
        if not self._try_write(data):
            self._dropped_lines += 1

    def _try_write(self, data: bytes) -> bool:
        """Write a line without waiting for a reader, and return whether that succeeded."""
        for descriptor in dict.fromkeys(
            (self._descriptor, STANDARD_ERROR)
        ):  # if the disk is full, standard error may still work
            poller = select.poll()
            poller.register(descriptor, select.POLLOUT)
            if any(state & select.POLLOUT for _, state in poller.poll(0)):
                try:
                    os.write(descriptor, data)
                except OSError:
                    continue
                return True
        return False
