"""One run of the simulation of the replicated key-value store: two nodes with a store and its clients, under rounds of
faults.

After each round all faults are healed, and the store must open (serve requests) again.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable, Mapping

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.world import Violation, World, format_violation
from tests.campaigns.shipped import choose_token_ms, has_shipped_settings

from .checks import StoreChecker
from .client import Client
from .group import GroupLayer
from .manager import POWER_AGENT, Managers
from .node import BOOT_DELAY_RANGE_NS, NO_HELD_ARRIVAL, Node

OPEN_TIMEOUT_NS = 10 * SECOND
FAILOVER_TIMEOUT_NS = 25 * SECOND  # time to notice the loss, to fence, and to boot


class StoreOutcome(msgspec.Struct):
    """The result of one seed. `scenario_counts` counts the scenarios that ran, by name."""

    seed: int
    virtual_s: float = 0.0
    digest: int = 0
    violation: str = ""
    changes: int = 0  # the number of acknowledged changes
    refusals: int = 0  # the number of requests that the store refused
    scenario_counts: Counter[str] = msgspec.field(default_factory=Counter)
    trace: tuple[str, ...] = ()


Scenario = Callable[["StorePair", Node], str]


class StorePair:
    """Two store nodes, with models of their messaging (`group`) and cluster managers, their clients and a checker."""

    def __init__(self, seed: int, kinds: tuple[str, ...] = ()) -> None:
        self.world, self.rng = World(seed), random.Random(f"{seed}/store")
        token_ns = choose_token_ms(seed) * MILLISECOND
        self.group = GroupLayer(self.world, self.rng, token_ns)
        self.nodes = (Node("n1", self), Node("n2", self))
        self.group.nodes = self.nodes
        self.waits_for_all = self.rng.random() < 0.8 or has_shipped_settings(seed)
        self.manager = Managers(self, self.world, self.rng, token_ns, waits_for_all=self.waits_for_all)
        self.checker = StoreChecker(self)
        self.clients = {node.name: Client(node, self, self.rng) for node in self.nodes}
        self.outcome = StoreOutcome(seed=seed)
        self._scenario_names = kinds
        self.is_only_scenario = False  # No other scenario runs in this round.

    def run(self, scenarios: Mapping[str, Scenario], single_faults: frozenset[str]) -> StoreOutcome:
        """Run the seed. `single_faults` names the scenarios after which one node must keep serving."""
        try:
            for node in self.nodes:
                self.world.after(self.rng.randint(0, 3000) * MILLISECOND, node.switch_on)
            self._wait_until_open("at the beginning")
            for _ in range(self.rng.randint(3, 6)):
                names = [
                    self.rng.choice(self._scenario_names or tuple(scenarios))
                    for _ in range(self.rng.choice((1, 1, 2, 3)))
                ]
                self.is_only_scenario = len(names) == 1
                for name in names:
                    node = self.rng.choice(self.nodes)
                    self.outcome.scenario_counts[name] += 1
                    self.world.note("act", f"{name} {node.name}: {scenarios[name](self, node)}")
                    if len(names) > 1:
                        self.world.run_until(self.world.now + self.rng.randint(0, 9000) * MILLISECOND)
                if (
                    len(names) == 1
                    and names[0] in single_faults
                    and self.manager.is_fence_device_working
                    and self.waits_for_all
                ):
                    self._check_one_node_serves(names[0])
                self.world.run_until(self.world.now + self.rng.randint(0, 15) * SECOND)
                self._heal()
                self._wait_until_open(f"after {' and '.join(names)}")
        except Exception as error:
            self.outcome.violation = format_violation(error)
        self.outcome.virtual_s, self.outcome.digest = self.world.now / SECOND, self.world.digest
        self.outcome.changes = sum(client.change_count for client in self.clients.values())
        self.outcome.refusals = sum(client.refusal_count for client in self.clients.values())
        if self.outcome.violation:
            self.outcome.trace = tuple(self.world.trace)
        return self.outcome

    def _check_one_node_serves(self, scenario: str) -> None:
        deadline = self.world.now + FAILOVER_TIMEOUT_NS
        self.world.run_until(self.world.now + SECOND)
        while not any(node.is_serving for node in self.nodes):
            if self.world.now >= deadline:
                raise Violation("closed-by-one", f"after {scenario} alone, no node is open: {self._format_states()}")
            self.world.run_until(self.world.now + SECOND)

    def _heal(self) -> None:
        self.world.drop_fault_steps()
        self.world.note("act", "all is mended")
        self.manager.is_fence_device_working = self.manager.reboots_after_fencing = True
        self.manager.fence_agents = (POWER_AGENT,)
        for node in self.nodes:
            node.disk.hangs_until = node.disk.writes_to_fail = node.disk.extra_latency_ns = 0
            self.clients[node.name].is_leader = True
            node.enable_store()
        if not self.group.is_linked:
            self.group.is_linked = True
            self.group.on_connectivity_change()
            self.manager.on_connectivity_change()

    def _wait_until_open(self, context: str) -> None:
        """Wait until the store is open on both nodes.

        The time limit starts only when both nodes are up and no fencing is in flight.
        """
        up_since = self.world.now
        while True:
            states = [node.store.mode.value if node.store is not None else "" for node in self.nodes]
            is_healed = all(
                node.manager_report.boot == node.peer.boot_id and node.first_held_arrival == NO_HELD_ARRIVAL
                for node in self.nodes
            )
            have_stores_got_reports = all(
                node.store is not None and node.store.peer.report == node.manager_report for node in self.nodes
            )
            is_healed &= not any(node.manager_report.has_left for node in self.nodes)
            # "both" is the value of `StoreMode.REPLICATING`.
            if states == ["both", "both"] and is_healed and have_stores_got_reports:
                return
            if not all(node.is_running and not node.is_paused for node in self.nodes):
                up_since = self.world.now
                for node in self.nodes:
                    if not node.is_on:
                        node.switch_on_later(self.rng.randint(*BOOT_DELAY_RANGE_NS))
                    elif not node.is_running and node.has_left:
                        node.start_process()
            # The two token timeouts give the nodes time to notice the last membership change.
            if self.world.now - up_since > OPEN_TIMEOUT_NS + 2 * self.group.token_ns:
                raise Violation("does-not-open", f"{context}: {self._format_states()}")
            self.world.run_until(self.world.now + 250 * MILLISECOND)

    def _format_states(self) -> str:
        states = []
        for node in self.nodes:
            store = node.store
            states.append(
                f"{node.name} "
                + (
                    "is down"
                    if store is None
                    else f"{store.mode.value} ({store.reason_to_refuse_writes()}) {store.log.replica_set}"
                )
            )
        return ", ".join(states)
