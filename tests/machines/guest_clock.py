"""Pause a lab node together with its monotonic clocks, as some hypervisors do with a guest.

Every program of the node loads guest_clock.c. The wall clock and /proc/uptime keep running, and a wait with a relative
timeout may end early. The node's kernel still queues packets, so drop its frames too if they are to be lost.
"""

from __future__ import annotations

import contextlib
import shutil
import struct
import subprocess
from collections.abc import Iterator
from pathlib import Path

from quorate.lab import Laboratory, LaboratoryError
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import QuorateStack

_LIBRARY, _PAUSED_FILE = "etc/guest-clock.so", "etc/guest-clock.paused"
_NANOSECONDS = struct.Struct("q")


def install(lab: Laboratory) -> None:
    """Give each node a clock that can be paused. Call this before the nodes are powered on. It needs gcc."""
    library = Path(lab.directory, "guest-clock.so")
    options = ["-O2", "-shared", "-fPIC", f'-DPAUSED_FILE="/{_PAUSED_FILE}"']
    subprocess.run(["gcc", *options, "-o", library, Path(__file__).with_suffix(".c")], check=True)
    for node in lab.plan.nodes:
        disk = Path(lab.directory, node)
        shutil.copy(library, disk / _LIBRARY)
        (disk / _PAUSED_FILE).write_bytes(_NANOSECONDS.pack(0))
        (disk / "etc/ld.so.preload").unlink(missing_ok=True)  # It could be a link to a file of the host.
        (disk / "etc/ld.so.preload").write_text(f"/{_LIBRARY}\n")


@contextlib.contextmanager
def pause(lab: Laboratory, node: str, *, stops_clock: bool = True) -> Iterator[None]:
    """Pause the node during the block. Then resume it, unless it has been fenced."""
    boot_id = lab.state(node)["boot_id"]

    def has_survived() -> bool:
        state = lab.state(node)
        return bool(state["runs"] and state["boot_id"] == boot_id)

    lab.pause(node)
    QuorateStack().wait_until(f"{node} is paused", lambda: _is_paused(lab, node), interval_s=0.01)
    paused_at = boottime_ns()
    yield
    if not has_survived():
        return
    if stops_clock:
        with Path(lab.directory, node, _PAUSED_FILE).open("r+b") as file:  # The processes have mapped this very file.
            (total_ns,) = _NANOSECONDS.unpack(file.read())
            file.seek(0)
            file.write(_NANOSECONDS.pack(total_ns + boottime_ns() - paused_at))
    try:
        lab.resume(node)
    except LaboratoryError:
        if has_survived():
            raise


def _is_paused(lab: Laboratory, node: str) -> bool:
    """Return whether init has sent its signal, which goes to all other processes at once."""
    for pid in (pids := lab.pids(node)):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if "\nState:\tT" in Path(f"/proc/{pid}/status").read_text():
                return True
    return not pids
