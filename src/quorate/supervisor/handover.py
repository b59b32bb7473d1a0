"""Hands a running node over to a new supervisor during `quorate reload`: the process execs the installed version.

The supervisor is the parent of all quorate processes on a node. Its PID stays the same across the exec, so systemd
keeps watching it and its children keep running. At no point can the kernel or systemd see the node without a
supervisor. The state that the new supervisor needs is passed in a file.

If the new version cannot be imported because its files have disappeared, the exec is retried until the import succeeds.
Nothing restarts a failed child during that time, but the heartbeat process and the watchdog still detect a main daemon
that exits or hangs.
"""

from __future__ import annotations

import os
import signal
from pathlib import Path

import msgspec

from quorate.host.process.stop_signals import STOP_SIGNALS
from quorate.model.encoding.untrusted import decode_json
from quorate.model.python import interpreter_options

from .children import ChildProcess
from .listeners import InheritedSocket

FILE_NAME = "handover"
# These stay pending until the new supervisor handles them.
BLOCKED_SIGNALS = frozenset({*STOP_SIGNALS, signal.SIGHUP, signal.SIGCHLD})
_BOOTSTRAP_SCRIPT = """\
import os, sys, time
try:
    from quorate.supervisor.resumed import main
    supervisor = main(sys.argv[1])
except BaseException:
    import traceback
    traceback.print_exc()
    print("quorate cannot continue from the installed files; its services keep running, and it will retry. "
 "Reinstall quorate", file=sys.stderr)
    time.sleep(2)
    os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:]])
sys.exit(supervisor())
"""


class ChildRecord(msgspec.Struct, frozen=True, kw_only=True):
    """The state of a child process that is handed over."""

    name: str
    program: list[str]  # Its command line; empty for a fork.
    pid: int = msgspec.field(name="process")
    started_at: int
    failure_count: int = msgspec.field(name="failures")
    failure_times: list[int] = msgspec.field(name="failed_at")
    node: str


class Handover(msgspec.Struct, frozen=True, kw_only=True):
    """The state that a supervisor passes to the next one."""

    config: str
    lock_fd: int = msgspec.field(name="lock")  # The file descriptor that holds the lock on the run directory.
    notify_socket: str = msgspec.field(name="notify")  # The address of systemd's notification socket.
    request_id: str = msgspec.field(name="request")  # The id of the reload request.
    children: tuple[ChildRecord, ...]
    listeners: tuple[InheritedSocket, ...] = ()


def child_record(child: ChildProcess) -> ChildRecord:
    return ChildRecord(
        name=child.name,
        program=child.program if isinstance(child.program, list) else [],
        pid=child.pid,
        started_at=child.started_at,
        failure_count=child.failure_count,
        failure_times=child.failure_times,
        node=child.node_name,
    )


def hand_over(run_dir: Path, python: str, handover: Handover) -> None:
    """Exec the new supervisor in this process.

    This function never returns. If the exec fails, it raises OSError, and nothing has changed.
    """
    path = run_dir / FILE_NAME
    path.unlink(missing_ok=True)
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
    with open(descriptor, "wb") as file:
        file.write(msgspec.json.encode(handover))
    descriptors = (handover.lock_fd, *(listener.fd for listener in handover.listeners))
    for inherited_fd in descriptors:
        os.set_inheritable(inherited_fd, True)
    try:
        os.execv(python, [python, interpreter_options(), "-c", _BOOTSTRAP_SCRIPT, str(path)])
    finally:
        for inherited_fd in descriptors:
            os.set_inheritable(inherited_fd, False)
        path.unlink(missing_ok=True)


def read_handover(path: Path) -> Handover:
    """Read the state that the previous supervisor has handed over. Raises OSError, msgspec.MsgspecError."""
    return decode_json(path.read_bytes(), Handover)
