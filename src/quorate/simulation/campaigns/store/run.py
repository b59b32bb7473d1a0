"""One run of the store simulation: two nodes with a store and its clients, under rounds of faults.

After each round all faults are healed, and the store must open (serve requests) again.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable, Mapping

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.world import Violation, World, violation_of

from .checks import Checks
from .client import Client
from .group import Group
from .manager import Managers
from .node import BOOT_NS, NOTHING_LOST, Node

OPEN_NS = 10 * SECOND
ALONE_NS = 25 * SECOND  # time to notice the loss, to fence, and to boot


class StoreOutcome(msgspec.Struct):
    """The result of one seed. `acts` counts the scenarios that ran, by name."""

    seed: int
    virtual_s: float = 0.0
    digest: int = 0
    violation: str = ""
    changes: int = 0
    refused: int = 0
    acts: Counter[str] = msgspec.field(default_factory=Counter)
    trace: tuple[str, ...] = ()


Act = Callable[["Pair", Node], str]


class Pair:
    """Two store nodes with their group layer, managers, clients and checker."""

    def __init__(self, seed: int, kinds: tuple[str, ...] = ()) -> None:
        self.world, self.luck = World(seed), random.Random(f"{seed}/store")
        self.group = Group(self.world, self.luck)
        self.nodes = (Node("n1", self), Node("n2", self))
        self.group.nodes = self.nodes
        self.waits_for_all = self.luck.random() < 0.8
        self.manager = Managers(self, self.world, self.luck, waits_for_all=self.waits_for_all)
        self.checks = Checks(self)
        self.clients = {node.name: Client(node, self, self.luck) for node in self.nodes}
        self.outcome = StoreOutcome(seed=seed)
        self._kinds = kinds
        self._round = 0

    def run(self, acts: Mapping[str, Act], single: frozenset[str]) -> StoreOutcome:
        """Run the seed. `single` names the scenarios that are single faults, after which one node must keep serving."""
        try:
            for node in self.nodes:
                self.world.after(self.luck.randint(0, 3000) * MILLISECOND, node.switch_on)
            self._settle("at the beginning")
            for _ in range(self.luck.randint(3, 6)):
                chosen = [self.luck.choice(self._kinds or tuple(acts)) for _ in range(self.luck.choice((1, 1, 2, 3)))]
                for name in chosen:
                    node = self.luck.choice(self.nodes)
                    self.outcome.acts[name] += 1
                    self.world.note("act", f"{name} {node.name}: {acts[name](self, node)}")
                    if len(chosen) > 1:
                        self.world.run_until(self.world.now + self.luck.randint(0, 9000) * MILLISECOND)
                if len(chosen) == 1 and chosen[0] in single and self.manager.is_fencing and self.waits_for_all:
                    self._must_serve(chosen[0])
                self.world.run_until(self.world.now + self.luck.randint(0, 15) * SECOND)
                self._mend()
                self._settle(f"after {' and '.join(chosen)}")
        except Exception as error:
            self.outcome.violation = violation_of(error)
        self.outcome.virtual_s, self.outcome.digest = self.world.now / SECOND, self.world.digest
        self.outcome.changes = sum(client.count for client in self.clients.values())
        self.outcome.refused = sum(client.refused for client in self.clients.values())
        if self.outcome.violation:
            self.outcome.trace = tuple(self.world.trace)
        return self.outcome

    def _must_serve(self, what: str) -> None:
        end = self.world.now + ALONE_NS
        self.world.run_until(self.world.now + SECOND)
        while not any(node.is_serving for node in self.nodes):
            if self.world.now >= end:
                raise Violation("closed-by-one", f"after {what} alone, no node is open: {self._states()}")
            self.world.run_until(self.world.now + SECOND)

    def soon(self, delay: int, act: Callable[[], None]) -> None:
        """Schedule a later step of a scenario. It is dropped if the faults are healed before then."""
        number = self._round
        self.world.after(delay, lambda: act() if self._round == number else None)

    def _mend(self) -> None:
        self._round += 1
        self.world.note("act", "all is mended")
        self.manager.is_fencing = self.manager.is_rebooting = True
        for node in self.nodes:
            node.disk.hangs_until = node.disk.fails = 0
            node.enable_store()
        if not self.group.is_linked:
            self.group.is_linked = True
            self.group.changed()
            self.manager.changed()

    def _settle(self, what: str) -> None:
        """Wait until the store is open on both nodes.

        The time limit starts only when both nodes are up and no fencing is in flight.
        """
        up_since = self.world.now
        while True:
            states = [node.store.mode.value if node.store is not None else "" for node in self.nodes]
            is_mended = all(node.known.boot == node.peer.boot and node.lost_from == NOTHING_LOST for node in self.nodes)
            is_told = all(node.store is not None and node.store.known == node.known for node in self.nodes)
            is_mended &= not any(node.known.has_left for node in self.nodes)
            if states == ["both", "both"] and is_mended and is_told:
                return
            if not all(node.is_running and not node.is_paused for node in self.nodes):
                up_since = self.world.now
                for node in self.nodes:
                    if not node.is_on:
                        node.later_on(self.luck.randint(*BOOT_NS))
                    elif not node.is_running and node.has_left:
                        node.begin()
            # the loss of the last view may still have to be noticed
            if self.world.now - up_since > OPEN_NS + 2 * SECOND:
                raise Violation("does-not-open", f"{what}: {self._states()}")
            self.world.run_until(self.world.now + 250 * MILLISECOND)

    def _states(self) -> str:
        told = []
        for node in self.nodes:
            store = node.store
            told.append(
                f"{node.name} "
                + ("is down" if store is None else f"{store.mode.value} ({store.why_not()}) {store.log.crew}")
            )
        return ", ".join(told)
