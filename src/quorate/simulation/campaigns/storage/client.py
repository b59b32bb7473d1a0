"""A simulated multipath iSCSI client. It writes blocks, and retries the writes of a lost connection over its other
path.

The timeouts are open-iscsi's defaults in their most dangerous combination: the client pings after 5 s of silence, and
switches to the other path 7 s after the last ping that reached the controller. `docs/decisions/0170-storage-fronts.md`
explains why that limit matters.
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
AGAIN_NS = SECOND  # the interval between two login attempts


class Kernel(Protocol):
    """The part of a controller that accepts requests."""

    facts: Facts
    connections: list[Connection]

    def submit(self, write: Write, path: Connection | None, reply: Callable[[bool], None]) -> None: ...


class Controller(Protocol):
    """A controller as a client sees it."""

    name: str
    computer: Computer
    still_ns: int  # the total time for which it has been frozen

    @property
    def kernel(self) -> Kernel: ...
    @property
    def answers(self) -> bool: ...


class Connection:
    """The client's connection to one controller.

    A controller does not count the time for which it was frozen. So a client that has long given up may seem to have
    been active a moment ago.
    """

    def __init__(self, client: Client, controller: Controller) -> None:
        self.client = client
        self.controller = controller
        self.number = client.next_number()
        self.is_up = True  # as the client sees it
        self.is_known_lost = False  # the controller knows that one of the two ends has closed it
        # when the controller last heard from the client; None while it is healthy
        self.heard_at: int | None = None
        self.still_ns = 0  # the controller's `frozen_ns` when the contact was lost

    def silent_ns(self, now: int) -> int:
        return 0 if self.heard_at is None else now - self.heard_at - (self.controller.still_ns - self.still_ns)


class Write:
    """One write. `number` is its sequence number within the block, and `path` is the connection over which it was sent."""

    def __init__(self, block: int, number: int) -> None:
        self.block, self.number = block, number
        self.by: Connection | None = None


class Client:
    """A client with a path to each controller."""

    def __init__(self, world: World, shelf: Shelf, luck: random.Random) -> None:
        self.world, self.shelf, self.luck = world, shelf, luck
        self.controllers: Mapping[str, Controller] = {}  # by name
        # controllers whose cable to the client is unplugged; used for membership tests only
        self.cut: set[str] = set()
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
        """Send a write over the best path. If there is no path, the write waits."""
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
                self.world.after(SECOND, arrive)  # the sender retransmits it
            elif path.is_up:
                path.controller.computer.receive(action)

        self.world.after(WIRE_NS, arrive)

    def _answered(self, write: Write, path: Connection, ok: bool) -> None:
        """Carry the controller's reply to the client, and retry the write if it failed."""

        def again() -> None:
            if write.by is path and self.waiting.get(write.block) is write:
                self._send(write)

        def arrive() -> None:
            if not path.is_up or write.by is not path or self.waiting.get(write.block) is not write:
                return
            if path.controller.name in self.cut:
                self.world.after(SECOND, arrive)
            elif not ok:
                self.world.after(SECOND, again)  # the path has failed; the path checker will restore it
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
        """Start the timeout for a controller that has gone silent, because it was unplugged, lost power or froze."""
        path = self.connections.get(name)
        if path is None or not path.is_up or path.heard_at is not None:
            return
        now = self.world.now
        path.still_ns = path.controller.still_ns
        path.heard_at = now if self.luck.random() < 0.3 else now - self.luck.randint(0, PING_NS)
        wait = GIVE_UP_NS if path.heard_at == now else path.heard_at + PING_NS + GIVE_UP_NS - now
        self.world.after(wait, lambda: self._give_up(path))

    def see_again(self, name: str) -> None:
        """Resume or close the connection to a controller that may be reachable again."""
        path = self.connections.get(name)
        if path is None or name in self.cut or not path.controller.answers:
            return
        if path.is_up and path.is_known_lost:  # the controller answers a packet of a closed connection with a reset
            self.end(path)
        elif path.is_up:
            path.heard_at = None
        else:  # the client retransmits its close with a growing backoff
            self.world.after(self.luck.randint(0, 4_000) * MILLISECOND, lambda: self._tell_end(path))

    def _tell_end(self, path: Connection) -> None:
        if path.controller.name not in self.cut and path.controller.answers:
            path.is_known_lost = True

    def _give_up(self, path: Connection) -> None:
        if path.heard_at is not None:
            self.end(path)

    def end(self, path: Connection) -> None:
        """Close a connection and resend its writes. The controller is notified if it is reachable."""
        if not path.is_up:
            return
        path.is_up = False
        self._tell_end(path)
        for write in self.waiting.values():
            if write.by is path:
                self._send(write)
