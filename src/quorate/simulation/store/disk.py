"""A disk that the store writes to. A write under way is lost or kept whole, and those behind it are lost with it."""

from __future__ import annotations

import random
from collections.abc import Callable

import msgspec

from quorate.core.store.effects import Replace, Save
from quorate.core.store.events import NotSaved, Saved
from quorate.model.ids import MILLISECOND
from quorate.model.store.entries import Image, Record, replayed
from quorate.simulation.world import World

Answered = Callable[[Saved | NotSaved], None]


class File(msgspec.Struct):
    """A whole image, and what was appended to it."""

    image: Image = Image()
    records: list[Record] = msgspec.field(default_factory=list)


Write = tuple[Save | Replace, File, Answered]


class Disk:
    """The disk of a store.

    `identity`: of a replaced disk it is another one. `fails`: so many of the next writes. `hangs_until`: nothing is answered before.
    """

    def __init__(self, identity: str, world: World, luck: random.Random) -> None:
        self.identity, self._world, self._luck = identity, world, luck
        self.file = File()
        self.fails = 0
        self.hangs_until = 0
        self._is_torn = False  # after an error, until all is written anew
        self._under_way: list[Write] = []

    def load(self) -> Image:
        return replayed(self.file.image, self.file.records)

    def write(self, effect: Save | Replace, answered: Answered) -> None:
        file = File(effect.image) if isinstance(effect, Replace) else self._newest()
        self._under_way.append((effect, file, answered))
        if len(self._under_way) == 1:
            self._begin(self._luck.randint(1, 12) * MILLISECOND)

    def _newest(self) -> File:
        return next((file for effect, file, _ in reversed(self._under_way) if isinstance(effect, Replace)), self.file)

    def _begin(self, takes: int) -> None:
        write = self._under_way[0]
        self._world.after(takes, lambda: self._finish(write))

    def _finish(self, write: Write) -> None:
        if not self._under_way or self._under_way[0] is not write:
            return  # its process has ended
        if self._world.now < self.hangs_until:
            self._begin(min(self.hangs_until - self._world.now, 250 * MILLISECOND))  # it may be mended earlier
            return
        effect, file, answered = self._under_way.pop(0)
        if self._under_way:
            self._begin(self._luck.randint(1, 12) * MILLISECOND)
        if self.fails > 0 or (self._is_torn and isinstance(effect, Save)):
            self.fails -= self.fails > 0
            self._is_torn = True
            answered(NotSaved(effect.number, "the simulated disk gives an error"))
            return
        self._keep(effect, file)
        answered(Saved(effect.number))

    def _keep(self, effect: Save | Replace, file: File) -> None:
        if isinstance(effect, Replace):
            self.file, self._is_torn = file, False
        else:
            file.records += effect.records

    def cut(self) -> None:
        """The process ends: of what was under way, the first few may be kept."""
        for effect, file, _ in self._under_way[: self._luck.randint(0, len(self._under_way))]:
            if self._is_torn or self._world.now < self.hangs_until:
                break
            self._keep(effect, file)
        self._under_way = []
        self._is_torn = False
