"""Places a harmless resource, usually an address, by where its services are seen to run and not by where they will.

The rule only chooses among the nodes that the constraints allow. The current node counts as working until it reports
otherwise, so a quick restart in place or a new probe moves nothing.

Source: docs/decisions/0631-harmless-services-heal.md.
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterable

from quorate.model.addresses.reports import ADDRESS_AGENT
from quorate.model.values import INFINITY

from ..constraints.colocations import this_with_colocations, with_this_colocations
from ..facts.healing import is_free_of_data, is_running_on, marks_on
from ..working_set import Action, Colocation, Node, Resource, ResourceVariant, Role, WorkingSet
from ..working_set.parts import assigned_nodes, current_node
from ..working_set.reasons import Cause, Reason
from .colocations import is_node_available


class Readiness(enum.IntEnum):
    """How well a service works on a node. Less is better."""

    WORKS = 0
    UNSTABLE = 1  # It has failed there, and has not proved itself since.
    REPORTED_DOWN = 2
    NOT_STARTED = 3


def ban_unstarted_nodes(ws: WorkingSet, rsc: Resource) -> None:
    """Ban the primitive from each node but its current one on which a clone that it needs does not run yet.

    Call this before its dependents' scores are added. They could otherwise drive it off the only node that works.
    """
    if rsc.enclosing_clone is not None or not is_free_of_data(ws, rsc):
        return
    if not rsc.managed or rsc.next_role is Role.STOPPED or ws.stop_all:
        return
    nodes = [node for node in available_nodes(ws, rsc) if node is not current_node(rsc)]
    for clone in required_clones(rsc) if nodes else ():
        for node in nodes:
            if not is_running_on(ws, clone, node) and not _starts_after(ws, clone, rsc):
                _ban(ws, rsc, node, clone, Readiness.NOT_STARTED)


def ban_unready_nodes(ws: WorkingSet, rsc: Resource) -> None:
    """Leave the primitive only the nodes on which its services work best. Its colocations must have been applied."""
    if rsc.enclosing_clone is not None or not is_free_of_data(ws, rsc):
        return
    nodes, holder = available_nodes(ws, rsc), current_node(rsc)
    followers = running_followers(rsc)
    services = [clone for follower in followers for clone in required_clones(follower)]
    # Only a start can show whether an uncloned service works again. For an address, the node reports its troubles.
    services += [
        follower
        for follower in followers
        if holder in nodes and follower.is_harmless and follower.agent != ADDRESS_AGENT
    ]
    verdicts = {
        node: max(
            ((_readiness(ws, rsc, service, node), service) for service in services + _preferred_clones(rsc, node)),
            key=lambda verdict: verdict[0],
            default=(Readiness.WORKS, rsc),
        )
        for node in nodes
    }
    best = min((readiness for readiness, _ in verdicts.values()), default=Readiness.WORKS)
    is_move_futile = holder in verdicts and verdicts[holder][0] == best != Readiness.WORKS
    for node, (readiness, service) in verdicts.items():
        if readiness > best or (is_move_futile and node is not holder):
            _ban(ws, rsc, node, service, readiness)


def running_followers(rsc: Resource) -> list[Resource]:
    """Return the resource and the running ones that must move with it."""
    return _reachable(rsc, _running_dependents)


def required_clones(rsc: Resource) -> list[Resource]:
    """Return the clones that must run on the resource's node, directly or through other resources."""
    return [primary for primary in _reachable(rsc, _primaries) if primary.kind is ResourceVariant.CLONE]


def find_awaited_service(rsc: Resource) -> Resource | None:
    """Return the clone that must start before a later transition gives the primitive a node, or None."""
    clones = (
        reason.subject
        for primary in (_reachable(rsc, _primaries) if rsc.is_harmless else ())
        for member in primary.children or [primary]
        for reason in member.reasons
        if member.assigned_node is None and reason.cause is Cause.SERVICE_DOWN
    )
    return next(clones, None)


def awaited_clones(ws: WorkingSet) -> list[Resource]:
    """Return the clones whose next start may change a placement."""
    clones: list[Resource] = ws.stage_cache.setdefault("awaited_clones", [])
    return clones


def available_nodes(ws: WorkingSet, rsc: Resource) -> list[Node]:
    return [node for node in ws.nodes if is_node_available(node, rsc.allowed_node_scores.get(node.index, -1))]


def _readiness(ws: WorkingSet, rsc: Resource, service: Resource, node: Node) -> Readiness:
    marks, is_holder = list(marks_on(service, node)), node in rsc.running_on
    if service.kind is ResourceVariant.CLONE:
        if not is_holder and not is_running_on(ws, service, node):
            return Readiness.NOT_STARTED
        if any(mark.is_down for mark in marks):
            return Readiness.REPORTED_DOWN
        if is_holder and all(mark.may_keep_address for mark in marks):
            return Readiness.WORKS
    elif is_holder:
        return Readiness.WORKS
    is_demanded = any(  # `crm resource move` makes such a constraint.
        reason.cause is Cause.LOCATION and reason.node == node.index and reason.score >= INFINITY
        for member in rsc.top.children or [rsc]
        for reason in member.reasons
    )
    return Readiness.UNSTABLE if marks and not is_demanded else Readiness.WORKS


def _ban(ws: WorkingSet, rsc: Resource, node: Node, service: Resource, readiness: Readiness) -> None:
    rsc.allowed_node_scores[node.index] = -INFINITY
    cause = Cause.SERVICE_UNSTABLE if readiness is Readiness.UNSTABLE else Cause.SERVICE_DOWN
    rsc.reasons.append(Reason(cause, service, node.index, -INFINITY))
    if readiness is Readiness.NOT_STARTED:
        awaited_clones(ws).append(service)


def _is_binding(colocation: Colocation) -> bool:
    return colocation.score >= INFINITY and colocation.node_attribute == "#uname"


def _primaries(rsc: Resource) -> list[Resource]:
    return [colocation.primary for colocation in this_with_colocations(rsc) if _is_binding(colocation)]


def _running_dependents(rsc: Resource) -> list[Resource]:
    dependents = [colocation.dependent for colocation in with_this_colocations(rsc) if _is_binding(colocation)]
    return [other for other in dependents + rsc.children if other.running_on and other.top.clone is None]


def _preferred_clones(rsc: Resource, node: Node) -> list[Resource]:
    """Return the clones that attract the resource to the node by a finite score."""
    return [
        colocation.primary
        for colocation in this_with_colocations(rsc)
        if 0 < colocation.score < INFINITY
        and colocation.primary.kind is ResourceVariant.CLONE
        and node not in rsc.running_on
        and node in assigned_nodes(colocation.primary)
    ]


def _reachable(start: Resource, neighbours: Callable[[Resource], Iterable[Resource]]) -> list[Resource]:
    resources = [start]
    for rsc in resources:
        resources += [other for other in dict.fromkeys(neighbours(rsc)) if other not in resources]
    return resources


def _starts_after(ws: WorkingSet, clone: Resource, rsc: Resource) -> bool:
    """Return whether orderings make the clone's start wait for the resource, which then must not wait for the clone."""
    edges = [
        (
            ordering.first_rsc.top if ordering.first_rsc else ordering.first,
            ordering.then_rsc.top if ordering.then_rsc else ordering.then,
        )
        for ordering in ws.orderings
        if not any(key.endswith(("_stop_0", "_stopped_0")) for key in (ordering.first_key, ordering.then_key) if key)
    ]
    # Whatever must run with the resource cannot start without it either.
    edges += [(tie.primary.top, tie.dependent.top) for tie in ws.colocations if tie.score >= INFINITY]
    waiting: set[Resource | Action | None] = {rsc.top}
    while successors := {then for first, then in edges if first in waiting} - waiting:
        waiting |= successors
    return clone in waiting
