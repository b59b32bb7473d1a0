# Derived from Pacemaker: lib/pacemaker/pcmk_sched_probes.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""The scheduler step that creates probes, which find out where resources are active, and orders starts and promotions
after them.
"""

from __future__ import annotations

from quorate.model.cib.status_marks import LOGGED_SINCE_BOOT_ATTRIBUTE
from quorate.model.sentences import say
from quorate.model.values import is_true

from ..constraints.new_actions import new_action
from ..constraints.orders import add_ordering, order_tasks
from ..facts.activity import is_refreshed_on, needs_removed_resource_probe
from ..facts.fencing import fence_node
from ..facts.in_flight import pending_operations
from ..facts.nodes import is_guest_being_probed, is_quorate_cib
from ..working_set import Discovery, Node, Resource, Role, WorkingSet
from ..working_set.actions import cluster_action, find_action, op_key
from ..working_set.parts import VARIANT_METHODS, assigned_nodes, guest_connection_in, primitives_below
from ..working_set.terms import CLONE, IF_ON_SAME_NODE, NESTED_REMOTE_PROBE, OPTIONAL, ORDERED, UNRUNNABLE_FIRST_BLOCKS
from . import fencing
from .remote import RemoteConnectionState, connection_state


def schedule_probes(ws: WorkingSet) -> None:
    for node in ws.ordered_nodes:
        if not node.online:
            if node.is_remote and node.remote_resource is not None:
                _settle_offline_remote(ws, node)
            continue
        if node.unclean:
            continue
        probe_complete = node.attributes.get("probe_complete")
        if probe_complete is not None and node.discovery_enabled and not is_true(probe_complete):
            action = cluster_action(ws, f"probe_complete-{node.id}", "probe_complete", node, False)
            action.meta["op_no_wait"] = "true"
            continue
        for rsc in ws.resources:
            if (ws.enable_startup_probes and node.discovery_enabled) or is_refreshed_on(ws, rsc, node):
                schedule_resource_probes(ws, rsc, node)


def _settle_offline_remote(ws: WorkingSet, node: Node) -> None:
    """Fence a remote node that cannot be reached. If only watchdogs protect the cluster, block what may run there."""
    unprobed_resources = _unprobed_resources(ws, node)
    if connection_state(node) is RemoteConnectionState.FAILED or (unprobed_resources and ws.fencing_enabled):
        fence_node(ws, node, say("reasons.connection-lost"))
    if not ws.fencing_enabled and ws.options.have_watchdog:
        for rsc in unprobed_resources:
            probe_primitive(ws, rsc, node)  # The probe cannot run, and so it blocks the start.


def _unprobed_resources(ws: WorkingSet, node: Node) -> list[Resource]:
    """Return the services that may run unnoticed on a remote node to which the cluster has given up connecting.

    A failed connection is stopped even if the fencing of its node fails, and then no longer counts as failed.
    """
    if node.remote_was_fenced or node.maintenance or not is_quorate_cib(ws):
        return []
    if any(name == node.name and ws.nodes[index].online for index, name in ws.stage_cache.get("doubted", ())):
        return []  # The connection itself is being probed, and may be up.
    has_start_failed = any(f"fail-count-{node.name}#start_0" in host.attributes for host in ws.nodes)
    may_run_anything = has_start_failed and not _is_followed_since_boot(ws, node)
    return [
        rsc
        for rsc in ws.all_resources
        if rsc.managed
        and not rsc.children
        and not rsc.is_bundled
        and (may_run_anything or is_refreshed_on(ws, rsc, node))
        if not is_known_on(rsc if rsc.unique else rsc.top, node) and _should_probe(ws, rsc, node)
    ]


def _is_followed_since_boot(ws: WorkingSet, node: Node) -> bool:
    """Return whether the cluster knows of every service that was started on the node."""
    states = ws.cib.iterfind(f"status/node_state[@{LOGGED_SINCE_BOOT_ATTRIBUTE}]")
    return any(state.get("uname") == node.name for state in states)


def is_known_on(rsc: Resource, node: Node) -> bool:
    if rsc.children:
        return any(is_known_on(child, node) for child in rsc.children)
    return node.index in rsc.known_on


def schedule_resource_probes(ws: WorkingSet, rsc: Resource, node: Node) -> bool:
    """Schedule the probes needed to learn the resource's state on the node. Return whether any was scheduled."""
    return VARIANT_METHODS[rsc.kind].probe(ws, rsc, node)


def probe_group(ws: WorkingSet, group: Resource, node: Node) -> bool:
    return any([schedule_resource_probes(ws, member, node) for member in group.children])


def probe_clone(ws: WorkingSet, clone: Resource, node: Node) -> bool:
    """Probe every instance of a unique clone, or one instance of an anonymous clone. Return whether a probe was
    scheduled.
    """
    if clone.exclusive_discovery:
        if node.index not in clone.allowed_node_scores or clone.discovery.get(node.index) is not Discovery.EXCLUSIVE:
            clone.allowed_node_scores.pop(node.index, None)
            if not is_refreshed_on(ws, clone, node):
                return False
    clone.children.sort(key=lambda child: child.instance_number)
    if clone.unique:
        return any([schedule_resource_probes(ws, child, node) for child in clone.children])
    instance: Resource | None = None
    for child in clone.children:
        if is_known_on(child, node):
            instance = child
            break
    if instance is None:
        instance_by_node = ws.stage_cache.setdefault("assigned_by_clone", {}).get(clone.index)
        if instance_by_node is None:
            instance_by_node = {}
            for child in clone.children:
                nodes = assigned_nodes(child)
                if nodes:
                    instance_by_node.setdefault(nodes[0].index, child)
            ws.stage_cache["assigned_by_clone"][clone.index] = instance_by_node
        instance = instance_by_node.get(node.index)
    if instance is None:
        instance = clone.children[0]
    return schedule_resource_probes(ws, instance, node)


def _should_probe(ws: WorkingSet, rsc: Resource, node: Node) -> bool:
    if needs_removed_resource_probe(ws, rsc, node):  # a removed resource that may still run on the node
        return True
    if rsc.removed or node.index in rsc.known_on:
        return False
    if node.is_remote_or_guest:
        is_removed = node.remote_resource is not None and node.remote_resource.removed
        if is_removed and is_quorate_cib(ws) and not is_refreshed_on(ws, rsc, node):
            # The node's connection was removed from the configuration, so resources are only being moved off it. In a
            # container that shares its host's network, a probe would find the host's addresses.
            return False
        if rsc.is_fencing_device or rsc.is_remote_connection:
            return False
        if node.is_guest and guest_connection_in(rsc) is not None:
            return False
    if rsc.container is not None and not rsc.is_remote_connection and not rsc.is_bundled:
        return False
    # Options that turn probes off say that the resource cannot be there. They do not apply where it has just run.
    if not _is_discoverable(ws, rsc, node) and not is_refreshed_on(ws, rsc, node):
        return False
    if node.is_guest:
        return _check_guest_probe(ws, rsc, node)
    return True


def _is_discoverable(ws: WorkingSet, rsc: Resource, node: Node) -> bool:
    if not ws.enable_startup_probes or not node.discovery_enabled:
        return False
    # An `exclusive` node is a bundle's guest node. By default, only the bundle's own resource is probed there.
    discovery = rsc.discovery.get(node.index, Discovery.NEVER if node.exclusive else Discovery.ALWAYS)
    if rsc.exclusive_discovery or rsc.top.exclusive_discovery:
        return node.index in rsc.allowed_node_scores and discovery is Discovery.EXCLUSIVE
    return discovery is not Discovery.NEVER


def _check_guest_probe(ws: WorkingSet, rsc: Resource, node: Node) -> bool:
    """Return whether a guest node can be probed now. If not, order the resource's start after the guest's probe or stop
    as needed.

    A stopped guest runs nothing, and a guest that is about to stop is not probed first.
    """
    assert node.remote_resource is not None
    guest = node.remote_resource.container
    assert guest is not None
    top = rsc.top
    if guest.role is Role.STOPPED:
        if guest.assigned_node is not None and guest.assigned_node.index not in guest.known_on:
            order_tasks(ws, guest, "monitor", top, "start", ORDERED)
        if top.promotable and is_guest_being_probed(ws, node):  # The resource may be promoted there.
            order_tasks(ws, guest, "monitor", top, "promote", ORDERED)
        return False
    is_moving = (
        guest.role > Role.STOPPED and guest.assigned_node is not None and guest.assigned_node not in guest.running_on
    )
    if node.remote_requires_reset or node.unclean or guest.failed or guest.next_role is Role.STOPPED or is_moving:
        order_tasks(ws, guest, "stop", top, "start", ORDERED)
        return False
    return True


def probe_primitive(ws: WorkingSet, rsc: Resource, node: Node) -> bool:
    if not _should_probe(ws, rsc, node):
        return False
    key = op_key(rsc.id, "monitor")
    action = new_action(ws, rsc, key, "monitor", node, False)
    action.flags &= ~OPTIONAL
    fencing.order_vs_unfence(ws, rsc, node, action, ORDERED)
    if node not in rsc.running_on:
        action.meta["op_target_rc"] = "7"  # OCF_NOT_RUNNING
    elif rsc.role is Role.PROMOTED:
        action.meta["op_target_rc"] = "8"  # OCF_RUNNING_PROMOTED
    top = rsc.top
    if top.kind is not CLONE:
        top = rsc
    flags = ORDERED
    if not action.runnable:
        if not _is_any_running(ws, top):
            flags |= UNRUNNABLE_FIRST_BLOCKS
        elif top.kind is CLONE:  # No further instance may start while that node may run one.
            for instance in top.children:
                if not _is_any_running(ws, instance):
                    add_ordering(
                        ws,
                        rsc,
                        None,
                        action,
                        instance,
                        op_key(instance.id, "start"),
                        None,
                        ORDERED | UNRUNNABLE_FIRST_BLOCKS,
                    )
    add_ordering(ws, rsc, None, action, top, op_key(top.id, "start"), None, flags)
    # The usual chain is probe, start, promote. If no start is needed, the promotion must wait for the probe directly.
    if top.promotable and is_quorate_cib(ws):
        add_ordering(ws, rsc, None, action, top, op_key(top.id, "promote"), None, ORDERED)
        # A promotion that stands is not blocked, because that would stop everything that is ordered after it.
        for part in () if action.runnable else _list_unpromoted(top):
            promote_key = op_key(part.id, "promote")
            add_ordering(ws, rsc, None, action, part, promote_key, None, ORDERED | UNRUNNABLE_FIRST_BLOCKS)
    # A reload for changed parameters must wait for the probe too. If there is one, it exists by now.
    if "reload-agent" in top.actions_by_task:
        add_ordering(ws, rsc, None, action, top, op_key(top.id, "reload-agent"), None, ORDERED)
    return True


def _list_unpromoted(rsc: Resource) -> list[Resource]:
    """Return the largest parts of a resource in which no healthy promoted primitive stays on its node."""
    promoted = (part for part in primitives_below(rsc) if part.role is Role.PROMOTED and not part.failed)
    if not any(part.running_on == [part.assigned_node] for part in promoted):
        return [rsc]
    return [part for child in rsc.children for part in _list_unpromoted(child)]


def _is_any_running(ws: WorkingSet, rsc: Resource) -> bool:
    """Return whether a part of the resource is active, or has a start in flight, which nothing can block any more."""
    is_starting = any(pending.rsc is rsc and pending.is_reverted for pending in pending_operations(ws))
    return is_starting or bool(rsc.running_on) or any(_is_any_running(ws, child) for child in rsc.children)


def probe_bundle(ws: WorkingSet, bundle: Resource, node: Node) -> bool:
    bundle_info = bundle.bundle
    assert bundle_info is not None
    any_scheduled = False
    for replica in bundle_info.replicas:
        if replica.ip is not None and schedule_resource_probes(ws, replica.ip, node):
            any_scheduled = True
        if replica.child is not None and node is replica.node and schedule_resource_probes(ws, replica.child, node):
            any_scheduled = True
        if schedule_resource_probes(ws, replica.container, node):
            any_scheduled = True
            if bundle_info.replicas_per_host == 1:
                for other_replica in bundle_info.replicas:
                    if other_replica is not replica:
                        add_ordering(
                            ws,
                            replica.container,
                            op_key(replica.container.id, "monitor"),
                            None,
                            other_replica.container,
                            op_key(other_replica.container.id, "start"),
                            None,
                            ORDERED | IF_ON_SAME_NODE,
                        )
        if replica.remote is not None and schedule_resource_probes(ws, replica.remote, node):
            any_scheduled = True
            remote_probe = find_action(replica.remote, op_key(replica.remote.id, "monitor"), None, node)
            if (
                remote_probe is not None and not bundle_info.has_quorate_daemon
            ):  # Only Pacemaker's daemon needs the container started first. The probe for quorate's daemon opens no connection.
                add_ordering(
                    ws,
                    replica.container,
                    op_key(replica.container.id, "start"),
                    None,
                    replica.remote,
                    None,
                    remote_probe,
                    NESTED_REMOTE_PROBE,
                )
    return any_scheduled
