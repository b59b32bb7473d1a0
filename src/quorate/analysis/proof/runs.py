"""Performs one run of `quorate prove`: injects a fault into a simulated cluster that has already formed, and watches
until the cluster has recovered or nothing more will change. The result is a `CaseRun`.

A service *serves* while it is available to clients. A node's *manager* is its main cluster daemon.

Many runs reach an *idle state*: all services serve again, and the cluster only waits for fenced nodes to boot. To save
time, what follows each idle state is simulated once and then reused.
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
_IGNORED_SEVERITIES = ("debug", "info")
_COMPLETION_TEXTS = {"start": "runs", "stop": "is stopped", "promote": "is promoted", "demote": "is demoted"}


class TimelineEntry(msgspec.Struct, frozen=True, kw_only=True):
    """One line of a timeline."""

    ms: int  # since the fault began
    source: str = msgspec.field(name="who")  # a node or a fence device
    text: str


class TimelineRecorder(Observer):
    """Collects the timeline of a run, from the start of the fault. A node's repeated reports are recorded only once."""

    def __init__(self, cluster: ProvedCluster) -> None:
        self._cluster = cluster
        self.lines: list[TimelineEntry] = []
        self._recorded: set[tuple[str, str]] = set()

    def _record(self, source: str, text: str, *, allow_repeat: bool = True) -> None:
        fault_started_at = self._cluster.watch.fault_started_at
        if (
            fault_started_at is None
            or len(self.lines) >= LINES_MAX
            or (not allow_repeat and (source, text) in self._recorded)
        ):
            return
        self._recorded.add((source, text))
        self.lines.append(
            TimelineEntry(ms=(self._cluster.world.now - fault_started_at) // MILLISECOND, source=source, text=text)
        )

    def on_report(self, node: str, report: fx.Report) -> None:
        if report.severity not in _IGNORED_SEVERITIES:
            self._record(node, format_report(report.code, report.fields, with_unused_fields=False), allow_repeat=False)

    def on_action_started(self, node: str, effect: fx.RunAgent) -> None:
        if effect.operation in _COMPLETION_TEXTS:
            self._record(node, f"{effect.resource}: {effect.operation} begins")

    def on_action_finished(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        if effect.operation in _COMPLETION_TEXTS and not rc:
            self._record(node, f"{effect.resource} {_COMPLETION_TEXTS[effect.operation]}")

    def on_fence_requested(self, requester: str, effect: fx.RunFenceAgent, target: str) -> None:
        self._record(requester, f"{effect.device} is called: {effect.action} {target}")

    def on_power_lost(self, node: str) -> None:
        self._record(node, "has lost power")


# The minimum wait after a service has started or stopped, or a node has booted or lost power. Within this time the
# cluster notices a fault, and a node that boots alone begins to act.
SETTLE_MIN_NS = 15 * SECOND
QUIET_NS = 75 * SECOND  # if no service has started or stopped for this long, nothing more will change
OBSERVATION_NS = 600 * SECOND  # the limit for a whole run, to which the configuration's own waits are added
EXPLAINED_SERVICES_MAX = 6
INTENTIONAL_CAUSES = ("target-role", "option")  # causes that mean that a service was stopped on purpose


class CaseRun(msgspec.Struct, kw_only=True):
    """The outcome of one run, by service or by node."""

    seed: int
    outage_ms: dict[str, int] = msgspec.field(
        default={}, name="away_ms"
    )  # the total outage of each service that was serving before
    outage_counts: dict[str, int] = msgspec.field(default={}, name="times")  # the number of those outages
    placement: dict[str, tuple[str, ...]] = msgspec.field(
        default={}, name="where"
    )  # the nodes on which each service serves at the end
    down: tuple[str, ...] = ()  # services that do not serve at the end
    disabled: tuple[str, ...] = msgspec.field(default=(), name="off")  # services that are stopped on purpose
    # service -> the nodes that ran it at the same time, although only one may
    duplicate_owners: dict[str, tuple[str, ...]] = msgspec.field(default={}, name="owners")
    # node -> the node that fenced it; without the nodes that the fault itself took down
    fenced: dict[str, str] = {}
    self_fenced: tuple[str, ...] = msgspec.field(default=(), name="struck")
    # node -> the fence device that cut its power although another node was the target
    wrongly_fenced: dict[str, str] = msgspec.field(default={}, name="astray")
    # service -> the node that refused to start it, because a lost node might still be running it
    refused_starts: dict[str, str] = msgspec.field(default={}, name="refused")
    unfenced: dict[str, str] = {}  # lost nodes that could not be fenced, and why
    # lost node -> the time from the fault until the other nodes knew that it was off
    off_ms: dict[str, int] = {}
    were_all_nodes_off: bool = msgspec.field(default=False, name="was_dark")  # at some moment, no node had power
    is_quorate: bool = True  # some node has quorum at the end
    pending_fence_targets: tuple[str, ...] = msgspec.field(
        default=(), name="awaited"
    )  # lost nodes that must be fenced before the services in `down` can start
    down_causes: dict[str, tuple[causes.ExplainedCause, ...]] = msgspec.field(
        default={}, name="because"
    )  # why the services in `down` do not serve
    problem: str = ""  # why the case could not be simulated
    idle_state_name: str = msgspec.field(
        default="", name="rest"
    )  # the `IdleState` from which fenced nodes came back without causing an outage
    digest: int = 0  # a hash of the simulator's run, which is equal for identical runs
    # empty unless it was asked for
    timeline: tuple[TimelineEntry, ...] = msgspec.field(default=(), name="story")
    # the periods in which services served and nodes were off; recorded together with the timeline
    spans: tuple[Span, ...] = ()


encode_run = msgspec.msgpack.Encoder().encode


def decode_run(data: bytes) -> CaseRun:
    return decode_msgpack(data, CaseRun)


def simulate_case(
    cluster: ProvedCluster, fault: Case, seed: int, traced: bool = False, known_states: KnownIdleStates | None = None
) -> CaseRun:
    """Simulate one case with one seed. The cluster cannot be reused afterwards.

    The run is cut short if it reaches one of the known idle states, because the rest has been simulated before.
    """
    run, recorder, idle_state = CaseRun(seed=seed), TimelineRecorder(cluster), None
    if traced:
        cluster.observers.append(recorder)
    serving_before = [name for name in cluster.services if cluster.watch.serves(name)]
    try:
        cluster.world.reseed(f"proof/{seed}")
        cluster.world.run_until(cluster.world.now + cluster.between(0, SECOND))
        fault.inject(cluster)
        idle_state = _run_to_end(cluster, fault, serving_before, known_states or {})
        _record_outcome(cluster, fault, serving_before, run)
    except Exception as error:  # a bug in quorate, reported with its location
        run.problem = format_violation(error)
    run.digest = cluster.world.digest
    # Make the result the same whether or not the nodes' return was simulated.
    if idle_state is not None and not traced:
        run.idle_state_name, run.digest = idle_state.name, idle_state.digest
        run.placement = (known_states or {}).get(idle_state.name, run.placement)
    if traced:
        run.timeline, run.spans = tuple(recorder.lines), cluster.watch.spans()
    return run


def baseline_result(cluster: ProvedCluster) -> CaseRun:
    """Return a result that lists the services that do not run although nothing has failed, and are not stopped on
    purpose.
    """
    down_services = tuple(name for name in cluster.services if not cluster.watch.serves(name))
    down_causes = explain_down(cluster, down_services) if down_services else {}
    disabled_top_ids = {
        cluster.services[name].top
        for name, causes in down_causes.items()
        if any(cause.kind in INTENTIONAL_CAUSES for cause in causes)
    }
    disabled_services = tuple(name for name in down_services if cluster.services[name].top in disabled_top_ids)
    down_services = tuple(name for name in down_services if name not in disabled_services)
    down_causes = {name: causes for name, causes in down_causes.items() if name in down_services}
    is_quorate = bool(cluster.quorate_nodes)
    outages = dict.fromkeys(down_services, 0)
    return CaseRun(
        seed=0,
        outage_ms=outages,
        down=down_services,
        disabled=disabled_services,
        down_causes=down_causes,
        is_quorate=is_quorate,
        digest=cluster.world.digest,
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
    while watch.fault_started_at is None:
        world.run_until(world.now + STEP_NS)
    fault_started_at = watch.fault_started_at
    quiet_timeout_ns = (
        QUIET_NS
        + interval_ns
        + _postponed_ns(cluster)
        + cluster.longest_stop_ms * MILLISECOND
        + cluster.failure_expiry_ns
    )
    quiet_timeout_ns += cluster.total_start_ns + cluster.failover_ms * MILLISECOND
    deadline = fault_started_at + OBSERVATION_NS + quiet_timeout_ns
    while world.now < min(deadline, watch.changed_at + quiet_timeout_ns):
        world.run_until(world.now + STEP_NS)
        if world.now < watch.changed_at + SETTLE_MIN_NS + cluster.detection_ns:
            continue
        if _has_recovered(cluster, serving_before) and not cluster.busy_reason():
            return (
                idle_state
                if idle_state is not None and idle_state.name and idle_state.has_no_new_outage(cluster)
                else None
            )
        if (
            idle_state is None
            and is_waiting_for_boot(cluster)
            and _all_serve(cluster, serving_before)
            and not cluster.busy_reason()
        ):
            idle_state = IdleState.of(cluster)
            if idle_state.name in known_states:
                return idle_state
    return None


def _postponed_ns(cluster: ProvedCluster) -> int:
    """Return the longest time by which a `delay` arbiter postpones failover.

    An arbiter is a third party that helps to decide which partition continues. This kind only makes the cluster wait.
    """
    delays_ms = [
        arbiter.int_option("takeover_ms")
        for arbiter in cluster.settings.arbiters
        if arbiter.nature is Nature.POSTPONE and arbiter.kind == "delay"
    ]
    return max(delays_ms, default=0) * MILLISECOND


def _has_recovered(cluster: ProvedCluster, serving_before: list[str]) -> bool:
    """Return whether all services serve, and no node is still to come back or to be fenced."""
    are_nodes_back = (
        all(node.machine.is_on or node.is_unplugged for node in cluster.all_nodes.values())
        and not cluster.unfenced_nodes
    )
    return are_nodes_back and _all_serve(cluster, serving_before)


def _all_serve(cluster: ProvedCluster, serving_before: list[str]) -> bool:
    return all(cluster.watch.serves(name) for name in serving_before)


def _record_outcome(cluster: ProvedCluster, fault: Case, serving_before: list[str], run: CaseRun) -> None:
    watch = cluster.watch
    run.outage_ms = {name: watch.outage_ns(name) // MILLISECOND for name in serving_before if watch.outage_ns(name)}
    run.placement = {name: tuple(watch.serving_nodes(name)) for name in cluster.services}
    run.outage_counts = {name: watch.outage_counts.get(name, 1) for name in run.outage_ms}
    run.down = tuple(name for name in serving_before if not watch.serves(name))
    run.duplicate_owners = dict(watch.duplicate_owners)
    run.fenced = {name: by for name, by in watch.fenced.items() if name not in fault.downed_nodes}
    run.self_fenced = tuple(sorted(watch.self_fenced_nodes))
    run.wrongly_fenced, run.refused_starts = dict(watch.wrongly_fenced), dict(watch.refused_starts)
    run.unfenced = cluster.unfenced_nodes
    run.off_ms = {name: ns // MILLISECOND for name, ns in watch.off_ns.items()}
    run.were_all_nodes_off = watch.were_all_nodes_off
    run.is_quorate = bool(cluster.quorate_nodes)
    if run.down:
        run.down_causes = explain_down(cluster, run.down)
        causes = [
            cause
            for service_causes in run.down_causes.values()
            for cause in service_causes
            if cause.kind in ("fencing", "node-unclean")
        ]
        run.pending_fence_targets = tuple(sorted({cause.node for cause in causes if cause.node}))


def explain_down(cluster: ProvedCluster, names: tuple[str, ...]) -> dict[str, tuple[causes.ExplainedCause, ...]]:
    """Return the scheduler's reasons why services do not run, for one service of each group or clone."""
    members = [node for node in cluster.active_nodes() if node.manager is not None and node.manager.situation.synced]
    members.sort(
        key=lambda node: (node.name in cluster.watch.unreachable, node.name not in cluster.quorate_nodes, node.name)
    )
    if not members or members[0].manager is None:
        return {}
    schedule_result = schedule(members[0].manager.state.cib.root, members[0].wall, record_causes=True)
    assert schedule_result.working_set is not None
    reasons: dict[str, tuple[causes.ExplainedCause, ...]] = {}
    explained_top_ids: set[str] = set()
    for name in names:
        top = cluster.services[name].top
        rsc = causes.find(schedule_result.working_set, name)
        if top in explained_top_ids or rsc is None or len(reasons) >= EXPLAINED_SERVICES_MAX:
            continue
        explained_top_ids.add(top)
        explanations = [causes.explain(schedule_result, part) for part in primitives(rsc)]
        service_causes = [
            cause
            for explanation in explanations
            for cause in (
                *explanation.blocked,
                *explanation.not_running,
                *explanation.not_promoted,
                *explanation.prerequisites,
                *explanation.failures,
            )
        ]
        service_causes += [
            cause
            for explanation in explanations
            for node_view in explanation.nodes
            if node_view.verdict != "chosen"
            for cause in node_view.causes
        ]
        reasons[name] = tuple(
            dict.fromkeys((*service_causes, *_anti_colocations(cluster, members[0].manager.state.cib, name)))
        )
    return reasons


def _anti_colocations(cluster: ProvedCluster, cib: Cib, name: str) -> Iterator[causes.ExplainedCause]:
    """Yield the constraints that forbid this promoted instance on the same node as another service that is serving now."""
    top = cluster.services[name].top
    constraints = cib.section("constraints") if cluster.services[name].serving_mode is ServingMode.PROMOTED else None
    for colocation in constraints.iterchildren("rsc_colocation") if constraints is not None else ():
        resources = {colocation.get("rsc"), colocation.get("with-rsc")}
        if top not in resources or (colocation.get("score") or "").upper() != "-INFINITY":
            continue
        other = next(iter(resources - {top}), None)
        if any(service.top == other and cluster.watch.serves(service.id) for service in cluster.services.values()):
            yield causes.ExplainedCause(
                kind="colocation", subject=colocation.get("id"), resource=other, score=-INFINITY
            )


# An optimization. After many faults, the cluster becomes idle and then only waits for its fenced nodes to boot. The
# same idle state always leads to the same result, so the return of the nodes is simulated once for each state, and not
# after each fault. A state is identified by a hash of everything that determines that result. If anything is unusual
# apart from the absent nodes, the state gets no hash, and the run is simulated to its end.


Placement = dict[str, tuple[str, ...]]
# For each idle state after which the nodes' return caused no outage: where each service runs afterwards.
KnownIdleStates = Mapping[str, Placement]
"""The placement of the services, by the name of the idle state."""

_SUCCESS_CODES = ("0", "7", "8")  # exit codes that are not failures
_FAILURE_TIME_PREFIX = "last-failure-"


class IdleState(msgspec.Struct, frozen=True, kw_only=True):
    """The state of an idle cluster that is waiting for fenced nodes to come back."""

    name: str  # "" if the result must not be reused
    digest: int  # the digest of the run so far
    outage_counts: dict[str, int]  # the number of outages of each service
    outage_ns: dict[str, int]  # the total outage of each service, in nanoseconds

    @classmethod
    def of(cls, cluster: ProvedCluster) -> IdleState:
        watch = cluster.watch
        return cls(
            name=_state_name(cluster),
            digest=cluster.world.digest,
            outage_counts=dict(watch.outage_counts),
            outage_ns={name: watch.outage_ns(name) for name in cluster.services},
        )

    def has_no_new_outage(self, cluster: ProvedCluster) -> bool:
        """Return whether no service has had an outage since this state."""
        watch = cluster.watch
        return self.outage_counts == watch.outage_counts and all(
            watch.outage_ns(name) == ns for name, ns in self.outage_ns.items()
        )


def is_waiting_for_boot(cluster: ProvedCluster) -> bool:
    """Return whether some nodes are off and will boot, and all others can act."""
    off_nodes = [node for node in cluster.all_nodes.values() if not node.machine.is_on]
    return (
        bool(off_nodes)
        and not any(node.is_unplugged for node in off_nodes)
        and len(cluster.active_nodes()) + len(off_nodes) == len(cluster.all_nodes)
    )


def _state_name(cluster: ProvedCluster) -> str:
    """Return a hash of the cluster's state, or "" if something else has failed or may still fail."""
    has_other_faults = (
        cluster.remotes
        or cluster.network.has_cuts()
        or cluster.unreachable_networks
        or cluster.silent_hosts
        or cluster.broken_devices
        or cluster.broken_arbiters
    )
    nodes = cluster.nodes.values()
    manager = next(
        (node.manager for node in cluster.active_nodes() if node.manager is not None and node.manager.situation.synced),
        None,
    )
    # `ahead_s`: the node's clock is ahead of the others
    if has_other_faults or manager is None or any(node.ahead_s or node.machine.disk.is_full for node in nodes):
        return ""
    cib = manager.state.cib
    instances = [
        (node.name, sorted((name, instance.is_promoted) for name, instance in node.machine.services.items()))
        for node in nodes
    ]
    cloned_services = {
        name for name, service in cluster.services.items() if service.serving_mode is not ServingMode.ONE
    }
    # Only faults of cloned services matter, because those services start again on a node that comes back.
    agent_faults = sorted(key for key in cluster.configured_agents.injected_faults if key[1] in cloned_services)
    disk_delays_ns = [node.machine.disk.delay_ns for node in nodes]
    description = repr(
        (
            cib.config_digest(),
            instances,
            agent_faults,
            disk_delays_ns,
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
