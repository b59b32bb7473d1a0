"""Give each node a disk of its own for quorate's state, which can stall and fail."""

from __future__ import annotations

import contextlib
import dataclasses
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from quorate.lab import kernel
from quorate.lab.lab import LABS_DIRECTORY
from quorate.lab.plan import LabPlan
from tests.machines.parity.disks import Disk

from .steps import Fault, Kind

_MOUNT_AND_RUN = 'mkdir -p /var/lib/quorate; mount --bind "$0/$(uname -n)" /var/lib/quorate; exec "$@"'


class StateDisks:
    """Create this before the lab and in the same thread, which gets a mount namespace of its own."""

    def __init__(self, nodes: Sequence[str]) -> None:
        kernel.unshare(kernel.CLONE_NEWNS)
        kernel.mount("none", "/", flags=kernel.MS_REC | kernel.MS_PRIVATE)
        self._faults: dict[Fault, contextlib.ExitStack] = {}
        with contextlib.ExitStack() as cleanup:
            self._directory = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="nemesis-", dir=LABS_DIRECTORY))
            self._disks = {
                node: cleanup.enter_context(contextlib.closing(Disk(Path(self._directory, node)))) for node in nodes
            }
            self._cleanup = cleanup.pop_all()

    def add_to(self, plan: LabPlan) -> LabPlan:
        """Return the plan in which each node mounts its disk before it starts quorate."""
        start = ("sh", "-ec", _MOUNT_AND_RUN, self._directory, *plan.boot[0])
        return dataclasses.replace(plan, boot=(start, *plan.boot[1:]), keep_paths=(*plan.keep_paths, self._directory))

    def inject(self, fault: Fault) -> None:
        disk = self._disks[fault.node]
        self._faults[fault] = stack = contextlib.ExitStack()
        stack.enter_context(disk.freeze() if fault.kind is Kind.DISK_STALL else _refuse_writes(disk.path / "cib"))

    def repair(self, fault: Fault) -> None:
        self._faults.pop(fault).close()

    def close(self) -> None:
        for fault in list(self._faults):
            self.repair(fault)
        self._cleanup.close()


@contextlib.contextmanager
def _refuse_writes(directory: Path) -> Iterator[None]:
    """Make the state immutable. Unlike an error of the file system, this can be undone while the disk is mounted."""
    subprocess.run(["chattr", "+i", directory], check=True)
    paths = [directory, *directory.glob("journal-*")]
    subprocess.run(["chattr", "+i", *paths], check=True)
    yield
    subprocess.run(["chattr", "-i", *paths], check=True)
