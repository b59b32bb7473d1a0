"""The steps of one front, carried out on the kernel, and what the kernel has of it. Among them is the mode of its RAID set's journal."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable
from typing import Protocol

from quorate.core.volume_export import interface
from quorate.core.volume_export.interface import Facts, Table

from .borrowing import Borrowing
from .device import Device
from .export import Export
from .requests import Access, Volume
from .system import StepFailed, System


class Kernel(Protocol):
    """What the keeper needs for a front. `carry_out` raises `system.StepFailed`; False: not done, because a client was lost."""

    def recover(self) -> None: ...

    def facts(self) -> Facts: ...

    def carry_out(self, step: interface.Step, has_lost_client: Callable[[], bool]) -> bool: ...

    def copies(self) -> int | None: ...

    def is_resized(self) -> bool: ...

    def admit(self, access: Access) -> None: ...


class Operations:
    def __init__(self, system: System, volume: Volume, node: str) -> None:
        self._device = Device(system, volume.device, volume.logical_volume)
        self._export = Export(system, volume, node, self._device.path)
        self._borrowing = Borrowing(system, volume, node)
        self._journal = Journal(system, volume.set)

    def recover(self) -> None:
        """Undo what a keeper that died has left half done. Called before anything else."""
        self._device.recover()

    def facts(self) -> Facts:
        if not self._device.exists():
            return Facts()
        table, flows = self._device.state()
        session, works = self._borrowing.session()
        return Facts(
            exists=True,
            table=table,
            flows=flows,
            is_open=self._export.is_open(),
            lends=bool(self._export.lendings()),
            session=session,
            session_works=works,
            best=self._export.best(),
            write_back=table is Table.REAL and self._journal.is_write_back(),
            is_sized=self._device.is_sized(table, self._borrowing.disk()),
        )

    def copies(self) -> int | None:
        return self._journal.copies()

    def is_resized(self) -> bool:
        """Whether the volume has another size than clients see. Raises StepFailed."""
        table, flows = self._device.state()
        if not flows or table not in (Table.REAL, Table.REMOTE):
            return False
        remote = self._borrowing.disk()
        if table is Table.REMOTE:
            self._device.look_again(remote)
        return not self._device.is_sized(table, remote)

    def admit(self, access: Access) -> None:
        """Set who may log in, also before there is a target. Raises StepFailed."""
        self._export.admit(access)

    def carry_out(self, step: interface.Step, has_lost_client: Callable[[], bool]) -> bool:
        match step:
            case interface.Put(table=table, checked=checked):
                remote = self._borrowing.attach() if table is Table.REMOTE else ""
                return self._device.put(table, remote, lambda: not (checked and has_lost_client()))
            case interface.Create():
                self._export.load()
                try:
                    self._device.create()
                    self._export.create()
                except StepFailed:
                    self._remove()
                    raise
                with contextlib.suppress(StepFailed):  # the login does it then, or says what is wrong
                    self._borrowing.prepare()
            case interface.Remove():
                self._remove()
            case interface.OpenSessions():
                self._export.open()
            case interface.CloseSessions():
                self._export.close()
            case interface.Lend():
                self._export.lend()
            case interface.TakeBack():
                self._export.take_back()
            case interface.Find(owner=owner):
                self._borrowing.find(owner)
            case interface.LogIn(owner=owner):
                self._borrowing.log_in(owner)
            case interface.LogOut():
                self._borrowing.log_out()
            case interface.Prefer(node=node):
                self._export.prefer(node)
            case interface.SetWriteBack(on=on):
                self._journal.set_write_back(on)
        return True

    def _remove(self) -> None:
        self._export.remove()
        self._device.remove()


# The write-back journal of a RAID set: md's RAID 5 or 6 journal on a device that DRBD mirrors to the other controller.


DRBD = "/proc/drbd"


class Journal:
    def __init__(self, system: System, array: str) -> None:
        self._system, self._array = system, array

    def _block(self) -> str:
        """The kernel's name (mdN) of the array: its own name, or what /dev/md/NAME leads to."""
        if self._system.exists(f"/sys/block/{self._array}/md"):
            return self._array
        link = self._system.path(f"/dev/md/{self._array}")
        return link.resolve().name if link.is_symlink() else self._array

    def _mode(self) -> str:
        """The journal's mode, "" without a journal. md tells the mode only when it has nothing else to do, so it is not asked in vain."""
        if self._system.read(f"/sys/block/{self._block()}/md/consistency_policy") not in ("", "journal"):
            return ""
        return self._system.read(f"/sys/block/{self._block()}/md/journal_mode")

    def is_write_back(self) -> bool:
        return "[write-back]" in self._mode()

    def set_write_back(self, on: bool) -> None:
        self._system.write(f"/sys/block/{self._block()}/md/journal_mode", "write-back" if on else "write-through")

    def copies(self) -> int | None:
        """The number of good copies of the journal. One at most where the array lacks a disk: md refuses to write back then, and so does
        the agent. None without a journal, and with a DRBD that does not tell them in /proc: version 9. Then the set's agent alone switches,
        which asks drbdadm."""
        if not self._mode():
            return None
        mirrors = [each for each in self._system.list(f"/sys/block/{self._block()}/slaves") if each.startswith("drbd")]
        if not mirrors or self._system.read(f"/sys/block/{self._block()}/md/degraded") not in ("", "0"):
            return 1
        told = self._system.read(DRBD)
        if not told.startswith("version: 8"):
            return None
        states = re.search(rf"^\s*{mirrors[0][4:]}: .*\bds:(\S+)", told, re.MULTILINE)
        return states[1].split("/").count("UpToDate") if states else 0
