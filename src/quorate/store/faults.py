"""Lets a crashed process of the replicated key-value store tell its successor what happened, through files in the run
directory.

After an unexpected exception (a *fault*), a plain restart might run into the same bug again. So the process writes a
fault record and exits. The next process finds the record, deletes it, and runs a stand-in that serves no data
(`disabled`). Because the record is then gone, the process that `quorate reload` starts later tries the real store
again.

A second file counts how often the process has stalled recently, because repeated stalls also disable the store.
"""

from __future__ import annotations

from pathlib import Path

import msgspec

from quorate.host import run_reserve
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.ids import SECOND
from quorate.model.store.entries import ReplicaSet

FAULT_FILE = "store.fault"
STALLS_FILE = "store.stalls"
STALLS_MAX, STALL_WINDOW_NS = 4, 120 * SECOND  # this many stalls within this time disable the store


class StoreFault(msgspec.Struct, frozen=True):
    """An error that has disabled the store.

    `disk` (the disk's identity) and `replica_set` (the in-sync replica set) are empty if the files had not been read yet.
    """

    cause: str
    disk: str = ""
    replica_set: ReplicaSet = msgspec.field(default=ReplicaSet(), name="crew")


def record_fault(run_dir: Path, fault: StoreFault) -> None:
    """Write the fault record for the next process. Raises OSError."""
    run_reserve.write(run_dir / FAULT_FILE, msgspec.msgpack.encode(fault), 0o600)


def take_fault(run_dir: Path) -> StoreFault | None:
    """Return the fault of the previous process, if any, and delete its record."""
    path = run_dir / FAULT_FILE
    try:
        return decode_msgpack(path.read_bytes(), StoreFault)
    except (FileNotFoundError, msgspec.MsgspecError):
        return None
    finally:
        path.unlink(missing_ok=True)


def count_stall(run_dir: Path, now: int) -> int:
    """Record that this process has stalled, and return the number of stalls within `STALL_WINDOW_NS`. Raises OSError."""
    path = run_dir / STALLS_FILE
    fields = path.read_bytes().split() if path.exists() else []
    times = [*(int(field) for field in fields if field.isdigit() and now - int(field) < STALL_WINDOW_NS), now]
    run_reserve.write(path, b" ".join(b"%d" % at for at in times), 0o600)
    return len(times)
