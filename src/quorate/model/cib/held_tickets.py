"""Preserve granted tickets when the whole cluster stops but its services keep running, as for an upgrade in maintenance
mode.

Tickets are part of the CIB status, which is not stored on disk. After the restart, a service that kept running would
find its ticket lost, and be stopped or have its node fenced. So the last node to leave records the granted tickets in
one of its transient attributes. Only the last node does so, because any other could miss a revocation.

Transient attributes are normally lost too. The last node is therefore marked as a *holder*, which means that it has
left while services may still run. A holder's `node_state` is stored on disk until that node reboots. When the cluster
starts again, the DC restores the tickets from the attribute (`core/controller/tickets`).
"""

from __future__ import annotations

import copy

from lxml import etree

from quorate.model.values import is_true, parse_digits

from . import status
from .document import Cib, CibError, parse_fragment
from .holdings import holder_boot_ids, keep_only_histories, mark_as_holder

HELD_TICKETS_ATTRIBUTE = "#held-tickets"  # Its value is a `tickets` element.


def preserve_granted_tickets(cib: Cib, node: str, boot_id: str) -> None:
    """Record the granted tickets in the state of the last node that leaves, if services keep running anywhere."""
    granted_tickets = [state for state in cib.status.iterfind("tickets/ticket_state") if is_true(state.get("granted"))]
    holder_nodes = holder_boot_ids(cib)
    if not granted_tickets or not holder_nodes:
        return
    if node not in holder_nodes:
        keep_only_histories(cib, node, ())
        mark_as_holder(cib, node, boot_id)  # A node's state is read back from disk only if it has this mark.
    tickets = etree.Element("tickets")
    tickets.extend(copy.deepcopy(state) for state in granted_tickets)
    status.set_attribute(cib, node, HELD_TICKETS_ATTRIBUTE, etree.tostring(tickets, encoding="unicode"))


def unexpired_tickets(tickets_xml: str, now: int) -> bytes | None:
    """Return a `tickets` element with the recorded grants that have not expired by booth's `expires`, or None if there
    are none.
    """
    try:
        recorded_tickets = parse_fragment(tickets_xml.encode())
    except CibError:
        return None  # The attribute has been overwritten.
    tickets = etree.Element("tickets")
    for state in recorded_tickets.iterchildren("ticket_state"):
        expires = state.get("expires", "")
        if not expires.isdecimal() or not 0 < parse_digits(expires) <= now:
            tickets.append(copy.deepcopy(state))
    return etree.tostring(tickets) if len(tickets) else None
