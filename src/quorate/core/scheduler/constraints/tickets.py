# Derived from Pacemaker (pcmk_sched_tickets.c): read_tickets, _response, _read_policy.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Reads ticket constraints, and decides what the lack of a ticket means for each primitive."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from quorate.model.sentences import LocalizedText, say

from ..cluster import Resource, Role, parse_role
from ..cluster.queries import primitives_below
from .references import ConstraintReader
from .values import Constraints, TicketConstraint

if TYPE_CHECKING:
    from lxml import etree

_POLICIES = ("stop", "demote", "fence", "freeze")


def read_tickets(reader: ConstraintReader, element: etree._Element) -> Iterator[TicketConstraint]:
    """Yield what an `rsc_ticket` element means for each of its resources."""
    name = element.get("id", "")
    if (ticket := element.get("ticket")) is None:
        reader.warn("ticket", say("warnings.no-ticket", name=name), name, "error")
        return
    subjects = [(reader.read_members(element, holder), holder.get("role")) for holder in reader.read_sets(element)]
    subjects = subjects or [(reader.find_resources(element, element.get("rsc", "")), element.get("rsc-role"))]
    for resources, role_text in subjects:
        role = Role.UNKNOWN if parse_role(role_text) is Role.STARTED else parse_role(role_text)
        for rsc in resources or ():
            policy = _read_policy(reader, element) or ("demote" if role is Role.PROMOTED else "stop")
            yield TicketConstraint(name, reader.cluster.ticket(ticket), rsc, role, policy)


def list_ticket_losses(constraints: Constraints, *responses: str) -> Iterator[tuple[Resource, TicketConstraint]]:
    """Yield the primitives for which a missing ticket has the effect of one of these loss policies."""
    for rsc, needs in constraints.tickets.items():
        for need in needs:
            if not need.is_met:
                yield from ((part, need) for part in primitives_below(rsc) if _response(part, need) in responses)


def list_ticket_fencings(constraints: Constraints) -> dict[str, LocalizedText]:
    """Return the names of the nodes to fence, each with the reason."""
    losses = list_ticket_losses(constraints, "fence")
    return {node.name: say("reasons.ticket-lost") for rsc, _ in losses for node in rsc.running_on}


def _response(rsc: Resource, need: TicketConstraint) -> str | None:
    """Return the loss policy in effect. Only a revoked ticket that was in use can fence or freeze."""
    if need.loss_policy in ("fence", "freeze") and rsc.running_on and not need.ticket.granted:
        return need.loss_policy if need.role in (Role.UNKNOWN, rsc.role) else None
    return "demote" if need.role is Role.PROMOTED and need.loss_policy != "stop" else "stop"


def _read_policy(reader: ConstraintReader, element: etree._Element) -> str | None:
    name, text = element.get("id", ""), element.get("loss-policy")
    if text is None:
        return None
    if (policy := text.lower()) not in _POLICIES:
        reader.warn(
            "loss-policy", say("warnings.loss-policy", name=name, policy=text, policies=_POLICIES), name, "error"
        )
        return None
    if policy == "fence" and not reader.cluster.fencing_enabled:
        reader.warn("loss-policy", say("warnings.loss-policy-fence", name=name), name)
        return "stop"
    return policy
