"""Grants the multi-site tickets again after a restart of the whole cluster during which its services kept running.

Tickets are stored in the status section of the CIB, which does not survive such a restart (for example, an upgrade in
maintenance mode). A service that depends on a ticket would then be stopped, or its node fenced. So the last node to
leave saves the granted tickets in a node attribute (`model/cib/held_tickets`); the code calls them the "held" tickets.
The DC's controller restores them from there before it runs the scheduler.
"""

from __future__ import annotations

from quorate.core import events as ev
from quorate.model import entries
from quorate.model.cib import Cib, status
from quorate.model.cib.held_tickets import HELD_TICKETS_ATTRIBUTE, unexpired_tickets

CONTROLLER_CLIENT_NAME = "quorate-controller"


def ticket_restore_entries(cib: Cib, situation: ev.ClusterSituation, wall: int, run_id: str) -> list[entries.Entry]:
    """Return the replicated log entries that restore the held tickets and delete the attribute that saved them.

    `run_id` makes the request ids unique. A partition without quorum grants nothing.

    A ticket that was revoked since the cluster started must not be granted again. The entry therefore creates the
    `tickets` section instead of modifying it. Any earlier ticket command has already created that section, so the
    entry then fails.
    """
    log_entries: list[entries.Entry] = []
    for node in situation.online if situation.rights.may_fence else ():
        text = status.get_attribute(cib, node, HELD_TICKETS_ATTRIBUTE)
        if text is None:
            continue
        request, xml = f"held-tickets:{node}:{run_id}", unexpired_tickets(text, wall)
        if xml is not None and cib.status.find("tickets") is None:
            change = entries.Change(
                request_id=f"{request}:grant",
                origin=situation.node,
                client=CONTROLLER_CLIENT_NAME,
                user="",
                kind="create",
                section="status",
                xml=xml,
                at=wall,
            )
            log_entries.append(change)
        log_entries.append(
            entries.AttributeUpdate(request_id=request, node=node, name=HELD_TICKETS_ATTRIBUTE, value=None)
        )
    return log_entries
