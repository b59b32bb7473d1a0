"""Lists for the log which nodes a failure excludes, and which wanted resources a plan leaves without a node.

It reads only the result of one run. `quorate explain` gives the full account, at the cost of further runs.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from quorate.model.graph import PlacementProblem
from quorate.model.values import INFINITY

from .cluster import Cause, Cluster, Fault, Node, Reason, Resource, ResourceVariant, Role
from .cluster.healing import can_heal
from .cluster.queries import hard_error_scope, lineage_of
from .constraints.inheritance import as_dependent
from .constraints.values import NODE_NAME_ATTRIBUTE
from .outcome import find_unclean_nodes, is_about_node, primitives, will_run
from .pipeline import Schedule
from .stop_causes import StopKind, rank_stop_causes
from .waits import find_awaited_service

_NODES_MAX = 6
_PROBLEMS_MAX = 200
_FAILURE_TEXTS: dict[object, str] = {
    Fault.NODE_ERROR: "the agent reported an error that a retry cannot fix",
    Fault.CONFIGURATION_ERROR: "the agent reported an invalid configuration",
    Fault.UNUSABLE: "the probe found it not installed or misconfigured",
    Fault.FAILED_STOP: "its stop failed",
}
_CLUSTER_TEXTS = {
    StopKind.NO_QUORUM: "this partition has no quorum",
    StopKind.NO_FENCE_DEVICE: "fencing is enabled, but no fence device is configured",
    StopKind.UNPROTECTED: "without fencing or an arbiter, it could run on two nodes at once",
}


def find_placement_problems(result: Schedule) -> list[PlacementProblem]:
    """Return the problems of a finished scheduler run, at most `_PROBLEMS_MAX`."""
    cluster = result.cluster
    problems = {}
    for rsc, reason in _list_failure_bans(result):
        node = cluster.nodes[reason.node]
        why = f"{_format_ban(reason)}. {_format_remedy(cluster, rsc, node)}"
        problems[rsc.history_id, node.index] = PlacementProblem(resource=rsc.history_id, node=node.name, why=why)
    members = (node for node in cluster.nodes if node.online and not node.is_remote_or_guest)
    if not cluster.stop_all and not all(node.shutdown for node in members):
        missing = _find_missing_prerequisites(result)
        for top in cluster.resources:
            if len(problems) < _PROBLEMS_MAX and (member := _find_unplaced(result, top, missing)) is not None:
                why = _explain_unplaced(result, member, missing.get(member))
                problems[member.history_id, -1] = PlacementProblem(resource=member.history_id, why=why)
    return list(problems.values())[:_PROBLEMS_MAX]


def _list_failure_bans(result: Schedule) -> Iterator[tuple[Resource, Reason]]:
    """Yield the bans by a fail count, a hard error or a failed stop. That of an anonymous clone comes only once."""
    suspects = (rsc for rsc in result.cluster.all_resources if rsc.fail_counts or rsc.contained_resources)
    for rsc in dict.fromkeys([*map(hard_error_scope, suspects), *(ban.rsc for ban in result.cluster.bans)]):
        # The failed stop of any other resource leads to a fencing or a block, and these are logged.
        kinds = (Fault.NODE_ERROR, Fault.FAILED_STOP) if rsc.skips_fencing else (Fault.NODE_ERROR,)
        for reason in result.placement.reasons_of(rsc):
            if reason.cause is Cause.FAIL_COUNT or (reason.cause is Cause.FAILURE and reason.subject in kinds):
                yield rsc, reason


def _format_remedy(cluster: Cluster, rsc: Resource, node: Node) -> str:
    command = f"`crm resource cleanup {rsc.top_with_bundle.id}`"
    if not node.is_remote_or_guest and all(can_heal(cluster, member) for member in primitives(rsc)):
        return f"Fix the cause. The ban expires by itself, or with {command}"
    return f"Fix the cause, then run {command}"


def _find_unplaced(result: Schedule, top: Resource, missing: Mapping[Resource, Resource]) -> Resource | None:
    """Return the primitive that keeps a service down: one that has failed, or else the first without an instance."""
    members = list(primitives(top))
    # A start that waits for a probe or a connection is planned by a later run.
    placed_ids = {
        rsc.definition.id
        for rsc in members
        if will_run(result, rsc) or _is_start_deferred(result, rsc, missing.get(rsc))
    }
    unplaced: list[Resource] = []
    for rsc in members:
        if rsc.definition.id in placed_ids:
            continue
        if _is_left_stopped(result, rsc):
            break  # The rest of its group is stopped on purpose too.
        unplaced.append(rsc)
    if top.kind is ResourceVariant.BUNDLE and placed_ids:
        return None
    return max(unplaced, key=lambda rsc: bool(rsc.failures), default=None)


def _is_start_deferred(result: Schedule, rsc: Resource, prerequisite: Resource | None) -> bool:
    node = result.placement.node_of(rsc)
    if find_awaited_service(result, rsc) is not None:
        return True
    if node is None or rank_stop_causes(result, rsc, _CLUSTER_TEXTS):
        return False
    if node.is_bundle_node and node.remote_resource is not None and not node.online:
        return will_run(result, node.remote_resource)
    return not node.online or prerequisite is None


def _is_left_stopped(result: Schedule, rsc: Resource) -> bool:
    cluster = result.cluster
    if rsc.removed or rsc.maintenance or cluster.maintenance_mode:
        return True
    if not rsc.managed and not rsc.blocked and (cluster.have_fencing_device or not cluster.fencing_enabled):
        return True
    return bool(rank_stop_causes(result, rsc, (StopKind.DISABLED, StopKind.TICKET)))


def _explain_unplaced(result: Schedule, rsc: Resource, prerequisite: Resource | None) -> str:
    causes = rank_stop_causes(result, rsc, (StopKind.FAILURE_POLICY, *_CLUSTER_TEXTS, StopKind.SHUTDOWN_LOCK))
    if causes and causes[0].kind in _CLUSTER_TEXTS:
        return _CLUSTER_TEXTS[causes[0].kind]
    if prerequisite is not None:
        return f"it must start after {prerequisite.history_id}, which does not run"
    reasons = [reason for owner in lineage_of(rsc) for reason in result.placement.reasons_of(owner)]
    if rsc.parent is not None and rsc.parent.kind is ResourceVariant.GROUP:
        bans = (Cause.LOCATION, Cause.FAIL_COUNT)
        reasons += [
            reason
            for member in rsc.parent.children
            for reason in result.placement.reasons_of(member)
            if reason.cause in bans
        ]
    if causes and causes[0].kind is StopKind.SHUTDOWN_LOCK:
        reasons.sort(key=lambda reason: reason.cause is not Cause.SHUTDOWN_LOCK)
    nodes_by_text: dict[str, list[str]] = {}
    for node in result.cluster.nodes[:_NODES_MAX]:
        nodes_by_text.setdefault(_explain_node(result, rsc, node, reasons), []).append(node.name)
    text = "; ".join(f"{', '.join(names)}: {text}" for text, names in nodes_by_text.items())
    return f"{text} (see `quorate explain {rsc.history_id}`)"


def _find_missing_prerequisites(result: Schedule) -> dict[Resource, Resource]:
    """Map each primitive that has a node to a resource that must start before it, and has none."""
    pairs = [(rsc.container, rsc) for rsc in result.cluster.all_resources if rsc.container is not None]
    pairs += [
        (order.first, order.then)
        for order in result.constraints.orders
        if order.is_mandatory and order.first_task == order.then_task == "start" and not order.firsts_min
    ]
    nodes_of = result.placement.nodes_of
    return {part: first for first, then in pairs if not nodes_of(first) for part in primitives(then) if nodes_of(part)}


def _explain_node(result: Schedule, rsc: Resource, node: Node, reasons: list[Reason]) -> str:
    for applies, state in (
        (node in find_unclean_nodes(result), "must be fenced"),
        (not node.online, "offline"),
        (node.shutdown, "shutting down"),
        (node.standby, "in standby"),
        (node.maintenance, "in maintenance"),
    ):
        if applies:
            return state
    for reason in reasons:
        if reason.node == node.index and reason.score <= -INFINITY and is_about_node(reason):
            if reason.cause not in (Cause.COLOCATION, Cause.CLONE_LIMIT, Cause.PROMOTION):
                return _format_ban(reason)
    if rsc.role_limit_reason == "on-fail=stop":
        return "it has failed, and has on-fail=stop"
    if rsc.role_limit_reason == "reconnect_interval":
        return "it has failed, and waits for its reconnect_interval"
    for colocation in as_dependent(result.constraints, rsc):
        is_there = node in result.placement.nodes_of(colocation.primary)
        is_plain = colocation.node_attribute == NODE_NAME_ATTRIBUTE and colocation.dependent_role is Role.UNKNOWN
        is_certain = is_plain and (colocation.primary_role is Role.UNKNOWN or not is_there)
        if colocation.mandatory and is_certain and is_there != (colocation.score > 0):
            return f"it must {'not ' * is_there}run with {colocation.primary.history_id}"
    return "excluded by its constraints" + (
        " or by utilization" if result.cluster.options.placement_strategy != "default" else ""
    )


def _format_ban(reason: Reason) -> str:
    match reason.cause:
        case Cause.FAIL_COUNT:
            return f"the fail count of {reason.subject} has reached its limit"
        case Cause.FAILURE:
            return _FAILURE_TEXTS.get(reason.subject, "an operation has failed")
        case Cause.LOCATION:
            return f"banned by {reason.subject}"
        case Cause.OPTION:
            return "not a cluster node"
        case Cause.ADDRESS:
            return "the address cannot be served"
        case Cause.UTILIZATION:
            return "excluded by utilization"
        case _:
            return f"excluded ({reason.cause.name.lower().replace('_', ' ')})"
