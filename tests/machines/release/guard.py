"""Run one command with a time limit, and leave none of its processes behind.

The guard adopts the command's orphans, so it also finds virtual machines that have sessions of their own. It ends the
command early if it gets SIGTERM or its parent dies. It must be started in a new session.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import signal
import sys
import time
from pathlib import Path

from quorate.lab.kernel import boottime_ns, die_with_parent
from quorate.store.commands.processes import descendants, send_signal, set_subreaper

EXIT_TIMED_OUT = 124
POLL_SECONDS = 0.05
CLEANUP_SECONDS = 60
EXIT_SECONDS = 5


def lower_priority() -> None:
    """Yield the CPUs to all other work. With autogroups, a process's own priority counts only within its session."""
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    try:
        Path("/proc/self/autogroup").write_text("19")
    except OSError as error:
        print(f"The session keeps its priority: {error}", flush=True)


class Guard:
    """A command in a process group of its own, with all its descendants."""

    def __init__(self, command: list[str]) -> None:
        self._is_interrupted = False
        self._status: int | None = None
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, self._on_signal)
        die_with_parent(signal.SIGTERM)
        set_subreaper(True)
        # The command must not inherit the signals that Python, nohup or a shell's background job ignores.
        ignored = (signal.SIGHUP, signal.SIGQUIT, signal.SIGPIPE, signal.SIGXFSZ)
        self._pid = os.posix_spawnp(command[0], command, os.environ, setpgroup=0, setsigdef=ignored)

    def wait(self, limit_s: float) -> int:
        """Return 0 if the command succeeds by itself, `EXIT_TIMED_OUT` if it reaches the limit, and otherwise 1."""
        deadline = boottime_ns() + limit_s * 1e9
        while self._reap() and self._status is None and not self._is_interrupted and boottime_ns() < deadline:
            time.sleep(POLL_SECONDS)
        code = int(self._status != 0)
        if self._status is None:
            code = 1 if self._is_interrupted else EXIT_TIMED_OUT
            print("Interrupted." if self._is_interrupted else f"The limit of {limit_s:g} s is reached.", flush=True)
            self._end_group()
        return code if self._end_descendants() else code or 1

    def _on_signal(self, *_: object) -> None:
        self._is_interrupted = True

    def _end_group(self) -> None:
        """Let the campaign clean up as after Ctrl-C. If it must be killed, its helpers get time to thaw their disks."""
        for number, seconds in ((signal.SIGINT, CLEANUP_SECONDS), (signal.SIGKILL, EXIT_SECONDS)):
            send_signal([process for process in descendants(os.getpid()) if process.group_id == self._pid], number)
            self._wait_for_children(seconds)

    def _end_descendants(self) -> bool:
        """Return whether all have ended."""
        for number in (signal.SIGTERM, signal.SIGKILL, signal.SIGKILL):  # One may fork between a scan and its signal.
            if not self._reap():
                return True
            send_signal(descendants(os.getpid()), number)
            self._wait_for_children(EXIT_SECONDS)
        if pids := [process.pid for process in descendants(os.getpid())]:
            print(f"These processes cannot be killed: {pids}")
        return not pids

    def _wait_for_children(self, seconds: float) -> None:
        deadline = boottime_ns() + seconds * 1e9
        while self._reap() and boottime_ns() < deadline:
            time.sleep(POLL_SECONDS)

    def _reap(self) -> bool:
        """Collect the children that have exited, and return whether any is left."""
        with contextlib.suppress(ChildProcessError):
            while True:
                pid, status = os.waitpid(-1, os.WNOHANG)
                if not pid:
                    return True
                if pid == self._pid and self._status is None:
                    self._status = status
        return False


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--idle", action="store_true", help="run at idle priority")
    parser.add_argument("limit_s", type=float)
    parser.add_argument("command", nargs=argparse.REMAINDER)
    arguments = parser.parse_args()
    if arguments.idle:
        lower_priority()
    return Guard(arguments.command).wait(arguments.limit_s)


if __name__ == "__main__":
    sys.exit(main())
