"""One run of `quorate prove`: injects a fault into a formed cluster, and watches until it has recovered or nothing more
will change.
"""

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

# The timeline of a run, for the user: what the nodes reported, what the agents did, and which nodes lost power.


LINES_MAX = 200
_QUIET = ("debug", "info")
_LATER = {"start": "runs", "stop": "is stopped", "promote": "is promoted", "demote": "is demoted"}


class StoryLine(msgspec.Struct, frozen=True, kw_only=True):
    """One line of a timeline."""

    ms: int  # since the fault began
    who: str  # a node or a fence device
    text: str


class Story(Observer):
    """Collects the timeline of a run in `lines`, from the start of the fault. A node's repeated reports are recorded
    only once.
    """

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


# the minimum wait after a change; by then a fault is noticed, or a node that boots alone has begun to act
LEAST_NS = 15 * SECOND
QUIET_NS = 75 * SECOND  # if no service has started or stopped for this long, nothing more will change
WATCHED_NS = 600 * SECOND
EXPLAINED_MAX = 6
INTENDED = ("target-role", "option")  # causes that mean that a service was stopped on purpose


class CaseRun(msgspec.Struct, kw_only=True):
    """The outcome of one run, by service or by node."""

    seed: int
    away_ms: dict[str, int] = {}  # the total outage of each service that was serving before
    times: dict[str, int] = {}  # the number of those outages
    where: dict[str, tuple[str, ...]] = {}  # the nodes on which each service serves at the end
    down: tuple[str, ...] = ()  # services that do not serve at the end
    off: tuple[str, ...] = ()  # services that are stopped on purpose
    # the nodes that ran a service at the same time, although only one may
    owners: dict[str, tuple[str, ...]] = {}
    fenced: dict[str, str] = {}  # nodes that were fenced without being hit by the fault, and by which node
    struck: tuple[str, ...] = ()  # nodes that have self-fenced
    # nodes that lost power although another was the target, and through which device
    astray: dict[str, str] = {}
    # services that were to start while a lost node might still run them, and the node that refused
    refused: dict[str, str] = {}
    unfenced: dict[str, str] = {}  # lost nodes that could not be fenced, and why
    off_ms: dict[str, int] = {}  # the time after which each lost node was certainly off
    was_dark: bool = False  # at some moment, no node had power
    is_quorate: bool = True  # some node has quorum at the end
    awaited: tuple[str, ...] = ()  # lost nodes that must be fenced before the services in `down` can start
    because: dict[str, tuple[causes.Because, ...]] = {}  # why the services in `down` do not serve
    problem: str = ""  # why the case could not be simulated
    rest: str = ""  # the name of the `IdleState` from which fenced nodes came back without causing an outage
    digest: int = 0
    story: tuple[StoryLine, ...] = ()  # the timeline, if the run was traced
    spans: tuple[Span, ...] = ()


encoded = msgspec.msgpack.Encoder().encode


def decoded(data: bytes) -> CaseRun:
    return decode_msgpack(data, CaseRun)


def play(cluster: ProvedCluster, fault: Case, seed: int, traced: bool = False, known: Known | None = None) -> CaseRun:
    """Simulate one case with one seed. The cluster cannot be reused afterwards.

    With `traced`, the timeline is recorded. `known_states` has the idle states from which the rest of a run need not be
    simulated again.
    """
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
    except Exception as error:  # a bug in quorate, reported with its location
        run.problem = violation_of(error)
    run.digest = cluster.world.digest
    if rest is not None and not traced:  # the result is the same whether or not the nodes' return was simulated
        run.rest, run.digest = rest.name, rest.digest
        run.where = (known or {}).get(rest.name, run.where)
    if traced:
        run.story, run.spans = tuple(story.lines), cluster.watch.spans()
    return run


def without_fault(cluster: ProvedCluster) -> CaseRun:
    """Return a result that lists the services that do not run although nothing has failed, and are not stopped on
    purpose.
    """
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
    """Advance time until the cluster has recovered or nothing more will change.

    Return the idle state before the fenced nodes came back, if their return caused no outage.
    """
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
    """Return the longest time by which a `delay` arbiter postpones failover."""
    found = [
        each.number("takeover_ms")
        for each in cluster.settings.arbiters
        if each.nature is Nature.POSTPONE and each.kind == "delay"
    ]
    return max(found, default=0) * MILLISECOND


def _is_well(cluster: ProvedCluster, before: list[str]) -> bool:
    """Return whether all services serve, and no node is still to come back or to be fenced."""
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
    """Return the scheduler's reasons why services do not run, for one service of each group or clone."""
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
    """Yield the constraints that forbid this promoted instance on the same node as another service that is serving now."""
    top = cluster.services[name].top
    constraints = cib.section("constraints") if cluster.services[name].manner is Manner.PROMOTED else None
    for each in constraints.iterchildren("rsc_colocation") if constraints is not None else ():
        ends = {each.get("rsc"), each.get("with-rsc")}
        if top not in ends or (each.get("score") or "").upper() != "-INFINITY":
            continue
        other = next(iter(ends - {top}), None)
        if any(service.top == other and cluster.watch.serves(service.id) for service in cluster.services.values()):
            yield causes.Because(kind="colocation", subject=each.get("id"), resource=other, score=-INFINITY)


# An optimization. Fenced nodes come back to an idle cluster, and the same idle state always leads to the same result,
# so their return is simulated once and not after each fault. The name of an `IdleState` covers everything that
# determines the result. If anything is unusual apart from the absent nodes, the state has no name, and the run is
# simulated to its end.


Where = dict[str, tuple[str, ...]]
# For each idle state after which the nodes' return caused no outage: where each service runs afterwards.
Known = Mapping[str, Where]
"""Rests after which the return has interrupted no service -> where each serves then."""

_HAS_RUN = ("0", "7", "8")  # exit codes that are not failures
_WHEN = "last-failure-"


class Rest(msgspec.Struct, frozen=True, kw_only=True):
    """The state of an idle cluster that is waiting for fenced nodes to come back."""

    name: str
    digest: int  # the digest of the run so far
    times: dict[str, int]  # the number of outages of each service
    away: dict[str, int]  # the total outage of each service, in nanoseconds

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
        """Return whether no service has had an outage since this state."""
        watch = cluster.watch
        return self.times == watch.times_away and all(watch.away_ns(name) == ns for name, ns in self.away.items())


def awaits_return(cluster: ProvedCluster) -> bool:
    """Return whether some nodes are off and will boot, and all others can act."""
    absent = [node for node in cluster.places.values() if not node.machine.is_on]
    return (
        bool(absent)
        and not any(node.unplugged for node in absent)
        and len(cluster.awake()) + len(absent) == len(cluster.places)
    )


def _name(cluster: ProvedCluster) -> str:
    """Return a digest of the cluster's state, or "" if something else has failed or may still fail."""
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
    # These services start again on a node that comes back.
    troubles = sorted(key for key in cluster.doings.troubles if key[1] in everywhere)
    disks = [node.machine.disk.delay_ns for node in nodes]
    told = repr(
        (cib.config_digest(), lives, troubles, disks, sorted(_remembered(cib.status.iterchildren("node_state"))))
    )
    return hashlib.sha256(told.encode()).hexdigest()


def _remembered(states: Iterator[Element]) -> Iterator[tuple[str, ...]]:
    """Yield the attributes and failures of each node, without their timestamps."""
    for state in states:
        node = state.get("uname") or ""
        for pair in state.iterfind("transient_attributes/instance_attributes/nvpair"):
            if not (pair.get("name") or "").startswith(_WHEN):
                yield node, pair.get("name") or "", pair.get("value") or ""
        for record in state.iter("lrm_rsc_op"):
            if record.get("rc-code") not in _HAS_RUN:
                yield node, record.get("id") or "", record.get("rc-code") or "", record.get("op-status") or ""
