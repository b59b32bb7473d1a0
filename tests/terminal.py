"""Runs a program in a real pseudo-terminal, and shows what a user would see there."""

from __future__ import annotations

import os
import pty
import re
import select
import subprocess
import termios
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from tests.waiting import PATIENCE_SECONDS

_CONTROL_SEQUENCE = re.compile(r"\x1b\[[\d;?]*[A-Za-z]")


class Terminal:
    """The user's end of a pseudo-terminal. `output` is everything that was read from it."""

    def __init__(self, descriptor: int, process: subprocess.Popen[bytes]) -> None:
        self.process = process
        self.output = ""
        self._descriptor = descriptor

    def type(self, text: str) -> None:
        os.write(self._descriptor, text.encode())

    def read(self, seconds: float) -> bool:
        """Read what arrives first within this time. Return False if the program has closed the terminal."""
        if select.select([self._descriptor], [], [], seconds)[0]:
            try:
                self.output += os.read(self._descriptor, 65536).decode(errors="replace")
            except OSError:
                return False
        return True

    def wait_for(self, text: str) -> None:
        deadline = time.clock_gettime(time.CLOCK_BOOTTIME) + PATIENCE_SECONDS
        while text not in self.output:
            assert self.read(0.1) and time.clock_gettime(time.CLOCK_BOOTTIME) < deadline, (
                f"no {text!r} in {self.output!r}"
            )

    def wait_for_exit(self) -> int:
        deadline = time.clock_gettime(time.CLOCK_BOOTTIME) + PATIENCE_SECONDS
        while self.read(0.1):
            assert time.clock_gettime(time.CLOCK_BOOTTIME) < deadline, self.output
        return self.process.wait()

    def screen(self) -> list[str]:
        """Return the lines that are left, after carriage returns have overwritten text."""
        lines = []
        for line in _CONTROL_SEQUENCE.sub("", self.output).split("\n"):
            visible = ""
            for part in line.split("\r"):
                visible = part + visible[len(part) :]
            lines.append(visible.rstrip())
        return lines


@contextmanager
def run_in_terminal(
    argv: Sequence[str], environ: Mapping[str, str] | None = None, columns: int = 100, **options: Any
) -> Iterator[Terminal]:
    """Start a program with a new controlling terminal. `options` go to Popen, and may redirect its output."""
    ours, theirs = pty.openpty()
    termios.tcsetwinsize(theirs, (24, columns))
    streams: dict[str, Any] = {"stdin": theirs, "stdout": theirs, "stderr": theirs}
    environment = {**os.environ, "TERM": "xterm", "NO_COLOR": "", **(environ or {})}
    with subprocess.Popen(["setsid", "--ctty", *argv], env=environment, **(streams | options)) as process:
        os.close(theirs)
        try:
            yield Terminal(ours, process)
        finally:
            process.kill()
            os.close(ours)
