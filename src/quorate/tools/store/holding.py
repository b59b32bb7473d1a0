"""Having a claim: take it, perhaps wait for it, keep it while a command runs, and give it back."""

from __future__ import annotations

import math
import os
import secrets
import signal
import stat
import subprocess
import time
from collections.abc import Callable, Sequence
from types import FrameType

from quorate.model.store import requests

from ..failure import CommandFailed, Exit
from .client import Absent, StoreConnection, failure

# ---- the terminal ----------------------------------------------------------------------------------------------------
# The terminal that a command reads from, such as one that asks for a password.
# A command under a claim has a process group of its own, and only the group in the foreground may read from a terminal. So it is lent to
# the command, unless this process is in the background itself, or its output goes through a pipe: then `less` may be there, and read from
# it.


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


# ---- claims ----------------------------------------------------------------------------------------------------------


AGAIN_SECONDS = 0.5
BLINK_SECONDS = 3.0  # a process of the store is replaced, or the nodes have just met
GONE_SECONDS = 5.0  # without any answer the node has left: another one may have the claim after 15 s
LOOK_SECONDS = 1.0
END_SECONDS = 5.0  # for the command to end, then it is killed
GIVE_BACK_SECONDS = 120.0  # for a claim that ends with its command: longer than a fencing, or a start of quorate
_SHORT = ("meeting", "starting", "too-many", "many-programs")


def _now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def take(connection: StoreConnection, name: str, *, holder: str = "", ttl_ms: int = 0, wait_seconds: float = 0.0) -> requests.Claimed:
    """Who has it then. A claim can be repeated, so an answer that was lost is asked for again. Raises CommandFailed(75) where it cannot be
    decided in the time."""
    if math.isnan(wait_seconds):  # no time would ever be longer
        raise CommandFailed(Exit.USAGE, "The time to wait must be a number of seconds, not nan")
    began = _now()
    while True:
        waited = _now() - began
        try:
            answer = connection.ask(requests.Claim(name, ttl_ms, holder))
        except Absent:
            if waited >= max(wait_seconds, BLINK_SECONDS):
                raise
        else:
            if isinstance(answer, requests.Claimed):
                if answer.is_mine or waited >= wait_seconds:
                    return answer
            elif not isinstance(answer, requests.Unavailable):
                raise failure(answer)
            elif waited >= (max(wait_seconds, BLINK_SECONDS) if answer.may_count or answer.code in _SHORT else wait_seconds):
                raise failure(answer)
        time.sleep(AGAIN_SECONDS)


def give_back(
    connection: StoreConnection, name: str, *, holder: str | None = None, is_late: Callable[[CommandFailed], None] = lambda why: None
) -> requests.Claimed:
    """Who has it then: nobody, or another node. That of a `holder` is given back now or never, also if it was lost: a store that starts
    again still has it, and nobody else would ever get it. So it is tried for longer, and `is_late` is called once if that takes a while."""
    began, is_told = _now(), False
    while True:
        try:
            answer = connection.ask(requests.Release(name, holder))
        except Absent as error:  # the store's process is replaced, or quorate starts again
            why: CommandFailed = error
        else:
            if isinstance(answer, requests.Claimed):
                return answer
            why = failure(answer)
            if not isinstance(answer, requests.Unavailable):
                raise why
        waited = _now() - began
        if waited > (BLINK_SECONDS if holder is None else GIVE_BACK_SECONDS):
            raise why
        if waited > BLINK_SECONDS and not is_told:
            is_told = True
            is_late(why)
        time.sleep(AGAIN_SECONDS)


def new_holder() -> str:
    """A name that excludes all others on this node."""
    return secrets.token_hex(8)


class Runner:
    """Runs a command while `holder` has the claim. `run` returns its exit code, or None if the claim was lost and the command was ended."""

    def __init__(self, connection: StoreConnection, name: str, holder: str) -> None:
        self._connection, self._name, self._holder = connection, name, holder
        self._seen_at = _now()
        self._process: subprocess.Popen[bytes] | None = None

    def run(self, command: Sequence[str]) -> int | None:
        """Run the command while the claim is held, and return its exit code. None if the claim was lost. Raises OSError where it cannot be
        started."""
        former = {number: signal.signal(number, self._pass_on) for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)}
        terminal = Terminal()
        try:
            self._process = subprocess.Popen(command, process_group=0)
            terminal.lend(self._process.pid)
            while True:
                try:
                    code = self._process.wait(LOOK_SECONDS)
                    return code if code >= 0 else 128 - code
                except subprocess.TimeoutExpired:
                    terminal.go_on()
                    if not self._has_it():
                        self._end()
                        return None
        finally:
            terminal.take_back()
            for number, handler in former.items():
                signal.signal(number, handler)

    def _has_it(self) -> bool:
        """Whether this node still has the claim. While the store waits for the other node, the claim stays."""
        try:
            answer = self._connection.ask(requests.Claim(self._name, 0, self._holder))
        except CommandFailed:
            return _now() - self._seen_at < GONE_SECONDS
        if isinstance(answer, requests.Unavailable) and answer.code == "many-programs":  # nor would it say that the node leaves
            return _now() - self._seen_at < GONE_SECONDS
        self._seen_at = _now()
        if isinstance(answer, requests.Claimed):
            return answer.is_mine
        return not isinstance(answer, requests.Unavailable) or answer.code != "leaving"

    def _end(self) -> None:
        """End the command, with all that it has started in its process group."""
        self._send(signal.SIGTERM)
        assert self._process is not None
        try:
            self._process.wait(END_SECONDS)
        except subprocess.TimeoutExpired:
            pass
        self._send(signal.SIGKILL)
        self._process.wait()

    def _pass_on(self, number: int, _frame: FrameType | None) -> None:
        self._send(signal.Signals(number))
        self._send(signal.SIGCONT)  # one that is stopped would not hear it

    def _send(self, number: signal.Signals) -> None:
        if self._process is not None:
            try:
                os.killpg(self._process.pid, number)
            except ProcessLookupError:
                pass  # all have ended
