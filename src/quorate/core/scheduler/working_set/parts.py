"""The scheduler's queries about a resource's members and nodes, and `VARIANT_METHODS`, the dispatch table for the
resource variants (primitive, group, clone and bundle).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

import msgspec

from quorate.model.values import is_true

from . import Action, BundleReplica, Colocation, Node, Resource, WorkingSet
from .terms import BUNDLE, PRIMITIVE, Requires, Role


def current_node(rsc: Resource) -> Node | None:
    """Return the node on which the resource counts as running, or None. See `current_node_and_counts`."""
    return current_node_and_counts(rsc)[0]


def current_node_and_counts(rsc: Resource) -> tuple[Node | None, int, int]:
    """Return (current node, number of nodes where the resource is active, number of those that are online and clean).

    During a partial migration the current node is the source. A resource that does not require fencing prefers a clean
    node.
    """
    current_host: Node | None = None
    clean_count = 0
    running_nodes = rsc.running_on
    if rsc.kind is not PRIMITIVE:
        running_nodes = []
        for child in rsc.children:
            for node in child.running_on:
                if node not in running_nodes:
                    running_nodes.append(node)
    for node in running_nodes:
        is_clean = node.online and not node.unclean
        if is_clean:
            clean_count += 1
        if rsc.partial_migration_source is not None:
            if node is rsc.partial_migration_source:
                current_host = node
        elif rsc.requires < Requires.FENCING:
            if is_clean and (current_host is None or not (current_host.online and not current_host.unclean)):
                current_host = node
            elif current_host is None:
                current_host = node
        elif current_host is None:
            current_host = node
    if current_host is None and running_nodes:
        current_host = running_nodes[0]
    return current_host, len(running_nodes), clean_count


def is_active_now(rsc: Resource) -> bool:
    """Return whether the resource is active on a node that is online or unclean, or on any node if it is unmanaged."""
    if rsc.kind is not PRIMITIVE:
        return any(is_active_now(child) for child in rsc.children)
    return any(node.unclean or node.online or not rsc.managed for node in rsc.running_on)


def assigned_nodes(rsc: Resource) -> list[Node]:
    return _collect_nodes(rsc, False, [])


def is_interleaved(rsc: Resource) -> bool:
    return is_true(rsc.meta.get("interleave"))


def _collect_nodes(rsc: Resource, use_current_nodes: bool, nodes: list[Node]) -> list[Node]:
    """Add to `nodes` each node on which `rsc` or a member is active (if `use_current_nodes`) or assigned, without
    duplicates.
    """
    if rsc.children:
        for child in rsc.children:
            _collect_nodes(child, use_current_nodes, nodes)
    elif use_current_nodes:
        nodes += [node for node in rsc.running_on if node not in nodes]
    elif rsc.assigned_node is not None and rsc.assigned_node not in nodes:
        nodes.append(rsc.assigned_node)
    return nodes


def sole_node(rsc: Resource, use_current_node: bool) -> Node | None:
    """Return the resource's current or assigned node if all its members are on the same one, otherwise None."""
    if rsc.kind is PRIMITIVE:
        if not use_current_node:
            return rsc.assigned_node
        return rsc.running_on[0] if len(rsc.running_on) == 1 else None
    nodes = _collect_nodes(rsc, use_current_node, [])
    return nodes[0] if len(nodes) == 1 else None


def is_descendant_of(rsc: Resource, ancestor: Resource) -> bool:
    parent = rsc.parent
    while parent is not None and parent is not ancestor:
        parent = parent.parent
    return parent is not None


def is_blocked(rsc: Resource) -> bool:
    """Return whether the resource or any descendant is blocked by a failure."""
    return (rsc.blocked and not rsc.serves_while_blocked) or any(is_blocked(child) for child in rsc.children)


def current_role(rsc: Resource) -> Role:
    if rsc.kind is PRIMITIVE:
        return rsc.role
    highest_role = Role.UNKNOWN
    for child in rsc.children:
        highest_role = max(highest_role, current_role(child))
    return highest_role


def is_ordered(group: Resource) -> bool:
    return is_true(group.meta.get("ordered"), True)


def is_colocated(group: Resource) -> bool:
    return is_true(group.meta.get("collocated"), True)


def instances_of(rsc: Resource) -> list[Resource]:
    """Return the instances of a clone, or the containers of a bundle."""
    if rsc.kind is BUNDLE and rsc.bundle is not None:
        return [replica.container for replica in rsc.bundle.replicas]
    return rsc.children


def primitives_below(rsc: Resource) -> Iterator[Resource]:
    """Yield the resource itself if it is a primitive, and all primitives among its descendants."""
    if rsc.kind is PRIMITIVE:
        yield rsc
    for child in rsc.children:
        yield from primitives_below(child)


def replicas_of(bundle: Resource) -> list[BundleReplica]:
    return bundle.bundle.replicas if bundle.bundle is not None else []


def containers_of(bundle: Resource) -> list[Resource]:
    return [replica.container for replica in replicas_of(bundle)]


def replica_with_container(container: Resource) -> BundleReplica | None:
    bundle = container.parent
    if bundle is None or bundle.bundle is None:
        return None
    for replica in bundle.bundle.replicas:
        if replica.container is container:
            return replica
    return None


def resource_in_container(container: Resource) -> Resource | None:
    """Return the bundled resource that runs in a replica's container, or None."""
    replica = replica_with_container(container)
    return replica.child if replica is not None else None


def role_bearing_resource(rsc: Resource) -> Resource:
    """Return the resource whose role counts for `rsc`: the bundled resource for a bundle's container, otherwise `rsc`
    itself.
    """
    return resource_in_container(rsc) or rsc


def guest_connection_in(rsc: Resource) -> Resource | None:
    """Return the connection resource of the guest node that `rsc` hosts, or None."""
    for filler in rsc.contained_resources:
        if filler.is_remote_connection:
            return filler
    return None


# All stages share one dispatch table, so that no stage has to import a later one. `pipeline` fills it.


class VariantMethods(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """The functions that implement the scheduler's stages for one resource variant."""

    internal_constraints: Callable[[WorkingSet, Resource], None]
    assign: Callable[[WorkingSet, Resource, Node | None, bool], Node | None]
    apply_colocation_as_dependent: Callable[[WorkingSet, Resource, Resource, Colocation], None]
    apply_colocation_as_primary: Callable[[WorkingSet, Resource, Resource, Colocation], None]
    create_actions: Callable[[WorkingSet, Resource], None]
    action_flags: Callable[[Resource, Action, Node | None], int]
    probe: Callable[[WorkingSet, Resource, Node], bool]


VARIANT_METHODS: list[VariantMethods] = []  # Indexed by `ResourceVariant`.
