"""Records why quorate last failed to start, or exited on its own, on this node. `quorate doctor` shows the reason while
quorate is not running.

The record is a file in the run directory. A new start, a clean exit or a reboot removes it.
"""

from __future__ import annotations

import contextlib
import fcntl
from pathlib import Path

from quorate.base import atomic_file
from quorate.base.locations import LAST_EXIT_FILE

_WAITING_PREFIX = "it waits for a heartbeat link: "


def record_reason(run_dir: Path, reason: str) -> None:
    """Store the reason. The caller has already logged it, so a missing or full directory is ignored."""
    with contextlib.suppress(OSError):
        atomic_file.write(run_dir / LAST_EXIT_FILE, reason.encode(errors="replace"), 0o644, durable=False)


def record_link_wait(run_dir: Path, problem: str) -> None:
    """Record why the supervisor (the node's parent process) cannot open any heartbeat link yet, and is waiting."""
    record_reason(run_dir, _WAITING_PREFIX + problem)


def waiting_supervisor_pid(run_dir: Path) -> int:
    """Return the supervisor's PID if it is waiting for its first link, and 0 otherwise. In that state there is no
    manager to ask.
    """
    try:
        if not (run_dir / LAST_EXIT_FILE).read_text(errors="replace").startswith(_WAITING_PREFIX):
            return 0
        with open(run_dir / "supervisor.lock") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                return int(lock.read())
    except (OSError, ValueError):  # there is no record, or the caller is not root
        return 0
    return 0  # the supervisor was killed while it waited


def clear_reason(run_dir: Path) -> None:
    """Remove the reason, if there is one."""
    with contextlib.suppress(OSError):  # a read-only directory must not keep the node from starting or stopping
        (run_dir / LAST_EXIT_FILE).unlink()


def is_recorded(run_dir: Path) -> bool:
    return (run_dir / LAST_EXIT_FILE).exists()
