"""Performs one run of `quorate prove`: injects a fault into a simulated cluster that has already formed, and watches
until the cluster has recovered or nothing more will change. The result is a `CaseRun`.

A service *serves* while it is available to clients.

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
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.values import INFINITY
from quorate.model.words.reports import format_report
from quorate.simulation.observers import Observer
from quorate.simulation.world import format_violation
from quorate.tools.explain import causes

from .cases import FaultCase
from .configured import ServingMode
from .proved_cluster import STEP_NS, SimulatedUserCluster
from .watch import TimelineSpan

# The timeline of a run, for the user: what the nodes reported, what the agents did, and which nodes lost power.


TIMELINE_ENTRIES_MAX = 200
_IGNORED_SEVERITIES = ("debug", "info")
_IGNORED_CODES = ("action-done", "transition-begun", "resource-found")  # The timeline has its own lines for actions.
_COMPLETION_TEXTS = {"start": "runs", "stop": "is stopped", "promote": "is promoted", "demote": "is demoted"}


class TimelineEntry(msgspec.Struct, frozen=True, kw_only=True):
    """One line of a timeline."""

    elapsed_ms: int = msgspec.field(name="ms")  # since the fault began
    source: str = msgspec.field(name="who")  # a node or a fence device
    text: str


class TimelineRecorder(Observer):
    """Collects the timeline of a run, from the start of the fault. A node's repeated reports are recorded only once."""

    def __init__(self, cluster: SimulatedUserCluster) -> None:
        self._cluster = cluster
        self.entries: list[TimelineEntry] = []
        self._recorded_entries: set[tuple[str, str]] = set()

    def _record(self, source: str, text: str, *, allow_repeat: bool = True) -> None:
        fault_started_at = self._cluster.outage_tracker.fault_started_at
        if (
            fault_started_at is None
            or len(self.entries) >= TIMELINE_ENTRIES_MAX
            or (not allow_repeat and (source, text) in self._recorded_entries)
        ):
            return
        self._recorded_entries.add((source, text))
        self.entries.append(
            TimelineEntry(
                elapsed_ms=(self._cluster.world.now - fault_started_at) // MILLISECOND, source=source, text=text
            )
        )

    def on_report(self, node: str, report: fx.Report) -> None:
        if report.severity not in _IGNORED_SEVERITIES and report.code not in _IGNORED_CODES:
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
    down_services: tuple[str, ...] = msgspec.field(default=(), name="down")  # services that do not serve at the end
    disabled_services: tuple[str, ...] = msgspec.field(default=(), name="off")  # services that are stopped on purpose
    # service -> the nodes that ran it at the same time, although only one may
    duplicate_owners: dict[str, tuple[str, ...]] = msgspec.field(default={}, name="owners")
    # DRBD service -> the node on which it was promoted with outdated data
    lost_writes: dict[str, str] = {}
    # node -> the node that fenced it; without the nodes that the fault itself took down
    fenced_by: dict[str, str] = msgspec.field(default={}, name="fenced")
    self_fenced_nodes: tuple[str, ...] = msgspec.field(default=(), name="struck")
    # node -> the fence device that cut its power although another node was the target
    wrongly_fenced: dict[str, str] = msgspec.field(default={}, name="astray")
    # service -> the node that refused to start it, because a lost node might still be running it
    refused_starts: dict[str, str] = msgspec.field(default={}, name="refused")
    unfenced_nodes: dict[str, str] = msgspec.field(
        default={}, name="unfenced"
    )  # lost nodes that could not be fenced, and why
    # lost node -> the time from the fault until the other nodes knew that it was off
    known_off_after_ms: dict[str, int] = msgspec.field(default={}, name="off_ms")
    possibly_running_nodes: tuple[str, ...] = ()  # fenced nodes that the fencing has not proved to be off
    were_all_nodes_off: bool = msgspec.field(default=False, name="was_dark")  # at some moment, no node had power
    is_quorate: bool = True  # some node has quorum at the end
    pending_fence_targets: tuple[str, ...] = msgspec.field(
        default=(), name="awaited"
    )  # lost nodes that must be fenced before the services in `down_services` can start
    down_causes: dict[str, tuple[causes.ExplainedCause, ...]] = msgspec.field(
        default={}, name="because"
    )  # why the services in `down_services` do not serve
    stranded_addresses: tuple[str, ...] = ()  # those of `down_services` that stay on a NIC without a carrier
    problem: str = ""  # why the case could not be simulated
    idle_state_hash: str = msgspec.field(
        default="", name="rest"
    )  # the hash of the run's `IdleState`, if the fenced nodes then came back without causing an outage
    digest: int = 0  # a hash of the simulator's run, which is equal for identical runs
    # empty unless it was asked for
    timeline: tuple[TimelineEntry, ...] = msgspec.field(default=(), name="story")
    # the periods in which services served and nodes were off; recorded together with the timeline
    spans: tuple[TimelineSpan, ...] = ()

    @property
    def mutual_fencers(self) -> tuple[str, ...]:
        """The nodes that have fenced each other, at once or in turn."""
        return tuple(sorted(name for name, fencer in self.fenced_by.items() if self.fenced_by.get(fencer) == name))

    @property
    def has_fence_loop(self) -> bool:
        """Whether more than two nodes were fenced, some of them by their own victims."""
        return len(self.fenced_by) > 2 and bool(self.mutual_fencers)


encode_run = msgspec.msgpack.Encoder().encode


def decode_run(data: bytes) -> CaseRun:
    return decode_msgpack(data, CaseRun)


def simulate_case(
    cluster: SimulatedUserCluster,
    fault: FaultCase,
    seed: int,
    record_timeline: bool = False,
    known_idle_states: KnownIdleStates | None = None,
) -> CaseRun:
    """Simulate one case with one seed. The cluster cannot be reused afterwards.

    The run is cut short if it reaches one of the known idle states, because the rest has been simulated before.
    """
    run, recorder, idle_state = CaseRun(seed=seed), TimelineRecorder(cluster), None
    if record_timeline:
        cluster.observers.append(recorder)
    serving_before = [name for name in cluster.services if cluster.outage_tracker.is_serving(name)]
    try:
        cluster.world.reseed(f"proof/{seed}")
        cluster.world.run_until(cluster.world.now + cluster.random_between(0, SECOND))
        fault.inject(cluster)
        idle_state = _run_to_end(cluster, fault, serving_before, known_idle_states or {})
        _record_outcome(cluster, fault, serving_before, run)
    except Exception as error:  # a bug in quorate, reported with its location
        run.problem = format_violation(error)
    run.digest = cluster.world.digest
    # A run that reached a known idle state was cut short. Make its result equal to that of a complete run.
    if idle_state is not None and not record_timeline:
        run.idle_state_hash, run.digest = idle_state.state_hash, idle_state.run_digest
        run.placement = (known_idle_states or {}).get(idle_state.state_hash, run.placement)
    if record_timeline:
        run.timeline, run.spans = tuple(recorder.entries), cluster.outage_tracker.spans()
    return run


def baseline_result(cluster: SimulatedUserCluster) -> CaseRun:
    """Return a result that lists the services that do not run although nothing has failed, and are not stopped on
    purpose.
    """
    down_services = tuple(name for name in cluster.services if not cluster.outage_tracker.is_serving(name))
    down_causes = explain_down_services(cluster, down_services) if down_services else {}
    disabled_top_ids = {
        cluster.services[name].top_level_id
        for name, causes in down_causes.items()
        if any(cause.kind in INTENTIONAL_CAUSES for cause in causes)
    }
    disabled_services = tuple(name for name in down_services if cluster.services[name].top_level_id in disabled_top_ids)
    down_services = tuple(name for name in down_services if name not in disabled_services)
    down_causes = {name: causes for name, causes in down_causes.items() if name in down_services}
    is_quorate = bool(cluster.quorate_nodes)
    outages = dict.fromkeys(down_services, 0)
    return CaseRun(
        seed=0,
        outage_ms=outages,
        down_services=down_services,
        disabled_services=disabled_services,
        down_causes=down_causes,
        is_quorate=is_quorate,
        digest=cluster.world.digest,
    )


def _run_to_end(
    cluster: SimulatedUserCluster, fault: FaultCase, serving_before: list[str], known_idle_states: KnownIdleStates
) -> IdleState | None:
    """Advance time until the cluster has recovered or nothing more will change.

    Return the idle state before the fenced nodes came back, if their return caused no outage.
    """
    world, watch = cluster.world, cluster.outage_tracker
    idle_state = None
    monitor_interval_ns = cluster.services[fault.service].monitor_interval_ms * MILLISECOND if fault.service else 0
    while watch.fault_started_at is None:
        world.run_until(world.now + STEP_NS)
    fault_started_at = watch.fault_started_at
    quiet_timeout_ns = (
        QUIET_NS
        + monitor_interval_ns
        + _failover_delay_ns(cluster)
        + cluster.longest_stop_ms * MILLISECOND
        + cluster.failure_expiry_ns
    )
    quiet_timeout_ns += cluster.total_start_ns + cluster.failover_ms * MILLISECOND
    quiet_timeout_ns += cluster.start_timeouts_ms.get(fault.service, 0) * MILLISECOND  # its restart may hang
    deadline = fault_started_at + OBSERVATION_NS + quiet_timeout_ns
    while world.now < min(deadline, watch.changed_at + quiet_timeout_ns):
        world.run_until(world.now + STEP_NS)
        if world.now < watch.changed_at + SETTLE_MIN_NS + cluster.failure_detection_ns:
            continue
        if _has_recovered(cluster, serving_before) and not cluster.busy_reason():
            return (
                idle_state
                if idle_state is not None and idle_state.state_hash and idle_state.has_no_new_outage(cluster)
                else None
            )
        if (
            idle_state is None
            and is_waiting_for_boot(cluster)
            and _are_all_serving(cluster, serving_before)
            and not cluster.busy_reason()
        ):
            idle_state = IdleState.from_cluster(cluster)
            if idle_state.state_hash in known_idle_states:
                return idle_state
    return None


def _failover_delay_ns(cluster: SimulatedUserCluster) -> int:
    """Return the longest time by which a `delay` arbiter postpones failover.

    An arbiter is a third party that helps to decide which partition continues. This kind only makes the cluster wait.
    """
    delays_ms = [
        arbiter.int_option("takeover_ms")
        for arbiter in cluster.settings.arbiters
        if arbiter.nature is Nature.POSTPONE and arbiter.kind == "delay"
    ]
    return max(delays_ms, default=0) * MILLISECOND


def _has_recovered(cluster: SimulatedUserCluster, serving_before: list[str]) -> bool:
    """Return whether all services serve, and no node is still to come back or to be fenced."""
    are_nodes_back = (
        all(node.machine.is_on or node.is_unplugged for node in cluster.all_nodes.values())
        and not cluster.unfenced_nodes
    )
    return are_nodes_back and _are_all_serving(cluster, serving_before)


def _are_all_serving(cluster: SimulatedUserCluster, serving_before: list[str]) -> bool:
    return all(cluster.outage_tracker.is_serving(name) for name in serving_before)


def _record_outcome(cluster: SimulatedUserCluster, fault: FaultCase, serving_before: list[str], run: CaseRun) -> None:
    watch = cluster.outage_tracker
    run.outage_ms = {name: watch.outage_ns(name) // MILLISECOND for name in serving_before if watch.outage_ns(name)}
    run.placement = {name: tuple(watch.serving_nodes(name)) for name in cluster.services}
    run.outage_counts = {name: watch.outage_counts.get(name, 1) for name in run.outage_ms}
    run.down_services = tuple(name for name in serving_before if not watch.is_serving(name))
    run.stranded_addresses = tuple(name for name in run.down_services if watch.is_on_dead_nic(name))
    run.duplicate_owners = dict(watch.duplicate_owners)
    run.lost_writes = {name: drbd.stale_primary for name, drbd in cluster.drbd.items() if drbd.stale_primary}
    run.fenced_by = {name: fencer for name, fencer in watch.fenced_by.items() if name not in fault.downed_nodes}
    run.self_fenced_nodes = tuple(sorted(watch.self_fenced_nodes))
    run.wrongly_fenced, run.refused_starts = dict(watch.wrongly_fenced), dict(watch.refused_starts)
    run.unfenced_nodes = cluster.unfenced_nodes
    run.known_off_after_ms = {name: ns // MILLISECOND for name, ns in watch.known_off_after_ns.items()}
    run.possibly_running_nodes = tuple(sorted(watch.possibly_running_nodes))
    run.were_all_nodes_off = watch.were_all_nodes_off
    run.is_quorate = bool(cluster.quorate_nodes)
    if run.down_services:
        run.down_causes = explain_down_services(cluster, run.down_services)
        causes = [
            cause
            for service_causes in run.down_causes.values()
            for cause in service_causes
            if cause.kind in ("fencing", "node-unclean")
        ]
        run.pending_fence_targets = tuple(sorted({cause.node for cause in causes if cause.node}))


def explain_down_services(
    cluster: SimulatedUserCluster, service_ids: tuple[str, ...]
) -> dict[str, tuple[causes.ExplainedCause, ...]]:
    """Return the scheduler's reasons why services do not run, for one service of each group or clone."""
    members = [node for node in cluster.active_nodes() if node.manager is not None and node.manager.situation.synced]
    members.sort(
        key=lambda node: (
            node.name in cluster.outage_tracker.unreachable_nodes,
            node.name not in cluster.quorate_nodes,
            node.name,
        )
    )
    if not members or members[0].manager is None:
        return {}
    schedule_result = schedule(members[0].manager.state.cib.root, members[0].wall_time)
    reasons: dict[str, tuple[causes.ExplainedCause, ...]] = {}
    explained_top_ids: set[str] = set()
    for name in service_ids:
        top_level_id = cluster.services[name].top_level_id
        rsc = causes.find_resource_or_clone(schedule_result.cluster, name)
        if top_level_id in explained_top_ids or rsc is None or len(reasons) >= EXPLAINED_SERVICES_MAX:
            continue
        explained_top_ids.add(top_level_id)
        explanations = [causes.explain_placement(schedule_result, primitive) for primitive in primitives(rsc)]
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


def _anti_colocations(cluster: SimulatedUserCluster, cib: Cib, service_id: str) -> Iterator[causes.ExplainedCause]:
    """Yield the anti-colocations that keep a promotable service away from another service that is serving now."""
    top_level_id = cluster.services[service_id].top_level_id
    constraints = (
        cib.section("constraints") if cluster.services[service_id].serving_mode is ServingMode.PROMOTED else None
    )
    for colocation in constraints.iterchildren("rsc_colocation") if constraints is not None else ():
        resources = {colocation.get("rsc"), colocation.get("with-rsc")}
        if top_level_id not in resources or (colocation.get("score") or "").upper() != "-INFINITY":
            continue
        other_resource = next(iter(resources - {top_level_id}), None)
        if any(
            service.top_level_id == other_resource and cluster.outage_tracker.is_serving(service.id)
            for service in cluster.services.values()
        ):
            yield causes.ExplainedCause(
                kind="colocation", subject=colocation.get("id"), resource=other_resource, score=-INFINITY
            )


# An optimization. After many faults, the cluster becomes idle and then only waits for its fenced nodes to boot. The
# same idle state always leads to the same result, so the return of the nodes is simulated once for each state, and not
# after each fault. A state is identified by a hash of everything that determines that result. If anything is unusual
# apart from the absent nodes, the state gets no hash, and the run is simulated to its end.


Placement = dict[str, tuple[str, ...]]
# For each idle state after which the nodes' return caused no outage: where each service runs afterwards.
KnownIdleStates = Mapping[str, Placement]
"""The placement of the services, by the hash of the idle state."""

_SUCCESS_CODES = ("0", "7", "8")  # exit codes that are not failures
_FAILURE_TIME_PREFIX = "last-failure-"


class IdleState(msgspec.Struct, frozen=True, kw_only=True):
    """The state of an idle cluster that is waiting for fenced nodes to come back."""

    state_hash: str  # "" if the result must not be reused
    run_digest: int  # the digest of the run so far
    outage_counts: dict[str, int]  # the number of outages of each service
    outage_ns: dict[str, int]  # the total outage of each service, in nanoseconds

    @classmethod
    def from_cluster(cls, cluster: SimulatedUserCluster) -> IdleState:
        watch = cluster.outage_tracker
        return cls(
            state_hash=_state_hash(cluster),
            run_digest=cluster.world.digest,
            outage_counts=dict(watch.outage_counts),
            outage_ns={name: watch.outage_ns(name) for name in cluster.services},
        )

    def has_no_new_outage(self, cluster: SimulatedUserCluster) -> bool:
        """Return whether no service has had an outage since this state."""
        watch = cluster.outage_tracker
        return self.outage_counts == watch.outage_counts and all(
            watch.outage_ns(name) == ns for name, ns in self.outage_ns.items()
        )


def is_waiting_for_boot(cluster: SimulatedUserCluster) -> bool:
    """Return whether some nodes are off and will boot, and all others can act."""
    off_nodes = [node for node in cluster.all_nodes.values() if not node.machine.is_on]
    return (
        bool(off_nodes)
        and not any(node.is_unplugged for node in off_nodes)
        and len(cluster.active_nodes()) + len(off_nodes) == len(cluster.all_nodes)
    )


def _state_hash(cluster: SimulatedUserCluster) -> str:
    """Return a hash of the cluster's state, or "" if something else has failed or may still fail."""
    has_other_faults = (
        cluster.remotes
        or cluster.network.has_cuts()
        or cluster.unreachable_networks
        or cluster.silent_hosts
        or cluster.broken_devices
        or cluster.broken_arbiters
        or any(drbd.cut_nodes for drbd in cluster.drbd.values())
    )
    nodes = cluster.nodes.values()
    manager = next(
        (node.manager for node in cluster.active_nodes() if node.manager is not None and node.manager.situation.synced),
        None,
    )
    if has_other_faults or manager is None or any(node.clock_ahead_s or node.machine.disk.is_full for node in nodes):
        return ""
    cib = manager.state.cib
    instances = [
        (node.name, sorted((name, instance.is_promoted) for name, instance in node.machine.services.items()))
        for node in nodes
    ]
    cloned_services = {
        name for name, service in cluster.services.items() if service.serving_mode is not ServingMode.SINGLE_INSTANCE
    }
    # Only faults of cloned services matter, because those services start again on a node that comes back.
    agent_faults = sorted(key for key in cluster.configured_agents.injected_faults if key[1] in cloned_services)
    disk_delays_ns = [node.machine.disk.delay_range_ns for node in nodes]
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
