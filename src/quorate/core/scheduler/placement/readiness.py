"""Places a harmless resource, usually an address, by where its services are seen to run and not by where they will.

The rule only chooses among the nodes that the constraints allow. The current node counts as working until it reports
otherwise, so a quick restart in place or a new probe moves nothing.

Source: docs/decisions/0631-harmless-services-heal.md.
"""

from __future__ import annotations

import enum

from quorate.model.addresses.reports import ADDRESS_AGENT, address_trouble
from quorate.model.values import INFINITY

from ..cluster import CLONE, Cause, Cluster, Node, Resource, Role
from ..cluster.healing import is_free_of_data, is_running_on, marks_on
from ..cluster.queries import current_node, primitives_below
from ..constraints import Colocation, Constraints
from ..constraints.inheritance import as_dependent, as_primary
from ..constraints.values import NODE_NAME_ATTRIBUTE
from ..cycles import list_reachable
from .decisions import Decisions
from .discovery import list_locations
from .scores import Scores
from .values import Placement


class Readiness(enum.IntEnum):
    """How well a service works on a node. Less is better."""

    WORKS = 0
    UNSTABLE = 1  # It has failed there, and has not proved itself since.
    REPORTED_DOWN = 2
    NOT_STARTED = 3


def is_placed_by_readiness(cluster: Cluster, rsc: Resource) -> bool:
    return is_free_of_data(cluster, rsc) and rsc.enclosing_clone is None


def ban_unstarted_nodes(decisions: Decisions, rsc: Resource, scores: Scores) -> Scores:
    """Ban the primitive from each node but its current one on which a clone that it needs does not run yet.

    This precedes its dependents' preferences, which could otherwise drive it off the only node that works.
    """
    cluster, constraints = decisions.problem.cluster, decisions.problem.constraints
    if (
        not is_placed_by_readiness(cluster, rsc)
        or not rsc.managed
        or rsc.role_limit is Role.STOPPED
        or cluster.stop_all
    ):
        return scores
    nodes = [node for node in decisions.open_nodes(scores.by_node) if node is not current_node(rsc)]
    for clone in required_clones(constraints, rsc) if nodes else ():
        unstarted = [node for node in nodes if not is_running_on(cluster, clone, node)]
        if unstarted and not _starts_after(constraints, clone, rsc):
            scores = scores.ban(unstarted, Cause.SERVICE_DOWN, clone)
    return scores


def ban_unready_nodes(decisions: Decisions, rsc: Resource, scores: Scores) -> Scores:
    """Leave the primitive only the nodes on which its services work best."""
    nodes, holder = decisions.open_nodes(scores.by_node), current_node(rsc)
    if len(nodes) < 2:
        return scores
    followers = running_followers(decisions, rsc)
    services = required_clones(decisions.problem.constraints, *followers)
    # Only a start can show whether an uncloned service works again. For an address, the node reports its troubles.
    if holder in nodes:
        services += [follower for follower in followers if follower.is_harmless and follower.agent != ADDRESS_AGENT]
    verdicts = {
        node: max(
            (
                (_readiness(decisions, rsc, service, node), service)
                for service in services + _preferred_clones(decisions, rsc, node)
            ),
            key=lambda verdict: verdict[0],
            default=(Readiness.WORKS, rsc),
        )
        for node in nodes
    }
    best = min(readiness for readiness, _ in verdicts.values())
    is_move_futile = holder in verdicts and verdicts[holder][0] == best != Readiness.WORKS
    for node, (readiness, service) in verdicts.items():
        if readiness > best or (is_move_futile and node is not holder):
            cause = Cause.SERVICE_UNSTABLE if readiness is Readiness.UNSTABLE else Cause.SERVICE_DOWN
            scores = scores.ban([node], cause, service)
    return scores


def running_followers(decisions: Decisions, rsc: Resource) -> list[Resource]:
    """Return the resource and the running ones that must move with it."""

    def list_followers(leader: Resource) -> list[Resource]:
        dependents = [tie.dependent for tie in as_primary(decisions.problem.constraints, leader) if _is_binding(tie)]
        return [other for other in (*dependents, *leader.children) if other.running_on and other.top.clone is None]

    return list_reachable(list_followers, [rsc])


def required_clones(constraints: Constraints, *resources: Resource) -> list[Resource]:
    """Return the clones that must run on the node of these resources, directly or through others."""
    return [primary for primary in _with_primaries(constraints, *resources) if primary.kind is CLONE]


def find_awaited_service(constraints: Constraints, placement: Placement, rsc: Resource) -> Resource | None:
    """Return the clone that must start before a later transition gives the primitive a node, or None."""
    clones = (
        reason.subject
        for primary in (_with_primaries(constraints, rsc) if rsc.is_harmless else ())
        for member in primitives_below(primary)
        if placement.node_of(member) is None
        for reason in placement.reasons_of(member)
        if reason.cause is Cause.SERVICE_DOWN and isinstance(reason.subject, Resource)
    )
    return next(clones, None)


def list_awaited_clones(decisions: Decisions) -> list[Resource]:
    """Return the clones whose next start may lift a ban, or give a troubled address a better node."""
    cluster = decisions.problem.cluster
    clones: list[Resource] = []
    for rsc in cluster.all_resources:
        if not is_free_of_data(cluster, rsc):
            continue
        if rsc.managed and any(node.online and address_trouble(node.attributes, rsc.id) for node in cluster.nodes):
            clones += required_clones(decisions.problem.constraints, rsc)
        for cause, clone, index, _ in decisions.scores[rsc].list_reasons():
            if cause is Cause.SERVICE_DOWN and isinstance(clone, Resource):
                node = cluster.nodes[index]
                if node not in rsc.running_on and not is_running_on(cluster, clone, node):
                    clones.append(clone)
    return list(dict.fromkeys(clones))


def _readiness(decisions: Decisions, rsc: Resource, service: Resource, node: Node) -> Readiness:
    marks, is_holder = list(marks_on(service, node)), node in rsc.running_on
    if service.kind is CLONE:
        if not is_holder and not is_running_on(decisions.problem.cluster, service, node):
            return Readiness.NOT_STARTED
        if any(mark.is_down for mark in marks):
            return Readiness.REPORTED_DOWN
        if is_holder and all(mark.may_keep_address for mark in marks):
            return Readiness.WORKS
    elif is_holder:
        return Readiness.WORKS
    demands = (  # `crm resource move` makes such a constraint.
        location.scores.get(node, 0) >= INFINITY
        for member in primitives_below(rsc.top)
        for location in list_locations(decisions.problem.constraints, member)
    )
    return Readiness.UNSTABLE if marks and not any(demands) else Readiness.WORKS


def _is_binding(colocation: Colocation) -> bool:
    return colocation.score >= INFINITY and colocation.node_attribute == NODE_NAME_ATTRIBUTE


def _with_primaries(constraints: Constraints, *resources: Resource) -> list[Resource]:
    return list_reachable(
        lambda rsc: (tie.primary for tie in as_dependent(constraints, rsc) if _is_binding(tie)), resources
    )


def _preferred_clones(decisions: Decisions, rsc: Resource, node: Node) -> list[Resource]:
    """Return the clones that attract the resource to the node by a finite score."""
    return [
        colocation.primary
        for colocation in decisions.problem.followed[rsc]
        if 0 < colocation.score < INFINITY
        and colocation.primary.kind is CLONE
        and node not in rsc.running_on
        and node in map(decisions.node_of, primitives_below(colocation.primary))
    ]


def _starts_after(constraints: Constraints, clone: Resource, rsc: Resource) -> bool:
    """Return whether orderings make the clone's start wait for the resource, which then must not wait for the clone."""
    successors: dict[Resource, list[Resource]] = {}
    for order in constraints.orders:
        for first in order.firsts if "stop" not in (order.first_task, order.then_task) else ():
            successors.setdefault(first.top, []).append(order.then.top)
    for tie in constraints.colocations:  # Whatever must run with the resource cannot start without it either.
        if tie.score >= INFINITY:
            successors.setdefault(tie.primary.top, []).append(tie.dependent.top)
    return clone in list_reachable(successors, [rsc.top])
