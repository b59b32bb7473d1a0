"""One supervisor becomes the next: the process executes the installed program in its own place.

So it stays what systemd watches, and the parent of its children, which run on: no moment comes in which the kernel or systemd could take
this node for one without its guardian. What the next one must know stands in a file. Where the next program cannot even be loaded, because
its files have gone meanwhile, it is tried again until it can: the node's engine and its watchdog see to it that a manager which ends or
hangs in that time has its consequences.
"""

from __future__ import annotations

import os
import signal
from pathlib import Path

import msgspec

from quorate.host.stop_signals import STOPS
from quorate.model.python import options
from quorate.model.untrusted import decode_json

from .children import Child
from .listeners import Handed

NAME = "handover"
HELD = frozenset({*STOPS, signal.SIGHUP, signal.SIGCHLD})  # what comes meanwhile waits for the next supervisor
# The installed version may be an earlier release, so this imports the module by the name that all releases have.
_SELF = """\
import os, sys, time
try:
    from quorate.host.supervisor.resumed import main
    supervisor = main(sys.argv[1])
except BaseException:
    import traceback
    traceback.print_exc()
    print("quorate cannot go on from the installed files; its services run on, and it tries again. Install quorate again", file=sys.stderr)
    time.sleep(2)
    os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:]])
sys.exit(supervisor())
"""


class Kept(msgspec.Struct, frozen=True, kw_only=True):
    """What counts of a child. `program`: of one that is no fork."""

    name: str
    program: list[str]
    process: int
    started_at: int
    failures: int
    failed_at: list[int]
    node: str


class Handover(msgspec.Struct, frozen=True, kw_only=True):
    """What a supervisor hands to the next one. `lock`: the descriptor that holds the run directory. `notify`: systemd's address.
    `listeners`: none for a release that does not know them, whose processes bind their own."""

    config: str
    lock: int
    notify: str
    request: str
    children: tuple[Kept, ...]
    listeners: tuple[Handed, ...] = ()


def kept(child: Child) -> Kept:
    return Kept(
        name=child.name,
        program=child.program if isinstance(child.program, list) else [],
        process=child.process,
        started_at=child.started_at,
        failures=child.failures,
        failed_at=child.failed_at,
        node=child.node,
    )


def hand_over(run: Path, python: str, handover: Handover) -> None:
    """Execute the next supervisor in place of this one. Returns only by OSError: then nothing has changed."""
    path = run / NAME
    path.unlink(missing_ok=True)
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
    with open(descriptor, "wb") as file:
        file.write(msgspec.json.encode(handover))
    handed = (handover.lock, *(each.number for each in handover.listeners))
    for each in handed:
        os.set_inheritable(each, True)
    try:
        os.execv(python, [python, options(), "-c", _SELF, str(path)])
    finally:
        for each in handed:
            os.set_inheritable(each, False)
        path.unlink(missing_ok=True)


def read(path: Path) -> Handover:
    """Read what the former supervisor has handed over. Raises OSError, msgspec.MsgspecError."""
    return decode_json(path.read_bytes(), Handover)
