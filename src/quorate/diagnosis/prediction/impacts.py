"""Compares the services before and after a rehearsal, and names the fate of each."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.core.scheduler import Cluster
from quorate.core.scheduler.cluster import Node, Resource, Role
from quorate.core.scheduler.outcome import primitives
from quorate.model.cib import status
from quorate.model.values import parse_integer

from .rehearsal import Rehearsal
from .results import Fate, ServiceImpact


class _Instance(msgspec.Struct, frozen=True, kw_only=True):
    """A primitive that is active on one node."""

    history_id: str
    node: str
    shown_node: str  # `node`, or for a bundle's replica the host of its container
    is_promoted: bool
    is_failed: bool
    is_in_doubt: bool  # its stop has failed, or its node awaits fencing


class _Service(msgspec.Struct, kw_only=True):
    resource: str
    instances: list[_Instance] = msgspec.field(default_factory=list)


def service_impacts(rehearsal: Rehearsal) -> tuple[ServiceImpact, ...]:
    """Return the impact on each service that the rehearsal has affected, in the order of the configuration."""
    before, after = _services(rehearsal.initial_cluster), _services(rehearsal.final_cluster)
    impacts = (_impact(name, before.get(name), after.get(name), rehearsal) for name in dict.fromkeys((*before, *after)))
    return tuple(impact for impact in impacts if impact is not None)


def _impact(name: str, before: _Service | None, after: _Service | None, rehearsal: Rehearsal) -> ServiceImpact | None:
    service = after or before
    assert service is not None
    old_instances, new_instances = before.instances if before else [], after.instances if after else []
    # A promotable clone serves where it is promoted.
    by_promotion = any(instance.is_promoted for instance in (*old_instances, *new_instances))
    healthy_instances = [instance for instance in new_instances if not _is_unavailable(instance, rehearsal)]
    origins = [instance for instance in old_instances if instance.is_promoted or not by_promotion]
    targets = [instance for instance in healthy_instances if instance.is_promoted or not by_promotion]
    origin_nodes, target_nodes = _nodes_of(origins), _nodes_of(targets)
    disturbed = [instance for instance in old_instances if _is_disturbed(instance, healthy_instances, rehearsal)]
    if not origins:
        fate = Fate.STARTS if targets else Fate.SHRINKS if disturbed else None
    elif any(instance not in disturbed for instance in origins):
        has_migrated = any(_has_migrated(instance, rehearsal) for instance in origins)
        fate = Fate.SHRINKS if disturbed else Fate.MIGRATES if has_migrated else None
    elif targets and all(_has_failed_to_start(instance, rehearsal) for instance in origins):
        fate, origin_nodes = Fate.STARTS, ()
    elif targets:
        fate = Fate.RESTARTS if set(target_nodes) <= set(origin_nodes) else Fate.MOVES
    else:
        fate = Fate.BLOCKED if any(instance.is_in_doubt for instance in new_instances) else Fate.STOPS
    if fate is None:
        return None
    return ServiceImpact(
        primitive=name,
        resource=service.resource,
        fate=fate,
        origin_nodes=origin_nodes,
        target_nodes=target_nodes,
        running_nodes=_nodes_of(healthy_instances),
    )


def _has_failed_to_start(instance: _Instance, rehearsal: Rehearsal) -> bool:
    """Return whether an instance counts as active only because no stop has followed its failed start yet."""
    state = status.find_node_state(rehearsal.state.cib, instance.node) if instance.is_failed else None
    records = [
        record
        for history in (() if state is None else state.iter("lrm_resource"))
        if history.get("id") == instance.history_id
        for record in history.iterchildren("lrm_rsc_op")
    ]
    latest = max(records, key=lambda record: parse_integer(record.get("call-id", "")) or 0, default=None)
    return latest is not None and latest.get("operation") == "start" and latest.get("rc-code") != "0"


def _is_unavailable(instance: _Instance, rehearsal: Rehearsal) -> bool:
    """Return whether an instance that the CIB still records after the rehearsal does not serve."""
    is_on_lost_node = instance.node in rehearsal.lost_nodes and instance.node not in _started_nodes(rehearsal)
    return instance.is_in_doubt or is_on_lost_node


def _started_nodes(rehearsal: Rehearsal) -> set[str]:
    """Return the lost remote and guest nodes that are connected again."""
    return {
        node.name
        for node in map(rehearsal.final_cluster.node_by_name.get, rehearsal.lost_nodes)
        if node is not None and node.is_remote_or_guest and node.online and not node.unclean
    }


def _is_disturbed(instance: _Instance, healthy_instances: list[_Instance], rehearsal: Rehearsal) -> bool:
    """Return whether an instance has stopped serving in its role at any time."""
    if instance.node in rehearsal.lost_nodes:
        return True
    if _has_migrated(instance, rehearsal):
        return not healthy_instances
    operations = ("stop", "demote") if instance.is_promoted else ("stop",)
    return any(
        (operation, instance.history_id, instance.node) in rehearsal.operations for operation in operations
    ) or all(
        (survivor.history_id, survivor.node) != (instance.history_id, instance.node) for survivor in healthy_instances
    )


def _has_migrated(instance: _Instance, rehearsal: Rehearsal) -> bool:
    return ("migrate_to", instance.history_id, instance.node) in rehearsal.operations


def _nodes_of(instances: list[_Instance]) -> tuple[str, ...]:
    return tuple(sorted({instance.shown_node for instance in instances}))


def _services(cluster: Cluster) -> dict[str, _Service]:
    services: dict[str, _Service] = {}
    for top in cluster.resources:
        for name, primitive in _serving_primitives(top):
            services.setdefault(name, _Service(resource=top.id)).instances += [
                _Instance(
                    history_id=primitive.history_id,
                    node=node.name,
                    shown_node=_host_of(node).name,
                    is_promoted=primitive.role is Role.PROMOTED,
                    is_failed=primitive.failed,
                    is_in_doubt=node.unclean or _host_of(node).unclean or (primitive.blocked and primitive.failed),
                )
                for node in primitive.running_on
            ]
    return services


def _serving_primitives(top: Resource) -> Iterator[tuple[str, Resource]]:
    """Yield the primitives of a resource with the names of their services.

    Fence devices and the implicit resources of guests and bundles are no services. The containers of a bundle without
    a primitive are one service, which has the bundle's name.
    """
    if top.bundle is not None:
        for replica in top.bundle.replicas:
            yield (top.id, replica.container) if replica.child is None else (_name_of(replica.child), replica.child)
        return
    for primitive in primitives(top):
        if not primitive.is_fencing_device and not (primitive.is_remote_connection and primitive.container is not None):
            yield _name_of(primitive), primitive


def _name_of(primitive: Resource) -> str:
    return primitive.id.partition(":")[0]


def _host_of(node: Node) -> Node:
    container = node.remote_resource.container if node.is_bundle_node and node.remote_resource is not None else None
    return container.running_on[0] if container is not None and container.running_on else node
