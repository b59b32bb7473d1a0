"""A client with multipath: it writes, waits, and repeats by its other path what a lost connection had.

Times are those of open-iscsi's defaults, at their most dangerous: a ping after 5 s without a word, and 7 s after the last one that
was heard the other path is used. `docs/decisions/0170-storage-fronts.md` says why that limit matters.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping
from typing import Protocol

from quorate.core.volume_export.interface import Facts
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.world import Computer, World

from .shelf import BLOCKS, Shelf

PING_NS, GIVE_UP_NS = 5 * SECOND, 7 * SECOND
WIRE_NS = MILLISECOND // 2
AGAIN_NS = SECOND  # between two attempts to log in


class Kernel(Protocol):
    """The part of a controller that takes requests."""

    facts: Facts
    connections: list[Connection]

    def submit(self, write: Write, path: Connection | None, reply: Callable[[bool], None]) -> None: ...


class Controller(Protocol):
    """A controller as a client sees it."""

    name: str
    computer: Computer
    still_ns: int  # for so long it has stood still, all in all

    @property
    def kernel(self) -> Kernel: ...
    @property
    def answers(self) -> bool: ...


class Connection:
    """The client's connection to one controller.

    `heard_at`: when the controller last heard of the client; None while all is well. `is_up`: to the client. A machine that stood still
    does not count that time: a client that has given it up seems to have spoken a moment ago.
    """

    def __init__(self, client: Client, controller: Controller) -> None:
        self.client = client
        self.controller = controller
        self.number = client.next_number()
        self.is_up = True
        self.is_known_lost = False  # to the controller: closed by either side
        self.heard_at: int | None = None
        self.still_ns = 0  # of the controller, then

    def silent_ns(self, now: int) -> int:
        return 0 if self.heard_at is None else now - self.heard_at - (self.controller.still_ns - self.still_ns)


class Write:
    def __init__(self, block: int, number: int) -> None:
        self.block, self.number = block, number
        self.by: Connection | None = None


class Client:
    """A client with a path to each controller. `controllers`: name -> controller. `cut`: those whose cable to the client is out."""

    def __init__(self, world: World, shelf: Shelf, luck: random.Random) -> None:
        self.world, self.shelf, self.luck = world, shelf, luck
        self.controllers: Mapping[str, Controller] = {}
        self.cut: set[str] = set()  # membership only
        self.connections: dict[str, Connection] = {}
        self.waiting: dict[int, Write] = {}
        self.count = 0
        self._number = 0

    def next_number(self) -> int:
        self._number += 1
        return self._number

    def begin(self) -> None:
        for block in range(BLOCKS):
            self.world.after(self.luck.randint(0, SECOND), lambda block=block: self._write(block))  # type: ignore[misc]
        self._log_in()

    def _write(self, block: int) -> None:
        write = self.waiting[block] = Write(block, self.shelf.acknowledged[block] + 1)
        self._send(write)

    def _send(self, write: Write) -> None:
        """Sends a write by the best path. Without a path it waits."""
        paths = [each for each in self.connections.values() if each.is_up]
        if not paths:
            write.by = None
            return
        path = min(paths, key=lambda each: each.controller.kernel.facts.best != each.controller.name)
        write.by = path
        self._to(path, lambda: path.controller.kernel.submit(write, path, lambda ok: self._answered(write, path, ok)))

    def _to(self, path: Connection, action: Callable[[], None]) -> None:
        def arrive() -> None:
            if path.is_up and path.controller.name in self.cut:
                self.world.after(SECOND, arrive)  # the sender repeats it
            elif path.is_up:
                path.controller.computer.receive(action)

        self.world.after(WIRE_NS, arrive)

    def _answered(self, write: Write, path: Connection, ok: bool) -> None:
        """The controller answers, at some time."""

        def again() -> None:
            if write.by is path and self.waiting.get(write.block) is write:
                self._send(write)

        def arrive() -> None:
            if not path.is_up or write.by is not path or self.waiting.get(write.block) is not write:
                return
            if path.controller.name in self.cut:
                self.world.after(SECOND, arrive)
            elif not ok:
                self.world.after(SECOND, again)  # the path has failed; its checker finds it again
            else:
                self._acknowledged(write)

        self.world.after(WIRE_NS, arrive)

    def _acknowledged(self, write: Write) -> None:
        del self.waiting[write.block]
        self.shelf.acknowledge(write.block, write.number)
        self.count += 1
        self.world.after(self.luck.randint(10, 1_500) * MILLISECOND, lambda: self._write(write.block))

    def _log_in(self) -> None:
        for name, controller in self.controllers.items():
            has_one = name in self.connections and self.connections[name].is_up
            if not has_one and name not in self.cut and controller.answers and controller.kernel.facts.is_open:
                self.connections[name] = connection = Connection(self, controller)
                controller.kernel.connections.append(connection)
                for write in self.waiting.values():
                    if write.by is None:
                        self._send(write)
        self.world.after(AGAIN_NS, self._log_in)

    def lose_sight(self, name: str) -> None:
        """A cable, a power supply, a machine that stands still: nothing comes from there any more."""
        path = self.connections.get(name)
        if path is None or not path.is_up or path.heard_at is not None:
            return
        now = self.world.now
        path.still_ns = path.controller.still_ns
        path.heard_at = now if self.luck.random() < 0.3 else now - self.luck.randint(0, PING_NS)
        wait = GIVE_UP_NS if path.heard_at == now else path.heard_at + PING_NS + GIVE_UP_NS - now
        self.world.after(wait, lambda: self._give_up(path))

    def see_again(self, name: str) -> None:
        path = self.connections.get(name)
        if path is None or name in self.cut or not path.controller.answers:
            return
        if (
            path.is_up and path.is_known_lost
        ):  # a packet of a connection that the other side has ended is answered with a reset
            self.end(path)
        elif path.is_up:
            path.heard_at = None
        else:  # the client says it again, after ever longer times
            self.world.after(self.luck.randint(0, 4_000) * MILLISECOND, lambda: self._tell_end(path))

    def _tell_end(self, path: Connection) -> None:
        if path.controller.name not in self.cut and path.controller.answers:
            path.is_known_lost = True

    def _give_up(self, path: Connection) -> None:
        if path.heard_at is not None:
            self.end(path)

    def end(self, path: Connection) -> None:
        """What it had is repeated. The controller hears of the end if it can."""
        if not path.is_up:
            return
        path.is_up = False
        self._tell_end(path)
        for write in self.waiting.values():
            if write.by is path:
                self._send(write)
