"""One seed of `python -m tests.campaigns --addresses`: a few rounds of faults, and the rules for the end of each round."""

from __future__ import annotations

from collections import Counter

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.settings.token_beyond_pace import token_beyond_pace_ms
from quorate.simulation.idle import busy_reason
from quorate.simulation.world import Violation, format_violation
from tests.campaigns.random_faults.checkers import SingleOwnerChecker

from .checkers import AddressChecker
from .cluster import AddressCluster
from .plan import ADDRESS, DATABASE, SERVER, AddressClusterPlan
from .scenarios import SCENARIOS

ROUND_COUNT = 3
DURATIONS_MS = (600, 1_500, 2_900, 3_200, 5_000, 12_000, 25_000)
SERVED_AFTER_REPAIR_S = 15  # a node that boots alone waits for 5 s, and a fenced node needs 12 s to boot
RECOVERY_S_MAX = 180
REST_S = 25  # longer than a monitor's interval, and long enough for the tests of the probe
# The longest outage for a single fault.
OUTAGE_S_MAX = {"nic-down": 2, "blackout": 9, "manager-hang": 0, "dead-switch": max(DURATIONS_MS) // 1000 + 1}
DEFAULT_OUTAGE_S_MAX = 6
# After these faults no node is better off than the holder. The same is true of any fault of a standby's port.
_COMMON_FAULTS = ("dead-switch", "lossy-lan", "heartbeat-cut")
_PORT_FAULTS = ("dead-port", "partition", "nic-down", "nic-removal", "all-cables")
_TAKEOVER_NS_MAX = 1500 * MILLISECOND  # after the token timeout
_PROVEN_SERVICE_NS = 2200 * MILLISECOND  # the evidence takes two answers, and a node asks about once a second


class AddressOutcome(msgspec.Struct, kw_only=True):
    """The result of one seed."""

    seed: int
    violation: str = ""
    virtual_s: float = 0.0
    digest: int = 0
    scenario_counts: Counter[str] = msgspec.field(default_factory=Counter)
    trace: tuple[str, ...] = ()


class AddressRun:
    """The run of one seed."""

    def __init__(self, seed: int, plan: AddressClusterPlan, scenario_names: tuple[str, ...]) -> None:
        self._cluster = cluster = AddressCluster(seed, plan)
        self._plan, self._scenario_names = plan, scenario_names or tuple(SCENARIOS)
        self._rng = cluster.world.random_stream("faults")
        self._checker = AddressChecker(cluster)
        cluster.observers += [self._checker, SingleOwnerChecker(cluster, frozenset({DATABASE}))]
        self._outcome = AddressOutcome(seed=seed)

    def run(self) -> AddressOutcome:
        world, outcome = self._cluster.world, self._outcome
        try:
            self._cluster.form()
            self._await_recovery()
            for _ in range(ROUND_COUNT):
                self._run_round()
        except Exception as error:  # A bug is reported like a violation, with its location.
            world.note("plan", repr(self._plan))
            outcome.violation, outcome.trace = format_violation(error), tuple(world.trace)
        outcome.virtual_s, outcome.digest = world.now / SECOND, world.digest
        return outcome

    def _run_round(self) -> None:
        cluster, rng = self._cluster, self._rng
        count = min(rng.choice((1, 1, 2, 3)), len(self._scenario_names))
        names = rng.sample(self._scenario_names, count)
        cluster.start_measuring()
        self._checker.fenceable_nodes.clear()
        repaired_at, holder, node = 0, cluster.serving_node, ""
        for name in names:
            cluster.wait(rng.uniform(0, 4))
            node = rng.choice([*cluster.nodes, *cluster.owners(ADDRESS)])
            duration_ns = rng.choice(DURATIONS_MS) * MILLISECOND
            cluster.world.note("fault", f"{name} of {node} for {duration_ns / SECOND} s")
            SCENARIOS[name](cluster, node, duration_ns).inject(cluster)
            repaired_at = max(repaired_at, cluster.world.now + duration_ns)
        self._outcome.scenario_counts.update(names)
        cluster.world.run_until(repaired_at - 1)
        is_long_hang = names == ["hang"] and duration_ns > self._plan.token_ms * MILLISECOND + _TAKEOVER_NS_MAX
        if is_long_hang and not self._plan.database and cluster.serving_node == node:
            raise Violation("left-on-hung-node", f"the client still reaches {node}, whose programs hang")
        new_holders = self._new_holders()
        actions_before = Counter(cluster.actions)
        cluster.wait(SERVED_AFTER_REPAIR_S)
        self._check_served(names)
        self._await_recovery()
        cluster.wait(REST_S)
        self._await_recovery()
        if len(names) == 1 and not self._plan.database and not cluster.reset_nodes:
            self._check_single_fault(names[0], new_holders, cluster.actions - actions_before)
            must_stay = names[0] in _COMMON_FAULTS or (names[0] in _PORT_FAULTS and node != holder)
            if must_stay and cluster.actions[holder, ADDRESS, "stop"]:
                raise Violation("holder-displaced", f"{names[0]} of {node} has stopped the address on {holder}")

    def _new_holders(self) -> list[str]:
        """Return the nodes that serve the address with its server, if one has taken it over and has served for a while.

        On a blind LAN there may be two.
        """
        cluster = self._cluster
        servers = cluster.nodes if self._plan.layout == "alone" else cluster.owners(SERVER)
        holders = [node for node in cluster.holders if node in servers]
        starts = [
            cluster.nodes[node].machine.services[ADDRESS].started_at
            for node in holders
            if cluster.actions[node, ADDRESS, "start"]
        ]
        return holders if any(cluster.world.now - at >= _PROVEN_SERVICE_NS for at in starts) else []

    def _check_served(self, names: list[str]) -> None:
        cluster = self._cluster
        if self._plan.database or "lossy-lan" in names:  # A lossy LAN may have lost all announcements.
            return
        if cluster.reset_nodes and not all(node.manager is not None for node in cluster.nodes.values()):
            return
        if not cluster.serving_node or len(cluster.holders) != 1:
            raise Violation(
                "not-served",
                f"{SERVED_AFTER_REPAIR_S} s after the repair, {cluster.holders} hold the address, and the client is "
                f"served by {cluster.serving_node or 'nobody'}",
            )

    def _check_single_fault(self, name: str, new_holders: list[str], actions: Counter[tuple[str, str, str]]) -> None:
        cluster = self._cluster
        beyond_pace_ns = token_beyond_pace_ms(self._plan.token_ms) * MILLISECOND if name == "nic-down" else 0
        if cluster.outage_ns > OUTAGE_S_MAX.get(name, DEFAULT_OUTAGE_S_MAX) * SECOND + beyond_pace_ns:
            raise Violation("long-outage", f"{name} has cost the client {cluster.outage_ns / SECOND} s")
        stopped_nodes = {node for node, _, operation in actions if operation == "stop"}
        if new_holders and stopped_nodes.issuperset(new_holders):
            raise Violation("survivor-stopped", f"after {name}, a service was stopped on {' and '.join(new_holders)}")

    def _await_recovery(self) -> None:
        for _ in range(RECOVERY_S_MAX):
            if not (reason := self._unrecovered_reason()):
                return
            self._cluster.wait(1)
        raise Violation("no-convergence", reason)

    def _unrecovered_reason(self) -> str:
        cluster, plan = self._cluster, self._plan
        if off_nodes := [name for name, node in cluster.nodes.items() if node.manager is None]:
            return f"{' and '.join(off_nodes)} do not run"
        expected_counts = {
            ADDRESS: 1,
            SERVER: {"alone": 0, "group": 1, "clone": plan.node_count}[plan.layout],
            DATABASE: int(bool(plan.database)),
        }
        for resource, count in expected_counts.items():
            if len(cluster.owners(resource)) != count:
                return f"{resource} runs on {cluster.owners(resource)}"
        return busy_reason(cluster) if cluster.serving_node else "the client is not served"
