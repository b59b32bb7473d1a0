"""Execute the steps of one volume export on the kernel, and read the export's state (`KernelState`) back from it.

A volume export is the device between a volume and its iSCSI targets. The holder process owns all exports of a node. The
controller that owns the volume "lends" it over iSCSI, and the other one "borrows" it. The export's device-mapper table
is REAL while I/O goes to the local volume, and REMOTE while it goes to the borrowed one.

A step is one operation on the kernel. The steps are chosen by the state machine in `core/volume_export`. They include
setting the journal mode of the export's RAID set.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable
from typing import Protocol

from quorate.core.volume_export import interface
from quorate.core.volume_export.interface import KernelState, Table

from .borrowing import VolumeInitiator
from .device import ExportDevice
from .export import LioExport
from .requests import Access, Volume
from .system import StepFailed, System


class KernelOperations(Protocol):
    """The kernel operations that the holder process needs for one export.

    `execute` raises `system.StepFailed`. It returns False if the step was not done because a client was lost.
    """

    def recover(self) -> None: ...

    def facts(self) -> KernelState: ...

    def execute(self, step: interface.Step, has_lost_client: Callable[[], bool]) -> bool: ...

    def copies(self) -> int | None: ...

    def is_resized(self) -> bool: ...

    def admit(self, access: Access) -> None: ...


class Operations:
    """Implements `KernelOperations` with device-mapper, LIO, open-iscsi and md."""

    def __init__(self, system: System, volume: Volume, node: str) -> None:
        self._device = ExportDevice(system, volume.device, volume.logical_volume)
        self._export = LioExport(system, volume, node, self._device.path)
        self._initiator = VolumeInitiator(system, volume, node)
        self._journal = RaidJournal(system, volume.set)

    def recover(self) -> None:
        """Undo what a holder process that died has left half done. Call this before any other method."""
        self._device.recover()

    def facts(self) -> KernelState:
        """Read the state of the export from the kernel."""
        if not self._device.exists():
            return KernelState()
        table, is_path_active = self._device.state()
        session, is_session_up = self._initiator.session_state()
        return KernelState(
            exists=True,
            table=table,
            is_flowing=is_path_active,
            is_open=self._export.is_open(),
            is_lending=bool(self._export.lending_targets()),
            session_node=session,
            session_works=is_session_up,
            preferred_node=self._export.optimized_node(),
            write_back=table is Table.REAL and self._journal.is_write_back(),
            is_sized=self._device.has_correct_size(table, self._initiator.disk()),
        )

    def copies(self) -> int | None:
        """Return the number of up-to-date copies of the RAID journal, or None if that is unknown."""
        return self._journal.copies()

    def is_resized(self) -> bool:
        """Return whether the volume's size differs from the size that clients see. Raises StepFailed."""
        table, is_path_active = self._device.state()
        if not is_path_active or table not in (Table.REAL, Table.REMOTE):
            return False
        remote_disk = self._initiator.disk()
        if table is Table.REMOTE:
            self._device.rescan(remote_disk)
        return not self._device.has_correct_size(table, remote_disk)

    def admit(self, access: Access) -> None:
        """Set which initiators may log in; the target need not exist yet. Raises StepFailed."""
        self._export.admit(access)

    def execute(self, step: interface.Step, has_lost_client: Callable[[], bool]) -> bool:
        match step:
            # With `checked`, the table is switched only if no client was lost since I/O last flowed.
            case interface.LoadTable(table=table, checked=checked):
                remote_disk = self._initiator.attach() if table is Table.REMOTE else ""
                return self._device.switch_table(table, remote_disk, lambda: not (checked and has_lost_client()))
            case interface.Create():
                self._export.load_modules()
                try:
                    self._device.create()
                    self._export.create()
                except StepFailed:
                    self._remove()
                    raise
                # On failure, the login prepares the record itself or reports the error.
                with contextlib.suppress(StepFailed):
                    self._initiator.prepare()
            case interface.Remove():
                self._remove()
            case interface.OpenSessions():
                self._export.open()
            case interface.CloseSessions():
                self._export.close()
            case interface.Lend():
                self._export.lend()
            case interface.StopLending():
                self._export.stop_lending()
            case interface.FindLender(owner=owner):
                self._initiator.find_target(owner)
            case interface.LogIn(owner=owner):
                self._initiator.log_in(owner)
            case interface.LogOut():
                self._initiator.log_out()
            case interface.PreferPath(node=node):
                self._export.set_optimized_node(node)
            case interface.SetWriteBack(on=on):
                self._journal.set_write_back(on)
        return True

    def _remove(self) -> None:
        self._export.remove()
        self._device.remove()


DRBD_STATUS_FILE = "/proc/drbd"


class RaidJournal:
    """The write-back journal of a RAID set: an md RAID 5 or 6 journal on a device that DRBD mirrors to the other
    controller.
    """

    def __init__(self, system: System, array: str) -> None:
        self._system, self._array = system, array

    def _kernel_name(self) -> str:
        """Return the kernel name (mdN) of the array: either its own name, or the target of /dev/md/NAME."""
        if self._system.exists(f"/sys/block/{self._array}/md"):
            return self._array
        link = self._system.path(f"/dev/md/{self._array}")
        return link.resolve().name if link.is_symlink() else self._array

    def _mode(self) -> str:
        """Return the journal mode, or "" without a journal.

        md reports the mode only when it is otherwise idle, so the mode is read only if there may be a journal.
        """
        if self._system.read(f"/sys/block/{self._kernel_name()}/md/consistency_policy") not in ("", "journal"):
            return ""
        return self._system.read(f"/sys/block/{self._kernel_name()}/md/journal_mode")

    def is_write_back(self) -> bool:
        return "[write-back]" in self._mode()

    def set_write_back(self, on: bool) -> None:
        self._system.write(f"/sys/block/{self._kernel_name()}/md/journal_mode", "write-back" if on else "write-through")

    def copies(self) -> int | None:
        """Return the number of up-to-date copies of the journal.

        A degraded array counts as having one copy, because md and the RAID set's resource agent both refuse write-back
        for it.

        Return None if there is no journal. Also return None with DRBD 9, which does not report the copies in /proc. In
        that case only the RAID set's agent switches the journal mode, using drbdadm.
        """
        if not self._mode():
            return None
        mirrors = [
            member
            for member in self._system.list(f"/sys/block/{self._kernel_name()}/slaves")
            if member.startswith("drbd")
        ]
        if not mirrors or self._system.read(f"/sys/block/{self._kernel_name()}/md/degraded") not in ("", "0"):
            return 1
        drbd_status = self._system.read(DRBD_STATUS_FILE)
        if not drbd_status.startswith("version: 8"):
            return None
        states = re.search(rf"^\s*{mirrors[0][4:]}: .*\bds:(\S+)", drbd_status, re.MULTILINE)
        return states[1].split("/").count("UpToDate") if states else 0
