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
    """Return whether an interactive shell has started this process in the foreground, with its output on the terminal.

    Such a shell gives each command a process group of its own. The commands of a script stay in the script's group, and
    the command of `ssh -t` leads its session.
    """
    if not (call.interactive and call.out_is_tty) or os.getsid(0) == os.getpid():
        return False
    try:
        with open(_TERMINAL, "rb", buffering=0) as terminal:
            return os.tcgetpgrp(terminal.fileno()) == os.getpid()
    except OSError:  # The process has no controlling terminal.
        return False


def ask_to_go_on(problem: str, *, may_be_script: bool = True) -> bool:
    """Show a problem at the terminal, and return whether the user wants to go on. The default is no.

    sudo makes the command of a script look typed. There, silence means to go on, unless `may_be_script` is false.
    """
    goes_on_in_silence = may_be_script and _is_run_by_sudo()
    code = "result.question-in-sudo" if goes_on_in_silence else "result.question"
    with pause_progress(), open(_TERMINAL, "r+b", buffering=0) as terminal:
        is_declined = _drop_early_lines(terminal.fileno())
        terminal.write(f"{escape_lines(in_words(say(code, problem=problem, seconds=ANSWER_SECONDS)))} ".encode())
        if is_declined or not select.select([terminal], [], [], ANSWER_SECONDS)[0]:
            terminal.write(b"\n")
            return goes_on_in_silence and not is_declined
        return os.read(terminal.fileno(), _LINE_BYTES_MAX).strip().lower() in (b"y", b"yes")


def _drop_early_lines(terminal: int) -> bool:
    """Drop what was typed or pasted before the question, up to a line that says no. Return whether there was one."""
    for _ in range(_EARLY_LINES_MAX):
        if not select.select([terminal], [], [], 0)[0]:
            break
        if os.read(terminal, _LINE_BYTES_MAX).strip().lower() in (b"n", b"no"):
            return True
    termios.tcflush(terminal, termios.TCIFLUSH)
    return False


def _is_run_by_sudo() -> bool:
    with suppress(OSError):  # A parent that /proc hides counts as a shell.
        return Path(f"/proc/{os.getppid()}/comm").read_bytes().startswith(b"sudo")
    return False
