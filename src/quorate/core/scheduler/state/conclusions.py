"""Draws the conclusions that need the histories of all nodes.

Source: docs/dev/scheduler/state.md, "Conclusions".
"""

from __future__ import annotations

from collections import Counter

from quorate.model.sentences import LocalizedText, say

from ..cluster import Fault, OnFail, Role
from ..cluster.queries import operation_settings
from .consequences import apply_multiple_active
from .findings import Link
from .nodes import demand_fencing
from .tallies import NodeTally, Tallies


def draw_conclusions(tallies: Tallies) -> None:
    for rsc in tallies.resources:
        if len(rsc.running_on) > 1:
            apply_multiple_active(tallies, rsc)
        for failure in rsc.failures:
            if failure.response is OnFail.BAN:
                tallies.bans.append((rsc.slot, failure.node, Fault.MUST_MOVE))
    _stop_possible_arrivals(tallies)
    if tallies.cluster.policy.bundle_daemon:
        _disable_unsupported_bundles(tallies)


def sum_priorities(tallies: Tallies) -> Counter[NodeTally]:
    """Return the priority of each node: that of the sound copies on it, and on its guest nodes."""
    sums: Counter[NodeTally] = Counter()
    for (rsc, node), role in tallies.sound_copies.items():
        for host in (node, *(node.container.running_on if node.container else ())) if rsc.settings.priority else ():
            sums[host] += rsc.settings.priority + (role is Role.PROMOTED)
    return sums


def assume_fenced(tallies: Tallies, node: NodeTally, reason: LocalizedText) -> None:
    """Fence a node for a later stage. That frees the unseen resources that are blocked only there."""
    demand_fencing(node, reason)
    unseen = {history for _, host, history, _, was_managed in tallies.unseen if host is node and was_managed}
    for rsc in node.running if node.unclean and not node.maintenance else ():
        if rsc.blocked and rsc.running_on == [node] and any(history in unseen for _, history in rsc.histories):
            if operation_settings(rsc.settings, node.settings, "stop").on_fail is OnFail.FENCE:
                rsc.override(managed=True)
                rsc.hold = None
                rsc.lost_on += (node,)


def fence_for_impossible_stops(tallies: Tallies) -> None:
    """Make an offline node unclean if a stop is due there, after a failure or a migration."""
    for rsc in (rsc for rsc in tallies.resources if rsc.must_stop_on or rsc.migrations):
        failed_on = [node for node in rsc.must_stop_on if node in rsc.running_on]
        for node in (*failed_on, *rsc.sources_to_stop) if rsc.settings.managed else ():
            if not (node.online or node.unclean or node.container):
                demand_fencing(node, say("reasons.unrunnable"))


def _stop_possible_arrivals(tallies: Tallies) -> None:
    """Demand a stop on the target of a migration whose outcome nobody is going to report."""
    is_cut_off = tallies.cluster.policy.possible_arrival and not tallies.cluster.has_quorum
    for (rsc, source, entry), target in tallies.departures:
        if (entry.is_pending and source.unclean) or (is_cut_off and target.unclean):
            rsc.possible_arrivals += (target,)


def _disable_unsupported_bundles(tallies: Tallies) -> None:
    """Leave the connection into a container alone if that cannot run quorate's daemon. Its node is offline."""
    for info, replicas in tallies.inventory.bundles.values():
        for replica in () if info.has_quorate_daemon else replicas:
            if replica.node is None or replica.remote is None:
                continue
            node, connection = tallies.nodes[replica.node.index], tallies.resources[replica.remote.index]
            node.link = Link.UNSUPPORTED
            connection.override(managed=False)
            tallies.cleanups = {
                key: why for key, why in tallies.cleanups.items() if connection not in key and node not in key
            }
