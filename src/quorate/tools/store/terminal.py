"""The terminal that a command reads from, such as one that asks for a password.

A command under a claim has a process group of its own, and only the group in the foreground may read from a terminal. So it is lent to the
command, unless this process is in the background itself, or its output goes through a pipe: then `less` may be there, and read from it.
"""

from __future__ import annotations

import os
import signal
import stat

PATH = "/dev/tty"  # also where the standard input is a file: ssh asks for a password here


class Terminal:
    def __init__(self) -> None:
        self._own, self._lent_to = os.getpgrp(), 0

    def lend(self, group: int) -> None:
        try:
            if stat.S_ISFIFO(os.fstat(1).st_mode) or not self._give(group, is_asked=True):
                return
            self._lent_to = group
            os.killpg(group, signal.SIGCONT)  # it may have tried to read already
        except OSError:
            pass  # there is no terminal, or the command has ended

    def go_on(self) -> None:
        """A command that Ctrl-Z has stopped goes on: it has the terminal, so nobody could type `fg`, and the claim would stay."""
        if self._lent_to:
            try:
                stopped = os.waitid(os.P_PID, self._lent_to, os.WSTOPPED | os.WNOHANG)
                if stopped is not None and stopped.si_status != signal.SIGSTOP:
                    os.killpg(self._lent_to, signal.SIGCONT)
            except (ChildProcessError, ProcessLookupError):
                pass  # it has just ended

    def take_back(self) -> None:
        if self._lent_to:
            former = signal.signal(signal.SIGTTOU, signal.SIG_IGN)  # which stops a process of the background that does this
            try:
                self._give(self._own)
            except OSError:
                pass  # the terminal has gone
            finally:
                signal.signal(signal.SIGTTOU, former)

    def _give(self, group: int, *, is_asked: bool = False) -> bool:
        """Give the terminal to a process group, and return whether that was done. `is_asked`: only if this process group has it."""
        terminal = os.open(PATH, os.O_RDWR | os.O_CLOEXEC | os.O_NOCTTY)
        try:
            if is_asked and os.tcgetpgrp(terminal) != self._own:
                return False
            os.tcsetpgrp(terminal, group)
            return True
        finally:
            os.close(terminal)
