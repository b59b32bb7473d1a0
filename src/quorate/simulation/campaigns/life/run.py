"""One life: changes of who belongs to the cluster and of what it works by, with a fault somewhere in each, and rest at the end."""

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
NOTICED_NS = 8 * SECOND  # by then the others have seen that a node stood still, and it goes on
FAULT_MS = 3_000  # within this time after a change was begun something fails
TEAR_NS = 100_000  # between two looks for the worst moment
NODES_MAX = 5
LOCK = Arbiter(name="office", kind="lock", options={"url": "https://lock.example.net:5480", "token_file": "/token"})


class LifeOutcome(msgspec.Struct):
    seed: int
    nodes: int = 0
    virtual_s: float = 0.0
    digest: int = 0
    violation: str = ""
    acts: Counter[str] = msgspec.field(default_factory=Counter)
    trace: tuple[str, ...] = ()


class Life:
    """`run()` plays the seed."""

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
        self.told: dict[int, Agreed] = {}  # what a client was told to hold, by epoch
        self.doubts: set[str] = set()  # nodes whose coming or going no command has confirmed; membership only
        self.kept_away = ""  # a node that nobody switches on yet
        self._kinds = kinds
        self.outcome = LifeOutcome(seed=seed, nodes=len(self.cluster.nodes))
        self._is_peace = False  # no fault begins any more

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
        """Whose manager has joined."""
        return [
            name
            for name, node in self.cluster.nodes.items()
            if node.manager is not None and node.manager.situation.synced
        ]

    def present(self) -> Agreed | None:
        return self.cluster.present(self.luck.choice(self.members)) if self.members else None

    def change(self, following: Agreed, *, troubled: bool = True) -> bool:
        """An administrator's command on some node, with a fault on its way. Whether it was done."""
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
        """A client was told that its change, made from the settings of `wanted.epoch`, is done, and that these hold."""
        self.note(agreed)
        for epoch in range(wanted.epoch + 1, agreed.epoch):
            if epoch in self.told and not self.told[epoch].says_the_same(agreed):
                raise Violation(
                    "lost-settings",
                    f"a change made from epoch {wanted.epoch} is done, and undoes that of epoch {epoch}",
                )

    def note(self, agreed: Agreed) -> None:
        """A client was told that these hold."""
        known = self.told.setdefault(agreed.epoch, agreed)
        if not known.says_the_same(agreed):
            raise Violation("two-settings", f"two clients were told of different settings of epoch {agreed.epoch}")

    def _trouble(self) -> None:
        """Something that fails while a change is made, or nothing."""
        if self.luck.random() < 0.4:
            self.world.after(self.luck.randint(0, FAULT_MS) * MILLISECOND, self._fail)
        elif self.luck.random() < 0.6:
            self._tear(self.world.now + FAULT_MS * MILLISECOND, self.luck.random() < 0.5)

    def _part_for(self, following: Agreed) -> list[str]:
        """Splits the cluster, in half of the cases, if two sides could each take itself for the majority during this change.

        Returns the nodes that will hear of the change, or none if there is no split.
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
        """Splits the cluster at the worst moment: when some nodes have a step of the settings and the others have not.

        `seen` are the configurations at the last look.
        """
        if self._is_peace:
            return  # it did not come to that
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
        """One fault, at a moment that nobody has chosen."""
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
        """The cluster falls into two sides."""
        others = [other for other in self.cluster.nodes if other != name]
        self.luck.shuffle(others)
        self._part([name, *others[: 0 if alone else self.luck.randint(0, max(0, len(others) - 1))]])

    def _part(self, side: Collection[str]) -> None:
        self.health.excuse()
        Partition.around(self.cluster, [name for name in side if name in self.cluster.nodes]).inject(self.cluster)

    def stand_still(self, name: str, span_ms: tuple[int, int]) -> None:
        """All of the cluster's processes of a node; what it serves goes on."""
        self.health.excuse(name)
        StopProcess(node=name, ns=self.luck.randint(*span_ms) * MILLISECOND).inject(self.cluster)

    def crowd(self, name: str) -> None:
        """The line of a node is slow: what its manager has to say waits."""
        SlowLine(node=name, ns=self.luck.randint(500, 6_000) * MILLISECOND).inject(self.cluster)

    def break_power_switch(self) -> None:
        """No node can be fenced, until all is mended."""
        DeviceTrouble(fail=1.0).inject(self.cluster)

    def _heal(self) -> None:
        """Mends everything after a while, and switches on what is off."""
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
        """What has become of changes without an answer: the machine of a node that was added is started, that of one that is gone is
        taken away."""
        if not self.doubts or (agreed := self.truth()) is None:
            return
        names = {node.name for node in agreed.nodes}
        for name in sorted(self.doubts):
            if name in names and name not in self.cluster.nodes:
                self.cluster.add_machine(name, agreed)
            elif name not in names and name in self.cluster.nodes:
                self.cluster.nodes.pop(name).power_off()

    def truth(self) -> Agreed | None:
        """What holds, where nothing is under way."""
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
        if not self.cluster.wait(lambda: not self._unsettled(), longest_ns):
            raise Violation("no-rest", f"{what}: {self._unsettled()}")
        self.doubts.clear()
        self.health.forgive()

    def _unsettled(self) -> str:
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
        """All the while: of two sides that have lost each other one has quorum, unless each of two nodes may go on alone."""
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
        """What any member's status says that the cluster waits for, in the form of `quorate explain`. Besides, a service is down only where
        nothing keeps the nodes apart, and `quorate explain` names the option."""
        managers = [node.manager for node in self.cluster.nodes.values() if node.manager is not None]
        waiting = [each.code for manager in managers for each in manager.waiting_for.waiting(self.world.now)]
        if any(not manager.controller.options(manager.state).stonith_enabled for manager in managers):
            waiting.append(resource)
        return json.dumps({"waiting": waiting, "primitives": []})

    def _check(self) -> None:
        """Checks the idle cluster: nothing that a client was told is undone, and the replicas are equal."""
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
    """Whether both sides of a split may have quorum, by the settings that a manager knows."""
    agreed = agreed_in(manager.state.cib)
    return (manager.electorate if agreed is None else electorate_of(agreed)).shares_quorum


def _are_apart(here: View | None, there: View | None) -> bool:
    """Whether the nodes with these two views know that they have lost each other, and everybody whom the other has."""
    return here is not None and there is not None and set(here.nodes).isdisjoint(there.nodes)


def worst_sides(present: Agreed, following: Agreed, first: str) -> Sequence[tuple[str, ...]]:
    """Each set of nodes that has most of the next votes, while the others have most of the former ones. `first` gives the messages their
    order, so whoever is with it hears of the change, and the others do not. A node that has not been here yet has no vote."""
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
