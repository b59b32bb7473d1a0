"""One run of the lifecycle simulation: a series of membership and settings changes, each with a possible fault.

After each scenario all faults are healed, and the cluster must become idle and consistent. `Agreed` holds the
cluster-wide settings, and its epoch is their version number.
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
from quorate.model.settings.agreed import Agreed, agreed_in
from quorate.simulation import idle
from quorate.simulation.campaigns.daily.checkers import Calm, Health, Owners
from quorate.simulation.campaigns.daily.configuration import remote_site
from quorate.simulation.campaigns.daily.untold import Untold
from quorate.simulation.faults.nodes import KillEngine, KillManager, PowerCut, StopProcess
from quorate.simulation.faults.surroundings import DeviceTrouble, Partition, SlowLine
from quorate.simulation.standstill import Standstill
from quorate.simulation.world import Violation, World, violation_of

from .cluster import AdministeredCluster, id_of

FORM_NS = 60 * SECOND
PEACE_NS = 180 * SECOND
LOOK_NS = 250 * MILLISECOND
NOTICED_NS = 8 * SECOND  # by then the others have noticed that a node was frozen, and it has resumed
FAULT_MS = 3_000  # a fault is injected within this time after a change begins
TEAR_NS = 100_000  # the interval of polling for the worst moment to split the cluster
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
        self.luck = random.Random(f"{seed}/life")
        self.world = World(seed)
        names = [f"n{i + 1}" for i in range(self.luck.choice((1, 2, 2, 3, 3)))]
        site = remote_site(random.Random(f"{seed}/site")) if has_remote else None
        self.cluster = AdministeredCluster(self.world, names, (LOCK,) if has_arbiter and len(names) > 1 else (), site)
        self.owners, self.health = Owners(self.cluster), Health(self.cluster)
        self.calm = Calm()
        self.cluster.observers += [self.owners, self.health, self.calm]
        self.told: dict[int, Agreed] = {}  # the settings that clients were told are in force, by epoch
        # nodes whose addition or removal no command has confirmed; used for membership tests only
        self.doubts: set[str] = set()
        self.kept_away = ""  # a node that must not be powered on yet
        self._kinds = kinds
        self.outcome = LifeOutcome(seed=seed, nodes=len(self.cluster.nodes))
        self._is_peace = False  # no new fault may be injected

    def run(self, acts: Mapping[str, Callable[[Life], str]]) -> LifeOutcome:
        try:
            self._watch()
            Standstill(self.cluster).watch()
            Untold(self.cluster, self._awaited).watch()
            self._settle("the cluster does not form", FORM_NS)
            for _ in range(self.luck.randint(4, 7)):
                name = self.luck.choice(self._kinds or tuple(acts))
                if told := acts[name](self):
                    self.outcome.acts[name] += 1
                    self.world.note("act", f"{name}: {told}")
                self._heal()
                self._settle(f"after {name}: {told}", PEACE_NS)
                self._check()
        except Exception as error:
            self.outcome.violation = violation_of(error)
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

    def present(self) -> Agreed | None:
        """Query a random member for the current settings."""
        return self.cluster.present(self.luck.choice(self.members)) if self.members else None

    def change(self, following: Agreed, *, troubled: bool = True) -> bool:
        """Request new settings on some node, as an administrator would, and return whether they were applied.

        If `with_fault` is set, a fault may be injected during the change.
        """
        self._is_peace = False
        able = self._part_for(following) if troubled else []
        if troubled and not able:
            self._trouble()
        told = self.cluster.ask_settings(self.luck.choice(able or self.members), following)
        if told is None or told.rc or told.agreed is None:
            self.world.note("admin", f"not done: {told.message if told is not None else 'no answer'}")
            return False
        self.done(following, told.agreed)
        return True

    def done(self, wanted: Agreed, agreed: Agreed) -> None:
        """Record that a client's change, based on epoch `requested.epoch`, was acknowledged with the settings `agreed`.

        Check that it does not undo a change that was acknowledged in between.
        """
        self.note(agreed)
        for epoch in range(wanted.epoch + 1, agreed.epoch):
            if epoch in self.told and not self.told[epoch].says_the_same(agreed):
                raise Violation(
                    "lost-settings",
                    f"a change made from epoch {wanted.epoch} is done, and undoes that of epoch {epoch}",
                )

    def note(self, agreed: Agreed) -> None:
        """Record that a client was told that these settings are in force, and check that their epoch is unique."""
        known = self.told.setdefault(agreed.epoch, agreed)
        if not known.says_the_same(agreed):
            raise Violation("two-settings", f"two clients were told of different settings of epoch {agreed.epoch}")

    def _trouble(self) -> None:
        """Schedule a random fault during the change, or none."""
        if self.luck.random() < 0.4:
            self.world.after(self.luck.randint(0, FAULT_MS) * MILLISECOND, self._fail)
        elif self.luck.random() < 0.6:
            self._tear(self.world.now + FAULT_MS * MILLISECOND, self.luck.random() < 0.5)

    def _part_for(self, following: Agreed) -> list[str]:
        """Split the cluster, in half of the cases, if two partitions could each consider itself the majority during
        this change.

        Return the nodes that will receive the change, or an empty list if there is no split.
        """
        present = self.cluster.agreed(first := min(self.members, key=id_of))
        sides = worst_sides(present, following, first) if present is not None else ()
        if not sides or self.luck.random() < 0.5:
            return []
        side = self.luck.choice(sides)
        self.world.note("fault", f"{' '.join(side)} alone will hear of the change")
        self._part(side)
        return [name for name in self.members if name in side]

    def _tear(self, until: int, at_the_second: bool, seen: object = None) -> None:
        """Split the cluster at the worst moment: when only some nodes have applied a step of the settings change.

        `at_second_step` selects the step that completes the change instead of the step that begins it.
        `seen` holds the configuration counters of the previous poll.
        """
        if self._is_peace:
            return  # the moment never came
        now = [
            (id(manager), manager.state.cib.configuration_changes)
            for node in self.cluster.nodes.values()
            if (manager := node.manager)
        ]
        if now == seen and self.world.now < until:
            self.world.after(TEAR_NS, lambda: self._tear(until, at_the_second, now))
            return
        steps = {
            name: (agreed.epoch, agreed.former is None)
            for name in self.cluster.nodes
            if (agreed := self.cluster.agreed(name))
        }
        newest = max(steps.values(), default=(0, True))
        having = [name for name, step in steps.items() if step == newest]
        if len(having) < len(steps) and newest[1] is at_the_second:
            self.world.note("fault", f"{' '.join(having)} alone have step {newest}")
            self._part(having)
        elif self.world.now < until:
            self.world.after(TEAR_NS, lambda: self._tear(until, at_the_second, now))

    def _fail(self) -> None:
        """Inject one random fault at a random node."""
        if self._is_peace:
            return
        name = self.luck.choice(sorted(self.cluster.nodes))
        kind = self.luck.choice(("kill-manager", "kill-engine", "power", "cut", "cut", "stall", "crowd"))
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
                self.stand_still(name, (500, 6_000))
            case "crowd":
                self.crowd(name)
            case _:
                self.lose_sight(name)

    def lose_power(self, name: str) -> None:
        self.health.excuse(name)
        PowerCut(node=name).inject(self.cluster)

    def lose_sight(self, name: str, *, alone: bool = False) -> None:
        """Split the cluster into two partitions. With `alone`, the node `name` is the only one in its partition."""
        others = [other for other in self.cluster.nodes if other != name]
        self.luck.shuffle(others)
        self._part([name, *others[: 0 if alone else self.luck.randint(0, max(0, len(others) - 1))]])

    def _part(self, side: Collection[str]) -> None:
        self.health.excuse()
        Partition.around(self.cluster, [name for name in side if name in self.cluster.nodes]).inject(self.cluster)

    def stand_still(self, name: str, span_ms: tuple[int, int]) -> None:
        """Suspend all cluster processes of a node. Its services keep running."""
        self.health.excuse(name)
        StopProcess(node=name, ns=self.luck.randint(*span_ms) * MILLISECOND).inject(self.cluster)

    def crowd(self, name: str) -> None:
        """Slow down a node's link, so that its manager's messages queue up."""
        SlowLine(node=name, ns=self.luck.randint(500, 6_000) * MILLISECOND).inject(self.cluster)

    def break_power_switch(self) -> None:
        """Make all fencing fail until the faults are healed."""
        DeviceTrouble(fail=1.0).inject(self.cluster)

    def _heal(self) -> None:
        """Heal all faults after a while, and power on the machines that are off."""
        self.world.run_until(self.world.now + self.luck.randint(0, 25) * SECOND)
        self._is_peace = True
        self.cluster.power_switch.fail = 0.0
        self.cluster.network.heal()
        self.cluster.wires_changed()
        for node in self.cluster.nodes.values():
            node.slow_engines = {}
        self.world.run_until(self.world.now + NOTICED_NS)
        self.world.after(20 * SECOND, self._switch_on)
        self.world.after(60 * SECOND, self._switch_on)

    def _look_at_doubts(self) -> None:
        """Follow up on changes that got no reply: start the machine of an added node, and discard that of a removed
        node.
        """
        if not self.doubts or (agreed := self.truth()) is None:
            return
        names = {node.name for node in agreed.nodes}
        for name in sorted(self.doubts):
            if name in names and name not in self.cluster.nodes:
                self.cluster.add_machine(name, agreed)
            elif name not in names and name in self.cluster.nodes:
                self.cluster.nodes.pop(name).power_off()

    def truth(self) -> Agreed | None:
        """Return the settings that are in force, or None if that is unknown or a change is in flight."""
        for name in self.members:
            manager, agreed = self.cluster.nodes[name].manager, self.cluster.agreed(name)
            if manager is not None and manager.situation.rights.write and agreed is not None and agreed.former is None:
                return agreed if manager.replication is not None and manager.replication.is_stable() else None
        return None

    def _switch_on(self) -> None:
        for far in self.cluster.remotes.values():
            far.boot()
        for name, node in self.cluster.nodes.items():
            if name == self.kept_away:
                continue
            if not node.machine.is_on:
                node.boot()
            elif node.departed or node.gave_up:
                node.start_software()

    def _settle(self, what: str, longest_ns: int) -> None:
        """Wait until the cluster has settled. Raises Violation on a timeout."""
        if not self.cluster.wait(lambda: not self._unsettled(), longest_ns):
            raise Violation("no-rest", f"{what}: {self._unsettled()}")
        self.doubts.clear()
        self.health.forgive()

    def _unsettled(self) -> str:
        """Return why the cluster has not settled yet, or "" if it has."""
        self._look_at_doubts()
        if why := idle.busy(self.cluster) or idle.missing(self.cluster):
            return why
        found = [self.cluster.agreed(name) for name in self.cluster.nodes]
        if any(each is None or each.former is not None or each != found[0] for each in found):
            return f"the settings are not the same everywhere: {[each and (each.epoch, each.former is not None) for each in found]}"
        assert found[0] is not None
        if found[0].awaited or {node.name for node in found[0].nodes} != set(self.cluster.nodes):
            return f"{' '.join(found[0].awaited) or 'somebody'} is not a node yet, or still"
        return ""

    def _watch(self) -> None:
        """Check periodically that at most one of two disjoint partitions has quorum, unless either of two nodes may run
        alone.
        """
        sides = [
            (manager, situation.view)
            for node in self.cluster.nodes.values()
            if (manager := node.manager) is not None
            and (situation := manager.situation).synced
            and situation.rights.quorate
            and node.manager_process.stopped_until <= self.world.now
            and node.engine_process.alive
        ]
        for (one, here), (other, there) in itertools.combinations(sides, 2):
            if _are_apart(here, there) and not (_shares_quorum(one) and _shares_quorum(other)):
                names = f"{one.configuration.node} and {other.configuration.node}"
                raise Violation("two-quorums", f"{names} each have quorum without the other")
        self.world.after(LOOK_NS, self._watch)

    def _awaited(self, resource: str) -> str:
        """Return what the cluster is waiting for according to any member's status, in the format of `quorate explain`.

        Apart from that, a service is down only if fencing is disabled, and then `quorate explain` names that option.
        """
        managers = [node.manager for node in self.cluster.nodes.values() if node.manager is not None]
        waiting = [each.code for manager in managers for each in manager.waiting_for.waiting(self.world.now)]
        if any(not manager.controller.options(manager.state).stonith_enabled for manager in managers):
            waiting.append(resource)
        return json.dumps({"waiting": waiting, "primitives": []})

    def _check(self) -> None:
        """Check the idle cluster: no acknowledged change is undone, and the replicas are equal."""
        agreed = self.cluster.agreed(next(iter(self.cluster.nodes)))
        assert agreed is not None
        if self.told and max(self.told) > agreed.epoch:
            raise Violation(
                "lost-settings", f"a client was told of epoch {max(self.told)}, and there is only {agreed.epoch}"
            )
        if agreed.epoch in self.told:
            self.note(agreed)
        idle.check(self.cluster)


def _shares_quorum(manager: Manager) -> bool:
    """Return whether both partitions of a split may have quorum, according to this manager's settings."""
    agreed = agreed_in(manager.state.cib)
    return (manager.electorate if agreed is None else electorate_of(agreed)).shares_quorum


def _are_apart(here: View | None, there: View | None) -> bool:
    """Return whether two views have no node in common, which means that both partitions know of the split."""
    return here is not None and there is not None and set(here.nodes).isdisjoint(there.nodes)


def worst_sides(present: Agreed, following: Agreed, first: str) -> Sequence[tuple[str, ...]]:
    """Return each set of nodes that has a majority of the new votes, while the other nodes have a majority of the old
    votes.

    Every set contains `first`. That node orders the messages, so its partition receives the change and the other does
    not. A node that has never joined has no vote.
    """
    former = {node.name: node.votes for node in present.nodes if node.name not in present.awaited}
    next_votes = {node.name: node.votes for node in following.nodes if node.name in former}
    others = sorted(set(former) - {first})
    return [
        side
        for count in range(len(others))
        for more in itertools.combinations(others, count)
        if _is_most(next_votes, side := (first, *more)) and _is_most(former, set(former).difference(side))
    ]


def _is_most(votes: Mapping[str, int], names: Collection[str]) -> bool:
    return 2 * sum(votes.get(name, 0) for name in names) > sum(votes.values())
