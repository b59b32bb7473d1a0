"""The points of the health summary about crash loops. Such a service is down even in the seconds in which it runs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from quorate.core.scheduler.cluster import Resource, ResourceVariant
from quorate.model.cib.crash_loops import LOOP_CRASHES, CrashLoop, find_crash_loops, find_crashes, list_waivable_bans
from quorate.model.messages.protocol import WaitReason
from quorate.model.sentences import Sentence, say

from .advice import advise_cleanup, advise_move, with_advice
from .cluster_states import ClusterStates, failure_reason, failures_of, primitives_of, select_failure
from .findings import HealthStatement, make_point
from .next_loss import find_allowed_nodes
from .resource_state import is_disabled


def crash_points(states: ClusterStates) -> Iterator[HealthStatement]:
    """Yield a point for each service that the cluster keeps restarting."""
    all_loops = find_crash_loops(states.cib.root, states.cluster.now)
    for rsc, state in states.services if all_loops else ():
        parts = [part for part in primitives_of(rsc) if part.managed and not is_disabled(part)]
        loops = [loop for loop in all_loops if any(part.history_id == loop.resource for part in parts)]
        if not loops or state in ("blocked", "unknown"):
            continue
        loops += _find_sequels(states, loops)
        allowed_nodes = find_allowed_nodes(states.prospects, rsc)
        hosts = {node.name for part in parts for node in part.running_on}
        is_single = rsc.kind in (ResourceVariant.PRIMITIVE, ResourceVariant.GROUP)
        current_nodes = (hosts or allowed_nodes) if is_single else hosts | allowed_nodes
        current_nodes = current_nodes or _find_retry_nodes(states, loops)
        if current_loops := [loop for loop in loops if loop.node in current_nodes]:
            loop = max(current_loops, key=lambda loop: loop.last_at)
            is_down = is_single or current_nodes == {loop.node for loop in current_loops}
            point = _crash_point(states, rsc, loop, loops, allowed_nodes, is_down=is_down)
            outage = states.outages.get(rsc.id)
            yield point if outage is None else replace(point, since=min(outage.since, point.since or outage.since))


def _find_retry_nodes(states: ClusterStates, loops: Sequence[CrashLoop]) -> set[str]:
    """Return the nodes whose bans the scheduler waives if no other node remains."""
    names = {loop.resource for loop in loops}
    nodes = (node for node in states.cluster.nodes if node.online and not node.standby)
    return {node.name for node in nodes if names.intersection(list_waivable_bans(node.attributes))}


def _find_sequels(states: ClusterStates, loops: Sequence[CrashLoop]) -> list[CrashLoop]:
    """Return the first crashes on the node to which a looping resource has moved. They continue the loop."""
    names = dict.fromkeys(loop.resource for loop in loops)
    all_series = (find_crashes(states.cib, node.name, name) for node in states.cluster.nodes for name in names)
    return [series for series in all_series if series and series not in loops and states.cluster.now <= series.ends_at]


def is_pause_of_loop(wait: WaitReason, points: Sequence[HealthStatement]) -> bool:
    """Return whether a wait is the back-off of a crash loop for which one of the points has the advice."""
    causes = (point.cause for point in points if point.is_crash_loop)
    names = [cause.fields["name"] for cause in causes if isinstance(cause, Sentence)]
    message = wait.localized_text
    return wait.code == "slowed-down" and message is not None and message.fields.get("resource") in names


def _crash_point(
    states: ClusterStates,
    rsc: Resource,
    latest: CrashLoop,
    loops: Sequence[CrashLoop],
    allowed_nodes: set[str],
    *,
    is_down: bool,
) -> HealthStatement:
    """Return the point for one service. A clone whose other instances may well serve gets only a warning."""
    names = (rsc.id,)
    point = replace(
        make_point("error", "down", names=names) if is_down else make_point("warning", "partly", names=names),
        services=names,
        since=min(loop.first_at for loop in loops),
        cause=_format_loop(rsc, latest, loops),
        commands=(f"quorate explain {rsc.id} --incident",),
    )
    failed_nodes = {loop.node for loop in loops}
    failed_nodes.update(failure.node.name for failure in failures_of(rsc) if failure.task == "start")
    has_followers = any(colocation.score > 0 for colocation in states.prospects.constraints.by_primary.get(rsc, ()))
    can_move = (is_down or rsc.promotable or has_followers) and bool(allowed_nodes - failed_nodes)
    return with_advice(point, advise_move(rsc.id, latest.node) if can_move else advise_cleanup(names))


def _format_loop(rsc: Resource, loop: CrashLoop, loops: Sequence[CrashLoop]) -> Sentence:
    """Describe the crashes on one node. If they are too few to be a loop, also name the loop that they continue."""
    failures = [op for op in failures_of(rsc) if (op.history_id, op.node.name) == (loop.resource, loop.node)]
    detail = say("outage.detail", text=failure_reason(select_failure(failures))) if failures else ""
    longest = max((other for other in loops if other.resource == loop.resource), key=lambda other: other.crash_count)
    is_sequel = loop.crash_count < LOOP_CRASHES
    earlier = say("outage.earlier-crashes", count=longest.crash_count, node=longest.node) if is_sequel else ""
    return say(
        "outage.crash-loop", name=loop.resource, node=loop.node, count=loop.crash_count, earlier=earlier, detail=detail
    )
