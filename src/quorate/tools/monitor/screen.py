"""A terminal that shows one page at a time and gives single keys. What stands on the page is decided elsewhere."""

from __future__ import annotations

import contextlib
import os
import re
import select
import shutil
import sys
import termios
import time
import tty
from types import TracebackType

_HOME, _END_OF_LINE, _REST = "\033[H", "\033[K", "\033[J"
_STYLE = re.compile(r"\033\[[\d;]*m")
GONE = ""  # what `key` gives when nobody can type any more


class Screen:
    """Use as a context manager: afterwards the terminal is as it was."""

    def __init__(self) -> None:
        self._input = sys.stdin.fileno()
        self._former = termios.tcgetattr(self._input)

    def __enter__(self) -> Screen:
        return self

    def __exit__(
        self, _kind: type[BaseException] | None, _value: BaseException | None, _trace: TracebackType | None
    ) -> None:
        with contextlib.suppress(termios.error):  # it may be closed
            if self._is_ours():
                termios.tcsetattr(self._input, termios.TCSADRAIN, self._former)

    def show(self, text: str) -> None:
        """Draw a page over the former page, from its top: banners stand there."""
        columns, rows = shutil.get_terminal_size()
        lines = fitting(text.rstrip("\n").split("\n"), columns, rows - 1)
        sys.stdout.write(_HOME + "".join(f"{line}{_END_OF_LINE}\n" for line in lines) + _REST)
        sys.stdout.flush()

    def key(self, seconds: float | None) -> str | None:
        """The next key that is pressed. None if none was pressed in time. In the background there are no keys."""
        if not self._is_ours():
            time.sleep(1 if seconds is None else seconds)
            return None
        try:
            tty.setcbreak(
                self._input, termios.TCSANOW
            )  # each time: after a pause (Ctrl+Z) the shell may have changed it
            ready, _, _ = select.select([self._input], [], [], seconds)
            return os.read(self._input, 1).decode(errors="replace") if ready else None
        except (OSError, termios.error):  # the terminal is closed
            return GONE

    def _is_ours(self) -> bool:
        """A process in the background that changes the terminal is stopped."""
        try:
            return os.tcgetpgrp(self._input) == os.getpgrp()
        except OSError:
            return True


def fitting(lines: list[str], columns: int, rows: int) -> list[str]:
    """The first ones, if not all have room, and how many are missing."""
    heights = [max(1, -(-len(_STYLE.sub("", line).expandtabs()) // max(1, columns))) for line in lines]
    if sum(heights) <= rows:
        return lines
    kept, used = 0, 1
    while kept < len(lines) and used + heights[kept] <= rows:
        used += heights[kept]
        kept += 1
    return [*lines[:kept], f"... {len(lines) - kept} more lines: `crm_mon -1` shows all"]
