"""One run of the lifecycle simulation (`python -m tests.campaigns --life`): a series of membership and settings changes
(scenarios), each with a possible fault.

After each scenario all faults are healed, and the cluster must become idle and consistent.

`AgreedSettings` holds the cluster-wide settings. Their epoch is their version number, and `awaited_nodes` lists the
nodes that were added but have not joined yet. A change takes two steps. Between them,
`AgreedSettings.previous_settings` holds the old settings.

A node's manager is its main daemon, and its engine is its membership layer. A view is an agreed membership.
"""

from __future__ import annotations

import itertools
import json
import random
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence

import msgspec

from quorate.core.manager import Manager
from quorate.core.quorum.agreement import electorate_of
from quorate.model.arbiters import Arbiter
from quorate.model.engine.group import View
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.settings.agreed import AgreedSettings, agreed_settings
from quorate.simulation import idle
from quorate.simulation.faults.nodes import KillEngine, KillManager, PowerCut, StopProcess
from quorate.simulation.faults.surroundings import FenceDeviceTrouble, Partition, SlowLink
from quorate.simulation.world import Violation, World, format_violation
from tests.campaigns.daily.checkers import ExclusiveResourceChecker, FencingChecker, StopChecker
from tests.campaigns.daily.configuration import remote_site
from tests.campaigns.daily.unexplained_outage import UnexplainedOutageChecker
from tests.campaigns.shipped import choose_token_ms
from tests.campaigns.stall_checker import StallChecker
from tests.campaigns.stated_waits import StatedWaitChecker

from .cluster import AdministeredCluster, node_id_of

FORMATION_TIMEOUT_NS = 60 * SECOND
SETTLE_TIMEOUT_NS = 180 * SECOND
QUORUM_CHECK_NS = 250 * MILLISECOND
FREEZE_RECOVERY_NS = 8 * SECOND  # by then the others have noticed that a node was frozen, and it has resumed
FAULT_WINDOW_MS = 3_000  # a fault is injected within this time after a change begins
SPLIT_POLL_NS = 100_000  # the interval of polling for the worst moment to split the cluster
NODES_MAX = 5
LOCK_ARBITER = Arbiter(
    name="office", kind="lock", options={"url": "https://lock.example.net:5480", "token_file": "/token"}
)


class LifecycleOutcome(msgspec.Struct):
    """The result of one seed. `scenario_counts` counts the scenarios that ran, by name."""

    seed: int
    node_count: int = 0
    virtual_s: float = 0.0
    digest: int = 0
    violation: str = ""
    scenario_counts: Counter[str] = msgspec.field(default_factory=Counter)
    trace: tuple[str, ...] = ()


class LifecycleSimulation:
    """The lifecycle simulation of one seed. `run()` executes it."""

    def __init__(
        self, seed: int, scenario_names: tuple[str, ...] = (), *, has_arbiter: bool = False, has_remote: bool = False
    ) -> None:
        self.seed = seed
        self.rng = random.Random(f"{seed}/life")
        self.world = World(seed)
        names = [f"n{i + 1}" for i in range(self.rng.choice((1, 2, 2, 3, 3)))]
        remote_piece = remote_site(random.Random(f"{seed}/site")) if has_remote else None
        token_ms = choose_token_ms(seed)
        self.cluster = AdministeredCluster(
            self.world, names, (LOCK_ARBITER,) if has_arbiter and len(names) > 1 else (), remote_piece, token_ms
        )
        self.owner_checker = ExclusiveResourceChecker(self.cluster)
        self.fencing_checker = FencingChecker(self.cluster, token_ms)
        self.stop_checker = StopChecker()
        self.cluster.observers += [
            self.owner_checker,
            self.fencing_checker,
            self.stop_checker,
            StatedWaitChecker(self.cluster),
        ]
        self.acknowledged_settings: dict[
            int, AgreedSettings
        ] = {}  # the settings that clients were told are in force, by epoch
        # nodes whose addition or removal no command has confirmed
        self.unconfirmed_nodes: set[str] = set()
        self.node_kept_offline = ""  # a node that must not be powered on yet
        self._scenario_names = scenario_names
        self.outcome = LifecycleOutcome(seed=seed, node_count=len(self.cluster.nodes))

    def run(self, scenarios: Mapping[str, Callable[[LifecycleSimulation], str]]) -> LifecycleOutcome:
        try:
            self._check_single_quorum()
            StallChecker(self.cluster).start_polling()
            UnexplainedOutageChecker(self.cluster, self._explain_waiting).watch()
            self._settle("the cluster does not form", FORMATION_TIMEOUT_NS)
            for _ in range(self.rng.randint(4, 7)):
                name = self.rng.choice(self._scenario_names or tuple(scenarios))
                if summary := scenarios[name](self):
                    self.outcome.scenario_counts[name] += 1
                    self.world.note("act", f"{name}: {summary}")
                self._heal()
                self._settle(f"after {name}: {summary}", SETTLE_TIMEOUT_NS)
                self._check_idle_cluster()
        except Exception as error:
            self.outcome.violation = format_violation(error)
        self.outcome.virtual_s, self.outcome.digest = self.world.now / SECOND, self.world.digest
        if self.outcome.violation:
            self.outcome.trace = tuple(self.world.trace)
        return self.outcome

    @property
    def members(self) -> list[str]:
        """The nodes whose manager has joined the cluster."""
        return [
            name
            for name, node in self.cluster.nodes.items()
            if node.manager is not None and node.manager.situation.synced
        ]

    def query_settings(self) -> AgreedSettings | None:
        """Query a random member for the current settings."""
        return self.cluster.query_settings(self.rng.choice(self.members)) if self.members else None

    def change_settings(self, new_settings: AgreedSettings, *, with_fault: bool = True) -> bool:
        """Request new settings on some node, as an administrator would, and return whether they were applied.

        If `with_fault` is set, a fault may be injected during the change.
        """
        reachable_nodes = self._split_for_change(new_settings) if with_fault else []
        if with_fault and not reachable_nodes:
            self._schedule_fault()
        reply = self.cluster.request_settings(self.rng.choice(reachable_nodes or self.members), new_settings)
        if reply is None or reply.rc or reply.agreed is None:
            self.world.note("admin", f"not done: {reply.message if reply is not None else 'no answer'}")
            return False
        self.on_change_acknowledged(new_settings, reply.agreed)
        return True

    def on_change_acknowledged(self, requested_settings: AgreedSettings, resulting_settings: AgreedSettings) -> None:
        """Record that a client's change was acknowledged, and check that it undoes no other change.

        The epoch of the requested settings is the one on which the client based its change. No different settings may
        have been acknowledged between that epoch and the resulting one.
        """
        self.record_acknowledged(resulting_settings)
        for epoch in range(requested_settings.epoch + 1, resulting_settings.epoch):
            if epoch in self.acknowledged_settings and not self.acknowledged_settings[epoch].is_equivalent(
                resulting_settings
            ):
                raise Violation(
                    "lost-settings",
                    f"a change based on epoch {requested_settings.epoch} was applied, and undoes that of epoch {epoch}",
                )

    def record_acknowledged(self, settings: AgreedSettings) -> None:
        """Record that a client was told that these settings are in force, and check that their epoch is unique."""
        recorded_settings = self.acknowledged_settings.setdefault(settings.epoch, settings)
        if not recorded_settings.is_equivalent(settings):
            raise Violation("two-settings", f"two clients were told of different settings of epoch {settings.epoch}")

    def _schedule_fault(self) -> None:
        """Schedule a random fault during the change, or none."""
        if self.rng.random() < 0.4:
            self.world.schedule_fault_step(self.rng.randint(0, FAULT_WINDOW_MS) * MILLISECOND, self._inject_fault)
        elif self.rng.random() < 0.6:
            self._split_mid_change(self.world.now + FAULT_WINDOW_MS * MILLISECOND, self.rng.random() < 0.5)

    def _split_for_change(self, new_settings: AgreedSettings) -> list[str]:
        """Try to provoke two quorate partitions: one with a majority under the new settings, the other under the old
        ones.

        If such a split exists, it is made in half of the cases. Return the nodes that will receive the change, or an
        empty list if there is no split.
        """
        current_settings = self.cluster.agreed_settings(first_node := min(self.members, key=node_id_of))
        partitions = (
            double_majority_partitions(current_settings, new_settings, first_node)
            if current_settings is not None
            else ()
        )
        if not partitions or self.rng.random() < 0.5:
            return []
        partition = self.rng.choice(partitions)
        self.world.note("fault", f"{' '.join(partition)} alone will hear of the change")
        self._isolate(partition)
        return [name for name in self.members if name in partition]

    def _split_mid_change(self, deadline: int, at_second_step: bool, previous_counters: object = None) -> None:
        """Split the cluster at the worst moment: when only some nodes have applied a step of the settings change.

        `at_second_step` selects the step that completes the change instead of the step that begins it.
        `previous_counters` holds the configuration counters of the previous poll.
        """
        counters = [
            (id(manager), manager.state.cib.configuration_changes)
            for node in self.cluster.nodes.values()
            if (manager := node.manager)
        ]
        if counters == previous_counters and self.world.now < deadline:
            self.world.schedule_fault_step(
                SPLIT_POLL_NS, lambda: self._split_mid_change(deadline, at_second_step, counters)
            )
            return
        steps = {
            name: (agreed.epoch, agreed.previous_settings is None)
            for name in self.cluster.nodes
            if (agreed := self.cluster.agreed_settings(name))
        }
        newest_step = max(steps.values(), default=(0, True))
        updated_nodes = [name for name, step in steps.items() if step == newest_step]
        if len(updated_nodes) < len(steps) and newest_step[1] is at_second_step:
            self.world.note("fault", f"{' '.join(updated_nodes)} alone have step {newest_step}")
            self._isolate(updated_nodes)
        elif self.world.now < deadline:
            self.world.schedule_fault_step(
                SPLIT_POLL_NS, lambda: self._split_mid_change(deadline, at_second_step, counters)
            )

    def _inject_fault(self) -> None:
        """Inject one random fault at a random node."""
        name = self.rng.choice(sorted(self.cluster.nodes))
        kind = self.rng.choice(("kill-manager", "kill-engine", "power", "cut", "cut", "stall", "crowd"))
        self.world.note("fault", f"{kind} {name}")
        match kind:
            case "kill-manager":
                self.fencing_checker.allow_fencing(name)
                KillManager(node=name).inject(self.cluster)
            case "kill-engine":
                self.fencing_checker.allow_fencing(name)
                KillEngine(node=name).inject(self.cluster)
            case "power":
                self.lose_power(name)
            case "stall":
                self.freeze_node(name, (500, 6_000))
            case "crowd":  # a congested link
                self.congest_link(name)
            case _:
                self.split_network(name)

    def lose_power(self, name: str) -> None:
        self.fencing_checker.allow_fencing(name)
        PowerCut(node=name).inject(self.cluster)

    def split_network(self, name: str, *, alone: bool = False) -> None:
        """Split the cluster into two partitions. With `alone`, the node `name` is the only one in its partition."""
        other_nodes = [other_node for other_node in self.cluster.nodes if other_node != name]
        self.rng.shuffle(other_nodes)
        self._isolate([name, *other_nodes[: 0 if alone else self.rng.randint(0, max(0, len(other_nodes) - 1))]])

    def _isolate(self, partition: Collection[str]) -> None:
        self.fencing_checker.allow_fencing()
        Partition.isolating(self.cluster, [name for name in partition if name in self.cluster.nodes]).inject(
            self.cluster
        )

    def freeze_node(self, name: str, duration_range_ms: tuple[int, int]) -> None:
        """Suspend all cluster processes of a node. Its services keep running."""
        self.fencing_checker.allow_fencing(name)
        StopProcess(node=name, duration_ns=self.rng.randint(*duration_range_ms) * MILLISECOND).inject(self.cluster)

    def congest_link(self, name: str) -> None:
        """Slow down a node's link, so that its manager's messages queue up."""
        SlowLink(node=name, duration_ns=self.rng.randint(500, 6_000) * MILLISECOND).inject(self.cluster)

    def break_fence_device(self) -> None:
        """Make all fencing fail until the faults are healed."""
        FenceDeviceTrouble(fail_probability=1.0).inject(self.cluster)

    def _heal(self) -> None:
        """Heal all faults after a while, and power on the machines that are off."""
        self.world.run_until(self.world.now + self.rng.randint(0, 25) * SECOND)
        self.world.drop_fault_steps()
        self.cluster.fence_device.fail_probability = 0.0
        self.cluster.network.heal()
        self.cluster.on_network_changed()
        for node in self.cluster.nodes.values():
            node.engine_start_delays_ns = {}
        self.world.run_until(self.world.now + FREEZE_RECOVERY_NS)
        self.world.after(20 * SECOND, self._power_on_all)
        self.world.after(60 * SECOND, self._power_on_all)

    def _resolve_unconfirmed(self) -> None:
        """Follow up on changes that got no reply: start the machine of an added node, and discard that of a removed
        node.
        """
        if not self.unconfirmed_nodes or (settings := self.stable_settings()) is None:
            return
        names = {node.name for node in settings.nodes}
        for name in sorted(self.unconfirmed_nodes):
            if name in names and name not in self.cluster.nodes:
                self.cluster.add_machine(name, settings)
            elif name not in names and name in self.cluster.nodes:
                self.cluster.nodes.pop(name).power_off()

    def stable_settings(self) -> AgreedSettings | None:
        """Return the settings that are in force, or None if that is unknown or a change is in flight."""
        for name in self.members:
            manager, agreed = self.cluster.nodes[name].manager, self.cluster.agreed_settings(name)
            if (
                manager is not None
                and manager.situation.rights.may_write
                and agreed is not None
                and agreed.previous_settings is None
            ):
                return agreed if manager.replication is not None and manager.replication.is_stable() else None
        return None

    def _power_on_all(self) -> None:
        for remote in self.cluster.remotes.values():
            remote.boot()
        for name, node in self.cluster.nodes.items():
            if name == self.node_kept_offline:
                continue
            if not node.machine.is_on:
                node.boot()
            elif node.has_departed or node.has_given_up:
                node.start_software()

    def _settle(self, context: str, timeout_ns: int) -> None:
        """Wait until the cluster has settled. Raises Violation on a timeout."""
        if not self.cluster.wait(lambda: not self._unsettled_reason(), timeout_ns):
            # the cluster has not become idle and consistent
            raise Violation("no-rest", f"{context}: {self._unsettled_reason()}")
        self.unconfirmed_nodes.clear()
        self.fencing_checker.forbid_fencing()

    def _unsettled_reason(self) -> str:
        """Return why the cluster has not settled yet, or "" if it has."""
        self._resolve_unconfirmed()
        if reason := idle.busy_reason(self.cluster) or idle.describe_wrong_service(self.cluster):
            return reason
        all_settings = [self.cluster.agreed_settings(name) for name in self.cluster.nodes]
        if any(
            settings is None or settings.previous_settings is not None or settings != all_settings[0]
            for settings in all_settings
        ):
            return (
                "the settings are not the same everywhere: "
                f"{[settings and (settings.epoch, settings.previous_settings is not None) for settings in all_settings]}"
            )
        assert all_settings[0] is not None
        if all_settings[0].awaited_nodes or {node.name for node in all_settings[0].nodes} != set(self.cluster.nodes):
            return f"{' '.join(all_settings[0].awaited_nodes) or 'a machine'} has not been added or removed yet"
        return ""

    def _check_single_quorum(self) -> None:
        """Check periodically that two disjoint partitions do not both have quorum.

        The exception is a two-node cluster whose settings let either node run alone.
        """
        quorate_nodes = [
            (manager, situation.view)
            for node in self.cluster.nodes.values()
            if (manager := node.manager) is not None
            and (situation := manager.situation).synced
            and situation.rights.quorate
            and node.manager_process.stopped_until <= self.world.now
            and node.engine_process.is_alive
        ]
        for (first, first_view), (second, second_view) in itertools.combinations(quorate_nodes, 2):
            if _are_disjoint(first_view, second_view) and not (
                _allows_shared_quorum(first) and _allows_shared_quorum(second)
            ):
                names = f"{first.configuration.node} and {second.configuration.node}"
                raise Violation("two-quorums", f"{names} each have quorum without the other")
        self.world.after(QUORUM_CHECK_NS, self._check_single_quorum)

    def _explain_waiting(self, resource: str) -> str:
        """Return what the cluster is waiting for according to any member's status, in the format of `quorate explain`.

        In this simulation, the only other valid reason for a service to be down is that fencing is disabled. The real
        `quorate explain` names that option, so it counts as an explanation here too.
        """
        managers = [node.manager for node in self.cluster.nodes.values() if node.manager is not None]
        wait_codes = [item.code for manager in managers for item in manager.waiting_for.current_waits(self.world.now)]
        if any(not manager.controller.options(manager.state).stonith_enabled for manager in managers):
            wait_codes.append(resource)
        return json.dumps({"waiting": wait_codes, "primitives": []})

    def _check_idle_cluster(self) -> None:
        """Check the idle cluster: no acknowledged change is undone, and the replicas are equal."""
        settings = self.cluster.agreed_settings(next(iter(self.cluster.nodes)))
        assert settings is not None
        if self.acknowledged_settings and max(self.acknowledged_settings) > settings.epoch:
            raise Violation(
                "lost-settings",
                f"a client was told of epoch {max(self.acknowledged_settings)}, but the cluster is at epoch {settings.epoch}",
            )
        if settings.epoch in self.acknowledged_settings:
            self.record_acknowledged(settings)
        idle.check_idle_cluster(self.cluster)


def _allows_shared_quorum(manager: Manager) -> bool:
    """Return whether both partitions of a split may have quorum, according to this manager's settings."""
    agreed = agreed_settings(manager.state.cib)
    return (manager.electorate if agreed is None else electorate_of(agreed)).allows_dual_quorum


def _are_disjoint(first: View | None, second: View | None) -> bool:
    """Return whether two views have no node in common, which means that both partitions know of the split."""
    return first is not None and second is not None and set(first.nodes).isdisjoint(second.nodes)


def double_majority_partitions(
    current_settings: AgreedSettings, new_settings: AgreedSettings, first_node: str
) -> Sequence[tuple[str, ...]]:
    """Return the splits in which both partitions could claim a majority.

    Each result is a set of nodes with a majority under the new settings. The remaining nodes have a majority under the
    old settings.

    Every set contains `first_node`. That node orders the messages, so its partition receives the change and the other
    does not. A node that has never joined has no vote.
    """
    old_votes = {
        node.name: node.votes for node in current_settings.nodes if node.name not in current_settings.awaited_nodes
    }
    new_votes = {node.name: node.votes for node in new_settings.nodes if node.name in old_votes}
    other_nodes = sorted(set(old_votes) - {first_node})
    return [
        partition
        for count in range(len(other_nodes))
        for companions in itertools.combinations(other_nodes, count)
        if _is_majority(new_votes, partition := (first_node, *companions))
        and _is_majority(old_votes, set(old_votes).difference(partition))
    ]


def _is_majority(votes: Mapping[str, int], names: Collection[str]) -> bool:
    return 2 * sum(votes.get(name, 0) for name in names) > sum(votes.values())
