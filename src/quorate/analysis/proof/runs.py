"""One run: a fault begins in a formed cluster, and is watched until all is well again or nothing more will change."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Mapping

import msgspec

from quorate.core import effects as fx
from quorate.core.scheduler import schedule
from quorate.core.scheduler.outcome import primitives
from quorate.model.arbiters import Nature
from quorate.model.cib import Cib
from quorate.model.cib.document import Element
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.untrusted import decode_msgpack
from quorate.model.values import INFINITY
from quorate.model.words.reports import sentence
from quorate.simulation.observers import Observer
from quorate.simulation.world import violation_of
from quorate.tools.explain import causes

from .cases import Case
from .configured import Manner
from .proved_cluster import STEP_NS, ProvedCluster
from .watch import Span

# The time line of one run, as people tell it: what was reported, what agents did, whose power was taken.


LINES_MAX = 200
_QUIET = ("debug", "info")
_LATER = {"start": "runs", "stop": "is stopped", "promote": "is promoted", "demote": "is demoted"}


class StoryLine(msgspec.Struct, frozen=True, kw_only=True):
    """One line of a time line. `ms`: since the fault began. `who`: a node, or a fence device."""

    ms: int
    who: str
    text: str


class Story(Observer):
    """Collects the time line of a run in `lines`, from the beginning of the fault on. What a node says again and again is told once."""

    def __init__(self, cluster: ProvedCluster) -> None:
        self._cluster = cluster
        self.lines: list[StoryLine] = []
        self._said: set[tuple[str, str]] = set()

    def _tell(self, who: str, text: str, *, again: bool = True) -> None:
        began = self._cluster.watch.began
        if began is None or len(self.lines) >= LINES_MAX or (not again and (who, text) in self._said):
            return
        self._said.add((who, text))
        self.lines.append(StoryLine(ms=(self._cluster.world.now - began) // MILLISECOND, who=who, text=text))

    def reported(self, node: str, report: fx.Report) -> None:
        if report.severity not in _QUIET:
            self._tell(node, sentence(report.code, report.fields, whole=False), again=False)

    def begins(self, node: str, effect: fx.RunAgent) -> None:
        if effect.operation in _LATER:
            self._tell(node, f"{effect.resource}: {effect.operation} begins")

    def ended(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        if effect.operation in _LATER and not rc:
            self._tell(node, f"{effect.resource} {_LATER[effect.operation]}")

    def fences(self, by: str, effect: fx.RunFenceAgent, target: str) -> None:
        self._tell(by, f"{effect.device} is told: {effect.action} {target}")

    def lost_power(self, node: str) -> None:
        self._tell(node, "has no power any more")


LEAST_NS = 15 * SECOND  # after the last change: by then a fault is noticed, or a node that boots alone has begun to act
QUIET_NS = 75 * SECOND  # in which no service has come or gone: nothing more will change by itself
WATCHED_NS = 600 * SECOND
EXPLAINED_MAX = 6
INTENDED = ("target-role", "option")  # causes by which somebody has switched a service off


class CaseRun(msgspec.Struct, kw_only=True):
    """What came of a fault, by service or node.

    `away_ms`: how long services that served before did not, all `times` together. `down`: they do not serve at the end; `because`: why.
    `awaited`: lost nodes that must be off before. `owners`: nodes that had a service at once, where one may. `refused`: services that were
    to start while a lost node might still run them, and by which node that was refused. `fenced`: nodes that were switched off and not hit
    by the fault itself, by whom; `astray`: nodes that lost their power when another one was meant, by which device. `unfenced`:
    lost nodes that could not be fenced, and why. `off_ms`: after which time lost nodes were surely off. `problem`: why it could not be
    played. `rest`: from which fenced nodes have come back without any interruption (`returns`)."""

    seed: int
    away_ms: dict[str, int] = {}
    times: dict[str, int] = {}
    where: dict[str, tuple[str, ...]] = {}  # each service serves at the end
    down: tuple[str, ...] = ()
    off: tuple[str, ...] = ()  # somebody has switched these services off
    owners: dict[str, tuple[str, ...]] = {}
    fenced: dict[str, str] = {}
    struck: tuple[str, ...] = ()  # nodes that have self-fenced
    astray: dict[str, str] = {}
    refused: dict[str, str] = {}
    unfenced: dict[str, str] = {}
    off_ms: dict[str, int] = {}
    was_dark: bool = False  # there was a moment in which no node had power
    is_quorate: bool = True  # somebody has quorum at the end
    awaited: tuple[str, ...] = ()
    because: dict[str, tuple[causes.Because, ...]] = {}
    problem: str = ""
    rest: str = ""
    digest: int = 0
    story: tuple[StoryLine, ...] = ()
    spans: tuple[Span, ...] = ()


encoded = msgspec.msgpack.Encoder().encode


def decoded(data: bytes) -> CaseRun:
    return decode_msgpack(data, CaseRun)


def play(cluster: ProvedCluster, fault: Case, seed: int, traced: bool = False, known: Known | None = None) -> CaseRun:
    """The cluster is spent afterwards. `traced`: with the time line. `known`: what need not be played again."""
    run, story, rest = CaseRun(seed=seed), Story(cluster), None
    if traced:
        cluster.observers.append(story)
    before = [name for name in cluster.services if cluster.watch.serves(name)]
    try:
        cluster.world.reseed(f"proof/{seed}")
        cluster.world.run_until(cluster.world.now + cluster.between(0, SECOND))
        fault.begin(cluster)
        rest = _pass(cluster, fault, before, known or {})
        _judge(cluster, fault, before, run)
    except Exception as error:  # a mistake of ours, told with its place
        run.problem = violation_of(error)
    run.digest = cluster.world.digest
    if rest is not None and not traced:  # the same, whether the return was played or not
        run.rest, run.digest = rest.name, rest.digest
        run.where = (known or {}).get(rest.name, run.where)
    if traced:
        run.story, run.spans = tuple(story.lines), cluster.watch.spans()
    return run


def without_fault(cluster: ProvedCluster) -> CaseRun:
    """What does not run although nothing has failed, and is not meant to be stopped."""
    down = tuple(name for name in cluster.services if not cluster.watch.serves(name))
    because = why(cluster, down) if down else {}
    tops = {
        cluster.services[name].top
        for name, causes in because.items()
        if any(cause.kind in INTENDED for cause in causes)
    }
    off = tuple(name for name in down if cluster.services[name].top in tops)
    down = tuple(name for name in down if name not in off)
    because = {name: causes for name, causes in because.items() if name in down}
    is_quorate = bool(cluster.quorate)
    away = dict.fromkeys(down, 0)
    return CaseRun(
        seed=0, away_ms=away, down=down, off=off, because=because, is_quorate=is_quorate, digest=cluster.world.digest
    )


def _pass(cluster: ProvedCluster, fault: Case, before: list[str], known: Known) -> Rest | None:
    """The rest before fenced nodes came back, if that has interrupted nothing."""
    world, watch = cluster.world, cluster.watch
    rest = None
    interval_ns = cluster.services[fault.service].monitor_ms * MILLISECOND if fault.service else 0
    while watch.began is None:
        world.run_until(world.now + STEP_NS)
    began = watch.began
    patience_ns = (
        QUIET_NS + interval_ns + _postponed_ns(cluster) + cluster.longest_stop_ms * MILLISECOND + cluster.forgets_ns
    )
    patience_ns += cluster.starts_ns + cluster.failover_ms * MILLISECOND
    end = began + WATCHED_NS + patience_ns
    while world.now < min(end, watch.changed_at + patience_ns):
        world.run_until(world.now + STEP_NS)
        if world.now < watch.changed_at + LEAST_NS + cluster.notices_ns:
            continue
        if _is_well(cluster, before) and not cluster.busy():
            return rest if rest is not None and rest.name and rest.is_kept(cluster) else None
        if rest is None and awaits_return(cluster) and _all_serve(cluster, before) and not cluster.busy():
            rest = Rest.of(cluster)
            if rest.name in known:
                return rest
    return None


def _postponed_ns(cluster: ProvedCluster) -> int:
    """What arbiters that wait for time put off."""
    found = [
        each.number("takeover_ms")
        for each in cluster.settings.arbiters
        if each.nature is Nature.POSTPONE and each.kind == "delay"
    ]
    return max(found, default=0) * MILLISECOND


def _is_well(cluster: ProvedCluster, before: list[str]) -> bool:
    """Everything serves, and nobody is still to come back or to be fenced."""
    present = all(node.machine.is_on or node.unplugged for node in cluster.places.values()) and not cluster.unfenced
    return present and _all_serve(cluster, before)


def _all_serve(cluster: ProvedCluster, before: list[str]) -> bool:
    return all(cluster.watch.serves(name) for name in before)


def _judge(cluster: ProvedCluster, fault: Case, before: list[str], run: CaseRun) -> None:
    watch = cluster.watch
    run.away_ms = {name: watch.away_ns(name) // MILLISECOND for name in before if watch.away_ns(name)}
    run.where = {name: tuple(watch.where(name)) for name in cluster.services}
    run.times = {name: watch.times_away.get(name, 1) for name in run.away_ms}
    run.down = tuple(name for name in before if not watch.serves(name))
    run.owners = dict(watch.owners)
    run.fenced = {name: by for name, by in watch.fenced.items() if name not in fault.hits}
    run.struck = tuple(sorted(watch.struck))
    run.astray, run.refused = dict(watch.astray), dict(watch.refused)
    run.unfenced = cluster.unfenced
    run.off_ms = {name: ns // MILLISECOND for name, ns in watch.off_ns.items()}
    run.was_dark = watch.was_dark
    run.is_quorate = bool(cluster.quorate)
    if run.down:
        run.because = why(cluster, run.down)
        causes = [cause for each in run.because.values() for cause in each if cause.kind in ("fencing", "node-unclean")]
        run.awaited = tuple(sorted({cause.node for cause in causes if cause.node}))


def why(cluster: ProvedCluster, names: tuple[str, ...]) -> dict[str, tuple[causes.Because, ...]]:
    """The scheduler's reasons why services do not run, for one service of each group or clone."""
    judges = [node for node in cluster.awake() if node.manager is not None and node.manager.situation.synced]
    judges.sort(key=lambda node: (node.name in cluster.watch.unreachable, node.name not in cluster.quorate, node.name))
    if not judges or judges[0].manager is None:
        return {}
    done = schedule(judges[0].manager.state.cib.root, judges[0].wall, explained=True)
    assert done.working_set is not None
    found: dict[str, tuple[causes.Because, ...]] = {}
    tops: set[str] = set()
    for name in names:
        top = cluster.services[name].top
        rsc = causes.find(done.working_set, name)
        if top in tops or rsc is None or len(found) >= EXPLAINED_MAX:
            continue
        tops.add(top)
        views = [causes.explain(done, part) for part in primitives(rsc)]
        told = [
            cause
            for view in views
            for cause in (*view.blocked, *view.not_running, *view.not_promoted, *view.awaited, *view.failures)
        ]
        told += [cause for view in views for one in view.nodes if one.verdict != "chosen" for cause in one.because]
        found[name] = tuple(dict.fromkeys((*told, *_kept_apart(cluster, judges[0].manager.state.cib, name))))
    return found


def _kept_apart(cluster: ProvedCluster, cib: Cib, name: str) -> Iterator[causes.Because]:
    """Constraints by which no node may have both this promoted instance and another service, which serves now."""
    top = cluster.services[name].top
    constraints = cib.section("constraints") if cluster.services[name].manner is Manner.PROMOTED else None
    for each in constraints.iterchildren("rsc_colocation") if constraints is not None else ():
        ends = {each.get("rsc"), each.get("with-rsc")}
        if top not in ends or (each.get("score") or "").upper() != "-INFINITY":
            continue
        other = next(iter(ends - {top}), None)
        if any(service.top == other and cluster.watch.serves(service.id) for service in cluster.services.values()):
            yield causes.Because(kind="colocation", subject=each.get("id"), resource=other, score=-INFINITY)


# Fenced nodes come back to a cluster that is at rest. The same follows from the same, so that it is played once and not after each fault.
# A `Rest` names all that decides what follows. Where anything but the absence of nodes is unusual, it has no name, and the run is played
# to its end.


Where = dict[str, tuple[str, ...]]
Known = Mapping[str, Where]
"""Rests after which the return has interrupted no service -> where each serves then."""

_HAS_RUN = ("0", "7", "8")  # exit codes that are no failure
_WHEN = "last-failure-"


class Rest(msgspec.Struct, frozen=True, kw_only=True):
    """An idle cluster that waits for fenced nodes to come back.

    `digest`: of the run until then. `times`, `away`: of each service, how often and how long it has been away.
    """

    name: str
    digest: int
    times: dict[str, int]
    away: dict[str, int]

    @classmethod
    def of(cls, cluster: ProvedCluster) -> Rest:
        watch = cluster.watch
        return cls(
            name=_name(cluster),
            digest=cluster.world.digest,
            times=dict(watch.times_away),
            away={name: watch.away_ns(name) for name in cluster.services},
        )

    def is_kept(self, cluster: ProvedCluster) -> bool:
        """Whether no service has been away since."""
        watch = cluster.watch
        return self.times == watch.times_away and all(watch.away_ns(name) == ns for name, ns in self.away.items())


def awaits_return(cluster: ProvedCluster) -> bool:
    """Nodes are off and will boot, and all others can act."""
    absent = [node for node in cluster.places.values() if not node.machine.is_on]
    return (
        bool(absent)
        and not any(node.unplugged for node in absent)
        and len(cluster.awake()) + len(absent) == len(cluster.places)
    )


def _name(cluster: ProvedCluster) -> str:
    """A digest of the cluster's state. It is "" if something else has failed, and may fail yet."""
    is_odd = (
        cluster.remotes
        or cluster.network.has_cuts()
        or cluster.dark
        or cluster.silent
        or cluster.broken
        or cluster.broken_arbiters
    )
    nodes = cluster.nodes.values()
    judge = next(
        (node.manager for node in cluster.awake() if node.manager is not None and node.manager.situation.synced), None
    )
    if is_odd or judge is None or any(node.ahead_s or node.machine.disk.is_full for node in nodes):
        return ""
    cib = judge.state.cib
    lives = [
        (node.name, sorted((name, life.is_promoted) for name, life in node.machine.services.items())) for node in nodes
    ]
    everywhere = {name for name, service in cluster.services.items() if service.manner is not Manner.ONE}
    troubles = sorted(
        key for key in cluster.doings.troubles if key[1] in everywhere
    )  # these start again on a node that comes back
    disks = [node.machine.disk.delay_ns for node in nodes]
    told = repr(
        (cib.config_digest(), lives, troubles, disks, sorted(_remembered(cib.status.iterchildren("node_state"))))
    )
    return hashlib.sha256(told.encode()).hexdigest()


def _remembered(states: Iterator[Element]) -> Iterator[tuple[str, ...]]:
    """Attributes and failures of each node, without their times."""
    for state in states:
        node = state.get("uname") or ""
        for pair in state.iterfind("transient_attributes/instance_attributes/nvpair"):
            if not (pair.get("name") or "").startswith(_WHEN):
                yield node, pair.get("name") or "", pair.get("value") or ""
        for record in state.iter("lrm_rsc_op"):
            if record.get("rc-code") not in _HAS_RUN:
                yield node, record.get("id") or "", record.get("rc-code") or "", record.get("op-status") or ""
