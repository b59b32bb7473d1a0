"""Says what a closed incident does not explain, so that nobody takes it for the cause of a present outage."""

from __future__ import annotations

from quorate.core.scheduler import unpack
from quorate.core.scheduler.cluster import Role
from quorate.core.scheduler.outcome import primitives
from quorate.model.cib import Cib
from quorate.model.ids import SECOND
from quorate.model.incidents import primitive_name
from quorate.model.messages.protocol import StatusReply
from quorate.model.state.fencings import MANUAL_DEVICE

from .summary import format_names


def lacks_own_fencing(status: StatusReply) -> bool:
    """Return whether the node was fenced after the end of its record. Its peers send theirs soon after it rejoins."""
    incidents = status.incidents or ()
    known_ids = {fact.key for incident in incidents for fact in incident.facts}
    known_until = max((incident.last_activity_at for incident in incidents), default=0)
    return any(
        fence.id not in known_ids and fence.ended_at * SECOND > known_until
        for fence in status.fences
        if fence.target == status.node and fence.state == "success" and fence.action != "on"
        if fence.device != MANUAL_DEVICE  # A confirmation of a node that is known to be off is in no incident.
    )


def format_blind_spots(status: StatusReply, local_time: int) -> str:
    """Name the services that do not run, and those whose failure would open no incident. Return "" if there are none."""
    cib = Cib.parse(status.cib or b"")
    if cib.root.find("status/node_state") is None:  # ACLs hide it, so every service would appear stopped.
        return ""
    cluster = unpack(cib.root, local_time)
    parts = [
        part for rsc in cluster.resources for part in primitives(rsc) if not (part.is_fencing_device or part.removed)
    ]
    running_names = {primitive_name(part.id) for part in parts if part.running_on}
    names_by_state: dict[str, dict[str, None]] = {}
    for part in parts:
        name = primitive_name(part.id)
        if name not in running_names:
            state = "stopped on request (target-role)" if part.target_role is Role.STOPPED else "not known to run"
        elif part.maintenance or any(node.maintenance for node in part.running_on):
            state = "in maintenance and not monitored, so a failure goes unnoticed"
        else:
            continue
        names_by_state.setdefault(state, {})[name] = None
    return "; ".join(
        f"{format_names(list(names))} {'is' if len(names) == 1 else 'are'} {state}"
        for state, names in names_by_state.items()
    )
