"""One of the two simulated store nodes: its power, its disk, the store process, and what its manager reports.

The node also holds the `UnbrokenMark`, a marker in the run directory that survives a restart of the process but not a
reboot.
"""

from __future__ import annotations

import contextlib
import random
from collections.abc import Callable
from unittest import mock

import msgspec

from quorate.core.store import effects as fx
from quorate.core.store import events as ev
from quorate.core.store.disabled import DisabledStore
from quorate.core.store.effects import Replace, Save
from quorate.core.store.events import NotSaved, Saved
from quorate.core.store.machine import TICK_NS, Mode, Store
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.store.entries import Crew, Image, Record, UnbrokenMark, replayed
from quorate.simulation.world import World

from . import parts
from .parts import Pair

# The disk that the store writes to. A write in flight is either kept whole or lost, and all later writes are lost with
# it.


Answered = Callable[[Saved | NotSaved], None]


class File(msgspec.Struct):
    """A full snapshot, and the records that were appended to it."""

    image: Image = Image()
    records: list[Record] = msgspec.field(default_factory=list)


Write = tuple[Save | Replace, File, Answered]


class Disk:
    """The disk of a store. A replacement disk has another `identity`."""

    def __init__(self, identity: str, world: World, luck: random.Random) -> None:
        self.identity, self._world, self._luck = identity, world, luck
        self.file = File()
        self.fails = 0  # this many of the next writes fail
        self.hangs_until = 0  # no write completes before this time
        self._is_torn = False  # set after an error, until the whole file is rewritten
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
            return  # the process that wrote it has exited
        if self._world.now < self.hangs_until:
            # the hang may be healed earlier
            self._begin(min(self.hangs_until - self._world.now, 250 * MILLISECOND))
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
        """Drop the writes in flight when the process dies. The first few of them may be kept."""
        for effect, file, _ in self._under_way[: self._luck.randint(0, len(self._under_way))]:
            if self._is_torn or self._world.now < self.hangs_until:
                break
            self._keep(effect, file)
        self._under_way = []
        self._is_torn = False


BOOT_NS = (3 * SECOND, 8 * SECOND)
NOTHING_LOST = 1 << 60
RESTART_NS = 300 * MILLISECOND


class InjectedFault(Exception):
    """A simulated bug in the store's own code."""


def _raise_fault(*_: object) -> None:
    raise InjectedFault


class Node:
    """One node with its store process.

    `arrivals`, `lost_from`, `held`, `due`, `view` and `is_both` are maintained by `group.Group`.
    """

    def __init__(self, name: str, pair: Pair) -> None:
        self.name, self._pair, self._world = name, pair, pair.world
        self._luck = pair.luck
        self.disk = Disk(f"disk-{name}", pair.world, pair.luck)
        self.is_on = self.is_running = False
        self.is_paused = False
        self.boot_number = self.life = 0  # `life` changes whenever a process starts or exits
        self.store: Store | None = None
        self.mark: UnbrokenMark | None = None
        self.known = ev.ManagerKnows()  # what the manager knows about the peer
        self.has_left = self._is_coming = False
        self.troubled_at = 0  # the time of its last fault other than the loss of its peer
        self.has_trouble = True  # that fault lasts until the store is open again
        self.arrivals = self.due = 0
        self.lost_from = NOTHING_LOST
        self.held: list[ev.Event] = []
        self.view, self.is_both = 0, False
        self._backlog: list[ev.Event] = []
        self._is_busy = False
        self.fails_in = ""  # where to raise: "entry" (the next applied entry) or "event" (the next event)
        self._fault: tuple[str, Crew] | None = None  # the crash record in the run directory

    @property
    def peer(self) -> parts.Node:
        one, other = self._pair.nodes
        return other if self is one else one

    @property
    def boot(self) -> str:
        return f"{self.name}.{self.boot_number}"

    def next_arrival(self) -> int:
        self.arrivals += 1
        return self.arrivals

    def switch_on(self) -> None:
        self._is_coming = False
        if self.is_on:
            return
        self.is_on, self.mark, self.has_left = True, None, False
        self.boot_number += 1
        self._fault = None
        self.known = ev.ManagerKnows()
        self._pair.manager.changed()
        self.begin()

    def later_on(self, delay: int) -> None:
        """Power the node on after a delay. Repeated calls schedule only one boot."""
        if not self._is_coming:
            self._is_coming = True
            self._world.after(delay, self.switch_on)

    def power_off(self) -> None:
        if self.is_on:
            self._world.note(self.name, "loses its power")
            self.end()
            self.is_on, self.mark = False, None
            self._pair.group.changed()
            self._pair.manager.changed()

    def begin(self) -> None:
        """Start the store process."""
        if self.is_running or not self.is_on:
            return
        self.life += 1
        self.is_running, self.is_paused, self.has_left = True, False, False
        self.view, self.is_both, self.troubled_at, self.has_trouble = 0, False, self._world.now, True
        self._backlog, self.held = [], []
        fresh = self._luck.randrange(1 << 40)
        other, now = self.peer.name, self._world.now
        fault, self._fault = self._fault, None
        if fault is None:
            self.store = Store(self.name, other, self.boot, self.disk.identity, self.disk.load(), self.mark, fresh, now)
        else:
            self.store, self.mark = DisabledStore(self.name, other, self.boot, *fault, now), None
        self.store.log.journal_bytes_max = 2000
        self._pair.checks.begun(self)
        self._tick(self.life)
        self._pair.manager.changed()
        self.tell()
        self._pair.group.changed(is_noticed_at_once=True)
        self._pair.clients[self.name].begin()

    def end(self) -> None:
        if self.is_running:
            self.is_running, self.store = False, None
            self.life += 1
            self.disk.cut()
            self.troubled_at = self._world.now

    def replace_process(self) -> None:
        self.end()
        self._pair.group.changed(is_noticed_at_once=True)
        self.later(RESTART_NS, self.begin)

    def later(self, delay: int, do: Callable[[], None]) -> None:
        """Call `action` after a delay, unless the node loses power meanwhile."""
        boot = self.boot_number
        self._world.after(delay, lambda: do() if self.is_on and self.boot_number == boot else None)

    def pause(self, longest: int) -> None:
        self.is_paused, self.troubled_at = True, self._world.now
        life = self.life
        self._world.after(longest, lambda: self._resume() if self.life == life else None)

    def _resume(self) -> None:
        self.is_paused, self.troubled_at = False, self._world.now
        if self._backlog:
            self.happens(self._backlog.pop(0))

    def _tick(self, life: int) -> None:
        if self.life == life:
            if not self.is_paused:
                self.happens(ev.Tick())
            self._world.after(TICK_NS, lambda: self._tick(life))

    def tell(self) -> None:
        """Pass what the manager knows to the store, after a short delay."""
        life = self.life
        delay = self._luck.randint(1, 400) * MILLISECOND
        self._world.after(delay, lambda: self.happens(self.known) if self.life == life else None)

    def happens(self, event: ev.Event) -> None:
        """Pass an event to the store, one at a time.

        A request that a client sends in reaction to a reply is handled after the other effects that came with that
        reply.
        """
        if self.store is None:
            return
        if self.is_paused or self._is_busy:
            self._backlog.append(event)
            return
        self._is_busy = True
        try:
            self._happens(event)
        finally:
            self._is_busy = False
        while self._backlog and not self.is_paused:
            self.happens(self._backlog.pop(0))

    def _happens(self, event: ev.Event) -> None:
        assert self.store is not None
        if isinstance(event, ev.Viewed | ev.StoreLeaves | ev.ManagerKnows):
            self._world.note(self.name, f"{event}")
        before = self.store.mode
        try:
            with self._inject_fault(self.store):
                effects = self.store.handle(event, self._world.now)
        except InjectedFault:
            self._world.note(self.name, "its store raises an exception")
            self._fault, self.fails_in = (self.store.disk, self.store.log.crew), ""
            self.replace_process()
            return
        for effect in effects:
            self._do(effect)
        if self.store is not None and self.store.is_aside:
            self.has_trouble = True
        if self.store is not None and self.store.mode is not before:
            self.has_trouble &= not self.is_serving
            self._world.note(
                self.name,
                f"{self.store.mode.value} {self.store.why_not()} {self.store.log.crew} of {self.store.log.length}",
            )
        self._pair.checks.look(self)

    def _inject_fault(self, store: Store) -> contextlib.AbstractContextManager[object]:
        if not self.fails_in or self.is_disabled:
            return contextlib.nullcontext()
        owner, method = (store.log.table, "apply") if self.fails_in == "entry" else (store.clients, "settle")
        return mock.patch.object(owner, method, _raise_fault)

    @property
    def is_disabled(self) -> bool:
        return isinstance(self.store, DisabledStore)

    def enable_store(self) -> None:
        """Install a release without the bug and reload, as an operator does."""
        self.fails_in, self._fault = "", None
        if self.is_disabled:
            self.replace_process()

    def _do(self, effect: fx.Effect) -> None:
        match effect:
            case fx.Send():
                self._pair.group.send(self, effect.message)
            case fx.Save() | fx.Replace():
                life = self.life
                self.disk.write(effect, lambda answer: self.happens(answer) if self.life == life else None)
            case fx.SetMark():
                self.mark = effect.mark
            case fx.Rejoin():
                self.view = 0
                self._pair.group.changed(is_noticed_at_once=True)
            case fx.Changed():
                self._pair.checks.changed(self, effect.events)
            case fx.StartedAnew():
                self._pair.checks.started_anew(self)
            case fx.KeepValues():
                self._pair.checks.gives_up(self)
            case fx.Note():
                self._world.note(self.name, f"{effect.code} {effect.fields}")
            case fx.Answer():
                self._pair.clients[self.name].answered(effect)

    @property
    def is_serving(self) -> bool:
        return self.store is not None and self.store.mode in (Mode.BOTH, Mode.ALONE)
