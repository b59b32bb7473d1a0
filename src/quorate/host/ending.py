"""How a node ends itself: at once, and without asking anybody.

The configured command; without one, or when it fails or hangs, the end of the PID namespace that is this node, else the
kernel's immediate restart (sysrq `b`). That is so for `off`, too: to power off, the kernel first lets each disk write what it holds and
stops the watchdogs (Linux: kernel/reboot.c), and on a slow disk the services write on meanwhile. What is written to a log may hang on the
same disk, so nobody waits for it (`at_once`).
Where none of them works, whoever called goes on: the supervisor ends everything, and the watchdog, if there is one, is fed no
more."""

from __future__ import annotations

import os
import select
import signal
import threading
from collections.abc import Callable
from typing import TYPE_CHECKING

from quorate.host import clock, realtime

if TYPE_CHECKING:
    from quorate.host.log import Log

COMMAND_MS = 5_000  # for the configured command
WORDS_SECONDS = 0.2  # for what is said before the end
SYSRQ = "/proc/sysrq-trigger"


def end_node(how: str, command: tuple[str, ...], log: Log) -> None:
    """Fence this node itself. `how`: "reboot" or "off". Returns only if the node is still there."""
    if command:
        try:
            error = _run([*command, how])
        except OSError as problem:
            error = str(problem.strerror)
        if not error:
            return
        failed = {"command": " ".join(command), "error": error}
        at_once(lambda: log.write("critical", "self-fencing-failed", failed))
    if clock.in_own_pid_namespace():
        refused = realtime.end_pid_namespace(how == "off")
        log.write("critical", "self-fencing-failed", {"command": "reboot(2)", "error": refused})
        return
    try:
        with open(SYSRQ, "w") as file:
            file.write("b")
    except OSError as error:
        log.write("critical", "self-fencing-failed", {"command": "sysrq", "error": str(error.strerror)})


def at_once(act: Callable[[], None]) -> None:
    """Call `act` in a thread, and wait for it only a moment: the end of the node does not wait for a disk."""
    thread = threading.Thread(target=act, name="last words", daemon=True)
    thread.start()
    thread.join(WORDS_SECONDS)


def _run(command: list[str]) -> str:
    """Why it did not help; empty if it went well. On dead storage a program hangs where no signal reaches it, perhaps before its
    first step; `subprocess` waits for both, here it is left behind."""
    process = os.fork()
    if process == 0:
        try:
            signal.pthread_sigmask(signal.SIG_SETMASK, ())  # The manager has its stop signals blocked.
            os.execvp(command[0], command)
        finally:
            os._exit(127)
    end = os.pidfd_open(process)
    waiting = select.poll()
    waiting.register(end, select.POLLIN)
    has_ended = waiting.poll(COMMAND_MS)
    os.close(end)
    if not has_ended:
        return f"it has not ended within {COMMAND_MS} ms"
    code = os.waitstatus_to_exitcode(os.waitpid(process, 0)[1])
    return "it cannot be executed" if code == 127 else f"exit code {code}" if code else ""
