# Derived from Pacemaker: lib/pacemaker/pcmk_sched_fencing.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Schedules the fencing, unfencing and shutdown of nodes, and orders resource actions around them."""

from __future__ import annotations

from lxml import etree

from quorate.model.cib.holdings import may_be_running
from quorate.model.sentences import say

from ..constraints.new_actions import action_requires
from ..constraints.orders import add_ordering
from ..facts.activity import departed_node_running
from ..facts.failcounts import parse_score_integer, strip_instance_number
from ..facts.fencing import can_fence, fence_action
from ..facts.nodes import is_quorate_cib
from ..placement.doubts import has_unstoppable_resource_in_doubt
from ..working_set import Action, Node, Requires, Resource, ResourceVariant, Role, WorkingSet
from ..working_set.actions import cluster_action, find_action, find_actions, op_key, order_actions
from ..working_set.terms import (
    FIRST_IMPLIES_THEN,
    GUEST_ALLOWED,
    OPTIONAL,
    ORDERED,
    PSEUDO,
    RUNNABLE,
    UNRUNNABLE_FIRST_BLOCKS,
)
from .notifications import notify_stop_after_fencing


def schedule_fencing_and_shutdowns(ws: WorkingSet) -> None:
    """Create the fencing and shutdown actions of all nodes. The DC goes down last."""
    has_managed_resources = any(_has_managed_resource(ws, rsc) for rsc in ws.resources)
    dc_down_action: Action | None = None
    fencings: list[Action] = []
    shutdowns: list[Action] = []
    is_integrity_lost = False
    for node in ws.ordered_nodes:
        if node.is_guest:
            if node.remote_requires_reset and has_managed_resources and can_fence(ws, node):
                _fence_guest(ws, node)
            continue
        if ws.enable_unfencing and has_managed_resources and not node.maintenance and _has_outdated_unfencing(ws, node):
            trigger_unfencing(ws, None, node, "Device definition changed")
        fencing: Action | None = None
        if has_managed_resources and node.unclean and can_fence(ws, node):
            fencing = fence_action(ws, node, None, False, say("reasons.node-unclean"))
            _order_resources_after_fencing(ws, fencing)
            if node.is_dc:
                dc_down_action = fencing
            else:
                if not ws.concurrent_fencing and fencings:
                    order_actions(fencings[-1], fencing, ORDERED)
                fencings.append(fencing)
        elif (
            # The shutdown is held back if a service's agent has failed every call on this node since boot, including a
            # stop. Nobody knows whether that service runs here.
            node.shutdown
            and not node.is_remote_or_guest
            and node.online
            and not has_unstoppable_resource_in_doubt(ws, node)
        ):
            shutdown = _shutdown_action(ws, node)
            if node.is_dc:
                dc_down_action = shutdown
            else:
                shutdowns.append(shutdown)
        if fencing is None and node.unclean and not _has_only_harmless_services(ws):
            is_integrity_lost = True
            ws.warn("cannot-fence", say("warnings.cannot-fence", node=node.name), node.name)
    if is_integrity_lost:
        if not ws.fencing_enabled:
            ws.warn("no-integrity", say("warnings.no-integrity"))
        elif not ws.has_quorum:
            ws.warn("no-quorum-fencing", say("warnings.no-quorum-fencing"))
    if dc_down_action is None:
        return
    if dc_down_action.task == "do_shutdown":
        for action in shutdowns:
            order_actions(action, dc_down_action, ORDERED)
    if ws.concurrent_fencing:
        for action in fencings:
            order_actions(action, dc_down_action, ORDERED)
    elif fencings:
        order_actions(fencings[-1], dc_down_action, ORDERED)


def _has_only_harmless_services(ws: WorkingSet) -> bool:
    """Return whether nothing waits for fencing, so that a node that cannot be fenced needs no warning."""
    primitives = (rsc for rsc in ws.all_resources if rsc.kind is ResourceVariant.PRIMITIVE)
    return bool(ws.overlaps.harmless_ids) and all(rsc.skips_fencing for rsc in primitives)


def _has_managed_resource(ws: WorkingSet, rsc: Resource) -> bool:
    """Return whether anything in `rsc` is managed.

    A resource that was left running on an offline node is blocked, but still counts as managed here.
    """
    is_blocked_on_offline_node = rsc.blocked and departed_node_running(ws, rsc) is not None
    return rsc.managed or is_blocked_on_offline_node or any(_has_managed_resource(ws, child) for child in rsc.children)


def _shutdown_action(ws: WorkingSet, node: Node) -> Action:
    key = f"do_shutdown-{node.name}"
    action = cluster_action(ws, key, "do_shutdown", node, False)
    action.meta["op_no_wait"] = "true"
    _order_stops_before_shutdown(ws, node, action)
    return action


def _order_stops_before_shutdown(ws: WorkingSet, node: Node, shutdown: Action) -> None:
    for action in ws.actions:
        rsc = action.rsc
        if rsc is None or action.node is not node or action.task != "stop":
            continue
        if rsc.maintenance or node.maintenance or not (rsc.managed or rsc.blocked):
            continue  # It may keep running. A resource that is blocked by a failure does prevent the shutdown.
        action.flags &= ~OPTIONAL  # The stop is required even if it cannot be executed.
        add_ordering(ws, rsc, None, action, None, None, shutdown, ORDERED | UNRUNNABLE_FIRST_BLOCKS)


def _order_resources_after_fencing(ws: WorkingSet, fencing: Action) -> None:
    for rsc in ws.resources:
        _order_resource_after_fencing(ws, rsc, fencing)


def _order_resource_after_fencing(ws: WorkingSet, rsc: Resource, fencing: Action) -> None:
    if rsc.children:
        for child in rsc.children:
            _order_resource_after_fencing(ws, child, fencing)
        return
    if rsc.kind is not ResourceVariant.PRIMITIVE or not rsc.managed:
        return
    target = fencing.node
    assert target is not None
    for action in rsc.actions:
        # A migration counts as a start on another node.
        requirement = (
            rsc.requires if action.task in ("migrate_to", "migrate_from") else action_requires(rsc, action.task)
        )
        if requirement >= Requires.FENCING:
            if not can_skip_fencing_wait(ws, rsc, action.task, action.node):
                order_actions(fencing, action, ORDERED)
        elif requirement is Requires.QUORUM and action.task == "start":
            if target.index in rsc.allowed_node_scores and not _is_state_known_on(rsc, target):
                order_actions(fencing, action, ORDERED)
    _imply_stops_by_fencing(ws, rsc, fencing, target)


def _is_state_known_on(rsc: Resource, node: Node) -> bool:
    """Return whether the resource's state on the node is known. For an anonymous clone, one instance's state counts for
    all.
    """
    if node.index in rsc.known_on:
        return True
    clone = rsc.parent
    return (
        clone is not None and clone.kind is ResourceVariant.CLONE and not clone.unique and node.index in clone.known_on
    )


def _imply_stops_by_fencing(ws: WorkingSet, rsc: Resource, fencing: Action, target: Node) -> None:
    """Turn the resource's stops and demotions on the fencing target into pseudo-actions, which the fencing implies."""
    top = rsc.top
    # A member keeps its harmless address until it is fenced, and members neither probe for each other nor yield.
    is_held_by_member = rsc.is_harmless and target.online and rsc.running_on == [target]
    is_implied = rsc.requires >= Requires.FENCING or target.is_guest or is_held_by_member
    stops = find_actions(rsc, op_key(rsc.id, "stop"), target)
    parent_stop = find_action(top, None, "stop", None) if stops and is_implied else None
    for action in stops:
        action.flags |= PSEUDO | RUNNABLE
        if is_implied:
            if not rsc.is_bundled:  # In a bundle, the bundle's own stop determines the order.
                order_actions(fencing, action, GUEST_ALLOWED | ORDERED)
            order_actions(fencing, parent_stop, GUEST_ALLOWED | ORDERED)
        if rsc.notify:
            notify_stop_after_fencing(ws, action, rsc, fencing)
    for action in find_actions(rsc, op_key(rsc.id, "demote"), target):
        node = action.node
        assert node is not None
        if not node.online or node.unclean or rsc.failed:
            action.flags |= PSEUDO | RUNNABLE
            if is_implied and not rsc.is_bundled:
                order_actions(fencing, action, GUEST_ALLOWED | ORDERED)


def _is_unfenced(node: Node) -> bool:
    text = node.attributes.get("#node-unfenced")
    return text is not None and parse_score_integer(text) != 0


def _has_outdated_unfencing(ws: WorkingSet, node: Node) -> bool:
    """Return whether an unfencing device was added or changed since the node was unfenced, as by a further disk.

    Releases up to 0.2.0 left outdated digests behind. They do not count, or the upgrade would restart the services.
    """
    unfencing = ws.fence_actions.get(f"stonith-{node.name}-on")
    if unfencing is None or not (node.attributes.get("#digests-all") and node.attributes.get("#digests-tracked")):
        return False
    kinds = ("all", "secure")  # The second leaves out passwords and the cluster's own options.
    recorded = {entry for kind in kinds for entry in (node.attributes.get(f"#digests-{kind}") or "").split(",")}
    entries_by_device = zip(*(unfencing.meta[f"digests_{kind}"].split(",")[:-1] for kind in kinds), strict=True)
    return any(recorded.isdisjoint(entries) for entries in entries_by_device)


def trigger_unfencing(ws: WorkingSet, rsc: Resource | None, node: Node, reason: str) -> None:
    """Schedule the unfencing of a node if it is online. A change of `rsc` is a reason only if that is a fence device."""
    if (
        ws.enable_unfencing
        and (rsc is None or rsc.is_fencing_device)
        and node.online
        and not node.unclean
        and not node.shutdown
        and not (_is_unfenced(node) and _may_have_lost_race(ws))
    ):
        fence_action(ws, node, "on", False, reason)


def _may_have_lost_race(ws: WorkingSet) -> bool:
    """Return whether the lost nodes may have fenced this partition from its storage. It must then not open that fence."""
    nodes = [node for node in ws.nodes if not node.is_remote_or_guest]
    return sum(node.unclean and not node.online for node in nodes) >= sum(node.online for node in nodes)


def order_vs_unfence(ws: WorkingSet, rsc: Resource, node: Node, action: Action, flags: int) -> None:
    """Order a probe or start after the node's unfencing, if the resource needs the access that unfencing restores."""
    if not ws.enable_unfencing:
        return
    if not (rsc.is_fencing_device or rsc.requires is Requires.UNFENCING):
        return
    unfence = fence_action(ws, node, "on", True, None)
    order_actions(unfence, action, flags)
    if not _is_unfenced(node):
        trigger_unfencing(ws, None, node, f"required by {rsc.id} {action.task}")


def _is_lost_with_host(ws: WorkingSet, guest: Node, host: Node) -> bool:
    """Return whether the host's fencing stops a guest whose container is in maintenance, and so has no implied stop."""
    container = guest.remote_resource.container if guest.remote_resource is not None else None
    if container is None or container.managed or guest.maintenance or not is_quorate_cib(ws):
        return False
    return container.running_on == [host] and host.unclean and can_fence(ws, host)


def _fence_guest(ws: WorkingSet, node: Node) -> None:
    """Create the pseudo-action that stands for the fencing of a guest node, which is done by stopping its container."""
    assert node.remote_resource is not None
    container = node.remote_resource.container
    stop: Action | None = None
    operation = "off"
    if container is not None:
        stop = find_action(container, None, "stop", None)
        if find_action(container, None, "start", None) is not None:
            operation = "reboot"
    fencing = fence_action(ws, node, operation, False, say("reasons.guest-unclean"))
    fencing.flags |= PSEUDO | RUNNABLE
    fencing.flags &= ~OPTIONAL
    if stop is not None and stop.node is not None and (stop.flags & PSEUDO or _is_lost_with_host(ws, node, stop.node)):
        host_fencing = fence_action(ws, stop.node, None, False, None)
        order_actions(host_fencing, fencing, UNRUNNABLE_FIRST_BLOCKS | FIRST_IMPLIES_THEN)
    elif stop is not None:
        order_actions(stop, fencing, UNRUNNABLE_FIRST_BLOCKS | FIRST_IMPLIES_THEN)
    else:
        stop = find_action(node.remote_resource, None, "stop", None)
        if stop is not None:
            order_actions(stop, fencing, ORDERED)
    _order_resources_after_fencing(ws, fencing)


# A restart in place need not wait until another node is fenced. The functions below decide which starts and promotions
# are exempt from that wait. Pacemaker has no such exemption: there, every start waits for every fencing.
#
# A lost node is fenced because it may still run a service that is started elsewhere. There is no such risk if the
# service was active on a healthy node and is certainly not active on the lost one. An unknown state counts as "may
# run". The executor checks again just before the start, using its own observations (`core/executor/activity`).
#
# An exempt action keeps its other orderings, including those after resources that were on the lost node.

# To be exempt, a start or promotion must only restore a role that the resource already has on that node.
_MINIMUM_CURRENT_ROLE = {"start": Role.STARTED, "promote": Role.PROMOTED}
_HistoryIndex = dict[str, list[tuple[etree._Element, str, bool]]]  # The flag says whether the entry has operations.


def can_skip_fencing_wait(ws: WorkingSet, rsc: Resource, task: str, node: Node | None) -> bool:
    """Return whether this action need not wait for the fencing of any other node. `rsc` is a primitive or an instance
    of one.
    """
    minimum_role = _MINIMUM_CURRENT_ROLE.get(task)
    if minimum_role is None or node is None or rsc.requires is not Requires.FENCING or not is_quorate_cib(ws):
        return False
    if not node.online or node.unclean or node.pending or rsc.running_on != [node] or rsc.assigned_node is not node:
        return False
    return rsc.role >= minimum_role and not any(
        _may_run_on(ws, rsc, other_node) for other_node in ws.nodes if other_node.unclean
    )


def _may_run_on(ws: WorkingSet, rsc: Resource, node: Node) -> bool:
    """Return False only if the node's history shows that the resource is stopped there.

    For an anonymous clone, history entries with any instance number count, because the numbers may date from an earlier
    configuration. For a unique clone, entries with another instance's number do not count.
    """
    has_history = False
    for element, name, has_operations in _index_histories(ws, node).get(strip_instance_number(rsc.id), ()):
        if not _matches_history_name(rsc, name):
            continue
        if may_be_running(element):
            return True
        has_history |= has_operations
    return not has_history


def _index_histories(ws: WorkingSet, node: Node) -> _HistoryIndex:
    """Return the node's history entries by their names, both with and without an instance number."""
    indexes: dict[str, _HistoryIndex] = ws.stage_cache.setdefault("history_indexes", {})
    if node.name not in indexes:
        indexes[node.name] = {}
        for element, name, operations in ws.stage_cache.get("history_elements", {}).get(node.name, ()):
            for key in {name, strip_instance_number(name)}:
                indexes[node.name].setdefault(key, []).append((element, name, bool(operations)))
    return indexes[node.name]


def _matches_history_name(rsc: Resource, name: str) -> bool:
    base = strip_instance_number(rsc.id)
    return name in (rsc.id, base) if _is_unique_instance(rsc) else strip_instance_number(name) == base


def _is_unique_instance(rsc: Resource) -> bool:
    return rsc.unique and rsc.enclosing_clone is not None
