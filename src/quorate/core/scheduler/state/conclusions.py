# Derived from Pacemaker (native.c, pe_actions.c): sum_priorities, fence_for_impossible_stops.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Draws the conclusions that need the histories of all nodes.

Source: docs/dev/scheduler/state.md, "Conclusions".
"""

from __future__ import annotations

from quorate.model.sentences import LocalizedText, say

from ..cluster import CLONE, Fault, MultipleActive, OnFail, Requires, Role
from ..cluster.queries import operation_settings
from .findings import Link
from .measures import Measure
from .nodes import demand_fencing
from .tallies import NodeTally, ResourceTally, Tallies


def draw_conclusions(tallies: Tallies) -> None:
    for rsc in tallies.resources:
        if len(rsc.running_on) > 1 and _has_conflicting_copies(tallies, rsc):
            if rsc.settings.multiple_active is MultipleActive.STOP_ONLY:
                tallies.bans.append((rsc.slot, None, Fault.SEVERAL_COPIES))
            elif rsc.settings.multiple_active is MultipleActive.BLOCK:
                for member in _list_unit(tallies, rsc):
                    member.block()
        for failure in rsc.failures:
            if Measure.BAN in failure.measures:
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
    """Make an offline node unclean if a copy there must stop, after a failure or a migration."""
    absent = {node for node in tallies.nodes if not (node.online or node.unclean or node.container)}
    due: set[NodeTally] = set()
    for rsc in tallies.resources if absent else ():
        if rsc.settings.managed:
            due.update(rsc.sources_to_stop, set(rsc.must_stop_on).intersection(rsc.running_on))
    for node in absent & due:
        demand_fencing(node, say("reasons.unrunnable"))


def sum_priorities(tallies: Tallies) -> dict[NodeTally, int]:
    """Return for each node the priority of its sound copies, and of those on the guests that it hosts."""
    sums = dict.fromkeys(tallies.nodes, 0)
    for node in tallies.nodes:
        copies = ((rsc.settings.priority, role) for rsc, role in node.sound_copies.items())
        own = sum(priority + (role is Role.PROMOTED) for priority, role in copies if priority)
        for machine in (node, *(node.container.running_on if node.container else ())):
            sums[machine] += own
    return sums


def _has_conflicting_copies(tallies: Tallies, rsc: ResourceTally) -> bool:
    """Return whether `multiple-active` applies."""
    hosts = {node for node in rsc.running_on if node.is_healthy or rsc.settings.requires >= Requires.FENCING}
    is_migrating = tallies.cluster.policy.begun_migration and hosts == set(rsc.half_migration or ())
    return len(hosts) > 1 and rsc.settings.managed and not (rsc.settings.is_harmless or is_migrating)


def _list_unit(tallies: Tallies, rsc: ResourceTally) -> list[ResourceTally]:
    """Return what `multiple-active=block` covers: the whole group or bundle if that has the option too."""
    parent = rsc.slot.parent
    is_shared = parent and parent.settings.kind is not CLONE and parent.settings.multiple_active is MultipleActive.BLOCK
    return [tallies.resources[slot.index] for slot in parent.children] if parent and is_shared else [rsc]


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
