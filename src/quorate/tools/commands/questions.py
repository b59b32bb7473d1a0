"""Asks the person who has typed a command, also if its standard input is a here-document.

A script can have a terminal too, through `ssh -t`, Ansible or sudo. It must neither fail nor wait for long.
"""

from __future__ import annotations

import os
import select
import termios
from contextlib import suppress
from pathlib import Path

from quorate.model.sentences import say
from quorate.model.text.escaping import escape_lines
from quorate.model.words import in_words

from ..command_line.progress import pause_progress
from ..invocation import Invocation

ANSWER_SECONDS = 30
_TERMINAL = "/dev/tty"
_LINE_BYTES_MAX = 4096  # A terminal holds no longer line.
_EARLY_LINES_MAX = 10_000


def is_typed(call: Invocation) -> bool:
    """Return whether this process, or its sudo, leads the terminal's foreground group, and its output goes there.

    An interactive shell gives each command a process group of its own. The commands of a script stay in the script's.
    """
    if not (call.interactive and call.out_is_tty):
        return False
    try:
        with open(_TERMINAL, "rb", buffering=0) as terminal:
            leader = os.tcgetpgrp(terminal.fileno())
    except OSError:  # The process has no controlling terminal.
        return False
    return leader == os.getpid() or (leader == os.getppid() and _is_run_by_sudo())


def may_be_script() -> bool:
    """Return whether a command may only look typed, because `ssh -t` or sudo has made a terminal for it."""
    return os.getsid(0) == os.getpid() or _is_run_by_sudo()


def ask_to_go_on(problem: str, *, goes_on_in_silence: bool) -> bool:
    """Show a problem at the terminal, and return whether to go on. An empty answer means no.

    What was typed or pasted before the question never means yes. The end of the input counts as silence.
    """
    code = "result.question-or-script" if goes_on_in_silence else "result.question"
    with pause_progress(), open(_TERMINAL, "r+b", buffering=0) as terminal:
        answer = _drop_early_lines(terminal.fileno())
        terminal.write(f"{escape_lines(problem)}\n{in_words(say(code, seconds=ANSWER_SECONDS))} ".encode())
        if answer is None and select.select([terminal], [], [], ANSWER_SECONDS)[0]:
            answer = os.read(terminal.fileno(), _LINE_BYTES_MAX)
        else:
            terminal.write(b"\n")
    return answer.strip().lower() in (b"y", b"yes") if answer else goes_on_in_silence


def _drop_early_lines(terminal: int) -> bytes | None:
    """Drop the waiting input, up to a line that says no or the end of the input. Return that line, b"" or None."""
    for _ in range(_EARLY_LINES_MAX):
        if not select.select([terminal], [], [], 0)[0]:
            break
        line = os.read(terminal, _LINE_BYTES_MAX)
        if not line or line.strip().lower() in (b"n", b"no"):
            return line
    termios.tcflush(terminal, termios.TCIFLUSH)
    return None


def _is_run_by_sudo() -> bool:
    with suppress(OSError):  # A parent that /proc hides counts as a shell.
        return Path(f"/proc/{os.getppid()}/comm").read_bytes().startswith(b"sudo")
    return False
