"""The list of services in `quorate status`. It agrees with the health summary on what is down."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from quorate.core.scheduler import unpack
from quorate.core.scheduler.cluster import Role
from quorate.model.cib import Cib

from .cluster_states import is_service, primitives_of
from .findings import HealthStatement
from .resource_state import OverallState, failed_resource_ids, state_of


class ListedService(msgspec.Struct, frozen=True, kw_only=True):
    """A top-level resource that is neither a fence device nor a remote connection."""

    name: str
    state: OverallState
    is_down: bool = msgspec.field(name="down")
    nodes: tuple[str, ...]  # where any part of it is active, or was when the node was lost
    promoted_nodes: tuple[str, ...] = msgspec.field(name="promoted")


def list_services(cib: Cib, now: int, points: Sequence[HealthStatement]) -> list[ListedService] | None:
    """Return the services, those that are down first, or None if this node or user cannot know their state.

    `points` is the health summary.
    """
    if points[0].code in ("not-joined", "nodes-hidden"):
        return None
    cluster = unpack(cib.root, now)
    failed_ids = failed_resource_ids(cluster)
    down_names = {name for point in points if point.is_service_down for name in point.services}
    services = []
    for rsc in (rsc for rsc in cluster.resources if is_service(rsc) and not rsc.removed):
        placements = {(node.name, part.role) for part in primitives_of(rsc) for node in part.running_on}
        service = ListedService(
            name=rsc.id,
            state=state_of(rsc, failed_ids),
            is_down=rsc.id in down_names,
            nodes=tuple(sorted({node for node, _ in placements})),
            promoted_nodes=tuple(sorted(node for node, role in placements if role is Role.PROMOTED)),
        )
        services.append(service)
    return sorted(services, key=lambda service: not service.is_down)
