# Derived from Pacemaker (unpack.c): judge_link.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Reads the state of nodes.

Source: docs/dev/scheduler/state.md, "Cluster nodes" and "Remote and guest nodes".
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from quorate.model.sentences import LocalizedText, say
from quorate.model.values import is_true

from ..cluster import QuorumPolicy, Role
from ..configuration.nodes import merge_node_attributes
from .fail_counts import read_fail_counts
from .findings import FenceDemand, Link
from .membership import find_join_deadline, judge_membership
from .tallies import NodeTally, ResourceTally, Tallies

if TYPE_CHECKING:
    from lxml import etree


def admit_member(tallies: Tallies, node: NodeTally, state: etree._Element) -> None:
    """Give a cluster node the state that its `node_state` shows."""
    cluster = tallies.cluster
    _apply_attributes(tallies, node, state)
    node.membership = membership = judge_membership(cluster, node.marks, node.settings.attributes)
    tallies.reader.request_recheck(find_join_deadline(cluster, node.marks))
    gives_up = membership.online and not cluster.has_quorum and cluster.quorum_policy is QuorumPolicy.FENCE
    if reason := membership.fence_reason or (say("reasons.peer-quorum") if gives_up else None):
        demand_fencing(node, reason)


def admit_hosted(tallies: Tallies, node: NodeTally, state: etree._Element) -> None:
    """Give a remote or guest node whose histories count the state that its attributes and its providers show."""
    _apply_attributes(tallies, node, state)
    follow_providers(tallies, node)
    node.maintenance |= node.connection is not None and not node.connection.settings.managed
    node.is_beyond_fencing = holds_when_unreachable(tallies, node)
    node.is_guest_interrupted = is_guest_being_probed(tallies, node) or is_guest_migrating(tallies, node)


def follow_providers(tallies: Tallies, node: NodeTally) -> None:
    """Note whether a remote or guest node is up, and whether its connection is to stop."""
    if (connection := node.connection) is not None:
        node.link = judge_link(tallies, node, connection)
        node.is_disconnecting = connection.slot.removed or (
            is_provided(node) and connection.role_limit[0] is Role.STOPPED
        )


def is_provided(node: NodeTally) -> bool:
    """Return whether the connection and any container of a remote or guest node are active, failed or not."""
    return node.connection is not None and all(part.role > Role.STOPPED for part in node.providers)


def has_binding_history(tallies: Tallies, node: NodeTally) -> bool:
    """Return whether what the node has recorded may still run. Without fencing, an absent node counts as off."""
    if tallies.cluster.fencing_enabled or (tallies.cluster.options.shutdown_lock and node.container is None):
        return True
    if not node.settings.is_remote_or_guest:
        return node.online or node.may_hold
    return (
        is_provided(node)
        or holds_when_unreachable(tallies, node)
        or is_guest_being_probed(tallies, node)
        or is_guest_migrating(tallies, node)
    )


def judge_link(tallies: Tallies, node: NodeTally, connection: ResourceTally) -> Link:
    """Return what the providers make of the node. It is up only if they all work."""
    machine = node.container
    is_connected = is_provided(node) and not connection.failed
    if machine is None:
        is_unconfirmed = connection.start_pending and node.remote_was_fenced and tallies.cluster.policy.fenced_remote
        return Link.UP if is_connected and not is_unconfirmed else Link.DOWN
    has_lost_host = is_connected and [host.unclean and not host.online for host in machine.running_on] == [True]
    return Link.BROKEN if machine.failed or has_lost_host else Link.UP if is_connected else Link.DOWN


def holds_when_unreachable(tallies: Tallies, node: NodeTally) -> bool:
    """Return whether this is a remote node that nothing can fence, in a cluster that relies on watchdogs."""
    cluster = tallies.cluster
    is_remote = node.settings.is_remote_or_guest and node.container is None
    return (
        is_remote
        and cluster.policy.unreachable_remote
        and cluster.options.have_watchdog
        and not cluster.fencing_enabled
    )


def is_guest_being_probed(tallies: Tallies, node: NodeTally) -> bool:
    """Return whether a guest only appears to be offline, because its container or connection is being probed."""
    if node.connection is None or node.container is None or not tallies.cluster.policy.disconnected_guest:
        return False
    parts = node.providers
    if any(part.failed or any(host.unclean for host in part.running_on) for part in parts):
        return False
    unknown_ids = {part.slot.id for part in parts if part.role is not Role.STARTED}
    sought_ids = {name for host in tallies.nodes if host.is_healthy for name in host.sought_ids}
    machine_id = node.container.slot.id
    is_unprobed = any(host.is_healthy and machine_id not in host.elements for host in node.connection.running_on)
    if is_unprobed and not tallies.cluster.fencing_enabled:
        sought_ids.add(machine_id)  # Otherwise, what the guest runs would count as stopped.
    return bool(unknown_ids) and unknown_ids <= sought_ids


def is_guest_migrating(tallies: Tallies, node: NodeTally) -> bool:
    """Return whether a guest only appears to be offline, because its connection is stopped for a live migration."""
    connection, machine = node.connection, node.container
    if connection is None or machine is None or connection.failed or connection.role is not Role.STOPPED:
        return False
    is_healthy = not machine.failed and bool(machine.running_on) and all(host.is_healthy for host in machine.running_on)
    return (
        is_healthy
        and machine.settings.migratable
        and machine.settings.managed
        and tallies.cluster.policy.disconnected_guest
    )


def demand_fencing(node: NodeTally, reason: LocalizedText, *, is_revocable: bool = False) -> None:
    provider = node.container or node.connection
    node.demands += (FenceDemand(reason, provider is None or provider.settings.managed, is_revocable),)


def is_fenceable(tallies: Tallies, node: NodeTally) -> bool:
    hosts = [node] if node.container is None else node.container.running_on
    return all(
        (host.online and host is not node) or tallies.cluster.may_fence(host.settings, host.online) for host in hosts
    )


def _apply_attributes(tallies: Tallies, node: NodeTally, state: etree._Element) -> None:
    """Add the transient attributes, and read those that are special (Pacemaker Explained, "Special node attributes")."""
    attributes = dict(node.settings.attributes)
    if (transient := state.find("transient_attributes")) is not None:
        merge_node_attributes(tallies.reader, attributes, transient, overwrite=True)
        node.settings = replace(node.settings, attributes=attributes)
    node.fail_counts = read_fail_counts(attributes)
    node.maintenance = is_true(attributes.get("maintenance"))
    if is_true(attributes.get("resource-discovery-enabled", "true")):
        return
    if objection := _find_need_for_probes(tallies, node):
        tallies.reader.warn("resource-discovery", objection, node.name)
    else:
        node.discovery_enabled = False


def _find_need_for_probes(tallies: Tallies, node: NodeTally) -> LocalizedText | None:
    """Return why `resource-discovery-enabled` cannot turn the node's probes off."""
    if not node.settings.is_remote_or_guest:
        return say("warnings.discovery-cluster", node=node.name)
    is_covered = node.container is not None or tallies.cluster.fencing_enabled
    return None if is_covered else say("warnings.discovery-remote", node=node.name)
