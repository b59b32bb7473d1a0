"""What the parts of the simulated pair know of each other."""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping
from typing import Protocol

from quorate.core.store import effects as fx
from quorate.core.store import events as ev
from quorate.core.store.machine import Store
from quorate.model.store.between import Message
from quorate.model.store.entries import Event
from quorate.simulation.world import World


class Node(Protocol):
    """See `node.Node`."""

    name: str
    is_on: bool
    is_running: bool
    is_paused: bool
    has_left: bool
    life: int
    store: Store | None
    known: ev.ManagerKnows
    troubled_at: int
    has_trouble: bool
    arrivals: int
    due: int
    lost_from: int
    held: list[ev.Event]
    view: int
    is_both: bool

    @property
    def peer(self) -> Node: ...
    @property
    def boot(self) -> str: ...
    @property
    def is_serving(self) -> bool: ...
    def replace_process(self) -> None: ...
    def next_arrival(self) -> int: ...
    def happens(self, event: ev.Event) -> None: ...
    def later(self, delay: int, do: Callable[[], None]) -> None: ...
    def tell(self) -> None: ...
    def switch_on(self) -> None: ...
    def power_off(self) -> None: ...


class Group(Protocol):
    is_linked: bool

    def changed(self, *, is_noticed_at_once: bool = False) -> None: ...
    def send(self, sender: Node, message: Message) -> None: ...


class Managers(Protocol):
    def changed(self) -> None: ...


class Checks(Protocol):
    acknowledged: int
    answered: int
    barred: set[str]
    ends: dict[int, int]
    owners: dict[int, tuple[Node, str]]
    lease_of: dict[bytes, int]

    def begun(self, node: Node) -> None: ...
    def gives_up(self, node: Node) -> None: ...
    def started_anew(self, node: Node) -> None: ...
    def changed(self, node: Node, events: tuple[Event, ...]) -> None: ...
    def look(self, node: Node) -> None: ...


class Client(Protocol):
    believes: dict[str, str]

    def begin(self) -> None: ...
    def restore(self) -> None: ...
    def answered(self, effect: fx.Answer) -> None: ...


class Pair(Protocol):
    world: World
    luck: random.Random

    @property
    def nodes(self) -> tuple[Node, Node]: ...
    @property
    def group(self) -> Group: ...
    @property
    def manager(self) -> Managers: ...
    @property
    def checks(self) -> Checks: ...
    @property
    def clients(self) -> Mapping[str, Client]: ...
