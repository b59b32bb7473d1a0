"""Ticket constraints: what a resource loses with its ticket."""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.model.sentences import say
from quorate.model.values import INFINITY

from ..facts.activity import adjust
from ..facts.fencing import fence_node
from ..facts.options import parse_role, resolve
from ..working_set import Resource, Role, Ticket, TicketConstraint, WorkingSet
from .references import expand_reference, find_resource, set_resources

if TYPE_CHECKING:
    from lxml import etree

_POLICIES = ("stop", "demote", "fence", "freeze")


def unpack_ticket(ws: WorkingSet, element: etree._Element) -> None:
    name = element.get("ticket")
    place = element.get("id") or ""
    if name is None:
        ws.warn("ticket", say("warnings.no-ticket", name=place), place, "error")
        return
    ticket = ws.ticket(name)
    policy = element.get("loss-policy")
    sets = [resolve(ws, child) for child in element if child.tag == "resource_set"]
    members = [found for found in sets if found is not None]
    if members:
        for member in members:
            for rsc in set_resources(ws, member, element) or []:
                _add(ws, place, ticket, rsc, parse_role(member.get("role")), policy)
        return
    reference = element.get("rsc") or ""
    for one in expand_reference(ws, reference) or [reference]:
        found_rsc = find_resource(ws, one)
        if found_rsc is None:
            ws.warn("constraint-resource", say("warnings.constraint-resource", kind="ticket", name=place, resource=one), place)
            continue
        _add(ws, place, ticket, found_rsc, parse_role(element.get("rsc-role")), policy)


def _add(ws: WorkingSet, place: str, ticket: Ticket, rsc: Resource, role: Role, policy: str | None) -> None:
    if role is Role.STARTED:
        role = Role.UNKNOWN
    if policy is not None and policy.lower() not in _POLICIES:
        ws.warn("loss-policy", say("warnings.loss-policy", name=place, policy=policy, policies=_POLICIES), place, "error")
        policy = None
    policy = policy.lower() if policy is not None else "demote" if role is Role.PROMOTED else "stop"
    if policy == "fence" and not ws.fencing_enabled:
        ws.warn("loss-policy", say("warnings.loss-policy-fence", name=place), place)
        policy = "stop"
    constraint = TicketConstraint(place, ticket, rsc, role, policy)
    ws.ticket_constraints.append(constraint)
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
        # nothing is lost: without its ticket it does not start; what needs it for the promotion only may run unpromoted
        if constraint.role is not Role.PROMOTED or policy == "stop":
            _ban_all(ws, rsc, "__ticket_standby__" if ticket.granted else "__no_ticket__")
    elif policy == "stop":
        _ban_all(ws, rsc, "__loss_of_ticket__")
    elif policy == "demote":
        if constraint.role is not Role.PROMOTED:
            _ban_all(ws, rsc, "__loss_of_ticket__")
    elif constraint.role not in (Role.UNKNOWN, rsc.role):
        return
    elif policy == "fence":
        _ban_all(ws, rsc, "__loss_of_ticket__")
        for node in rsc.running_on:
            fence_node(ws, node, say("reasons.ticket-lost"))
    elif policy == "freeze":
        rsc.managed = False
        rsc.blocked = True


def _ban_all(ws: WorkingSet, rsc: Resource, why: str) -> None:
    for node in ws.nodes:
        adjust(rsc, node, -INFINITY)
