"""Shows at a terminal what a slow command is waiting for.

`show_progress` wraps a whole command. After two seconds, a thread draws one line on standard error and keeps its time
up to date. The line is erased before any other output and at the end, and it is never drawn behind an unfinished line,
such as a prompt. If standard error is not a terminal, nothing here has any effect.

Code that knows more exactly what it waits for calls `set_step`.
"""

from __future__ import annotations

import os
import signal
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from typing import IO, Any, cast

from quorate.model.text.escaping import escape_one_line

DELAY_SECONDS = 2.0
_QUIET_SECONDS = 0.5  # The line returns this long after other output, so that it does not flicker.
_REFRESH_SECONDS = 0.2
_DEFAULT_COLUMNS = 80  # A serial console reports no width.


def _now_seconds() -> float:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME) / 1e9


class _ProgressLine:
    """The line on the terminal. `lock` is held while anything is written to the terminal, or a prompt is open."""

    def __init__(self, descriptor: int, step: str) -> None:
        self.step = step
        self.lock = threading.RLock()
        self.is_line_open = False  # The command's last output did not end with a line feed.
        self.process_id = os.getpid()
        self._descriptor = descriptor
        self._started_at = self._last_output_at = _now_seconds()
        self._shown_text = ""
        self._finished = threading.Event()

    def draw_until_finished(self) -> None:
        """Keep the line up to date. This is the thread's main function."""
        signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())  # Signals must interrupt the main thread.
        self._finished.wait(DELAY_SECONDS)
        while not self._finished.is_set():
            with self.lock:
                if self._may_draw():
                    self._draw()
            self._finished.wait(_REFRESH_SECONDS)

    @contextmanager
    def hidden(self) -> Iterator[None]:
        """Erase the line, and keep it away during the block."""
        with self.lock:
            if self._shown_text:
                self._shown_text = ""
                self._write(f"\r{' ' * self._width()}\r")
            try:
                yield
            finally:
                self._last_output_at = _now_seconds()

    def finish(self) -> None:
        with self.hidden():
            self._finished.set()

    def _may_draw(self) -> bool:
        is_quiet = _now_seconds() - self._last_output_at >= _QUIET_SECONDS
        return is_quiet and not self.is_line_open and not self._finished.is_set() and self._is_in_foreground()

    def _draw(self) -> None:
        elapsed = f" ({_now_seconds() - self._started_at:.0f} s)"
        # ASCII only, so that each character is one column wide. A line that wraps could not be erased.
        step = escape_one_line(self.step).encode("ascii", "backslashreplace").decode().expandtabs(1)
        width = self._width()
        text = (step[: max(0, width - len(elapsed))] + elapsed)[:width]
        if text != self._shown_text:
            self._write("\r" + text.ljust(min(width, len(self._shown_text))))
            self._shown_text = text

    def _width(self) -> int:
        try:
            return (os.get_terminal_size(self._descriptor).columns or _DEFAULT_COLUMNS) - 1
        except OSError:  # The terminal was closed.
            return _DEFAULT_COLUMNS - 1

    def _is_in_foreground(self) -> bool:
        try:
            return os.tcgetpgrp(self._descriptor) == os.getpgrp()
        except OSError:  # It is not the controlling terminal, so there is no job control.
            return True

    def _write(self, text: str) -> None:
        try:
            os.write(self._descriptor, text.encode())
        except OSError:  # The terminal was closed. The command must go on without progress.
            self._finished.set()


class _SharedStream:
    """Wraps a standard stream, or its binary buffer, and erases the progress line before each write."""

    def __init__(self, stream: IO[Any]) -> None:
        self._stream = stream
        self._is_terminal = stream.isatty()

    def write(self, data: str | bytes) -> int:
        line = _current_line()
        if line is None or not data:
            return self._stream.write(data)
        with line.hidden():
            count = self._stream.write(data)
            if self._is_terminal:
                self._stream.flush()
                line.is_line_open = data[-1:] not in ("\n", b"\n")
            return count

    def __getattr__(self, name: str) -> Any:
        value = getattr(self._stream, name)
        return _SharedStream(value) if name == "buffer" else value


_line: _ProgressLine | None = None


def _current_line() -> _ProgressLine | None:
    """Return the line of this process. A forked child has none: it inherits the lock, but not the thread."""
    return _line if _line is not None and _line.process_id == os.getpid() else None


@contextmanager
def show_progress(step: str | None) -> Iterator[None]:
    """Show `step`, such as "Waiting for the node to leave", while the block takes longer than two seconds.

    With None, there is no progress line.
    """
    global _line
    if step is None or _current_line() is not None or sys.stderr is None or not sys.stderr.isatty():
        yield
        return
    line = _line = _ProgressLine(sys.stderr.fileno(), step)
    threading.Thread(target=line.draw_until_finished, name="progress", daemon=True).start()
    try:
        with (
            redirect_stdout(sys.stdout and cast("IO[str]", _SharedStream(sys.stdout))),
            redirect_stderr(cast("IO[str]", _SharedStream(sys.stderr))),
        ):
            yield
    finally:
        finish_progress()


def set_step(step: str) -> None:
    """Say what the command waits for from now on. Without a progress line, this does nothing."""
    if line := _current_line():
        line.step = step


def finish_progress() -> None:
    """Erase the line for good. Call this before another program takes over the terminal."""
    global _line
    if line := _current_line():
        line.finish()
        _line = None


@contextmanager
def pause_progress() -> Iterator[None]:
    """Keep the line away while the block reads a line from the terminal."""
    line = _current_line()
    if line is None:
        yield
        return
    with line.hidden():
        yield
        line.is_line_open = False  # The user has ended the prompt's line.
