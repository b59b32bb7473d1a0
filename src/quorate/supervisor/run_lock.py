"""The lock that allows one supervisor per run directory. Its file holds the supervisor's PID."""

from __future__ import annotations

import fcntl
import os
import time
from pathlib import Path

from quorate.host import clock, places, run_reserve
from quorate.model.ids import SECOND

LOCK_WAIT_NS = 3 * SECOND  # How long to wait for a previous supervisor to exit.


class AlreadyRunningError(places.PlaceError):
    """Another supervisor holds the run directory."""


def _try_lock(descriptor: int) -> bool:
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def is_run_dir_locked(run_dir: Path) -> bool:
    """Return whether a supervisor holds the run directory. Raises OSError."""
    with open(os.open(run_dir / "supervisor.lock", os.O_RDONLY | os.O_CREAT, 0o600), "rb") as file:
        return not _try_lock(file.fileno())


def lock_run_dir(paths: places.Places, wait_ns: int = LOCK_WAIT_NS) -> int:
    """Take the lock that allows one supervisor per run directory, and return its file descriptor. Wait briefly for a
    supervisor that is exiting.
    """
    descriptor = os.open(paths.run / "supervisor.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    deadline = clock.now() + wait_ns
    while not (is_locked := _try_lock(descriptor)) and clock.now() < deadline:
        time.sleep(0.02)
    if not is_locked:
        holder = os.pread(descriptor, 32, 0).decode(errors="replace").strip() or "unknown"
        os.close(descriptor)
        raise AlreadyRunningError(
            f"{paths.run}: quorate is already running here (process {holder}); stop it first, or choose another run_dir"
        ) from None
    os.ftruncate(descriptor, 0)
    # If the file system is full, `create_using_reserve` frees space that was reserved for this case.
    run_reserve.create_using_reserve(
        paths.run / "supervisor.lock", lambda: os.pwrite(descriptor, f"{os.getpid()}\n".encode(), 0)
    )
    return descriptor
