"""Unpacks ticket constraints, and applies their loss policy to resources whose ticket is not granted or is in standby."""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.model.sentences import say
from quorate.model.values import INFINITY

from ..facts.activity import add_node_score
from ..facts.fencing import fence_node
from ..facts.resource_options import parse_role
from ..working_set import Resource, Role, Ticket, TicketConstraint, WorkingSet
from .references import expand_reference, find_resource_or_warn, resource_sets, resources_in_set

if TYPE_CHECKING:
    from lxml import etree

_POLICIES = ("stop", "demote", "fence", "freeze")


def unpack_ticket(ws: WorkingSet, element: etree._Element) -> None:
    name = element.get("ticket")
    constraint_id = element.get("id") or ""
    if name is None:
        ws.warn("ticket", say("warnings.no-ticket", name=constraint_id), constraint_id, "error")
        return
    ticket = ws.ticket(name)
    policy = element.get("loss-policy")
    sets = resource_sets(ws, element)
    if sets:
        for resource_set in sets:
            for rsc in resources_in_set(ws, resource_set, element) or []:
                _add_ticket_constraint(ws, constraint_id, ticket, rsc, parse_role(resource_set.get("role")), policy)
        return
    reference = element.get("rsc") or ""
    for resource_id in expand_reference(ws, reference) or [reference]:
        if (resource := find_resource_or_warn(ws, resource_id, "ticket", constraint_id)) is not None:
            _add_ticket_constraint(ws, constraint_id, ticket, resource, parse_role(element.get("rsc-role")), policy)


def _add_ticket_constraint(
    ws: WorkingSet, constraint_id: str, ticket: Ticket, rsc: Resource, role: Role, policy: str | None
) -> None:
    if role is Role.STARTED:
        role = Role.UNKNOWN
    if policy is not None and policy.lower() not in _POLICIES:
        ws.warn(
            "loss-policy",
            say("warnings.loss-policy", name=constraint_id, policy=policy, policies=_POLICIES),
            constraint_id,
            "error",
        )
        policy = None
    policy = policy.lower() if policy is not None else "demote" if role is Role.PROMOTED else "stop"
    if policy == "fence" and not ws.fencing_enabled:
        ws.warn("loss-policy", say("warnings.loss-policy-fence", name=constraint_id), constraint_id)
        policy = "stop"
    constraint = TicketConstraint(constraint_id, ticket, rsc, role, policy)
    rsc.tickets.append(constraint)
    apply_ticket(ws, rsc, constraint)


def apply_ticket(ws: WorkingSet, rsc: Resource, constraint: TicketConstraint) -> None:
    ticket = constraint.ticket
    if ticket.granted and not ticket.standby:
        return
    if rsc.children:
        for child in rsc.children:
            apply_ticket(ws, child, constraint)
        return
    policy = constraint.loss_policy
    if ticket.granted or not rsc.running_on:
        # The ticket is in standby, or the resource is not running, so the loss policy does not apply. The resource is
        # kept stopped, but may run unpromoted if it only needs the ticket for promotion.
        if constraint.role is not Role.PROMOTED or policy == "stop":
            _ban_from_all_nodes(ws, rsc)
    elif policy == "stop":
        _ban_from_all_nodes(ws, rsc)
    elif policy == "demote":
        if constraint.role is not Role.PROMOTED:
            _ban_from_all_nodes(ws, rsc)
    elif constraint.role not in (Role.UNKNOWN, rsc.role):
        return
    elif policy == "fence":
        _ban_from_all_nodes(ws, rsc)
        for node in rsc.running_on:
            fence_node(ws, node, say("reasons.ticket-lost"))
    elif policy == "freeze":
        rsc.mark_blocked()


def _ban_from_all_nodes(ws: WorkingSet, rsc: Resource) -> None:
    for node in ws.nodes:
        add_node_score(rsc, node, -INFINITY)
