"""What differs for `quorate remote` inside a bundle's container: its key, its log, its boot ID, and running as PID 1.

The cluster signals this case with an environment variable (`model/cib/bundles`), so a custom `run-command` only has to
end in `quorate remote`.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import signal
import sys
from pathlib import Path

from quorate.base import atomic_file
from quorate.base.process_stat import require_stat
from quorate.host import clock

LOG_FILE = "/var/log/quorate-remote.log"
# a larger log is renamed to *.1 at startup, because no logrotate runs in a container
LOG_BYTES_MAX = 10 * 1024 * 1024
_FORWARDED_SIGNALS = (signal.SIGTERM, signal.SIGINT)


def container_boot_id() -> str:
    """Return the boot ID of this start of the container.

    The kernel's boot ID is the same for every start, although no process survives from an earlier one.
    """
    start_ticks = require_stat(1).start_ticks
    return hashlib.sha256(f"{clock.boot_id()} {os.readlink('/proc/self/ns/pid')} {start_ticks}".encode()).hexdigest()[
        :32
    ]


def copy_key(text: str, run_dir: Path) -> Path:
    """Return the path of a writable copy of the key file, which is updated when the cluster's key changes.

    The container cannot write the original. A daemon that restarts inside the container keeps the existing copy. Raises
    OSError.
    """
    copy_path = run_dir / f"key-{container_boot_id()}"
    if not copy_path.exists():
        atomic_file.write(copy_path, text.encode(), 0o600, durable=False)
    return copy_path


def prepare_log_file(path: Path = Path(LOG_FILE)) -> str:
    """Rotate the log file if it is too large, and return its path."""
    # there is no log yet; if it cannot be written, `Log` reports that on standard error
    with contextlib.suppress(OSError):
        if path.stat().st_size > LOG_BYTES_MAX:
            path.replace(f"{path}.1")
    return str(path)


def fork_from_pid_one() -> None:
    """If this is PID 1, fork and return in the child.

    PID 1 stays behind to reap the services' orphans, because an unreaped daemon still looks alive to its agent. When
    the child exits, PID 1 exits, and the container with it.
    """
    if os.getpid() != 1:
        return
    signal.pthread_sigmask(signal.SIG_BLOCK, _FORWARDED_SIGNALS)
    child_pid = os.fork()
    for signal_number in _FORWARDED_SIGNALS if child_pid else ():
        signal.signal(signal_number, lambda signal_number, _: os.kill(child_pid, signal_number))
    signal.pthread_sigmask(signal.SIG_UNBLOCK, _FORWARDED_SIGNALS)
    while child_pid:
        pid, status = os.wait()
        if pid == child_pid:
            code = os.waitstatus_to_exitcode(status)
            sys.exit(code if code >= 0 else 128 - code)
