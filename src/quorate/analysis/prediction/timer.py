"""Fills in the durations of a prediction by causing its event in a simulated cluster.

The simulation never changes what a prediction says about who stops and where it goes. A duration is given only if the
simulated service has started where the real one is, was interrupted, and has ended where the prediction says.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

import msgspec
from msgspec.structs import replace

from quorate.analysis.proof.election import ELECTION_MS, LEASE_MS, with_leader_keys
from quorate.analysis.proof.inputs import NothingToProve, ProofInputs, inputs_for_node
from quorate.analysis.proof.proof import form_cluster
from quorate.analysis.proof.proved_cluster import BOOT_NS, FORM_TIMEOUT_NS, STEP_NS, SimulatedUserCluster
from quorate.analysis.proof.runs import OBSERVATION_NS, QUIET_NS
from quorate.analysis.proof.times import LONGEST, SHORTEST, MeasuredDurations, read_recorded_durations, with_extreme
from quorate.diagnosis.prediction import (
    CibChanges,
    Event,
    Fate,
    LiveState,
    NodeIsConfirmedOff,
    NodesStop,
    Prediction,
    PrimaryImpact,
    ServiceImpact,
    StopFails,
)
from quorate.model.cib import Cib
from quorate.model.ids import MILLISECOND
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import LocalizedText, say
from quorate.model.settings import Settings
from quorate.simulation.world import format_violation

from .injection import inject


def live_state(status: StatusReply, settings: Settings | None, now: int) -> LiveState:
    """Return the state of the running cluster from a status that includes the CIB. Raises CibError."""
    return LiveState(cib=Cib.parse(status.cib or b""), now=now, status=status, settings=settings)


def time_outages(state: LiveState, event: Event, prediction: Prediction, /) -> Prediction:
    """Return the prediction with durations, from those that this node has recorded. This is an `OutageTimer`."""
    return EventSimulation().time_outages(state, event, prediction)


class _NotTimedError(Exception):
    """No outage can be timed, for the reason in `message`."""

    def __init__(self, message: LocalizedText) -> None:
        self.message = message


class _Formed(msgspec.Struct, frozen=True):
    cluster: SimulatedUserCluster
    inputs: ProofInputs
    misplaced_services: tuple[str, ...]


class EventSimulation:
    """A simulated cluster that times one event after another. It is formed from the state of the first."""

    def __init__(self, recorded_durations: MeasuredDurations | None = None) -> None:
        """Without `recorded_durations`, they are read from the state directory that the live state's settings name."""
        self._recorded_durations = recorded_durations
        self._formed: _Formed | None = None

    def time_outages(self, state: LiveState, event: Event, prediction: Prediction, /) -> Prediction:
        """Return the prediction with each duration that can be timed. Its `unknowns` explain the others."""
        if not any(map(_has_end, prediction.services)) and not any(map(_is_replaced, prediction.primaries)):
            return prediction
        try:
            return self._simulate(state, event, prediction)
        except _NotTimedError as error:
            reason = error.message
        except NothingToProve as error:
            reason = say("timing.failed", why="; ".join(error.args))
        except Exception as error:  # A bug in the simulation must not block the command, and is reported.
            reason = say("timing.failed", why=format_violation(error))
        self._formed = None
        return replace(prediction, unknowns=(*prediction.unknowns, reason))

    def at_extremes(self) -> tuple[EventSimulation, ...]:
        """Return new simulations with the shortest and the longest durations, or none if the measurements agree."""
        durations = self._recorded_durations or {}
        shortest, longest = with_extreme(durations, SHORTEST), with_extreme(durations, LONGEST)
        return () if shortest == longest else (EventSimulation(shortest), EventSimulation(longest))

    def simulate_failbacks(self) -> tuple[ServiceImpact, ...]:
        """Let the fenced nodes come back, and return the services that this interrupts."""
        if self._formed is None:
            return ()
        cluster, tracker = self._formed.cluster, self._formed.cluster.outage_tracker
        origins = {name: _hosts_serving(cluster, name) for name in cluster.services}
        tracker.restart_measuring()
        _await_fenced_nodes(cluster)
        return tuple(
            ServiceImpact(
                primitive=name,
                resource=service.top_level_id,
                fate=Fate.RESTARTS if targets == origins[name] else Fate.MOVES,
                origin_nodes=origins[name],
                target_nodes=targets,
                running_nodes=targets,
                outage_ms=max(1, tracker.outage_ns(name) // MILLISECOND),
            )
            for name, service in cluster.services.items()
            if origins[name] and name in tracker.outage_counts and (targets := _hosts_serving(cluster, name))
        )

    def state_afterwards(self, state: LiveState) -> LiveState | None:
        """Return the state after the last event, once fenced nodes are back, or None if that was not simulated."""
        if self._formed is None:
            return None
        cluster = self._formed.cluster
        if not _await_fenced_nodes(cluster):
            return None
        return LiveState(cib=cluster.copy_cib(), now=state.now, settings=state.settings)

    def is_ruined(self, service_ids: Collection[str]) -> bool:
        """Return whether the last event has left one of these services down, or has promoted outdated DRBD data."""
        if self._formed is None:
            return False
        cluster, tracker = self._formed.cluster, self._formed.cluster.outage_tracker
        return any(drbd.stale_primary for drbd in cluster.drbd.values()) or any(
            name in tracker.outage_counts and not tracker.is_serving(name) for name in service_ids
        )

    def _form(self, state: LiveState) -> _Formed:
        if state.settings is None:
            raise _NotTimedError(say("timing.no-settings"))
        inputs = inputs_for_node(state.settings, with_leader_keys(state), "the configuration")
        durations = self._recorded_durations
        if durations is None:
            durations = self._recorded_durations = read_recorded_durations(
                state.settings.state_dir, state.settings.node
            )
        cluster, is_idle = form_cluster(inputs.settings, inputs.cib, durations, repeats_timeouts=False)
        if not is_idle:
            raise _NotTimedError(say("timing.not-idle"))
        return _Formed(cluster, inputs, cluster.misplaced_services())

    def _simulate(self, state: LiveState, event: Event, prediction: Prediction) -> Prediction:
        if isinstance(event, NodeIsConfirmedOff):
            raise _NotTimedError(say("timing.already-down", node=event.node))
        formed = self._formed = self._formed or self._form(state)
        cluster, affected_names = formed.cluster, {impact.primitive for impact in prediction.services}
        if misplaced_names := tuple(name for name in formed.misplaced_services if name in affected_names):
            raise _NotTimedError(say("timing.misplaced", names=misplaced_names))
        planned_event = event.during if isinstance(event, StopFails) else event
        if isinstance(planned_event, CibChanges):
            change = CibChanges(cib=inputs_for_node(cluster.settings, planned_event.cib, "the new configuration").cib)
            event = replace(event, during=change) if isinstance(event, StopFails) else change
        cluster.outage_tracker.restart_measuring()
        inject(cluster, event, formed.inputs.cib)
        _run_until_recovered(cluster, prediction)
        timed = replace(
            prediction,
            services=tuple(replace(impact, outage_ms=_outage_ms(cluster, impact)) for impact in prediction.services),
            primaries=tuple(
                replace(impact, outage_ms=_election_ms(cluster, impact)) for impact in prediction.primaries
            ),
        )
        return replace(timed, unknowns=(*timed.unknowns, *_assumptions(cluster, event, timed)))


def _await_fenced_nodes(cluster: SimulatedUserCluster) -> bool:
    """Advance time until the fenced nodes have booted, and return whether the cluster then becomes idle."""
    if any(not node.machine.is_on and not node.is_unplugged for node in cluster.all_nodes.values()):
        cluster.world.run_until(cluster.world.now + BOOT_NS + STEP_NS)
    return cluster.run_until_idle(FORM_TIMEOUT_NS + cluster.total_start_ns)


def _hosts_serving(cluster: SimulatedUserCluster, name: str) -> tuple[str, ...]:
    """Return the nodes on which a service serves. For one in a bundle, these are the hosts of its containers."""
    nodes = cluster.outage_tracker.serving_nodes(name)
    return tuple(map(cluster.guests.host_of, nodes) if name in cluster.guests.bundled_service_ids else nodes)


def _has_end(impact: ServiceImpact) -> bool:
    return impact.fate in (Fate.MOVES, Fate.RESTARTS)


def _is_replaced(primary: PrimaryImpact) -> bool:
    return primary.successor not in ("", primary.node)


def _run_until_recovered(cluster: SimulatedUserCluster, prediction: Prediction) -> None:
    """Advance time until each outage that should end has ended, or nothing more will change."""
    world, tracker = cluster.world, cluster.outage_tracker
    quiet_ns = QUIET_NS + cluster.total_start_ns + (cluster.failover_ms + cluster.longest_stop_ms) * MILLISECOND
    deadline = world.now + OBSERVATION_NS + quiet_ns
    services = [impact for impact in prediction.services if _has_end(impact) and impact.primitive in cluster.services]
    attributes = {election.attribute for election in cluster.elections}
    primaries = [impact for impact in prediction.primaries if _is_replaced(impact) and impact.attribute in attributes]
    while world.now < min(deadline, tracker.changed_at + quiet_ns):
        world.run_until(world.now + STEP_NS)
        if (
            all(_outage_ms(cluster, impact) is not None for impact in services)
            and all(_election_ms(cluster, impact) is not None for impact in primaries)
            and not cluster.busy_reason()
        ):
            return


def _outage_ms(cluster: SimulatedUserCluster, impact: ServiceImpact) -> int | None:
    tracker, name = cluster.outage_tracker, impact.primitive
    if not _has_end(impact) or name not in tracker.outage_counts or not tracker.is_serving(name):
        return None
    nodes = _hosts_serving(cluster, name)
    return max(1, tracker.outage_ns(name) // MILLISECOND) if set(nodes) == set(impact.target_nodes) else None


def _election_ms(cluster: SimulatedUserCluster, impact: PrimaryImpact) -> int | None:
    for election in cluster.elections:
        if _is_replaced(impact) and (election.attribute, election.holder) == (impact.attribute, impact.successor):
            return election.outage_ms
    return None


def _assumptions(cluster: SimulatedUserCluster, event: Event, prediction: Prediction) -> Iterator[LocalizedText]:
    services = [impact for impact in prediction.services if _has_end(impact)]
    if untimed_names := tuple(impact.primitive for impact in services if impact.outage_ms is None):
        yield say("timing.differs", names=untimed_names)
    timed_names = [impact.primitive for impact in services if impact.outage_ms is not None]
    yield from assumed_durations(cluster, timed_names)
    for name, operation in cluster.outage_tracker.executed_actions if timed_names else ():
        if extremes := cluster.action_durations.extremes_ms.get((name, operation)):
            yield say(
                "timing.varies", name=name, operation=operation, shortest_ms=min(extremes), longest_ms=max(extremes)
            )
    if any(primary.outage_ms is not None for primary in prediction.primaries):
        yield say("timing.election-assumed", ms=ELECTION_MS)
        if isinstance(event, NodesStop):
            yield say("timing.lease-assumed", ms=LEASE_MS)


def assumed_durations(cluster: SimulatedUserCluster, service_ids: list[str]) -> Iterator[LocalizedText]:
    """Yield which of the simulated actions of these services, and which fencings, were never measured."""
    tracker, durations = cluster.outage_tracker, cluster.action_durations
    names_by_operation: dict[str, list[str]] = {}
    for name, operation in tracker.executed_actions:
        is_agent = name in service_ids and not cluster.services[name].is_builtin_address
        if is_agent and not durations.is_measured(name, (operation,)):
            names_by_operation.setdefault(operation, []).append(name)
    for operation, names in names_by_operation.items():
        yield say("timing.assumed", operation=operation, names=tuple(names))
    if devices := tuple(name for name in tracker.used_devices if durations.fencing_ms(name) is None):
        yield say("timing.fencing-assumed", names=devices)
