"""Terminal handling for the interactive crm_mon: draw one page at a time and read single key presses.

The caller decides what is on the page.
"""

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

_CURSOR_HOME, _CLEAR_LINE, _CLEAR_BELOW = "\033[H", "\033[K", "\033[J"
_ANSI_STYLE = re.compile(r"\033\[[\d;]*m")
TERMINAL_CLOSED = ""  # returned by `read_key` when no more input can arrive


class Screen:
    """The terminal. Use it as a context manager, which restores the terminal settings on exit."""

    def __init__(self) -> None:
        self._input_fd = sys.stdin.fileno()
        self._saved_settings = termios.tcgetattr(self._input_fd)

    def __enter__(self) -> Screen:
        return self

    def __exit__(
        self, _kind: type[BaseException] | None, _value: BaseException | None, _trace: TracebackType | None
    ) -> None:
        with contextlib.suppress(termios.error):  # the terminal may be closed
            if self._is_in_foreground():
                termios.tcsetattr(self._input_fd, termios.TCSADRAIN, self._saved_settings)

    def show(self, text: str) -> None:
        """Draw a page over the previous one. A page that is too long keeps its top, where the warnings are."""
        columns, rows = shutil.get_terminal_size()
        lines = truncate_to_screen(text.rstrip("\n").split("\n"), columns, rows - 1)
        sys.stdout.write(_CURSOR_HOME + "".join(f"{line}{_CLEAR_LINE}\n" for line in lines) + _CLEAR_BELOW)
        sys.stdout.flush()

    def read_key(self, timeout_seconds: float | None) -> str | None:
        """Return the next key press, or None if there is none within `timeout_seconds`. A background process only waits
        and gets None.
        """
        if not self._is_in_foreground():
            time.sleep(1 if timeout_seconds is None else timeout_seconds)
            return None
        try:
            # set on every call: the shell may have changed the mode during a suspend (Ctrl+Z)
            tty.setcbreak(self._input_fd, termios.TCSANOW)
            ready, _, _ = select.select([self._input_fd], [], [], timeout_seconds)
            return os.read(self._input_fd, 1).decode(errors="replace") if ready else None
        except (OSError, termios.error):  # the terminal is closed
            return TERMINAL_CLOSED

    def _is_in_foreground(self) -> bool:
        """Return whether this process is in the foreground.

        In the background it must not change the terminal settings, because the kernel would stop it with SIGTTOU.
        """
        try:
            return os.tcgetpgrp(self._input_fd) == os.getpgrp()
        except OSError:
            return True


def truncate_to_screen(lines: list[str], columns: int, rows: int) -> list[str]:
    """Return the lines that fit on the screen. If some do not fit, end with a line that says how many were left out."""
    heights = [max(1, -(-len(_ANSI_STYLE.sub("", line).expandtabs()) // max(1, columns))) for line in lines]
    if sum(heights) <= rows:
        return lines
    visible_line_count, used_rows = 0, 1
    while visible_line_count < len(lines) and used_rows + heights[visible_line_count] <= rows:
        used_rows += heights[visible_line_count]
        visible_line_count += 1
    return [*lines[:visible_line_count], f"... {len(lines) - visible_line_count} more lines: `crm_mon -1` shows all"]
