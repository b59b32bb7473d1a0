"""Why quorate has last failed to start, or has exited by itself, on this node. The doctor shows it while quorate does not run.

The note is a file in the run directory. A new start removes it, and so do a clean exit and a boot.
"""

from __future__ import annotations

import contextlib
import fcntl
from pathlib import Path

from quorate.base import atomic_file
from quorate.base.locations import LAST_EXIT_FILE

_WAITS = "it waits for a heartbeat link: "


def record(run: Path, reason: str) -> None:
    """Store the reason. The caller has logged it, so a missing or full directory is no further error."""
    with contextlib.suppress(OSError):
        atomic_file.write(run / LAST_EXIT_FILE, reason.encode(errors="replace"), 0o644, durable=False)


def record_wait(run: Path, problem: str) -> None:
    """Store why the supervisor waits for its first link (supervisor/first_link.py)."""
    record(run, _WAITS + problem)


def waiting_supervisor(run: Path) -> int:
    """Return the PID of the supervisor if it waits for its first link, else 0. It has no manager that could be asked."""
    try:
        if not (run / LAST_EXIT_FILE).read_text(errors="replace").startswith(_WAITS):
            return 0
        with open(run / "supervisor.lock") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                return int(lock.read())
    except (OSError, ValueError):  # there is no note, or the caller is not root
        return 0
    return 0  # it was killed while it waited


def clear(run: Path) -> None:
    """Remove the reason, if there is one."""
    with contextlib.suppress(
        OSError
    ):  # a directory that cannot be changed must not keep the node from starting or leaving
        (run / LAST_EXIT_FILE).unlink()


def is_recorded(run: Path) -> bool:
    return (run / LAST_EXIT_FILE).exists()
