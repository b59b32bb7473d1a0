"""Records the outage of a node that has booted without a clean shutdown, and finds no member that kept running."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from quorate.model.incidents import Fact, Incident, primitive_name
from quorate.model.state.incidents import FormerBoot

from .record import IncidentRecord


def add_restart(record: IncidentRecord, boot: FormerBoot, restart: Fact, origin: str) -> None:
    """Interrupt all that ran in the former boot."""
    tracker = record.availability
    found = tracker.list_placements()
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
