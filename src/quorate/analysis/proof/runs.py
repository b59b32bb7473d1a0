"""Performs one run of `quorate prove`: injects a fault (a `Case`) into a formed simulated cluster, and watches until it
has recovered or nothing more will change.

A service *serves* while it is available to clients. The result of a run is a `CaseRun`.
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
from quorate.model.words.reports import format_report
from quorate.simulation.observers import Observer
from quorate.simulation.world import format_violation
from quorate.tools.explain import causes

from .cases import Case
from .configured import ServingMode
from .proved_cluster import STEP_NS, ProvedCluster
from .watch import Span

# The timeline of a run, for the user: what the nodes reported, what the agents did, and which nodes lost power.


LINES_MAX = 200
_QUIET = ("debug", "info")
_COMPLETION_TEXTS = {"start": "runs", "stop": "is stopped", "promote": "is promoted", "demote": "is demoted"}


class TimelineEntry(msgspec.Struct, frozen=True, kw_only=True):
    """One line of a timeline."""

    ms: int  # since the fault began
    who: str  # a node or a fence device
    text: str


class TimelineRecorder(Observer):
    """Collects the timeline of a run in `lines`, from the start of the fault. A node's repeated reports are recorded
    only once.
    """

    def __init__(self, cluster: ProvedCluster) -> None:
        self._cluster = cluster
        self.lines: list[TimelineEntry] = []
        self._recorded: set[tuple[str, str]] = set()

    def _record(self, source: str, text: str, *, allow_repeat: bool = True) -> None:
        began = self._cluster.watch.began
        if began is None or len(self.lines) >= LINES_MAX or (not allow_repeat and (source, text) in self._recorded):
            return
        self._recorded.add((source, text))
        self.lines.append(TimelineEntry(ms=(self._cluster.world.now - began) // MILLISECOND, who=source, text=text))

    def on_report(self, node: str, report: fx.Report) -> None:
        if report.severity not in _QUIET:
            self._record(node, format_report(report.code, report.fields, whole=False), allow_repeat=False)

    def on_action_started(self, node: str, effect: fx.RunAgent) -> None:
        if effect.operation in _COMPLETION_TEXTS:
            self._record(node, f"{effect.resource}: {effect.operation} begins")

    def on_action_finished(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        if effect.operation in _COMPLETION_TEXTS and not rc:
            self._record(node, f"{effect.resource} {_COMPLETION_TEXTS[effect.operation]}")

    def on_fence_requested(self, by: str, effect: fx.RunFenceAgent, target: str) -> None:
        self._record(by, f"{effect.device} is called: {effect.action} {target}")

    def on_power_lost(self, node: str) -> None:
        self._record(node, "has lost power")


# the minimum wait after a change; by then a fault is noticed, or a node that boots alone has begun to act
LEAST_NS = 15 * SECOND
QUIET_NS = 75 * SECOND  # if no service has started or stopped for this long, nothing more will change
WATCHED_NS = 600 * SECOND  # the limit for a whole run, to which the configuration's own waits are added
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
    digest: int = 0  # the simulator's digest of the run
    story: tuple[TimelineEntry, ...] = ()  # the timeline, if the run was traced
    # the periods in which services served and nodes were off, if the run was traced
    spans: tuple[Span, ...] = ()


encode_run = msgspec.msgpack.Encoder().encode


def decode_run(data: bytes) -> CaseRun:
    return decode_msgpack(data, CaseRun)


def simulate_case(
    cluster: ProvedCluster, fault: Case, seed: int, traced: bool = False, known_states: KnownIdleStates | None = None
) -> CaseRun:
    """Simulate one case with one seed. The cluster cannot be reused afterwards.

    With `traced`, the timeline is recorded. `known_states` has the idle states from which the rest of a run need not be
    simulated again.
    """
    run, recorder, idle_state = CaseRun(seed=seed), TimelineRecorder(cluster), None
    if traced:
        cluster.observers.append(recorder)
    serving_before = [name for name in cluster.services if cluster.watch.serves(name)]
    try:
        cluster.world.reseed(f"proof/{seed}")
        cluster.world.run_until(cluster.world.now + cluster.between(0, SECOND))
        fault.begin(cluster)
        idle_state = _run_to_end(cluster, fault, serving_before, known_states or {})
        _record_outcome(cluster, fault, serving_before, run)
    except Exception as error:  # a bug in quorate, reported with its location
        run.problem = format_violation(error)
    run.digest = cluster.world.digest
    if idle_state is not None and not traced:  # the result is the same whether or not the nodes' return was simulated
        run.rest, run.digest = idle_state.name, idle_state.digest
        run.where = (known_states or {}).get(idle_state.name, run.where)
    if traced:
        run.story, run.spans = tuple(recorder.lines), cluster.watch.spans()
    return run


def without_fault(cluster: ProvedCluster) -> CaseRun:
    """Return a result that lists the services that do not run although nothing has failed, and are not stopped on
    purpose.
    """
    down = tuple(name for name in cluster.services if not cluster.watch.serves(name))
    because = explain_down(cluster, down) if down else {}
    tops = {
        cluster.services[name].top
        for name, causes in because.items()
        if any(cause.kind in INTENDED for cause in causes)
    }
    off = tuple(name for name in down if cluster.services[name].top in tops)
    down = tuple(name for name in down if name not in off)
    because = {name: causes for name, causes in because.items() if name in down}
    is_quorate = bool(cluster.quorate)
    outages = dict.fromkeys(down, 0)
    return CaseRun(
        seed=0, away_ms=outages, down=down, off=off, because=because, is_quorate=is_quorate, digest=cluster.world.digest
    )


def _run_to_end(
    cluster: ProvedCluster, fault: Case, serving_before: list[str], known_states: KnownIdleStates
) -> IdleState | None:
    """Advance time until the cluster has recovered or nothing more will change.

    Return the idle state before the fenced nodes came back, if their return caused no outage.
    """
    world, watch = cluster.world, cluster.watch
    idle_state = None
    interval_ns = cluster.services[fault.service].monitor_ms * MILLISECOND if fault.service else 0
    while watch.began is None:
        world.run_until(world.now + STEP_NS)
    began = watch.began
    patience_ns = (
        QUIET_NS
        + interval_ns
        + _postponed_ns(cluster)
        + cluster.longest_stop_ms * MILLISECOND
        + cluster.failure_expiry_ns
    )
    patience_ns += cluster.starts_ns + cluster.failover_ms * MILLISECOND
    end = began + WATCHED_NS + patience_ns
    while world.now < min(end, watch.changed_at + patience_ns):
        world.run_until(world.now + STEP_NS)
        if world.now < watch.changed_at + LEAST_NS + cluster.detection_ns:
            continue
        if _has_recovered(cluster, serving_before) and not cluster.busy_reason():
            return (
                idle_state
                if idle_state is not None and idle_state.name and idle_state.has_no_new_outage(cluster)
                else None
            )
        if (
            idle_state is None
            and awaits_return(cluster)
            and _all_serve(cluster, serving_before)
            and not cluster.busy_reason()
        ):
            idle_state = IdleState.of(cluster)
            if idle_state.name in known_states:
                return idle_state
    return None


def _postponed_ns(cluster: ProvedCluster) -> int:
    """Return the longest time by which a `delay` arbiter postpones failover."""
    delays_ms = [
        arbiter.number("takeover_ms")
        for arbiter in cluster.settings.arbiters
        if arbiter.nature is Nature.POSTPONE and arbiter.kind == "delay"
    ]
    return max(delays_ms, default=0) * MILLISECOND


def _has_recovered(cluster: ProvedCluster, serving_before: list[str]) -> bool:
    """Return whether all services serve, and no node is still to come back or to be fenced."""
    present = (
        all(node.machine.is_on or node.unplugged for node in cluster.all_nodes.values()) and not cluster.unfenced_nodes
    )
    return present and _all_serve(cluster, serving_before)


def _all_serve(cluster: ProvedCluster, serving_before: list[str]) -> bool:
    return all(cluster.watch.serves(name) for name in serving_before)


def _record_outcome(cluster: ProvedCluster, fault: Case, serving_before: list[str], run: CaseRun) -> None:
    watch = cluster.watch
    run.away_ms = {name: watch.outage_ns(name) // MILLISECOND for name in serving_before if watch.outage_ns(name)}
    run.where = {name: tuple(watch.serving_nodes(name)) for name in cluster.services}
    run.times = {name: watch.outage_counts.get(name, 1) for name in run.away_ms}
    run.down = tuple(name for name in serving_before if not watch.serves(name))
    run.owners = dict(watch.owners)
    run.fenced = {name: by for name, by in watch.fenced.items() if name not in fault.hits}
    run.struck = tuple(sorted(watch.self_fenced_nodes))
    run.astray, run.refused = dict(watch.wrongly_fenced), dict(watch.refused)
    run.unfenced = cluster.unfenced_nodes
    run.off_ms = {name: ns // MILLISECOND for name, ns in watch.off_ns.items()}
    run.was_dark = watch.was_dark
    run.is_quorate = bool(cluster.quorate)
    if run.down:
        run.because = explain_down(cluster, run.down)
        causes = [
            cause
            for service_causes in run.because.values()
            for cause in service_causes
            if cause.kind in ("fencing", "node-unclean")
        ]
        run.awaited = tuple(sorted({cause.node for cause in causes if cause.node}))


def explain_down(cluster: ProvedCluster, names: tuple[str, ...]) -> dict[str, tuple[causes.Because, ...]]:
    """Return the scheduler's reasons why services do not run, for one service of each group or clone."""
    members = [node for node in cluster.active_nodes() if node.manager is not None and node.manager.situation.synced]
    members.sort(key=lambda node: (node.name in cluster.watch.unreachable, node.name not in cluster.quorate, node.name))
    if not members or members[0].manager is None:
        return {}
    scheduled = schedule(members[0].manager.state.cib.root, members[0].wall, explained=True)
    assert scheduled.working_set is not None
    reasons: dict[str, tuple[causes.Because, ...]] = {}
    tops: set[str] = set()
    for name in names:
        top = cluster.services[name].top
        rsc = causes.find(scheduled.working_set, name)
        if top in tops or rsc is None or len(reasons) >= EXPLAINED_MAX:
            continue
        tops.add(top)
        views = [causes.explain(scheduled, part) for part in primitives(rsc)]
        service_causes = [
            cause
            for view in views
            for cause in (*view.blocked, *view.not_running, *view.not_promoted, *view.awaited, *view.failures)
        ]
        service_causes += [
            cause
            for view in views
            for node_view in view.nodes
            if node_view.verdict != "chosen"
            for cause in node_view.because
        ]
        reasons[name] = tuple(
            dict.fromkeys((*service_causes, *_anti_colocations(cluster, members[0].manager.state.cib, name)))
        )
    return reasons


def _anti_colocations(cluster: ProvedCluster, cib: Cib, name: str) -> Iterator[causes.Because]:
    """Yield the constraints that forbid this promoted instance on the same node as another service that is serving now."""
    top = cluster.services[name].top
    constraints = cib.section("constraints") if cluster.services[name].manner is ServingMode.PROMOTED else None
    for colocation in constraints.iterchildren("rsc_colocation") if constraints is not None else ():
        resources = {colocation.get("rsc"), colocation.get("with-rsc")}
        if top not in resources or (colocation.get("score") or "").upper() != "-INFINITY":
            continue
        other = next(iter(resources - {top}), None)
        if any(service.top == other and cluster.watch.serves(service.id) for service in cluster.services.values()):
            yield causes.Because(kind="colocation", subject=colocation.get("id"), resource=other, score=-INFINITY)


# An optimization. Fenced nodes come back to an idle cluster, and the same idle state always leads to the same result,
# so their return is simulated once and not after each fault. The name of an `IdleState` covers everything that
# determines the result. If anything is unusual apart from the absent nodes, the state has no name, and the run is
# simulated to its end.


Placement = dict[str, tuple[str, ...]]
# For each idle state after which the nodes' return caused no outage: where each service runs afterwards.
KnownIdleStates = Mapping[str, Placement]
"""The placement of the services, by the name of the idle state."""

_SUCCESS_CODES = ("0", "7", "8")  # exit codes that are not failures
_FAILURE_TIME_PREFIX = "last-failure-"


class IdleState(msgspec.Struct, frozen=True, kw_only=True):
    """The state of an idle cluster that is waiting for fenced nodes to come back."""

    name: str
    digest: int  # the digest of the run so far
    times: dict[str, int]  # the number of outages of each service
    away: dict[str, int]  # the total outage of each service, in nanoseconds

    @classmethod
    def of(cls, cluster: ProvedCluster) -> IdleState:
        watch = cluster.watch
        return cls(
            name=_state_name(cluster),
            digest=cluster.world.digest,
            times=dict(watch.outage_counts),
            away={name: watch.outage_ns(name) for name in cluster.services},
        )

    def has_no_new_outage(self, cluster: ProvedCluster) -> bool:
        """Return whether no service has had an outage since this state."""
        watch = cluster.watch
        return self.times == watch.outage_counts and all(watch.outage_ns(name) == ns for name, ns in self.away.items())


def awaits_return(cluster: ProvedCluster) -> bool:
    """Return whether some nodes are off and will boot, and all others can act."""
    absent = [node for node in cluster.all_nodes.values() if not node.machine.is_on]
    return (
        bool(absent)
        and not any(node.unplugged for node in absent)
        and len(cluster.active_nodes()) + len(absent) == len(cluster.all_nodes)
    )


def _state_name(cluster: ProvedCluster) -> str:
    """Return a digest of the cluster's state, or "" if something else has failed or may still fail."""
    has_other_faults = (
        cluster.remotes
        or cluster.network.has_cuts()
        or cluster.unreachable_networks
        or cluster.silent
        or cluster.broken
        or cluster.broken_arbiters
    )
    nodes = cluster.nodes.values()
    manager = next(
        (node.manager for node in cluster.active_nodes() if node.manager is not None and node.manager.situation.synced),
        None,
    )
    if has_other_faults or manager is None or any(node.ahead_s or node.machine.disk.is_full for node in nodes):
        return ""
    cib = manager.state.cib
    instances = [
        (node.name, sorted((name, instance.is_promoted) for name, instance in node.machine.services.items()))
        for node in nodes
    ]
    everywhere = {name for name, service in cluster.services.items() if service.manner is not ServingMode.ONE}
    # These services start again on a node that comes back.
    agent_faults = sorted(key for key in cluster.configured_agents.injected_faults if key[1] in everywhere)
    disks = [node.machine.disk.delay_ns for node in nodes]
    description = repr(
        (
            cib.config_digest(),
            instances,
            agent_faults,
            disks,
            sorted(_status_items(cib.status.iterchildren("node_state"))),
        )
    )
    return hashlib.sha256(description.encode()).hexdigest()


def _status_items(states: Iterator[Element]) -> Iterator[tuple[str, ...]]:
    """Yield the attributes and failures of each node, without their timestamps."""
    for state in states:
        node = state.get("uname") or ""
        for pair in state.iterfind("transient_attributes/instance_attributes/nvpair"):
            if not (pair.get("name") or "").startswith(_FAILURE_TIME_PREFIX):
                yield node, pair.get("name") or "", pair.get("value") or ""
        for record in state.iter("lrm_rsc_op"):
            if record.get("rc-code") not in _SUCCESS_CODES:
                yield node, record.get("id") or "", record.get("rc-code") or "", record.get("op-status") or ""
