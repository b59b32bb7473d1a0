"""What a node says: one line for each report, with time, severity, code, a sentence and the fields.

    2026-11-21T13:40:02.123Z n1 manager notice view-changed: The group is now n1 n2; up: n1 n2; lost: n3 (view=3.1.0)

The sentences are in `quorate.model.words`. Under systemd (journal) a line begins with the priority in angle brackets. The file is
opened for appending, and again after SIGHUP.

Nobody waits for a reader: when the pipe or the journal's socket is full, lines are left out, and how many is told with the
next one that gets through. A heartbeat must not depend on who reads the log.
"""

from __future__ import annotations

import os
import select
import time
from collections.abc import Mapping

from quorate.checks.links import open_file
from quorate.model.masked_urls import mask_urls
from quorate.model.sentences import Said
from quorate.model.words.reports import sentence


def is_read_by_journal(descriptor: int = 2) -> bool:
    """Whether a descriptor is read by systemd's journal, which wants a priority in front of each line and adds the time itself. The
    variable also stands where the output has been turned elsewhere since, such as into a file: systemd.exec(5)."""
    try:
        told = os.fstat(descriptor)
    except OSError:
        return False
    return os.environ.get("JOURNAL_STREAM") == f"{told.st_dev}:{told.st_ino}"


_PRIORITY = {"critical": 2, "error": 3, "warning": 4, "notice": 5, "info": 6, "debug": 7}
_LINE_BYTES_MAX = 4096  # PIPE_BUF: whole or not at all
STANDARD_ERROR = 2


class Log:
    """The log of one process. `process` is the speaker; `path` empty: standard error. Messages below `threshold` are left out."""

    def __init__(self, node: str, process: str, path: str = "", threshold: str = "info") -> None:
        self._speaker = f"{node} {process}"
        self._path = path
        self._threshold = _PRIORITY[threshold]
        self._descriptor = STANDARD_ERROR
        self._left_out = 0
        self._journal = not path and is_read_by_journal()
        self.reopen()

    def reopen(self) -> None:
        """Open the file again after it has been moved away (SIGHUP)."""
        if not self._path:
            return
        try:
            self.use(open_file(self._path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o640))
        except OSError as error:
            self.use(STANDARD_ERROR)
            self.write("error", "log-file", {"file": self._path, "error": str(error.strerror)})

    @property
    def file(self) -> int | None:
        """The descriptor of the log file; None for standard error."""
        return None if self._descriptor == STANDARD_ERROR else self._descriptor

    def use(self, descriptor: int) -> None:
        """Write there from now on."""
        former, self._descriptor = self._descriptor, descriptor
        if former not in (STANDARD_ERROR, descriptor):
            os.close(former)

    def write(self, severity: str, code: str, fields: Mapping[str, Said]) -> None:
        priority = _PRIORITY.get(severity, 4)
        if priority > self._threshold:
            return
        text = mask_urls(sentence(code, fields))
        if self._journal:
            line = f"<{priority}>{self._speaker} {code}: {text}\n"
        else:
            line = f"{timestamp()} {self._speaker} {severity} {code}: {text}\n"
        data = line.encode(errors="replace")
        if len(data) > _LINE_BYTES_MAX:
            data = data[: _LINE_BYTES_MAX - 5] + b" ...\n"
        if self._left_out and self._put(f"{self._speaker} log-full: {self._left_out} lines were left out\n".encode()):
            self._left_out = 0
        if not self._put(data):
            self._left_out += 1

    def _put(self, data: bytes) -> bool:
        for descriptor in dict.fromkeys(
            (self._descriptor, STANDARD_ERROR)
        ):  # a full disk: standard error may still be read
            waiting = select.poll()
            waiting.register(descriptor, select.POLLOUT)
            if any(state & select.POLLOUT for _, state in waiting.poll(0)):
                try:
                    os.write(descriptor, data)
                except OSError:
                    continue
                return True
        return False


def timestamp() -> str:
    moment = time.time_ns()
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(moment // 10**9)) + f".{moment // 10**6 % 1000:03d}Z"
