"""What is different for `quorate remote` in the container of a bundle: its key, its log, its boot, and that it is process 1.

The cluster says so by a variable (`model/cib/bundles`), so a `run-command` of the user's own only has to end in `quorate remote`.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import signal
import sys
from pathlib import Path

from quorate.base import atomic_file
from quorate.host import clock

LOG_FILE = "/var/log/quorate-remote.log"
LOG_BYTES_MAX = 10 * 1024 * 1024  # at a start, a longer one becomes *.1: no logrotate runs in a container
_PASSED_ON = (signal.SIGTERM, signal.SIGINT)


def boot_id() -> str:
    """The boot id of this start of the container. The kernel's is the same for all of them, but nothing of a former one runs any more."""
    began = Path("/proc/1/stat").read_text(errors="replace").rpartition(")")[2].split()[19]
    return hashlib.sha256(f"{clock.boot_id()} {os.readlink('/proc/self/ns/pid')} {began}".encode()).hexdigest()[:32]


def own_key(text: str, run: Path) -> Path:
    """A copy of the key file, which is renewed when the cluster's key changes. The container cannot write the one that it was given. A
    daemon that is started again inside the container keeps the copy. Raises OSError."""
    copy = run / f"key-{boot_id()}"
    if not copy.exists():
        atomic_file.write(copy, text.encode(), 0o600, durable=False)
    return copy


def log_file(path: Path = Path(LOG_FILE)) -> str:
    with contextlib.suppress(OSError):  # there is none yet; if it cannot be written, the log says so on standard error
        if path.stat().st_size > LOG_BYTES_MAX:
            path.replace(f"{path}.1")
    return str(path)


def leave_process_one() -> None:
    """Fork if this is process 1, and return in the child. Process 1 stays behind and collects the orphans of services: a daemon that has
    ended and was not collected still looks alive to its agent. It ends, and the container with it, when the child does."""
    if os.getpid() != 1:
        return
    signal.pthread_sigmask(signal.SIG_BLOCK, _PASSED_ON)
    child = os.fork()
    for number in _PASSED_ON if child else ():
        signal.signal(number, lambda number, _: os.kill(child, number))
    signal.pthread_sigmask(signal.SIG_UNBLOCK, _PASSED_ON)
    while child:
        ended, status = os.wait()
        if ended == child:
            code = os.waitstatus_to_exitcode(status)
            sys.exit(code if code >= 0 else 128 - code)
