"""The commands of "Change a set" in docs/storage.md, while the client writes. Each looks whether it has worked."""

from __future__ import annotations

import secrets
from collections.abc import Iterator

from .disks import MISSING, REPLACED, Disks
from .exports import Export, Volume
from .machines import CONTROLLERS, Trouble
from .rounds import Event
from .stack import Stack, until
from .takeovers import Takeovers
from .writes import Writes

CLIENT = "iqn.2000-01.lab:client"
SECOND_SIZE, MORE = "8M", "+4M"
DISKS = 3  # of a new set


class Changes:
    """Of one set. Each begins where the set was seen last, and first does what its command would ask for."""

    def __init__(self, stack: Stack, export: Export) -> None:
        self._stack, self._machines, self._export = stack, stack.machines, export
        self._disks, self._takeovers = Disks(stack, export), Takeovers(stack)
        self._second = export.second
        self._is_open = True

    def all(self) -> Iterator[tuple[str, Event]]:
        yield "replace a disk", self.replace
        yield "add a spare", self.spare
        yield "grow", self.grow
        yield "extend a volume", self.extend
        yield "add and remove a volume", self.volume
        yield "choose the clients", self.clients
        if isinstance(self._export, Volume):
            yield "change the password", self.password
        yield "rename", self.rename
        yield "delete and create", self.delete

    def _type(self, command: str, *words: str, data: bytes | None = None) -> str:
        return self._machines.run(
            self._export.node, f"quorate storage {command} {self._export.name} {' '.join(words)} --yes", data=data
        )

    def _settled(self) -> None:
        until(f"{self._export.name} is served", self._stack.is_back)

    def lose(self) -> None:
        """A fault: what comes next meets a set without this disk."""
        self._disks.mend()
        self._disks.fail()

    def replace(self) -> None:
        """Of a disk that has failed: what comes next meets the rebuild. Else of one that works, and the way back."""
        if self._disks.stage() == MISSING:
            self._disks.replace()
            return
        self._with_free_disk()
        old, new = self._disks.working()[0], self._disks.new()
        for gone, come in ((old, new), (new, old)):
            self._type("replace", gone, come)
            self._export.is_whole = False
            self._disks.mend()
            if gone in self._export.disks or come not in self._export.disks:
                raise Trouble(f"{come} is not in the place of {gone}: {self._export.disks}")

    def spare(self) -> None:
        """And it takes the place of a disk."""
        self._with_free_disk()
        self._type("spare", self._disks.new())
        self._disks.fail()

    def _with_free_disk(self) -> None:
        """Disks that have failed are taken out."""
        for export in self._stack.exports:
            disks = Disks(self._stack, export)
            if export is self._export or not self._disks.free():
                disks.mend()
            if disks.stage() == REPLACED:
                self._machines.run(export.node, f"mdadm /dev/{export.name} --remove failed")

    def grow(self) -> None:
        """The shelf has room for one larger set. If there is one, it is made anew with three disks first."""
        for export in self._stack.exports:
            if Disks(self._stack, export).about("raid_disks") != str(DISKS):
                Changes(self._stack, export).delete(anew=True)
        self._with_free_disk()
        before, speeds = self._free_bytes(), f"/sys/block/{self._export.name}/md/sync_speed_m??"
        self._machines.run(self._export.node, f"echo 20000 | tee {speeds}")
        self._type("grow", self._disks.new())
        self._disks.mend()
        if self._free_bytes() <= before:
            raise Trouble(f"{self._export.name} has no more room than before")

    def _free_bytes(self) -> int:
        return int(
            self._machines.run(
                self._export.node, f"vgs --noheadings --units b --nosuffix -o vg_free v{self._export.name}"
            )
        )

    def _with_room(self) -> None:
        if self._free_bytes() < 16 << 20:
            self.delete(anew=True)

    def extend(self) -> None:
        self._with_room()
        before = self._export.size()
        self._type("extend", self._export.volume, MORE)
        until("the client sees the new size", lambda: self._export.size() > before)

    def volume(self) -> None:
        """The client writes to it. From the second time on, it comes back with its data."""
        self._with_room()
        self._type("add-volume", f"{self._second}:{SECOND_SIZE}")
        self._settled()
        writes = Writes(self._machines, self._second)
        writes.begin(self._export.connect(self._second))
        until(f"the client has written to {self._second}", lambda: self._has_written(writes))
        writes.end()
        self._export.disconnect(self._second)
        self._type("remove-volume", self._second)
        self._settled()

    def _has_written(self, writes: Writes) -> bool:
        found = writes.verdict()
        if not found.is_sound:
            raise Trouble(f"{self._second}: {found}")
        return found.writes > 0

    def clients(self) -> None:
        self._is_open = not self._is_open
        everybody, one = ("--all", CLIENT) if isinstance(self._export, Volume) else ("10.77.4.0/24", "10.77.4.4")
        self._type("clients", everybody if self._is_open else one)
        self._machines.run(self._export.node, "crm_resource --wait")
        self._settled()

    def password(self) -> None:
        """Another one, or none any more."""
        export = self._export
        assert isinstance(export, Volume)
        export.password = secrets.token_hex(7) if not export.password or secrets.randbelow(2) else ""
        self._type("password", "web" if export.password else "--none", data=export.password.encode())
        self._machines.run(export.node, "crm_resource --wait")
        for each in CONTROLLERS:
            self._machines.run("client", export.records(export.volume, export.credentials, "--logout", node=each))
            export.connect(export.volume)

    def rename(self) -> None:
        """md11 and md12 take turns."""
        self._disks.mend()
        self._takeovers.home()
        new = f"{self._export.name[:-1]}{'2' if self._export.name.endswith('1') else '1'}"
        self._type("rename", new)
        self._export.name = new
        self._settled()

    def delete(self, *, anew: bool = False) -> None:
        """Its client leaves meanwhile, and the others go on. It comes back with its data, unless it is made `anew`."""
        export = self._export
        self._disks.mend()
        if not (found := export.verdict()).is_sound:
            raise Trouble(f"before {export.name} was deleted: {found}")
        export.end()
        self._type("delete")
        if anew:
            export.wipe()
            export.disks = export.disks[:DISKS]
            export.make_array(is_zeros=True)
        export.create()
        self._is_open = True
        self._settled()
        export.begin()
