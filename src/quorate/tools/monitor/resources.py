# Derived from Pacemaker (native.c, probes.c, utils.c): shown_state, format_primitive, masked_probe_exit_code,
# failed_probe_exit_code.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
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

import enum
from collections.abc import Iterator

from lxml import etree

from quorate.core.scheduler.cluster import ROLE_TEXT, BundleReplica, Cluster, Node, Resource, ResourceVariant, Role
from quorate.core.scheduler.cluster.queries import is_active_now
from quorate.model.reports import exit_description
from quorate.model.return_codes import OCF_INVALID_PARAMETER, OCF_NOT_INSTALLED, OP_STATUS_NOT_INSTALLED

MONITORING = "Monitoring"  # The only pending task that changes no role.


class Activity(enum.Enum):
    """How many of the primitives in a resource are active."""

    NONE = enum.auto()
    PARTIAL = enum.auto()
    FULL = enum.auto()


def display_id(rsc: Resource) -> str:
    """Return the id to display. Instances of anonymous clones are shown without their instance number."""
    return rsc.id if rsc.unique else rsc.xml.get("id") or rsc.history_id


def tree_of(rsc: Resource) -> Iterator[Resource]:
    """Yield the resource and everything in it."""
    yield rsc
    for member in rsc.children:
        yield from tree_of(member)


def activity_of(rsc: Resource) -> Activity:
    """Return how much of the resource is active. An empty collective counts as an inactive primitive."""
    leaves = [is_active_now(part) for part in tree_of(rsc) if not part.children]
    return Activity.NONE if not any(leaves) else Activity.FULL if all(leaves) else Activity.PARTIAL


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
    if rsc.half_migration is not None and rsc.half_migration.source in rsc.running_on:
        return rsc.half_migration.source
    return best_node


def shown_target_role(rsc: Resource) -> str | None:
    """Return the `target-role` of a primitive or clone as it is spelt. A clone without one shows that of its content."""
    return next((part.meta["target-role"] for part in (rsc, *rsc.children) if "target-role" in part.meta), None)


def is_disabled(rsc: Resource) -> bool:
    """Return whether the target role keeps the resource from running or from being promoted."""
    if rsc.target_role is Role.STOPPED:
        return True
    return rsc.target_role is Role.UNPROMOTED and rsc.top.promotable


def is_changing_role(rsc: Resource) -> bool:
    return rsc.pending_task not in (None, MONITORING)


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


def shown_state(rsc: Resource) -> str:
    """Return a primitive's role, or the pending task that is changing it."""
    role = Role.UNPROMOTED if rsc.role is Role.STARTED and rsc.top.promotable else rsc.role
    return str(rsc.pending_task) if is_changing_role(rsc) else ROLE_TEXT[role]


def format_primitive(
    cluster: Cluster,
    rsc: Resource,
    name: str,
    node: Node | None,
    *,
    with_node: bool = True,
    with_description: bool = False,
) -> str:
    """Return a primitive's status line. Scripts parse it, so even its blanks are those of crm_mon."""
    is_multiple = len(rsc.running_on) > 1
    node = None if is_multiple else node
    orphaned = " ORPHANED" if rsc.removed else ""
    state = shown_state(rsc) if not rsc.failed else "FAILED Promoted" if rsc.role is Role.PROMOTED else "FAILED"
    location = f" {node.name}" if node and with_node else ""
    code = failed_probe_exit_code(cluster, rsc, node.name if node else None) if rsc.role is Role.STOPPED else None
    probe = "" if code is None else f" ({exit_description(code)}) "
    remarks = _primitive_remarks(rsc, node)
    description = description_text(rsc) if with_description or is_multiple or not with_node else ""
    locations = f" [ {' '.join(host.name for host in rsc.running_on)} ]" if is_multiple and with_node else ""
    return f"{name}\t({rsc.agent}):\t{orphaned} {state}{location}{probe}{remarks}{description}{locations}"


def _primitive_remarks(rsc: Resource, node: Node | None) -> str:
    target = "disabled" if rsc.target_role is Role.STOPPED else f"target-role:{shown_target_role(rsc)}"
    return format_remarks(
        "UNCLEAN" if node and node.unclean and not node.online else "",
        "LOCKED" if node and node is rsc.lock_node else "",
        MONITORING if rsc.pending_task == MONITORING else "",
        target if is_disabled(rsc) else "",
        "blocked" if rsc.blocked else _management_remark(rsc),
        "failure ignored" if rsc.failure_ignored else "",
    )


def format_remarks(*remarks: str | None) -> str:
    """Return those remarks that are not empty in one pair of parentheses, or "" if there are none."""
    text = ", ".join(filter(None, remarks))
    return f" ({text})" if text else ""


def description_text(rsc: Resource) -> str:
    """Return the configured description in parentheses, or "" if there is none."""
    return format_remarks(rsc.xml.get("description"))


def collective_remarks(rsc: Resource) -> tuple[str, str]:
    """Return the remarks of a heading, of which either may be empty. A bundle leaves "disabled" to its replicas."""
    return "disabled" if rsc.bundle is None and is_disabled(rsc) else "", _management_remark(rsc)


def _management_remark(rsc: Resource) -> str:
    return "maintenance" if rsc.maintenance else "" if rsc.managed else "unmanaged"
