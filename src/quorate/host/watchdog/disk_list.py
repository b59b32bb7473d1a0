"""The list of this node's disk processes, which the supervisor keeps for the watchdog feeder.

The feeder stops feeding while most disk processes are unhealthy. A settings change can add or remove a quorum disk, and
the feeder is not restarted for that. It must not read the settings again either, because a disk may hang.
"""

from __future__ import annotations

from collections.abc import Iterable

from quorate.host import places
from quorate.host.disk.service import DiskList, stamp_of
from quorate.host.shared_memory.shared_record import RecordWriter
from quorate.model.arbiters import COMING


class DiskListWriter:
    """The supervisor's end. The constructor raises OSError."""

    def __init__(self, paths: places.Places, child_names: Iterable[str]) -> None:
        self._run_dir = paths.run
        self._writer = RecordWriter(paths.feeder_disks_file)
        self._arbiters = _arbiters_of(child_names)
        self._writer.write(DiskList(arbiters=self._arbiters))

    def publish(self, child_names: Iterable[str]) -> None:
        """Publish a new list of the supervisor's children. Call this before any of them is started or stopped."""
        arbiters = _arbiters_of(child_names)
        for arbiter in set(arbiters) - set(self._arbiters):
            # The timestamp of an earlier disk of this name would make the starting process look hung.
            stamp_of(self._run_dir, arbiter).unlink(missing_ok=True)
        self._arbiters = arbiters
        self._writer.write(DiskList(arbiters=arbiters))


def _arbiters_of(child_names: Iterable[str]) -> tuple[str, ...]:
    """Return the disks of these children, except those that are still being added and so cannot be fenced through."""
    names = (name.removeprefix("disk-") for name in child_names if name.startswith("disk-"))
    return tuple(name for name in names if not name.endswith(COMING))
