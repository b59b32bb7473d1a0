"""Records the outage of a node whose services have ended with its boot, and that finds no member that kept running.

The node went down without a clean shutdown, or it had left its services running, as in maintenance.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from quorate.core.quorum.conditions import Presence
from quorate.core.replication.state import ReplicatedState
from quorate.model.incidents import Fact, Incident, primitive_name
from quorate.model.sentences import say
from quorate.model.state.incidents import FormerBoot, StoredRecord

from .record import IncidentRecord


def note_departure(stored: StoredRecord, state: ReplicatedState, node: str) -> StoredRecord:
    """Return the record of a node that leaves. What the remaining members stop from now on has not failed."""
    left_running = (
        item for item in stored.running if item.node == node or state.presence(item.node) is Presence.LEFT_WITH_SERVICES
    )
    return replace(stored, running=tuple(left_running), has_left=True)


def add_restart(record: IncidentRecord, boot: FormerBoot, restart: Fact, origin: str) -> None:
    """Interrupt all that ran in the former boot."""
    tracker = record.availability
    found = tracker.list_placements()
    if boot.has_left:  # The stored status still has these services, until their nodes are probed.
        found = tuple(item for item in found if item not in boot.running)
        restart = replace(restart, reason_message=say("losses.all-left-running", nodes=restart.nodes))
    tracker.set_placements(boot.running)
    record.add(replace(restart, at=boot.restarted_at, last_healthy_at=boot.alive_at), origin)
    tracker.set_placements(found)
    tracker.close_unseen_gaps(restart.at)


def mark_unconfirmed(incident: Incident, boot: FormerBoot, absent_nodes: Sequence[str]) -> Incident:
    """Say of the services that the restart has interrupted that an absent node may still run them."""
    hosts = {primitive_name(item.resource): item.node for item in boot.running if item.node in absent_nodes}
    gaps = (
        replace(gap, unconfirmed_node=hosts.get(gap.resource, absent_nodes[0]))
        if gap.until is None and gap.detected_at == boot.restarted_at
        else gap
        for gap in incident.interruptions
    )
    return replace(incident, interruptions=tuple(gaps))
