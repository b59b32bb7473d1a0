# Derived from Pacemaker (probes.c, utils.c, complex.c, native.c, failcounts.c, unpack.c): is_masked_probe, can_fence,
# current_node, is_active_now, fail_count, entries_since_stop, target_role, hard_error_scope.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Questions about the members, nodes, parameters and failures of a resource."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from quorate.model.return_codes import (
    OCF_INVALID_PARAMETER,
    OCF_NOT_INSTALLED,
    OP_STATUS_COMPLETE,
    OP_STATUS_NOT_INSTALLED,
)
from quorate.model.values import add_scores, is_true

from .settings import NodeSettings, OperationSettings, ResourceSettings
from .terms import CLONE, PRIMITIVE, Requires, Role
from .values import BundleReplica, Cluster, Entry, FailCount, Node, Operation, Resource

_NO_FAILURES = FailCount(0, 0)


def parameters(rsc: ResourceSettings, node: NodeSettings | None) -> Mapping[str, str]:
    """Return the resource's instance attributes. Without a node, no condition about a node is met."""
    return rsc.agent_settings.parameters(node)


def operation_settings(
    rsc: ResourceSettings, node: NodeSettings | None, task: str, interval_ms: int = 0
) -> OperationSettings:
    return rsc.agent_settings.operation(rsc, node, task, interval_ms)


def target_role(rsc: Resource) -> Role | None:
    """Return the role that `target-role` requests, or None if it does not restrict the resource."""
    role = rsc.target_role
    return role if role is Role.STOPPED or (role is Role.UNPROMOTED and rsc.top.promotable) else None


def is_ordered(group: Resource) -> bool:
    return is_true(group.meta.get("ordered"), True)


def is_colocated(group: Resource) -> bool:
    return is_true(group.meta.get("collocated"), True)


def is_interleaved(rsc: Resource) -> bool:
    return is_true(rsc.meta.get("interleave"))


def primitives_below(rsc: Resource) -> Iterator[Resource]:
    """Yield the resource itself if it is a primitive, and otherwise the primitives among its descendants."""
    if rsc.kind is PRIMITIVE:
        yield rsc
    for child in rsc.children:
        yield from primitives_below(child)


def is_descendant_of(rsc: Resource, ancestor: Resource) -> bool:
    return rsc.parent is not None and (rsc.parent is ancestor or is_descendant_of(rsc.parent, ancestor))


def lineage_of(rsc: Resource | None) -> Iterator[Resource]:
    """Yield the resource, and then the collectives that contain it."""
    while rsc is not None:
        yield rsc
        rsc = rsc.parent


def replicas_of(bundle: Resource) -> Sequence[BundleReplica]:
    return bundle.bundle.replicas if bundle.bundle is not None else ()


def instances_of(rsc: Resource) -> Sequence[Resource]:
    """Return the instances of a clone, or the containers of a bundle."""
    return rsc.children if rsc.bundle is None else [replica.container for replica in rsc.bundle.replicas]


def role_bearing_resource(rsc: Resource) -> Resource:
    """Return the bundled resource for a bundle's container, and otherwise the resource itself."""
    return (rsc.replica.child or rsc) if rsc.replica is not None and rsc.replica.container is rsc else rsc


def guest_connection_in(rsc: Resource) -> Resource | None:
    """Return the connection to the guest node that the resource hosts."""
    return next((inner for inner in rsc.contained_resources if inner.is_remote_connection), None)


def is_unsupported_connection(rsc: Resource) -> bool:
    """Return whether the resource is the connection into a container that does not run quorate's remote daemon."""
    info = rsc.parent.bundle if rsc.is_remote_connection and rsc.parent is not None else None
    return info is not None and not info.has_quorate_daemon


def hard_error_scope(rsc: Resource) -> Resource:
    """Return what an error of the primitive bans: an anonymous clone as a whole, and otherwise the primitive."""
    top = rsc.top
    return top if top.kind is CLONE and not top.unique else rsc


def is_exclusive(cluster: Cluster, rsc: Resource) -> bool:
    """Return whether one more instance of a primitive, or one more promoted instance, could be too many."""
    return not rsc.is_fencing_device and (has_instance_limit(cluster, rsc) or rsc.top.promotable)


def has_instance_limit(cluster: Cluster, rsc: Resource) -> bool:
    """Return whether one more instance could be too many. Only an anonymous clone that may run on every node has no
    such limit. In a bundle, the containers have it.
    """
    clone = rsc.enclosing_clone
    if clone is None or clone.clone is None or clone.unique:
        return True
    if cluster.lacks_split_brain_protection and clone.clone.has_explicit_max and not lists_all_nodes(cluster):
        return not rsc.is_bundled
    return not rsc.is_bundled and 0 < clone.clone.clone_max < sum(not node.is_remote_or_guest for node in cluster.nodes)


def lists_all_nodes(cluster: Cluster) -> bool:
    """Return whether no node was deleted from the `nodes` section. Such a node may still run services behind a cut.

    A cluster that really has one node needs no protection, and `quorate node remove` deletes the status too.
    """
    names = {node.name for node in cluster.nodes if not node.is_remote_or_guest}
    states = cluster.cib.iterfind("status/node_state")
    return len(names) > 1 and all(state.get("uname") in names or is_true(state.get("remote_node")) for state in states)


def current_node(rsc: Resource) -> Node | None:
    """Return the node on which the resource counts as running.

    Of several, that is the source of its migration, or a healthy one if it needs no fencing, or else the first.
    """
    nodes = rsc.running_on
    if len(nodes) > 1:
        if rsc.half_migration and rsc.half_migration.source in nodes:
            return rsc.half_migration.source
        if rsc.requires < Requires.FENCING:
            return min(nodes, key=lambda node: node.unclean or not node.online)
    return nodes[0] if nodes else None


def current_role(rsc: Resource) -> Role:
    """Return the role of a primitive, or the highest role among the members."""
    return rsc.role if rsc.kind is PRIMITIVE else max(map(current_role, rsc.children), default=Role.UNKNOWN)


def is_active_now(rsc: Resource) -> bool:
    """Return whether the resource is active on a node that is online or unclean, or on any node if it is unmanaged."""
    return any(
        node.unclean or node.online or not part.managed for part in primitives_below(rsc) for node in part.running_on
    )


def is_surely_promoted(rsc: Resource) -> bool:
    """Return whether the primitive is promoted and sound."""
    return rsc.role is Role.PROMOTED and not rsc.failed


def is_blocked(rsc: Resource) -> bool:
    """Return whether the resource or any descendant is blocked by a failure."""
    return (rsc.blocked and not rsc.serves_while_blocked) or any(map(is_blocked, rsc.children))


def active_nodes_of(rsc: Resource) -> list[Node]:
    """Return the nodes on which a primitive runs, or any instance of it if it is anonymous."""
    peers = (part for part in primitives_below(hard_error_scope(rsc)) if part.definition is rsc.definition)
    return [node for peer in peers for node in peer.running_on]


def strip_instance_number(name: str) -> str:
    base, colon, number = name.rpartition(":")
    return base if colon and number.isdecimal() else name


def fail_count_name(rsc: Resource) -> str:
    """Return the name under which the resource's failure attributes are stored."""
    return rsc.history_id if rsc.unique else strip_instance_number(rsc.history_id)


def fail_count(rsc: Resource, node: Node) -> FailCount:
    """Return how often the resource has failed on the node, and when it last did.

    Failures inside a bundle's container are never added, because its connection may run on another node.
    """
    if not rsc.fail_counts and not rsc.contained_resources:
        return _NO_FAILURES
    count = last_failure = 0
    for part in (rsc, *(rsc.contained_resources if not rsc.is_bundled else ())):
        own = part.fail_counts.get(node.index, _NO_FAILURES)
        count = add_scores(count, 0 if own.is_expired else own.count)
        last_failure = max(last_failure, own.last_failure)
    return FailCount(count, last_failure)


def history_on(rsc: Resource, node: Node) -> Sequence[Operation]:
    """Return the primitive's history on the node. The instances of an anonymous clone share it."""
    return node.histories.get(fail_count_name(rsc)) or node.histories.get(rsc.history_id, ())


def is_masked_probe(entry: Entry) -> bool:
    """Return whether a probe has found that the resource cannot run on the node, which counts as "stopped"."""
    is_unusable = entry.rc in (OCF_INVALID_PARAMETER, OCF_NOT_INSTALLED) or entry.status == OP_STATUS_NOT_INSTALLED
    return is_unusable and entry.is_probe


def list_departures(rsc: Resource) -> list[tuple[Node, str]]:
    """Return the nodes whose last operation sends the resource away, each with the name of the target."""
    last_operations = {op.node: op for op in rsc.operations if op.task != "monitor" and not op.interval_ms}
    return [
        (source, op.xml.get("migrate_target", ""))
        for source, op in last_operations.items()
        if op.task == "migrate_to" and source in rsc.running_on
    ]


def entries_since_stop(history: Sequence[Operation]) -> Sequence[Operation]:
    """Return the entries from the one that shows the resource's present run to have begun. A stop leaves none."""
    stops = [index for index, op in enumerate(history) if op.task == "stop" and op.status == OP_STATUS_COMPLETE]
    run = history[stops[-1] + 1 :] if stops else history
    starts = [index for index, op in enumerate(run) if op.task in ("start", "migrate_from")]
    return run[starts[-1] :] if starts else run


def can_fence(cluster: Cluster, node: Node) -> bool:
    """Return whether the node can be fenced. A guest node can if its container can be stopped or fenced."""
    container = node.remote_resource.container if node.remote_resource is not None else None
    hosts = [node] if container is None else container.running_on
    return all((host.online and host is not node) or cluster.may_fence(host, host.online) for host in hosts)


def is_fenced_remote(cluster: Cluster, node: Node) -> bool:
    """Return whether this is a remote node that was fenced, and has not been connected since (decision 0190)."""
    return node.is_remote and node.remote_was_fenced and cluster.policy.fenced_remote
