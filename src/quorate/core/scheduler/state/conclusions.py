"""Draws the conclusions that need the histories of all nodes.

Source: docs/dev/scheduler/state.md, "Conclusions".
"""

from __future__ import annotations

from quorate.model.sentences import LocalizedText, say

from ..cluster import BUNDLE, UNSUPPORTED_REASON, OnFail, Role
from ..cluster.queries import operation_settings
from .consequences import apply_multiple_active
from .nodes import demand_fencing
from .tallies import NodeTally, ResourceTally, Tallies


def draw_conclusions(tallies: Tallies) -> None:
    for rsc in tallies.resources:
        if len(rsc.running_on) > 1:
            apply_multiple_active(tallies, rsc)
        elif rsc.running_on and rsc.role is Role.STOPPED:  # Only a failed migration suggests that it runs.
            rsc.start_pending = True
    for container, node in tallies.failed_containers:
        parent = container.slot.parent  # A bundle's connection may run on another node than its container.
        container.must_stop_on += (
            tuple(container.running_on[:1]) if parent and parent.settings.kind is BUNDLE else (node,)
        )
    for node in tallies.nodes:
        if node.connection is not None:
            _conclude_remote(node, node.connection)
    for (rsc, node), role in tallies.sound_copies.items():
        for host in (node, *(node.container.running_on if node.container else ())) if rsc.settings.priority else ():
            host.priority += rsc.settings.priority + (role is Role.PROMOTED)
    _stop_possible_arrivals(tallies)
    if tallies.cluster.policy.bundle_daemon:
        _disable_unsupported_bundles(tallies)


def assume_fenced(tallies: Tallies, node: NodeTally, reason: LocalizedText) -> None:
    """Fence a node for a later stage. That frees the unseen resources that are blocked only there."""
    demand_fencing(node, reason)
    unseen = {history for _, host, history, _, was_managed in tallies.unseen if host is node and was_managed}
    for rsc in node.running if node.unclean and not node.maintenance else ():
        if rsc.blocked and rsc.running_on == [node] and any(history in unseen for _, history in rsc.histories):
            if operation_settings(rsc.settings, node.settings, "stop").on_fail is OnFail.FENCE:
                rsc.override(managed=True)
                rsc.blocked = False
                rsc.fail()


def fence_for_impossible_stops(tallies: Tallies) -> None:
    """Make an offline node unclean if a stop is due there, after a failure or a migration."""
    for rsc in tallies.resources:
        failed_on = [node for node in rsc.must_stop_on if node in rsc.running_on]
        for node in (*failed_on, *rsc.dangling_migration_nodes) if rsc.settings.managed else ():
            if not (node.online or node.unclean or node.container):
                demand_fencing(node, say("reasons.unrunnable"))


def _conclude_remote(node: NodeTally, connection: ResourceTally) -> None:
    node.is_holding &= bool(node.running)
    if node.shutdown:
        connection.limit = Role.STOPPED, "its node is leaving"
    if node.unclean and connection.failed and (connection.settings.managed or connection.must_stop_on):
        node.lacks_status_entry = False  # The recovery of the connection does not revoke the fencing.


def _stop_possible_arrivals(tallies: Tallies) -> None:
    """Demand a stop on the target of a migration whose outcome nobody is going to report."""
    is_cut_off = tallies.cluster.policy.possible_arrival and not tallies.cluster.has_quorum
    for (rsc, source, entry), target in tallies.departures:
        if (entry.is_pending and source.unclean) or (is_cut_off and target.unclean):
            rsc.must_stop_on += (target,)


def _disable_unsupported_bundles(tallies: Tallies) -> None:
    """Leave the connection into a container alone if that cannot run quorate's daemon. Its node is offline."""
    for info, replicas in tallies.inventory.bundles.values():
        for replica in () if info.has_quorate_daemon else replicas:
            if replica.node is None or replica.remote is None:
                continue
            node, connection = tallies.nodes[replica.node.index], tallies.resources[replica.remote.index]
            node.online = node.unclean = node.lacks_status_entry = node.remote_requires_reset = False
            connection.override(managed=False)
            connection.failed = connection.blocked = False
            connection.limit = Role.STOPPED, UNSUPPORTED_REASON
            for rsc in (connection, *node.running):
                rsc.must_stop_on = rsc.must_demote_on = ()
            tallies.cleanups = {
                key: why for key, why in tallies.cleanups.items() if connection not in key and node not in key
            }
