"""The manager's look at its node's disks: one that is frozen or has become read-only counts for the health of the node.

All members learn it by `#health-disk`, as from Pacemaker's health agents: red for the disks of the system and of services that run here,
yellow for others. What follows from it is the cluster's `node-health-strategy`.

Decided here: a disk is frozen when it has had requests for `FROZEN_NS` and has answered none, or was suspended for so long. Nothing is
written, and nothing is read from a disk: the kernel's own counters tell it.
Source: Documentation/block/stat.rst and Documentation/ABI/stable/sysfs-block-device of Linux.
"""

from __future__ import annotations

import errno
import os
import threading
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

import msgspec

from quorate.base import kernel
from quorate.core import events
from quorate.host import clock
from quorate.host.timers import Loop
from quorate.model.ids import SECOND
from quorate.model.mounts import Mount, holding, on_disks

from .own_attributes import OwnWord

ATTRIBUTE = "#health-disk"
EVERY_S = 10.0
FROZEN_NS = (
    30 * SECOND
)  # so long a disk may take that only has much to do: the kernel itself gives up a SCSI command after it
SYSTEM = ("/", "/usr", "/var", "/tmp")
_READS, _WRITES, _IN_FLIGHT, _DISCARDS, _FLUSHES = 0, 4, 8, 11, 15  # fields of a device's `stat`

Tell = Callable[[str, str, dict[str, str]], None]


class DiskTrouble(msgspec.Struct, frozen=True, kw_only=True):
    place: str
    what: str  # "read-only", "frozen", "suspended": also the end of a code of the log
    is_needed: bool


class Disks:
    """Finds disks that are frozen or read-only. Call `look` again and again: only several looks show that a disk is frozen. `root`: of the
    machine."""

    def __init__(self, needed: Iterable[str], root: Path = Path("/")) -> None:
        self._needed = (*SYSTEM, *needed)
        self._root = root
        self._mounts: list[Mount] = []  # of the last look
        self._waits: dict[str, tuple[int, int]] = {}  # device -> requests that it had answered, and since when no more

    def look(self, served: Iterable[str], now: int) -> list[DiskTrouble]:
        """The troubles of this machine's disks. `served`: places where services of this node have their data."""
        try:
            text = kernel.read_text(self._root / "proc/self/mountinfo")
        except OSError:
            return []
        self._mounts = mounts = list(on_disks(text, self._mounts))
        needed = {found.source for path in (*self._needed, *served) if (found := holding(mounts, path)) is not None}
        by_disk = {mount.source: mount for mount in reversed(mounts)}  # each once, by its first place
        frozen = {source: what for source, mount in by_disk.items() if (what := self._frozen(mount, now))}
        for device in self._waits.keys() - {self._device(mount) for mount in by_disk.values()}:
            del self._waits[device]
        return [
            DiskTrouble(place=mount.place, what=what, is_needed=source in needed)
            for source, mount in sorted(by_disk.items())
            if (what := frozen.get(source) or ("read-only" if self._has_failed(source, mounts) else ""))
        ]

    def _has_failed(self, source: str, mounts: list[Mount]) -> bool:
        return any(
            each.has_failed or (each.kind == "xfs" and _is_shut_down(each.place))
            for each in mounts
            if each.source == source
        )

    def _frozen(self, mount: Mount, now: int) -> str:
        """The word for a disk that has stopped answering, "frozen" or "suspended"; "" while it answers."""
        device = self._device(mount)
        place = self._root / "sys/dev/block" / device
        try:
            fields = [int(text) for text in kernel.read_text(place / "stat").split()]
        except (OSError, ValueError):
            return ""
        is_suspended = _read(place / "dm/suspended") == "1"
        answered = sum(fields[each] for each in (_READS, _WRITES, _DISCARDS, _FLUSHES) if each < len(fields))
        before = self._waits.get(device)
        if not (is_suspended or fields[_IN_FLIGHT]) or before is None or before[0] != answered:
            self._waits[device] = answered, now
            return ""
        return "" if now - before[1] < FROZEN_NS else "suspended" if is_suspended else "frozen"

    def _device(self, mount: Mount) -> str:
        """The device number of a mount: that of the source where the file system has no device of its own."""
        if not mount.device.startswith("0:"):
            return mount.device
        try:
            number = os.stat(self._root / mount.source.lstrip("/")).st_rdev  # in a file system that is on no disk
        except OSError:
            return mount.device
        return f"{os.major(number)}:{os.minor(number)}"


def _is_shut_down(place: str) -> bool:
    """Whether a file system has shut itself down. XFS shows nothing of it, and refuses everything. The root of a mount is always in memory:
    no disk is waited for."""
    try:
        os.stat(place)
    except OSError as error:
        return error.errno == errno.EIO
    return False


def _read(path: Path) -> str:
    try:
        return kernel.read_text(path).strip()
    except OSError:
        return ""


class DiskHealth:
    """Watches this node's disks, and reports their health. `places`: where services of this node have file systems mounted. `post` takes
    what this node says of itself, `tell` is for its log."""

    def __init__(
        self,
        loop: Loop,
        disks: Disks,
        places: Callable[[], Mapping[str, tuple[str, ...]]],
        post: Callable[[events.Event], None],
        tell: Tell,
    ) -> None:
        self._loop, self._disks, self._places, self._tell = loop, disks, places, tell
        self._word = OwnWord(ATTRIBUTE, post)
        self._known: dict[str, str] = {}  # place -> what is wrong there

    def begin(self) -> None:
        self._loop.call_later(EVERY_S, self._turn)

    def forget(self) -> None:
        self._word.forget()

    def _turn(self) -> None:
        served = tuple(place for places in self._places().values() for place in places)
        threading.Thread(target=self._look, args=(served,), name="disks", daemon=True).start()

    def _look(self, served: tuple[str, ...]) -> None:
        found = self._disks.look(served, clock.now())
        try:
            self._loop.call_soon_threadsafe(self.seen, found)
        except RuntimeError:
            return  # the loop has ended

    def seen(self, found: list[DiskTrouble]) -> None:
        """Report the troubles that a look has found. Called in the loop."""
        now = {each.place: each.what for each in found}
        for place, what in now.items():
            if self._known.get(place) != what:
                self._tell("error", f"disk-{what}", {"place": place})
        for place in self._known.keys() - now.keys():
            self._tell("notice", "disk-well", {"place": place})
        self._known = now
        self._word.say(colour(found))
        self._loop.call_later(EVERY_S, self._turn)


def colour(found: Iterable[DiskTrouble]) -> str | None:
    """The node's health for these troubles. None: green, which needs no word."""
    needed = [each.is_needed for each in found]
    return None if not needed else "red" if any(needed) else "yellow"
