"""One run of the lifecycle simulation: a series of membership and settings changes (scenarios), each with a possible
fault.

After each scenario all faults are healed, and the cluster must become idle and consistent. `Agreed` holds the
cluster-wide settings, and its epoch is their version number. A change takes two steps: between them, `Agreed.former`
holds the old settings. An arbiter is a third party that decides a split.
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
from quorate.model.settings.agreed import Agreed, agreed_settings
from quorate.simulation import idle
from quorate.simulation.campaigns.daily.checkers import FencingChecker, OwnerChecker, StopChecker
from quorate.simulation.campaigns.daily.configuration import remote_site
from quorate.simulation.campaigns.daily.unexplained_outage import UnexplainedOutageChecker
from quorate.simulation.faults.nodes import KillEngine, KillManager, PowerCut, StopProcess
from quorate.simulation.faults.surroundings import DeviceTrouble, Partition, SlowLine
from quorate.simulation.standstill import Standstill
from quorate.simulation.world import Violation, World, format_violation

from .cluster import AdministeredCluster, id_of

FORM_NS = 60 * SECOND
SETTLE_NS = 180 * SECOND
QUORUM_CHECK_NS = 250 * MILLISECOND
NOTICED_NS = 8 * SECOND  # by then the others have noticed that a node was frozen, and it has resumed
FAULT_MS = 3_000  # a fault is injected within this time after a change begins
SPLIT_POLL_NS = 100_000  # the interval of polling for the worst moment to split the cluster
NODES_MAX = 5
LOCK = Arbiter(name="office", kind="lock", options={"url": "https://lock.example.net:5480", "token_file": "/token"})


class LifeOutcome(msgspec.Struct):
    """The result of one seed. `acts` counts the scenarios that ran, by name."""

    seed: int
    nodes: int = 0
    virtual_s: float = 0.0
    digest: int = 0
    violation: str = ""
    acts: Counter[str] = msgspec.field(default_factory=Counter)
    trace: tuple[str, ...] = ()


class Life:
    """The lifecycle simulation of one seed. `run()` executes it."""

    def __init__(
        self, seed: int, kinds: tuple[str, ...] = (), *, has_arbiter: bool = False, has_remote: bool = False
    ) -> None:
        self.seed = seed
        self.rng = random.Random(f"{seed}/life")
        self.world = World(seed)
        names = [f"n{i + 1}" for i in range(self.rng.choice((1, 2, 2, 3, 3)))]
        site = remote_site(random.Random(f"{seed}/site")) if has_remote else None
        self.cluster = AdministeredCluster(self.world, names, (LOCK,) if has_arbiter and len(names) > 1 else (), site)
        self.owners, self.health = OwnerChecker(self.cluster), FencingChecker(self.cluster)
        self.calm = StopChecker()
        self.cluster.observers += [self.owners, self.health, self.calm]
        self.acknowledged: dict[int, Agreed] = {}  # the settings that clients were told are in force, by epoch
        # nodes whose addition or removal no command has confirmed; used for membership tests only
        self.unconfirmed: set[str] = set()
        self.kept_offline = ""  # a node that must not be powered on yet
        self._kinds = kinds
        self.outcome = LifeOutcome(seed=seed, nodes=len(self.cluster.nodes))
        self._faults_disabled = False  # no new fault may be injected

    def run(self, scenarios: Mapping[str, Callable[[Life], str]]) -> LifeOutcome:
        try:
            self._check_single_quorum()
            Standstill(self.cluster).watch()
            UnexplainedOutageChecker(self.cluster, self._explain_waiting).watch()
            self._settle("the cluster does not form", FORM_NS)
            for _ in range(self.rng.randint(4, 7)):
                name = self.rng.choice(self._kinds or tuple(scenarios))
                if summary := scenarios[name](self):
                    self.outcome.acts[name] += 1
                    self.world.note("act", f"{name}: {summary}")
                self._heal()
                self._settle(f"after {name}: {summary}", SETTLE_NS)
                self._check()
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

    def query_settings(self) -> Agreed | None:
        """Query a random member for the current settings."""
        return self.cluster.query_settings(self.rng.choice(self.members)) if self.members else None

    def change(self, new_settings: Agreed, *, with_fault: bool = True) -> bool:
        """Request new settings on some node, as an administrator would, and return whether they were applied.

        If `with_fault` is set, a fault may be injected during the change.
        """
        self._faults_disabled = False
        reachable = self._split_for_change(new_settings) if with_fault else []
        if with_fault and not reachable:
            self._schedule_fault()
        reply = self.cluster.ask_settings(self.rng.choice(reachable or self.members), new_settings)
        if reply is None or reply.rc or reply.agreed is None:
            self.world.note("admin", f"not done: {reply.message if reply is not None else 'no answer'}")
            return False
        self.on_change_acknowledged(new_settings, reply.agreed)
        return True

    def on_change_acknowledged(self, requested: Agreed, agreed: Agreed) -> None:
        """Record that a client's change, based on epoch `requested.epoch`, was acknowledged with the settings `agreed`.

        Check that it does not undo a change that was acknowledged in between.
        """
        self.record_acknowledged(agreed)
        for epoch in range(requested.epoch + 1, agreed.epoch):
            if epoch in self.acknowledged and not self.acknowledged[epoch].is_equivalent(agreed):
                raise Violation(
                    "lost-settings",
                    f"a change based on epoch {requested.epoch} was applied, and undoes that of epoch {epoch}",
                )

    def record_acknowledged(self, agreed: Agreed) -> None:
        """Record that a client was told that these settings are in force, and check that their epoch is unique."""
        known = self.acknowledged.setdefault(agreed.epoch, agreed)
        if not known.is_equivalent(agreed):
            raise Violation("two-settings", f"two clients were told of different settings of epoch {agreed.epoch}")

    def _schedule_fault(self) -> None:
        """Schedule a random fault during the change, or none."""
        if self.rng.random() < 0.4:
            self.world.after(self.rng.randint(0, FAULT_MS) * MILLISECOND, self._inject_fault)
        elif self.rng.random() < 0.6:
            self._split_mid_change(self.world.now + FAULT_MS * MILLISECOND, self.rng.random() < 0.5)

    def _split_for_change(self, new_settings: Agreed) -> list[str]:
        """Split the cluster, in half of the cases, if two partitions could each consider itself the majority during
        this change.

        Return the nodes that will receive the change, or an empty list if there is no split.
        """
        current = self.cluster.agreed_settings(first := min(self.members, key=id_of))
        partitions = worst_partitions(current, new_settings, first) if current is not None else ()
        if not partitions or self.rng.random() < 0.5:
            return []
        partition = self.rng.choice(partitions)
        self.world.note("fault", f"{' '.join(partition)} alone will hear of the change")
        self._isolate(partition)
        return [name for name in self.members if name in partition]

    def _split_mid_change(self, until: int, at_second_step: bool, seen: object = None) -> None:
        """Split the cluster at the worst moment: when only some nodes have applied a step of the settings change.

        `at_second_step` selects the step that completes the change instead of the step that begins it.
        `seen` holds the configuration counters of the previous poll.
        """
        if self._faults_disabled:
            return  # the moment never came
        counters = [
            (id(manager), manager.state.cib.configuration_changes)
            for node in self.cluster.nodes.values()
            if (manager := node.manager)
        ]
        if counters == seen and self.world.now < until:
            self.world.after(SPLIT_POLL_NS, lambda: self._split_mid_change(until, at_second_step, counters))
            return
        steps = {
            name: (agreed.epoch, agreed.former is None)
            for name in self.cluster.nodes
            if (agreed := self.cluster.agreed_settings(name))
        }
        newest = max(steps.values(), default=(0, True))
        updated = [name for name, step in steps.items() if step == newest]
        if len(updated) < len(steps) and newest[1] is at_second_step:
            self.world.note("fault", f"{' '.join(updated)} alone have step {newest}")
            self._isolate(updated)
        elif self.world.now < until:
            self.world.after(SPLIT_POLL_NS, lambda: self._split_mid_change(until, at_second_step, counters))

    def _inject_fault(self) -> None:
        """Inject one random fault at a random node."""
        if self._faults_disabled:
            return
        name = self.rng.choice(sorted(self.cluster.nodes))
        kind = self.rng.choice(("kill-manager", "kill-engine", "power", "cut", "cut", "stall", "crowd"))
        self.world.note("fault", f"{kind} {name}")
        match kind:
            case "kill-manager":
                self.health.excuse(name)
                KillManager(node=name).inject(self.cluster)
            case "kill-engine":
                self.health.excuse(name)
                KillEngine(node=name).inject(self.cluster)
            case "power":
                self.lose_power(name)
            case "stall":
                self.freeze(name, (500, 6_000))
            case "crowd":
                self.congest(name)
            case _:
                self.split_network(name)

    def lose_power(self, name: str) -> None:
        self.health.excuse(name)
        PowerCut(node=name).inject(self.cluster)

    def split_network(self, name: str, *, alone: bool = False) -> None:
        """Split the cluster into two partitions. With `alone`, the node `name` is the only one in its partition."""
        others = [other for other in self.cluster.nodes if other != name]
        self.rng.shuffle(others)
        self._isolate([name, *others[: 0 if alone else self.rng.randint(0, max(0, len(others) - 1))]])

    def _isolate(self, partition: Collection[str]) -> None:
        self.health.excuse()
        Partition.around(self.cluster, [name for name in partition if name in self.cluster.nodes]).inject(self.cluster)

    def freeze(self, name: str, span_ms: tuple[int, int]) -> None:
        """Suspend all cluster processes of a node. Its services keep running."""
        self.health.excuse(name)
        StopProcess(node=name, ns=self.rng.randint(*span_ms) * MILLISECOND).inject(self.cluster)

    def congest(self, name: str) -> None:
        """Slow down a node's link, so that its manager's messages queue up."""
        SlowLine(node=name, ns=self.rng.randint(500, 6_000) * MILLISECOND).inject(self.cluster)

    def break_fence_device(self) -> None:
        """Make all fencing fail until the faults are healed."""
        DeviceTrouble(fail=1.0).inject(self.cluster)

    def _heal(self) -> None:
        """Heal all faults after a while, and power on the machines that are off."""
        self.world.run_until(self.world.now + self.rng.randint(0, 25) * SECOND)
        self._faults_disabled = True
        self.cluster.power_switch.fail = 0.0
        self.cluster.network.heal()
        self.cluster.wires_changed()
        for node in self.cluster.nodes.values():
            node.slow_engines = {}
        self.world.run_until(self.world.now + NOTICED_NS)
        self.world.after(20 * SECOND, self._switch_on)
        self.world.after(60 * SECOND, self._switch_on)

    def _resolve_unconfirmed(self) -> None:
        """Follow up on changes that got no reply: start the machine of an added node, and discard that of a removed
        node.
        """
        if not self.unconfirmed or (agreed := self.stable_settings()) is None:
            return
        names = {node.name for node in agreed.nodes}
        for name in sorted(self.unconfirmed):
            if name in names and name not in self.cluster.nodes:
                self.cluster.add_machine(name, agreed)
            elif name not in names and name in self.cluster.nodes:
                self.cluster.nodes.pop(name).power_off()

    def stable_settings(self) -> Agreed | None:
        """Return the settings that are in force, or None if that is unknown or a change is in flight."""
        for name in self.members:
            manager, agreed = self.cluster.nodes[name].manager, self.cluster.agreed_settings(name)
            if manager is not None and manager.situation.rights.write and agreed is not None and agreed.former is None:
                return agreed if manager.replication is not None and manager.replication.is_stable() else None
        return None

    def _switch_on(self) -> None:
        for remote in self.cluster.remotes.values():
            remote.boot()
        for name, node in self.cluster.nodes.items():
            if name == self.kept_offline:
                continue
            if not node.machine.is_on:
                node.boot()
            elif node.departed or node.gave_up:
                node.start_software()

    def _settle(self, context: str, longest_ns: int) -> None:
        """Wait until the cluster has settled. Raises Violation on a timeout."""
        if not self.cluster.wait(lambda: not self._unsettled_reason(), longest_ns):
            raise Violation("no-rest", f"{context}: {self._unsettled_reason()}")
        self.unconfirmed.clear()
        self.health.forgive()

    def _unsettled_reason(self) -> str:
        """Return why the cluster has not settled yet, or "" if it has."""
        self._resolve_unconfirmed()
        if reason := idle.busy_reason(self.cluster) or idle.missing_service(self.cluster):
            return reason
        all_settings = [self.cluster.agreed_settings(name) for name in self.cluster.nodes]
        if any(
            settings is None or settings.former is not None or settings != all_settings[0] for settings in all_settings
        ):
            return (
                "the settings are not the same everywhere: "
                f"{[settings and (settings.epoch, settings.former is not None) for settings in all_settings]}"
            )
        assert all_settings[0] is not None
        if all_settings[0].awaited or {node.name for node in all_settings[0].nodes} != set(self.cluster.nodes):
            return f"{' '.join(all_settings[0].awaited) or 'a machine'} has not been added or removed yet"
        return ""

    def _check_single_quorum(self) -> None:
        """Check periodically that at most one of two disjoint partitions has quorum, unless either of two nodes may run
        alone.
        """
        quorate_nodes = [
            (manager, situation.view)
            for node in self.cluster.nodes.values()
            if (manager := node.manager) is not None
            and (situation := manager.situation).synced
            and situation.rights.quorate
            and node.manager_process.stopped_until <= self.world.now
            and node.engine_process.alive
        ]
        for (first, first_view), (second, second_view) in itertools.combinations(quorate_nodes, 2):
            if _are_disjoint(first_view, second_view) and not (_shares_quorum(first) and _shares_quorum(second)):
                names = f"{first.configuration.node} and {second.configuration.node}"
                raise Violation("two-quorums", f"{names} each have quorum without the other")
        self.world.after(QUORUM_CHECK_NS, self._check_single_quorum)

    def _explain_waiting(self, resource: str) -> str:
        """Return what the cluster is waiting for according to any member's status, in the format of `quorate explain`.

        Apart from that, a service is down only if fencing is disabled, and then `quorate explain` names that option.
        """
        managers = [node.manager for node in self.cluster.nodes.values() if node.manager is not None]
        waiting = [item.code for manager in managers for item in manager.waiting_for.current_waits(self.world.now)]
        if any(not manager.controller.options(manager.state).stonith_enabled for manager in managers):
            waiting.append(resource)
        return json.dumps({"waiting": waiting, "primitives": []})

    def _check(self) -> None:
        """Check the idle cluster: no acknowledged change is undone, and the replicas are equal."""
        agreed = self.cluster.agreed_settings(next(iter(self.cluster.nodes)))
        assert agreed is not None
        if self.acknowledged and max(self.acknowledged) > agreed.epoch:
            raise Violation(
                "lost-settings",
                f"a client was told of epoch {max(self.acknowledged)}, but the cluster is at epoch {agreed.epoch}",
            )
        if agreed.epoch in self.acknowledged:
            self.record_acknowledged(agreed)
        idle.check(self.cluster)


def _shares_quorum(manager: Manager) -> bool:
    """Return whether both partitions of a split may have quorum, according to this manager's settings."""
    agreed = agreed_settings(manager.state.cib)
    return (manager.electorate if agreed is None else electorate_of(agreed)).shares_quorum


def _are_disjoint(first: View | None, second: View | None) -> bool:
    """Return whether two views have no node in common, which means that both partitions know of the split."""
    return first is not None and second is not None and set(first.nodes).isdisjoint(second.nodes)


def worst_partitions(current: Agreed, new_settings: Agreed, first: str) -> Sequence[tuple[str, ...]]:
    """Return each set of nodes that has a majority of the new votes, while the other nodes have a majority of the old
    votes.

    Every set contains `first_node`. That node orders the messages, so its partition receives the change and the other
    does not. A node that has never joined has no vote.
    """
    former = {node.name: node.votes for node in current.nodes if node.name not in current.awaited}
    next_votes = {node.name: node.votes for node in new_settings.nodes if node.name in former}
    others = sorted(set(former) - {first})
    return [
        partition
        for count in range(len(others))
        for more in itertools.combinations(others, count)
        if _is_majority(next_votes, partition := (first, *more))
        and _is_majority(former, set(former).difference(partition))
    ]


def _is_majority(votes: Mapping[str, int], names: Collection[str]) -> bool:
    return 2 * sum(votes.get(name, 0) for name in names) > sum(votes.values())
