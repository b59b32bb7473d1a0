"""Reads the state of nodes, and says what a demand for fencing means for each kind of node.

Source: docs/dev/scheduler/state.md, "Cluster nodes" and "Remote and guest nodes".
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from quorate.model.cib.holdings import HOLDING_ATTRIBUTE, RETURN_AWAITED_ATTRIBUTE
from quorate.model.sentences import LocalizedText, say
from quorate.model.values import is_true

from ..cluster import QuorumPolicy, Role
from ..configuration.nodes import merge_node_attributes
from .fail_counts import read_fail_counts
from .membership import find_join_deadline, is_leaving, judge_membership
from .tallies import NodeTally, Tallies

if TYPE_CHECKING:
    from lxml import etree


def read_cluster_node(tallies: Tallies, node: NodeTally, state: etree._Element) -> None:
    cluster = tallies.cluster
    _read_attributes(tallies, node, state)
    node.online, node.pending, node.fence_reason = judge_membership(cluster, node.marks, node.settings.attributes)
    node.unclean, node.lacks_status_entry = node.fence_reason is not None, False
    node.standby |= node.pending
    node.is_holding = HOLDING_ATTRIBUTE in node.marks or RETURN_AWAITED_ATTRIBUTE in node.marks
    if node.pending:
        tallies.reader.request_recheck(find_join_deadline(cluster, node.marks))
    if node.online and not cluster.has_quorum and cluster.quorum_policy is QuorumPolicy.FENCE:
        demand_fencing(node, say("reasons.peer-quorum"))


def read_remote_node(tallies: Tallies, node: NodeTally, state: etree._Element) -> None:
    judge_connection(tallies, node)
    _read_attributes(tallies, node, state)
    node.maintenance |= node.connection is not None and not node.connection.settings.managed
    if not node.remote_requires_reset:
        node.unclean = node.lacks_status_entry = False
    node.is_holding = not node.online and holds_when_unreachable(tallies, node)


def judge_connection(tallies: Tallies, node: NodeTally) -> None:
    """Derive the state of a remote or guest node from the resources that provide it."""
    connection, container = node.connection, node.container
    if connection is None:
        return
    parts = [connection] if container is None else [connection, container]
    is_intact = all(part.role > Role.STOPPED and not part.failed for part in parts)
    is_host_lost = container is not None and [host.unclean and not host.online for host in container.running_on] == [
        True
    ]
    is_returning = tallies.cluster.policy.fenced_remote and node.remote_was_fenced and container is None
    node.online = is_intact and not is_host_lost and not (is_returning and connection.start_pending)
    node.shutdown |= connection.role is Role.STARTED and connection.role_limit[0] is Role.STOPPED
    node.remote_requires_reset |= container is not None and (container.failed or (is_intact and is_host_lost))


def is_readable(tallies: Tallies, node: NodeTally) -> bool:
    """Return whether the histories that have been read so far give a reason to read those of this node."""
    cluster, connection, container = tallies.cluster, node.connection, node.container
    if not node.settings.is_remote_or_guest:
        return node.online or node.is_holding or cluster.fencing_enabled or cluster.options.shutdown_lock
    if connection is None:
        return False
    if container is None:
        return connection.role is Role.STARTED or cluster.options.shutdown_lock
    return connection.role is container.role is Role.STARTED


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
    """Return whether a guest only appears to be offline, because its container or connection is being probed again."""
    if node.connection is None or node.container is None or not tallies.cluster.policy.disconnected_guest:
        return False
    parts = (node.connection, node.container)
    if any(part.failed or any(host.unclean for host in part.running_on) for part in parts):
        return False
    unknown_ids = {part.slot.id for part in parts if part.role is not Role.STARTED}
    return bool(unknown_ids) and not unknown_ids.difference(
        *(host.sought_ids for host in tallies.nodes if host.is_healthy)
    )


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


def demand_fencing(node: NodeTally, reason: LocalizedText) -> None:
    """Make a node unclean. A guest node is fenced by the recovery of its container, or of what is left of it."""
    connection, container = node.connection, node.container
    if container is not None:
        if container.settings.managed and not container.failed:
            node.remote_requires_reset = True
            container.fail()
    elif connection is not None and connection.slot.removed and "container" in connection.settings.meta:
        connection.fail()
    else:
        node.unclean, node.fence_reason = True, node.fence_reason or reason
        node.remote_requires_reset |= node.settings.is_remote_or_guest and (
            connection is None or connection.settings.managed
        )


def is_fenceable(tallies: Tallies, node: NodeTally) -> bool:
    hosts = [node] if node.container is None else node.container.running_on
    return all(
        (host.online and host is not node) or tallies.cluster.may_fence(host.settings, host.online) for host in hosts
    )


def _read_attributes(tallies: Tallies, node: NodeTally, state: etree._Element) -> None:
    attributes = dict(node.settings.attributes)
    for element in state.iterchildren("transient_attributes"):
        merge_node_attributes(tallies.reader, attributes, element, overwrite=True)
    node.settings = replace(node.settings, attributes=attributes)
    node.fail_counts = read_fail_counts(attributes)
    node.shutdown |= is_leaving(attributes)
    node.standby |= is_true(attributes.get("standby"))
    node.maintenance = is_true(attributes.get("maintenance"))
    if not is_true(attributes.get("resource-discovery-enabled", "true")):
        if not node.settings.is_remote_or_guest:
            tallies.reader.warn("resource-discovery", say("warnings.discovery-cluster", node=node.name), node.name)
        elif node.container is None and not tallies.cluster.fencing_enabled:
            tallies.reader.warn("resource-discovery", say("warnings.discovery-remote", node=node.name), node.name)
        else:
            node.discovery_enabled = False
