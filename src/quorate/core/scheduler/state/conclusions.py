# Derived from Pacemaker (native.c, pe_actions.c, complex.c, unpack.c): _block_with_siblings, sum_priorities,
# fence_for_impossible_stops, _has_conflicting_copies, _stop_possible_arrivals.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Draws the conclusions that need the histories of all nodes.

Source: docs/dev/scheduler/state.md, "Conclusions".
"""

from __future__ import annotations

from quorate.model.sentences import LocalizedText, say

from ..cluster import CLONE, Fault, MultipleActive, OnFail, Requires, Role
from ..cluster.queries import operation_settings
from .findings import Link
from .nodes import demand_fencing
from .tallies import NodeTally, ResourceTally, Tallies


def draw_conclusions(tallies: Tallies) -> None:
    for rsc in tallies.resources:
        if len(rsc.running_on) > 1 and _has_conflicting_copies(tallies, rsc):
            if rsc.settings.multiple_active is MultipleActive.STOP_ONLY:
                tallies.bans.append((rsc.slot, None, Fault.SEVERAL_COPIES))
            elif rsc.settings.multiple_active is MultipleActive.BLOCK:
                _block_with_siblings(tallies, rsc)
        for failure in rsc.failures:
            if failure.response is OnFail.BAN:
                tallies.bans.append((rsc.slot, failure.node, Fault.MUST_MOVE))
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
                rsc.hold = None
                rsc.lost_on += (node,)


def fence_for_impossible_stops(tallies: Tallies) -> None:
    """Make an offline node unclean if a stop is due there, after a failure or a migration."""
    for rsc in (rsc for rsc in tallies.resources if rsc.must_stop_on or rsc.migrations):
        failed_on = [node for node in rsc.must_stop_on if node in rsc.running_on]
        for node in (*failed_on, *rsc.sources_to_stop) if rsc.settings.managed else ():
            if not (node.online or node.unclean or node.container):
                demand_fencing(node, say("reasons.unrunnable"))


def sum_priorities(tallies: Tallies) -> dict[NodeTally, int]:
    """Return for each node the priority of its sound copies, and of those on the guests that it hosts."""
    totals = dict.fromkeys(tallies.nodes, 0)
    for node in tallies.nodes:
        copies = node.sound_copies.items()
        own = sum(rsc.settings.priority + (role is Role.PROMOTED) for rsc, role in copies if rsc.settings.priority)
        for host in (node, *(node.container.running_on if node.container else ())):
            totals[host] += own
    return totals


def _has_conflicting_copies(tallies: Tallies, rsc: ResourceTally) -> bool:
    """Return whether `multiple-active` applies."""
    hosts = {node for node in rsc.running_on if node.is_healthy or rsc.settings.requires >= Requires.FENCING}
    is_migrating = tallies.cluster.policy.begun_migration and hosts == set(rsc.half_migration or ())
    return len(hosts) > 1 and rsc.settings.managed and not (rsc.settings.is_harmless or is_migrating)


def _block_with_siblings(tallies: Tallies, rsc: ResourceTally) -> None:
    rsc.block()
    parent = rsc.slot.parent
    if parent and parent.settings.kind is not CLONE and parent.settings.multiple_active is MultipleActive.BLOCK:
        for sibling in parent.children:
            tallies.resources[sibling.index].block()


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
