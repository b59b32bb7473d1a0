"""Rehearses an event, and compares the result with what the cluster would do without it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, assert_never

from quorate.core.scheduler import Cluster, unpack
from quorate.model.sentences import LocalizedText, say

from . import injection
from .events import CibChanges, Event, NodeFails, NodeIsConfirmedOff, NodesStandBy, NodesStop, ServiceMoves, StopFails
from .impacts import service_impacts
from .leaders import leader_keys
from .loops import find_plan_loops
from .rehearsal import Rehearsal
from .results import Fate, OutageTimer, Prediction, PrimaryImpact, ServiceImpact
from .state import LiveState

if TYPE_CHECKING:
    from quorate.core.scheduler.pipeline import Schedule


def predict(state: LiveState, event: Event, timer: OutageTimer | None = None) -> Prediction:
    """Return what the event would do to the services. Without a `timer`, no outage has a duration.

    If the event names a node or resource that does not exist, the prediction has only `unknowns`.
    """
    prediction, transitions = predict_with_transitions(state, event)
    return timer(state, event, prediction) if timer is not None and transitions else prediction


def predict_with_transitions(
    state: LiveState, event: Event, *, separates_pending: bool = True
) -> tuple[Prediction, tuple[Schedule, ...]]:
    """Return the untimed prediction, and the scheduler's transitions that lead to it, for callers that list actions.

    Without `separates_pending`, what would happen anyway is among the `services`. That saves a second rehearsal.
    """
    cluster = unpack(state.cib.root, state.now)
    planned_event = event.during if isinstance(event, StopFails) else event
    if unknown_names := tuple(_unknown_names(cluster, planned_event)):
        return Prediction(unknowns=unknown_names), ()
    keys = leader_keys(state)
    cib = planned_event.cib if isinstance(planned_event, CibChanges) else state.cib
    rehearsal = Rehearsal(state, cluster, cib.copy(), keys)
    if (
        isinstance(event, NodeFails)
        and event.requester
        and not rehearsal.can_fence(cluster.node_by_name[event.node].name)
    ):
        return Prediction(unknowns=(say("prediction.request-fails", node=event.node),)), ()
    _inject(rehearsal, event)
    rehearsal.run()
    impacts = service_impacts(rehearsal)
    pending_impacts: tuple[ServiceImpact, ...] = ()
    if impacts and separates_pending:
        baseline = Rehearsal(state, cluster, state.cib.copy(), keys)
        baseline.run()
        pending_impacts = service_impacts(baseline)
    pending_outcomes = {_outcome(impact) for impact in pending_impacts}
    primaries = tuple(_primary_impacts(rehearsal))
    gone_nodes = rehearsal.lost_nodes | rehearsal.down_nodes
    has_members = any(
        node.online and not node.is_remote_or_guest and node.name not in gone_nodes for node in cluster.nodes
    )
    prediction = Prediction(
        services=tuple(impact for impact in impacts if _outcome(impact) not in pending_outcomes),
        pending=tuple(impact for impact in impacts if _outcome(impact) in pending_outcomes),
        primaries=primaries,
        fenced_nodes=tuple(rehearsal.fenced_nodes),
        failed_starts=tuple(rehearsal.failed_starts),
        loops=find_plan_loops(rehearsal.transitions[-1]),
        loses_quorum=cluster.has_quorum and not rehearsal.has_quorum and has_members,
        needed_arbiters=rehearsal.needed_arbiters,
        unknowns=tuple(dict.fromkeys(_assumptions(rehearsal, primaries))),
    )
    return prediction, tuple(rehearsal.transitions)


def _outcome(impact: ServiceImpact) -> tuple[object, ...]:
    # Which instances of a clone are left matters only if that is all that happens to it.
    return impact.primitive, impact.fate, impact.target_nodes, impact.fate is Fate.SHRINKS and impact.running_nodes


def _unknown_names(cluster: Cluster, event: Event) -> Iterator[LocalizedText]:
    nodes: tuple[str, ...] = ()
    if isinstance(event, NodesStop | NodesStandBy):
        nodes = event.nodes
    elif isinstance(event, NodeFails | NodeIsConfirmedOff | ServiceMoves):
        nodes = (event.node,)
    yield from (say("prediction.no-node", node=node) for node in nodes if node not in cluster.node_by_name)
    if isinstance(event, ServiceMoves) and not {event.resource, f"{event.resource}:0"} & cluster.resource_by_id.keys():
        yield say("prediction.no-resource", resource=event.resource)


def _inject(rehearsal: Rehearsal, event: Event) -> None:
    cib, cluster = rehearsal.cib, rehearsal.initial_cluster
    match event:
        case NodesStop():
            for node in (cluster.node_by_name[name] for name in event.nodes):
                if node.online:
                    injection.override_attribute(cib, node, "shutdown", str(int(cluster.now)))
                    rehearsal.leaving_nodes.add(node.name)
        case NodesStandBy():
            for name in event.nodes:
                injection.override_attribute(cib, cluster.node_by_name[name], "standby", "on")
        case NodeFails():
            node = cluster.node_by_name[event.node]
            if node.online:
                rehearsal.lost_nodes.add(node.name)
                injection.mark_lost(cib, cluster, node)
                if event.requester and not node.is_remote_or_guest:
                    rehearsal.fenced_nodes.append(node.name)
                    rehearsal.mark_off(node.name)
                elif not cluster.fencing_enabled and not node.is_remote_or_guest:
                    rehearsal.mark_off(node.name)
        case NodeIsConfirmedOff():
            rehearsal.mark_off(cluster.node_by_name[event.node].name)
        case ServiceMoves():
            resource = cluster.resource_by_id.get(event.resource) or cluster.resource_by_id[f"{event.resource}:0"]
            injection.add_move(cib, resource, cluster.node_by_name[event.node], lifts_ban=event.lifts_ban)
        case StopFails():
            rehearsal.failing_primitive = event.primitive
            _inject(rehearsal, event.during)
        case CibChanges():
            pass  # the rehearsal starts from the changed CIB
        case _:
            assert_never(event)
    cib.invalidate_caches()


def _primary_impacts(rehearsal: Rehearsal) -> Iterator[PrimaryImpact]:
    """Yield an impact for each leader key whose node is gone, or is newly in standby."""
    for key, holder in rehearsal.holders.items():
        before, after = (
            cluster.node_by_name.get(key.node) for cluster in (rehearsal.initial_cluster, rehearsal.final_cluster)
        )
        is_emptied = before is not None and after is not None and after.standby and not before.standby
        if holder != key.node or is_emptied:
            yield PrimaryImpact(attribute=key.attribute, node=key.node, successor=holder)


def _assumptions(rehearsal: Rehearsal, primaries: tuple[PrimaryImpact, ...]) -> Iterator[LocalizedText]:
    for primary in primaries:
        if primary.successor not in ("", primary.node):
            yield say("prediction.successor-assumed", node=primary.successor)
    for key, holder in rehearsal.holders.items():
        if not holder and not key.is_successor_known:
            yield say("prediction.successor-unknown", node=key.node)
    for node in rehearsal.unfenceable_nodes:
        yield say("prediction.cannot-fence", node=node)
    cluster = rehearsal.final_cluster
    for node in sorted(rehearsal.leaving_nodes):
        if names := tuple(
            rsc.id for rsc in cluster.resource_by_id.values() if rsc.lock_node and rsc.lock_node.name == node
        ):
            if limit_ms := cluster.options.shutdown_lock_limit_ms:
                yield say("prediction.locked-until", names=names, node=node, seconds=limit_ms // 1000)
            else:
                yield say("prediction.locked", names=names, node=node)
    if rehearsal.failing_primitive and not rehearsal.has_stop_failed:
        yield say("prediction.not-stopped", resource=rehearsal.failing_primitive)
    if rehearsal.state.status is None and rehearsal.lost_nodes | rehearsal.down_nodes:
        yield say("prediction.votes-assumed")
    if not rehearsal.is_settled:
        yield say("prediction.unsettled", count=len(rehearsal.transitions))
