"""One run of the daily campaign (a "day"): a cluster starts, scenarios drawn from the seed run on it, and it must be
healthy at the end.

Scenarios run outside the world's event queue, like an administrator who types a command, waits for its answer, and then
does the next thing, either at once or when the cluster is idle.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable, Collection, Mapping
from typing import Protocol

import msgspec

from quorate.core import effects as fx
from quorate.core.manager import ManagerConfiguration
from quorate.model.cib import parse_fragment
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.simulation import idle
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.containers import add_containers
from quorate.simulation.expected import left_alone
from quorate.simulation.faults import Fault
from quorate.simulation.standstill import Standstill
from quorate.simulation.world import Violation, World, violation_of

from . import configuration
from .checkers import SETTLED_NS, WATCHED_NS, Calm, Frozen, Health, Order, Owners, Races, Restless, Watched
from .untold import Untold

FORM_NS = 120 * SECOND  # A slow service may start twice, because it is moved when other nodes join.
PAUSE_NS = 30 * SECOND
PEACE_NS = 240 * SECOND
LOOK_NS = 500 * MILLISECOND
ANSWER_NS = 30 * SECOND
WITH_FAULTS = 0.25  # The share of days that also draw from the fault table.


class Shell(Protocol):
    """Runs a command of the crm shell, or of another program, on a node. Returns its exit code and its output."""

    def __call__(self, cluster: SimulatedCluster, node: str, text: str, program: str = "crm") -> tuple[int, str]: ...


class DayOutcome(msgspec.Struct):
    """The result of one seed. `acts` counts the scenarios that ran, by name."""

    seed: int
    nodes: int = 0
    virtual_s: float = 0.0
    steps: int = 0
    digest: int = 0
    violation: str = ""
    acts: Counter[str] = msgspec.field(default_factory=Counter)
    trace: tuple[str, ...] = ()


class Playbook(msgspec.Struct, frozen=True, kw_only=True):
    """The scenarios that a day can draw from."""

    # By name. Each returns a description of what it did, or "" if it did nothing.
    acts: Mapping[str, Callable[[Day], str]]
    harmless: Collection[str]  # These must not stop any service.
    remote: Collection[str] = ()  # These need a remote node.
    named: Collection[str] = ()  # These are drawn only when they are requested by name.
    faults: Collection[str] = ()  # These come from the fault table, and only some days draw them.
    put_right: Callable[[Day], None]  # Undoes the administrator's temporary changes.


def _busy_machine(luck: random.Random) -> Callable[[str, fx.RunAgent], int | None]:
    """Return a timing function that makes some monitors slow, so that commands arrive while they run."""

    def takes(node: str, effect: fx.RunAgent) -> int | None:
        return luck.randint(200, 1_500) * MILLISECOND if effect.operation == "monitor" and luck.random() < 0.1 else None

    return takes


class Day:
    """The cluster and checkers of one seed, with the helpers that scenarios use. `run()` simulates the day."""

    def __init__(
        self,
        seed: int,
        shell: Shell,
        kinds: tuple[str, ...] = (),
        pieces: tuple[str, ...] = (),
        given: bytes | None = None,
    ) -> None:
        """Set up the cluster.

        `kinds` restricts the scenarios. `pieces` are parts that the configuration must have. `fixed_cib` replaces the
        random configuration.
        """
        self.seed = seed
        self.luck = random.Random(f"{seed}/day")
        self.world = World(seed)
        size = self.luck.choice((2, 3, 3, 3)) if given is None else given.count(b"<node ")
        names = [f"n{i + 1}" for i in range(size)]
        settings = [
            ManagerConfiguration(
                cluster="daily",
                node=name,
                nodes=tuple((each, i + 1, 1) for i, each in enumerate(names)),
                two_node=size == 2,
                wait_for_all=size == 2,
                settings_digest="daily",
            )
            for name in names
        ]
        # A separate random stream, so that this choice does not change other days.
        is_wanted = "remote" in pieces or any(kind.startswith("remote-") for kind in kinds)
        has_remote = given is None and (is_wanted or not kinds and random.Random(f"{seed}/remote").random() < 0.2)
        pieces += ("bundle",) if any(kind.startswith("bundle-") for kind in kinds) else ()
        cib = given or configuration.draw(names, self.luck, pieces, has_remote)
        if "capitals" in pieces or given is None and not kinds and random.Random(f"{seed}/letters").random() < 0.3:
            cib = configuration.in_capitals(cib)
        self.is_sticky = (
            b'name="resource-stickiness" value="0"' not in cib
        )  # Without stickiness, services may move whenever nodes come and go.
        self.cluster = SimulatedCluster(self.world, settings, cib)
        if has_remote:
            self.cluster.add_remote(configuration.REMOTE)
        add_containers(self.cluster, parse_fragment(cib))
        self.owners, self.health, self.calm, self.watched = (
            Owners(self.cluster),
            Health(self.cluster),
            Calm(),
            Watched(self.cluster),
        )
        cluster = self.cluster
        self.cluster.observers += [
            self.owners,
            Order(cluster),
            self.health,
            self.calm,
            Restless(cluster, self.owners),
            Races(cluster),
            Frozen(cluster),
            self.watched,
        ]
        Standstill(cluster).watch()
        Untold(cluster, self._explained).watch()
        self.cluster.agents.times = _busy_machine(random.Random(f"{seed}/monitors"))
        self._shell = shell
        self._kinds = kinds
        self._lasting: list[Fault] = []  # Faults from the table that have not ended yet.
        self.outcome = DayOutcome(seed=seed, nodes=size)

    @property
    def names(self) -> list[str]:
        return list(self.cluster.nodes)

    def pick(self, *, joined: bool = False) -> str | None:
        """Return a random node that is on, or None. With `joined`, its manager must also have joined the cluster."""
        fitting = [
            name
            for name, node in self.cluster.nodes.items()
            if node.machine.is_on
            and not node.departed
            and (not joined or node.manager is not None and node.manager.situation.synced)
        ]
        return self.luck.choice(fitting) if fitting else None

    def crm(self, text: str, program: str = "crm") -> int:
        """Run `crm TEXT`, or another program, on a random node and return its exit code."""
        node = self.pick(joined=True)
        if node is None:
            return 1
        self.world.note("admin", f"on {node}: {program} {text}")
        code, said = self._shell(self.cluster, node, text, program)
        if code:
            self.world.note("admin", f"it ends with {code}: {said.strip()[:200]}")
        return code

    def _explained(self, resource: str) -> str:
        dc = idle.dc_of(self.cluster)
        code, said = (
            self._shell(self.cluster, dc.configuration.node, resource, "explain") if dc is not None else (1, "")
        )
        return said if code == 0 else ""

    def write(self, section: str, inner: str) -> bool:
        """Write XML into a section of the configuration as a program would, without the shell's checks. Return whether
        it succeeded.
        """
        node = self.pick(joined=True)
        if node is None:
            return False
        serial, request = self.cluster.new_request("written")
        answers: list[protocol.Answer] = []
        xml = f"<{section}>{inner}</{section}>".encode()
        change = protocol.CibChange(
            serial=serial, request=request, kind="modify", section=section, xml=xml, allow_create=True
        )
        self.world.note("program", f"on {node}: {inner}")
        self.cluster.ask(node, change, answers.append)
        end = self.world.now + ANSWER_NS
        while not answers and self.world.now < end:
            self.world.run_until(self.world.now + 10 * MILLISECOND)
        return bool(answers) and not getattr(answers[0], "rc", 1)

    def suffer(self, kind: type[Fault]) -> str:
        """Draw and inject a fault from the table. It lasts while the next scenarios run. Return its description, or ""
        if it is impossible.
        """
        fault = kind.draw(self.cluster, self.luck)
        if fault is None:
            return ""
        fault.begin(self.cluster)
        self._excuse_for(fault)
        if fault.ns is not None:
            self._lasting.append(fault)
            self.world.after(fault.ns, lambda: self._mend(fault))
        return fault.text()

    def _mend(self, fault: Fault) -> None:
        if fault in self._lasting:
            self._lasting.remove(fault)
            fault.end(self.cluster)
            self._excuse_for(fault)

    def _excuse_for(self, fault: Fault) -> None:
        if nodes := fault.hits(self.cluster):
            self.health.excuse(*nodes)

    def wait(self, low_ms: int, high_ms: int) -> None:
        """Advance virtual time by a random duration from `low_ms` to `high_ms`."""
        self.world.run_until(self.world.now + self.luck.randint(low_ms, high_ms) * MILLISECOND)

    def rests(self, longest: int = PAUSE_NS) -> bool:
        """Wait up to `timeout_ns` for the cluster to become idle, and return whether it did."""
        end = self.world.now + longest
        while idle.busy(self.cluster):
            if self.world.now >= end:
                return False
            self.world.run_until(self.world.now + LOOK_NS)
        return True

    def has_joined(self, name: str) -> bool:
        manager = self.cluster.nodes[name].manager
        return manager is not None and manager.situation.synced

    def is_whole(self) -> bool:
        """Return whether all nodes are up and connected, none has had a recent fault, and all services are running."""
        everybody = not self._lasting and all(
            node.machine.is_on and not node.departed for node in self.cluster.nodes.values()
        )
        everybody = everybody and all(far.machine.is_on and far.is_plugged for far in self.cluster.remotes.values())
        return (
            everybody
            and self.health.is_settled
            and not self.cluster.network.has_cuts()
            and not idle.missing(self.cluster)
        )

    def is_well(self) -> bool:
        """Wait for the cluster to become idle. Return whether it is healthy and allowed to manage all its services."""
        if not self.health.is_settled:
            self.world.run_until(self.world.now + SETTLED_NS)
        dc = idle.dc_of(self.cluster) if self.rests() and self.is_whole() else None
        return dc is not None and not left_alone(dc.state.cib.configuration)

    def must(self, after: str, seen: str, code: str) -> None:
        """Raise a Violation with `code`: after `context` happened, `observation` contradicts what was expected."""
        raise Violation(code, f"{after}, and {seen}")

    def run(self, book: Playbook) -> DayOutcome:
        try:
            self._form()
            self._work(book)
            self._peace(book)
        except Exception as error:
            self.outcome.violation = violation_of(error)
        outcome, world = self.outcome, self.world
        outcome.virtual_s, outcome.steps, outcome.digest = world.now / SECOND, world.steps, world.digest
        if outcome.violation:
            outcome.trace = tuple(world.trace)
        return outcome

    def _form(self) -> None:
        for i, node in enumerate(self.cluster.nodes.values()):
            self.world.after(i * MILLISECOND, node.boot)
        for far in self.cluster.remotes.values():
            far.boot()
        end = self.world.now + FORM_NS
        self.world.run_until(2 * SECOND)
        while why := idle.busy(self.cluster) or idle.missing(self.cluster):
            if self.world.now > end:
                raise Violation("no-start", f"the cluster does not come up: {why}")
            self.world.run_until(self.world.now + LOOK_NS)

    def _work(self, book: Playbook) -> None:
        drawn = (each for each in book.acts if each not in book.named and each not in book.faults)
        kinds = self._kinds or tuple(each for each in drawn if self.cluster.remotes or each not in book.remote)
        chosen = self.luck.sample(kinds, min(len(kinds), 8))
        if (
            not self._kinds and random.Random(f"{self.seed}/faults").random() < WITH_FAULTS
        ):  # A separate random stream, so that other days are unchanged.
            chosen += 2 * list(book.faults)
        for _ in range(self.luck.randint(3, 5)):
            is_calm = self.luck.random() < 0.6 and self.rests()
            if is_calm:
                idle.check_known(self.cluster)
            name = self.luck.choice(chosen)
            self.calm.expected = ""
            if is_calm and name in book.harmless and self.is_whole():
                self.health.forgive()
                self.calm.expected = name if self.is_sticky else ""
            told = book.acts[name](self)
            if told:
                self.outcome.acts[name] += 1
                self.world.note("act", f"{name}: {told}")
            if self.calm.expected:
                self.rests()
            else:
                self.wait(0, 3_000)
        self.calm.expected = ""

    def _peace(self, book: Playbook) -> None:
        """End all faults, undo the temporary changes, and check that the cluster recovers completely."""
        self.world.note("peace", "all troubles end")
        for fault in tuple(self._lasting):
            self._mend(fault)
        book.put_right(self)
        self.owners.may_be_two = False
        end, again = self.world.now + PEACE_NS, self.world.now + 40 * SECOND
        while why := idle.busy(self.cluster) or idle.missing(self.cluster):
            if self.world.now > end:
                raise Violation("no-rest", f"at the end not all is well: {why}")
            if self.world.now > again:
                again = self.world.now + 40 * SECOND
                book.put_right(self)
            self.world.run_until(self.world.now + LOOK_NS)
        idle.check(self.cluster)
        self._check_watched()

    def _check_watched(self) -> None:
        self.world.run_until(self.world.now + WATCHED_NS + SECOND)
        dc = idle.dc_of(self.cluster)
        if dc is not None and not idle.busy(self.cluster):
            self.watched.check(dc.state.cib.configuration)
