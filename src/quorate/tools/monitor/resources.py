"""Queries about a resource for the status display: whether it is active, on which nodes, in which state, and with which
remarks.

Everything is read from an unpacked `Cluster` (the scheduler's view of the CIB); the renderers only lay it out. The
behaviour follows crm_mon's manual and its output on the test vectors.

Terms:
- collective: a group, clone or bundle.
- history id: a resource's ID in the CIB's status section. For an anonymous clone instance it has no ":N" suffix.
- removed: no longer configured; Pacemaker's "orphaned".
"""

from __future__ import annotations

from collections.abc import Iterator

from lxml import etree

from quorate.core.scheduler.cluster import ROLE_TEXT, BundleReplica, Cluster, Node, Resource, ResourceVariant, Role
from quorate.model.reports import exit_description
from quorate.model.return_codes import OCF_INVALID_PARAMETER, OCF_NOT_INSTALLED, OP_STATUS_NOT_INSTALLED


def display_id(rsc: Resource) -> str:
    """Return the id to display. Instances of anonymous clones are shown without their instance number."""
    return rsc.id if rsc.unique else rsc.xml.get("id") or rsc.history_id


def is_active(rsc: Resource, *, fully: bool) -> bool:
    """Return whether a resource is active.

    With `fully`, every part of a collective must be active; otherwise one active part is enough.
    """
    if rsc.kind is ResourceVariant.PRIMITIVE:
        return any(node.unclean or node.online or not rsc.managed for node in rsc.running_on)
    if rsc.kind is ResourceVariant.BUNDLE:
        parts = [is_active(part, fully=fully) for part in bundle_parts(rsc)]
        return all(parts) if fully else any(parts)
    children = [is_active(child, fully=fully) for child in rsc.children]
    if not any(children):
        return False
    return all(children) if fully else True


def is_bundle_connection(rsc: Resource) -> bool:
    """Return whether this is the implicit remote connection of a bundle, which is not listed under its node."""
    return rsc.is_remote_connection and rsc.parent is not None and rsc.parent.kind is ResourceVariant.BUNDLE


def bundle_parts(rsc: Resource) -> Iterator[Resource]:
    assert rsc.bundle is not None
    for replica in rsc.bundle.replicas:
        for part in (replica.child, replica.ip, replica.container, replica.remote):
            if part is not None:
                yield part


def replica_parts(replica: BundleReplica) -> list[Resource]:
    """Return the parts of a bundle replica in display order."""
    return [part for part in (replica.ip, replica.child, replica.container, replica.remote) if part is not None]


def current_role(rsc: Resource) -> Role:
    if rsc.kind is ResourceVariant.PRIMITIVE:
        return rsc.role
    roles = [current_role(child) for child in rsc.children]
    return max(roles, default=Role.UNKNOWN)


def active_nodes_of(rsc: Resource) -> list[Node]:
    """Return the nodes on which the resource or any part of it is active, without duplicates."""
    if rsc.kind is ResourceVariant.PRIMITIVE:
        return list(rsc.running_on)
    nodes_by_index: dict[int, Node] = {}
    parts = bundle_parts(rsc) if rsc.kind is ResourceVariant.BUNDLE else iter(rsc.children)
    for part in parts:
        for node in active_nodes_of(part):
            nodes_by_index.setdefault(node.index, node)
    return list(nodes_by_index.values())


def runs_on_any(rsc: Resource, node_names: frozenset[str] | None) -> bool:
    """Return whether the resource is active on one of the named nodes. None means no filter."""
    return node_names is None or any(node.name in node_names for node in active_nodes_of(rsc))


def current_node(rsc: Resource) -> Node | None:
    """Return the node to show for a primitive: prefer an online node, and the source of a migration over its target."""
    best_node: Node | None = None
    for node in rsc.running_on:
        if (
            best_node is None
            or (not best_node.online and node.online)
            or (best_node.unclean and not node.unclean and node.online)
        ):
            best_node = node
    # the source node of a live migration that is in progress
    if rsc.partial_migration_source is not None and rsc.partial_migration_source in rsc.running_on:
        return rsc.partial_migration_source
    return best_node


def target_role_text(rsc: Resource) -> str | None:
    """Return the target role as written in the configuration, or None if it is not set.

    The value may be the resource's own, inherited, a default, or that of a collective's first child.
    """
    own_role = rsc.meta.get("target-role")
    return rsc.children[0].meta.get("target-role") if own_role is None and rsc.children else own_role


def is_disabled(rsc: Resource) -> bool:
    """Return whether the target role keeps the resource from running or from being promoted."""
    if rsc.target_role is Role.STOPPED:
        return True
    return rsc.target_role is Role.UNPROMOTED and rsc.top.promotable


def shown_role(rsc: Resource) -> str:
    role = rsc.role
    if role is Role.STARTED and rsc.top.promotable:
        role = Role.UNPROMOTED
    return ROLE_TEXT[role]


def shown_state(rsc: Resource) -> str:
    """Return the action in flight (such as "Starting"), or else the role."""
    if rsc.pending_task in ("Starting", "Stopping", "Migrating", "Promoting", "Demoting"):
        return rsc.pending_task
    return shown_role(rsc)


def pending_monitor_text(rsc: Resource) -> str | None:
    """Return the pending action that `shown_state` does not show: the first run of a recurring monitor."""
    return "Monitoring" if rsc.pending_task == "Monitoring" else None


def masked_probe_exit_code(op: etree._Element) -> int | None:
    """Return the exit code to show if the operation is a masked probe, else None.

    A masked probe reported that the resource cannot run on the node (agent not installed, or invalid parameters). It
    does not count as a failure and is shown next to the stopped resource.
    """
    if op.get("operation") != "monitor" or (op.get("interval-ms") or op.get("interval", "0")) != "0":
        return None
    code, status = op.get("rc-code"), op.get("op-status")
    if code in (str(OCF_INVALID_PARAMETER), str(OCF_NOT_INSTALLED)):
        return int(code)
    return OCF_NOT_INSTALLED if status == str(OP_STATUS_NOT_INSTALLED) else None


def failed_probe_exit_code(cluster: Cluster, rsc: Resource, node: str | None) -> int | None:
    """Return the exit code of a stopped resource's masked probe on `node`, or on any node if `node` is None."""
    names = (rsc.history_id, display_id(rsc))
    codes = (
        masked_probe_exit_code(failure.xml)
        for failure in cluster.failures  # These do not include expired failures.
        if failure.history_id in names and node in (None, failure.node.name)
    )
    return next((code for code in codes if code is not None), None)


def primitive_remarks(rsc: Resource, node: Node | None) -> list[str]:
    """Return the remarks that are shown in parentheses after a primitive's state."""
    labels: list[str] = []
    if node is not None and not node.online and node.unclean:
        labels.append("UNCLEAN")
    # `lock_node` is the node to which a shutdown lock ties the resource
    if node is not None and rsc.lock_node is not None and node is rsc.lock_node:
        labels.append("LOCKED")
    pending = pending_monitor_text(rsc)
    if pending is not None:
        labels.append(pending)
    if rsc.target_role is Role.STOPPED:
        labels.append("disabled")
    elif rsc.target_role is Role.UNPROMOTED and rsc.top.promotable:
        labels.append(f"target-role:{target_role_text(rsc) or 'Unpromoted'}")
    if rsc.blocked:
        labels.append("blocked")
    elif rsc.maintenance:
        labels.append("maintenance")
    elif not rsc.managed:
        labels.append("unmanaged")
    if rsc.failure_ignored:
        labels.append("failure ignored")
    return labels


def format_primitive(
    cluster: Cluster,
    rsc: Resource,
    name: str,
    node: Node | None,
    *,
    with_node: bool = True,
    with_description: bool = False,
) -> str:
    """Return a primitive's status line: `name (agent): State node (remarks) (description)`, with tabs around the agent.

    The description is included if `with_description` is set, if the node is omitted, or if the resource is active on
    several nodes.
    """
    if len(rsc.running_on) > 1:
        node = None  # all the nodes are listed together at the end of the line
    text = f"{name}\t({rsc.agent}):\t"
    if rsc.removed:
        text += " ORPHANED"
    if rsc.role > Role.UNPROMOTED and rsc.failed:
        text += f" FAILED {ROLE_TEXT[rsc.role]}"
    elif rsc.failed:
        text += " FAILED"
    else:
        text += f" {shown_state(rsc)}"
    if node is not None and with_node:
        text += f" {node.name}"
    probe_exit_code = (
        failed_probe_exit_code(cluster, rsc, node.name if node else None) if rsc.role is Role.STOPPED else None
    )
    if probe_exit_code is not None:
        text += f" ({exit_description(probe_exit_code)}) "
    labels = primitive_remarks(rsc, node)
    if labels:
        text += f" ({', '.join(labels)})"
    if with_description or not with_node or len(rsc.running_on) > 1:
        text += description_text(rsc)
    if with_node and len(rsc.running_on) > 1:
        text += f" [ {' '.join(n.name for n in rsc.running_on)} ]"
    return text


def description_text(rsc: Resource) -> str:
    """Return the configured description in parentheses, or "" if there is none."""
    description = rsc.xml.get("description")
    return f" ({description})" if description else ""


def collective_remarks(rsc: Resource) -> list[str]:
    labels: list[str] = []
    # for a bundle, "disabled" is shown on each replica instead
    if rsc.kind is not ResourceVariant.BUNDLE and is_disabled(rsc):
        labels.append("disabled")
    if rsc.maintenance:
        labels.append("maintenance")
    elif not rsc.managed:
        labels.append("unmanaged")
    return labels


def has_flag_in_tree(rsc: Resource, flag: str) -> bool:
    """Return whether the boolean attribute named `flag` is set on the resource or on any descendant."""
    return bool(getattr(rsc, flag)) or any(has_flag_in_tree(child, flag) for child in rsc.children)


def is_fully_managed(rsc: Resource) -> bool:
    return rsc.managed and all(is_fully_managed(child) for child in rsc.children)


def only_active_node(rsc: Resource) -> Node | None:
    nodes = active_nodes_of(rsc)
    return nodes[0] if len(nodes) == 1 else None
