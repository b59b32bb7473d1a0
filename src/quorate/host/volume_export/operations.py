"""The steps of one front, carried out on the kernel, and what the kernel has of it."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import Protocol

from quorate.core.volume_export import effects
from quorate.core.volume_export.facts import Facts, Table

from .borrowing import Borrowing
from .device import Device
from .export import Export
from .journal import Journal
from .requests import Access, Volume
from .system import StepFailed, System


class Kernel(Protocol):
    """What the keeper needs for a front. `carry_out` raises `system.StepFailed`; False: not done, because a client was lost."""

    def recover(self) -> None: ...

    def facts(self) -> Facts: ...

    def carry_out(self, step: effects.Step, has_lost_client: Callable[[], bool]) -> bool: ...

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

    def carry_out(self, step: effects.Step, has_lost_client: Callable[[], bool]) -> bool:
        match step:
            case effects.Put(table=table, checked=checked):
                remote = self._borrowing.attach() if table is Table.REMOTE else ""
                return self._device.put(table, remote, lambda: not (checked and has_lost_client()))
            case effects.Create():
                self._export.load()
                try:
                    self._device.create()
                    self._export.create()
                except StepFailed:
                    self._remove()
                    raise
                with contextlib.suppress(StepFailed):  # the login does it then, or says what is wrong
                    self._borrowing.prepare()
            case effects.Remove():
                self._remove()
            case effects.OpenSessions():
                self._export.open()
            case effects.CloseSessions():
                self._export.close()
            case effects.Lend():
                self._export.lend()
            case effects.TakeBack():
                self._export.take_back()
            case effects.Find(owner=owner):
                self._borrowing.find(owner)
            case effects.LogIn(owner=owner):
                self._borrowing.log_in(owner)
            case effects.LogOut():
                self._borrowing.log_out()
            case effects.Prefer(node=node):
                self._export.prefer(node)
            case effects.SetWriteBack(on=on):
                self._journal.set_write_back(on)
        return True

    def _remove(self) -> None:
        self._export.remove()
        self._device.remove()
