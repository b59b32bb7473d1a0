"""Lists the services (top-level resources) of a configuration, and the nodes that may run them."""

from __future__ import annotations

from collections.abc import Collection, Iterator

import msgspec

from quorate.core.scheduler.cluster import Cause, Node, Resource, Role
from quorate.core.scheduler.outcome import primitives
from quorate.core.scheduler.prospects import Prospects, assess
from quorate.diagnosis.prediction import (
    LiveState,
    leader_keys,
    rules_following,
)
from quorate.model.cib import Cib
from quorate.model.values import INFINITY

from ..failure import CommandFailed, Exit

MANUAL_CONSTRAINT_PREFIX = "cli-"  # the id prefix of the constraints that a manual move or ban creates


class DrilledService(msgspec.Struct, frozen=True, kw_only=True):
    """A service that a drill can check or move."""

    id: str  # the id of the group, clone or primitive
    primitive_ids: tuple[str, ...] = msgspec.field(name="parts")
    allowed_nodes: tuple[str, ...] = msgspec.field(name="nodes")  # the nodes that the configuration allows
    active_nodes: tuple[str, ...] = msgspec.field(name="active")
    is_clone: bool = False
    is_promotable: bool = False


def find_services(cib: Cib, now: int, names: tuple[str, ...] = ()) -> tuple[DrilledService, ...]:
    """Return the services of the configuration.

    `names` selects services by the id of a group, a clone or one of their members. If it is empty, all are returned.
    Raises CommandFailed for an unknown name.
    """
    prospects = assess(cib.root, now)
    # A rule on a leader attribute bans the other node only until the primary is there.
    leader_rules = {
        (key.successor, constraint_id)
        for key in leader_keys(LiveState(cib=cib, now=now))
        for constraint_id in rules_following(cib, key.attribute)
    }
    top_level_resources = [
        resource
        for resource in prospects.cluster.resources
        if not resource.removed and not resource.is_fencing_device and not resource.is_remote_connection
    ]
    candidates = []
    service_id_by_name: dict[str, str] = {}
    for resource in top_level_resources:
        primitive_ids = tuple(
            dict.fromkeys(
                primitive.history_id for primitive in primitives(resource) if primitive.agent_class != "stonith"
            )
        )
        service_id_by_name |= {
            name: resource.id for name in (resource.id, *primitive_ids, *(child.id for child in resource.children))
        }
        if primitive_ids:
            candidates.append((resource, primitive_ids))
    for name in names:
        if name not in service_id_by_name:
            available = ", ".join(resource.id for resource, _ in candidates) or "none"
            raise CommandFailed(Exit.NOSUCH, f"There is no service {name}; there are: {available}")
    selected_ids = {service_id_by_name[name] for name in names}
    return tuple(
        DrilledService(
            id=resource.id,
            primitive_ids=primitive_ids,
            allowed_nodes=tuple(_allowed_nodes(prospects, resource, leader_rules)),
            active_nodes=_active_nodes(resource),
            is_clone=resource.clone is not None,
            is_promotable=resource.promotable,
        )
        for resource, primitive_ids in candidates
        if not selected_ids or resource.id in selected_ids
    )


def _active_nodes(resource: Resource) -> tuple[str, ...]:
    """Return the nodes on which a resource runs. For a promotable clone, return those on which it is promoted."""
    active_primitives = [
        primitive for primitive in primitives(resource) if not resource.promotable or primitive.role is Role.PROMOTED
    ]
    return tuple(dict.fromkeys(node.name for primitive in active_primitives for node in primitive.running_on))


def _allowed_nodes(
    prospects: Prospects, resource: Resource, ignored_bans: Collection[tuple[str, str]]
) -> Iterator[str]:
    """Yield the online nodes on which the configuration allows a resource to run.

    Failures and manual bans do not count, and neither do the (node, constraint) pairs in `ignored_bans`.
    """
    for node in prospects.cluster.ordered_nodes:
        if (
            node.online
            and not node.is_remote_or_guest
            and not any(_is_banned(prospects, primitive, node, ignored_bans) for primitive in primitives(resource))
        ):
            yield node.name


def _is_banned(
    prospects: Prospects, primitive: Resource, node: Node, ignored_bans: Collection[tuple[str, str]]
) -> bool:
    """Return whether a location constraint, other than a manual ban, bans the primitive from the node."""
    bans = (
        reason
        for reason in prospects.reasons_of(primitive)
        if reason.node == node.index and reason.score <= -INFINITY and reason.cause is Cause.LOCATION
    )
    return any(
        not str(reason.subject).startswith(MANUAL_CONSTRAINT_PREFIX)
        and (node.name, str(reason.subject)) not in ignored_bans
        for reason in bans
    )
