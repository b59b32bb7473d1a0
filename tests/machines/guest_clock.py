"""Pause a lab node together with its monotonic clocks, as some hypervisors do with a guest, or set its wall clock.

Every program of the node loads guest_clock.c, and the host's clock is never touched. In a pause, the wall clock and
/proc/uptime keep running, and a wait with a relative timeout may end early. The node's kernel still queues packets, so
drop its frames too if they are to be lost. After a step of the wall clock, files still get the host's time, and a wait
for a date that has already begun keeps its length.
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

_LIBRARY, _LAGS_FILE = "etc/guest-clock.so", "etc/guest-clock.lags"
_NANOSECONDS = struct.Struct("q")


def install(lab: Laboratory) -> None:
    """Give each node clocks that can be paused and set. Call this before the nodes are powered on. It needs gcc."""
    library = Path(lab.directory, "guest-clock.so")
    options = ["-O2", "-shared", "-fPIC", f'-DLAGS_FILE="/{_LAGS_FILE}"']
    subprocess.run(["gcc", *options, "-o", library, Path(__file__).with_suffix(".c")], check=True)
    for node in lab.plan.nodes:
        disk = Path(lab.directory, node)
        shutil.copy(library, disk / _LIBRARY)
        (disk / _LAGS_FILE).write_bytes(2 * _NANOSECONDS.pack(0))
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
        _add_pause(lab, node, boottime_ns() - paused_at)
    try:
        lab.resume(node)
    except LaboratoryError:
        if has_survived():
            raise


def set_wall_clock(lab: Laboratory, node: str, ahead_ns: int) -> None:
    """Step the node's wall clock, so that it is this far ahead of the host's. It stays so after a reboot."""
    with Path(lab.directory, node, _LAGS_FILE).open("r+b") as file:
        file.seek(_NANOSECONDS.size)  # The lag of the monotonic clocks comes first.
        file.write(_NANOSECONDS.pack(-ahead_ns))


def _add_pause(lab: Laboratory, node: str, pause_ns: int) -> None:
    with Path(lab.directory, node, _LAGS_FILE).open("r+b") as file:  # The processes have mapped this very file.
        (total_ns,) = _NANOSECONDS.unpack_from(file.read())
        file.seek(0)
        file.write(_NANOSECONDS.pack(total_ns + pause_ns))


def _is_paused(lab: Laboratory, node: str) -> bool:
    """Return whether init has sent its signal, which goes to all other processes at once."""
    for pid in (pids := lab.pids(node)):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if "\nState:\tT" in Path(f"/proc/{pid}/status").read_text():
                return True
    return not pids
