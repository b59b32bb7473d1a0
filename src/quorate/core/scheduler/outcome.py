"""Answers the questions that reports ask about a cluster or a schedule. Nothing here influences a decision.

A resource is unmanaged because of `is-managed`, or because its node or the cluster is in maintenance mode. A "history
ID" is a resource's ID in the CIB's status section, where anonymous clone instances have no `:N` suffix.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from quorate.model.sentences import LocalizedText
from quorate.model.values import is_true

from . import unpack
from .cluster import Cause, Fault, Node, Reason, Resource, ResourceVariant, Role

if TYPE_CHECKING:
    from lxml import etree

    from .pipeline import Schedule


# These keep a resource stopped, or follow from the kind of the resource.
_GENERAL_CAUSES = (Cause.TARGET_ROLE, Cause.TICKET, Cause.REMOVED)
_GENERAL_FAILURE_BANS = (Fault.SEVERAL_COPIES, Fault.MUST_STOP)


def primitives(rsc: Resource) -> Iterator[Resource]:
    """Yield the primitives in a resource, including the parts of each bundle replica."""
    if rsc.kind is ResourceVariant.BUNDLE and rsc.bundle is not None:
        for replica in rsc.bundle.replicas:
            for part in (replica.ip, replica.container, replica.remote, replica.child):
                if part is not None:
                    yield from primitives(part)
    elif rsc.children:
        for child in rsc.children:
            yield from primitives(child)
    elif rsc.kind is ResourceVariant.PRIMITIVE:
        yield rsc


def is_about_node(reason: Reason) -> bool:
    """Return whether a reason says something about its node. Reports give the others once, for the resource."""
    if reason.cause is Cause.FAILURE:
        return reason.subject not in _GENERAL_FAILURE_BANS
    if reason.cause is Cause.OPTION:
        return reason.subject == "remote-node"
    return reason.cause not in _GENERAL_CAUSES


def will_run(result: Schedule, rsc: Resource) -> bool:
    """Return whether a primitive is assigned to a node and can run there.

    A running resource that is no longer allowed to start, for example without quorum, is stopped. An unmanaged one
    keeps running.
    """
    assignment = result.placement.assignments[rsc]
    if assignment.node is None or assignment.role <= Role.STOPPED:
        return False
    starts = result.plan.steps.of(rsc, "start")
    if assignment.node in rsc.running_on and not (starts and assignment.managed):
        return True
    return any(start not in result.plan.impossible for start in starts)


def final_node(result: Schedule, rsc: Resource) -> Node | None:
    """Return the node on which a primitive runs after the transition."""
    return result.placement.node_of(rsc) if will_run(result, rsc) else None


def will_connect(result: Schedule, node: Node) -> bool:
    """Return whether a remote or guest node that is offline is to be connected, with no fencing before that."""
    connection = node.remote_resource
    if connection is None or node.online or node.fence_reason is not None:
        return False
    return result.placement.node_of(connection) is not None


def find_unclean_nodes(result: Schedule) -> dict[Node, LocalizedText | None]:
    """Return the nodes that must be fenced, each with the reason.

    They include a remote node whose connection finds no host, but not one that was never seen and now gets connected.
    """
    fencings = (step for step in result.plan.steps.of(None, "stonith") if step.meta.get("stonith_action") != "on")
    reasons = {step.node: step.reason for step in fencings if not step.is_pseudo}
    return {
        node: node.fence_reason if node.unclean else reasons[node]
        for node in result.cluster.nodes
        if node in reasons or (node.unclean and not will_connect(result, node))
    }


def present_role(rsc: Resource) -> Role:
    """Return the role that a primitive has reached. For the scheduler, a promotion in flight counts as done."""
    is_unpromoted = rsc.role is Role.STARTED or (rsc.role is Role.PROMOTED and rsc.pending_action == "promote")
    return Role.UNPROMOTED if is_unpromoted and rsc.top.promotable else rsc.role


def departed_node_running(rsc: Resource) -> Node | None:
    """Return a node that has left the cluster without being fenced, and may still run the resource."""
    return next((node for node in rsc.running_on if node.is_holding and not node.online), None)


def format_departed_node_advice(node: Node) -> str:
    return (
        f"{node.name} left the cluster while it ran there; start the cluster software there, or if the machine is "
        "off, see `crm status`"
    )


def resources_refused_without_protection(
    cib: etree._Element, now: int, *, with_status: bool = False
) -> tuple[str, ...]:
    """Return the resources that do not fail over because the cluster has no split-brain protection.

    With `with_status`, return only those whose start or promotion would be refused now.
    """
    from . import constraints, state  # Short commands import this module, and need neither.

    cluster = state.unpack(cib, now, with_status=with_status)
    refused = constraints.read_constraints(cluster).refused if cluster.lacks_split_brain_protection else ()
    return tuple(dict.fromkeys(rsc.top_with_bundle.id for rsc in cluster.all_resources if rsc in refused))


def unmanaged_by_node(cib: etree._Element, now: int) -> dict[str, tuple[str, ...]]:
    """Return, by node name, the history IDs of the unmanaged resources that run or may be running there.

    A resource that is blocked by a failure counts as managed.
    """
    by_node: dict[str, list[str]] = {}
    for rsc in unpack(cib, now).all_resources:
        if rsc.kind is ResourceVariant.PRIMITIVE and not rsc.managed and not rsc.blocked and not rsc.is_fencing_device:
            for node in rsc.running_on:
                by_node.setdefault(node.name, []).append(rsc.history_id)
    return {name: tuple(sorted(resources)) for name, resources in by_node.items()}


def filter_unmanaged(cib: etree._Element, now: int, node: str, resources: Iterable[str]) -> tuple[str, ...]:
    """Return those of `resources` (history IDs) that the configuration leaves unmanaged on the node."""
    cluster = unpack(cib, now)
    cluster_node = cluster.node_by_name.get(node)
    if cluster.maintenance_mode or (
        cluster_node is not None and (cluster_node.maintenance or is_true(cluster_node.attributes.get("maintenance")))
    ):
        return tuple(resources)
    unmanaged_ids = {
        name
        for rsc in cluster.all_resources
        if not rsc.managed and not rsc.blocked
        for name in (rsc.id, rsc.history_id)
    }
    return tuple(name for name in resources if name in unmanaged_ids)
