"""Lets a unit that has died right after its start try again, if its bans would otherwise leave it without a node.

Constraints, capacities and promotion scores all bear on that, so the plans with and without the bans are compared.
"""

from __future__ import annotations

from collections.abc import Callable

from quorate.model.cib.crash_loops import list_waivable_bans

from ..facts.failcounts import fail_count_cache, fail_count_name
from ..facts.healing import can_heal
from ..working_set import WorkingSet
from .failed_disks import PlanT


def waive_last_bans(plan: Callable[[frozenset[str]], PlanT]) -> PlanT:
    """Return the schedule that `plan` makes without the bans of those resources that gain a node by it."""
    baseline = plan(frozenset())
    names = _find_stranded(baseline.working_set)
    while names:
        candidate = plan(names)
        placed_names = names - _find_stranded(candidate.working_set)
        if placed_names == names:
            return candidate
        names = placed_names
    return baseline


def apply_waivers(ws: WorkingSet, names: frozenset[str]) -> None:
    """Leave the late start failures of these resources out of their fail counts."""
    for node in ws.nodes if names else ():
        counts, _ = fail_count_cache(ws).for_node(node)
        for name in names.intersection(list_waivable_bans(node.attributes), counts):
            counts[name] = [(operation, count) for operation, count in counts[name] if operation != "start_0"]


def _find_stranded(ws: WorkingSet | None) -> frozenset[str]:
    """Return the resources that have a waivable ban and no node. The healer retries harmless services itself.

    A clone counts only if no instance has a node, because a retried instance would keep its dependents beside it.
    """
    assert ws is not None
    banned_names = {name for node in ws.nodes for name in list_waivable_bans(node.attributes)}
    banned = [rsc for rsc in (ws.all_resources if banned_names else ()) if fail_count_name(rsc) in banned_names]
    placed_names = {fail_count_name(rsc) for rsc in banned if rsc.assigned_node is not None}
    # A remote node has no healer.
    return (
        frozenset(fail_count_name(rsc) for rsc in banned if ws.have_remote_nodes or not can_heal(ws, rsc))
        - placed_names
    )
