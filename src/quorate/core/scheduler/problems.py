"""Lists for the log which nodes a failure excludes, and which wanted resources a plan leaves without a node.

It reads only the reasons that every run records. `quorate explain` gives the full account, at the cost of further runs.
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.graph import PlacementProblem
from quorate.model.values import INFINITY

from .facts.healing import can_heal
from .outcome import primitives, will_run
from .placement.readiness import find_awaited_service
from .working_set import Colocation, Node, Resource, ResourceVariant, Role, WorkingSet
from .working_set.actions import find_actions, op_key
from .working_set.reasons import Cause, Reason

_NODES_MAX = 6
_PROBLEMS_MAX = 200
_FAILURE_TEXTS = {
    "hard-error": "the agent reported an error that a retry cannot fix",
    "fatal-error": "the agent reported an invalid configuration",
    "masked-probe-failure": "the probe found it not installed or misconfigured",
    "__stop_fail__": "its stop failed",
}


def find_placement_problems(ws: WorkingSet) -> list[PlacementProblem]:
    """Return the problems of a finished scheduler run, at most `_PROBLEMS_MAX`."""
    problems = {
        (rsc.history_id, reason.node): PlacementProblem(
            resource=rsc.history_id,
            node=ws.nodes[reason.node].name,
            why=f"{_format_ban(reason)}. {_format_remedy(ws, rsc, ws.nodes[reason.node])}",
        )
        for rsc in ws.all_resources
        for reason in rsc.reasons
        if reason.cause is Cause.FAIL_COUNT or (reason.cause is Cause.FAILURE and reason.subject == "hard-error")
    }
    if not ws.stop_all and not all(node.shutdown for node in ws.nodes if node.online):
        for top in ws.resources:
            if len(problems) < _PROBLEMS_MAX and (member := _find_unplaced(ws, top)) is not None:
                why = _explain_unplaced(ws, member)
                problems[member.history_id, -1] = PlacementProblem(resource=member.history_id, why=why)
    return list(problems.values())[:_PROBLEMS_MAX]


def _format_remedy(ws: WorkingSet, rsc: Resource, node: Node) -> str:
    command = f"`crm resource cleanup {rsc.top_with_bundle.id}`"
    if not node.is_remote_or_guest and all(can_heal(ws, member) for member in primitives(rsc)):
        return f"Fix the cause. The ban expires by itself, or with {command}"
    return f"Fix the cause, then run {command}"


def _find_unplaced(ws: WorkingSet, top: Resource) -> Resource | None:
    """Return the primitive that keeps a service down: one that has failed, or else the first without an instance."""
    members = list(primitives(top))
    # A start that waits for a probe or a connection is planned by a later run.
    placed_ids = {rsc.definition.id for rsc in members if will_run(rsc) or _is_start_deferred(ws, rsc)}
    unplaced: list[Resource] = []
    for rsc in members:
        if rsc.definition.id in placed_ids:
            continue
        if _is_left_stopped(ws, rsc):
            break  # The rest of its group is stopped on purpose too.
        unplaced.append(rsc)
    if top.kind is ResourceVariant.BUNDLE and placed_ids:
        return None
    return max(unplaced, key=lambda rsc: bool(rsc.failures), default=None)


def _is_start_deferred(ws: WorkingSet, rsc: Resource) -> bool:
    node = rsc.assigned_node
    if find_awaited_service(rsc) is not None:
        return True
    if node is None or _find_cluster_obstacle(ws, rsc):
        return False
    return not node.online or _find_missing_prerequisite(rsc) is None


def _is_left_stopped(ws: WorkingSet, rsc: Resource) -> bool:
    if rsc.removed or rsc.maintenance or ws.maintenance_mode:
        return True
    if not rsc.managed and not rsc.blocked and (ws.have_fencing_device or not ws.fencing_enabled):
        return True
    return any(
        owner.target_role is Role.STOPPED or any(not constraint.ticket.granted for constraint in owner.tickets)
        for owner in _list_lineage(rsc)
    )


def _explain_unplaced(ws: WorkingSet, rsc: Resource) -> str:
    if obstacle := _find_cluster_obstacle(ws, rsc):
        return obstacle
    if rsc.assigned_node is not None and (prerequisite := _find_missing_prerequisite(rsc)) is not None:
        return f"it must start after {prerequisite.history_id}, which does not run"
    reasons = [reason for owner in _list_lineage(rsc) for reason in owner.reasons]
    if rsc.parent is not None and rsc.parent.kind is ResourceVariant.GROUP:
        bans = (Cause.LOCATION, Cause.FAIL_COUNT)
        reasons += [reason for member in rsc.parent.children for reason in member.reasons if reason.cause in bans]
    nodes_by_text: dict[str, list[str]] = {}
    for node in ws.nodes[:_NODES_MAX]:
        nodes_by_text.setdefault(_explain_node(ws, node, reasons), []).append(node.name)
    text = "; ".join(f"{', '.join(names)}: {text}" for text, names in nodes_by_text.items())
    return f"{text} (see `quorate explain {rsc.history_id}`)"


def _find_cluster_obstacle(ws: WorkingSet, rsc: Resource) -> str:
    if not ws.has_quorum and ws.quorum_policy.value != "ignore" and not rsc.is_harmless:
        return "this partition has no quorum"
    if ws.fencing_enabled and not ws.have_fencing_device and not rsc.skips_fencing:
        return "fencing is enabled, but no fence device is configured"
    if rsc.index in ws.refused_resource_indexes:
        return "without fencing or an arbiter, it could run on two nodes at once"
    return ""


def _find_missing_prerequisite(rsc: Resource) -> Resource | None:
    """Return a resource that is ordered before this one and has no node."""
    for owner in _list_lineage(rsc):
        for start in find_actions(owner, op_key(owner.id, "start")):
            for relation in start.before:
                first = relation.action.rsc
                if first is not None and relation.flags and relation.action.task in ("start", "running"):
                    if all(member.assigned_node is None for member in primitives(first)):
                        return first
    return None


def _explain_node(ws: WorkingSet, node: Node, reasons: list[Reason]) -> str:
    for applies, state in (
        (node.unclean, "must be fenced"),
        (not node.online, "offline"),
        (node.shutdown, "shutting down"),
        (node.standby, "in standby"),
        (node.maintenance, "in maintenance"),
    ):
        if applies:
            return state
    for reason in reasons:
        if reason.node == node.index and reason.score <= -INFINITY:
            return _format_ban(reason)
    for reason in reasons:
        if isinstance(colocation := reason.subject, Colocation) and colocation.mandatory:
            is_there = any(member.assigned_node is node for member in primitives(colocation.primary))
            if is_there != (colocation.score > 0):
                return f"it must {'not ' * is_there}run with {colocation.primary.history_id}"
        elif reason.cause is Cause.TARGET_ROLE and reason.subject == "on-fail=stop":
            return "it has failed, and has on-fail=stop"
    return "excluded by its constraints" + (" or by utilization" if ws.placement_strategy != "default" else "")


def _format_ban(reason: Reason) -> str:
    match reason.cause:
        case Cause.FAIL_COUNT:
            return f"the fail count of {reason.subject} has reached its limit"
        case Cause.FAILURE:
            return _FAILURE_TEXTS.get(reason.subject, "an operation has failed")
        case Cause.LOCATION:
            return f"banned by {reason.subject}"
        case Cause.ADDRESS:
            return "the address cannot be served"
        case _:
            return f"excluded ({reason.cause.name.lower().replace('_', ' ')})"


def _list_lineage(rsc: Resource | None) -> Iterator[Resource]:
    while rsc is not None:
        yield rsc
        rsc = rsc.parent
