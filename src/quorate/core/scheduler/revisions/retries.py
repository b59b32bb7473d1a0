"""Keeps the timed retry of a failed start from interrupting services again and again.

The retry lifts a ban, so a service could leave a working node for the one on which it has just failed.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from ..cluster import Resource
from ..cluster.queries import parameters
from ..placement import Restrictions
from ..state.fail_counts import RETRY_REASON
from . import Draft


def withhold_retries(plan: Callable[[Restrictions], Draft], restrictions: Restrictions) -> Draft:
    """Return a draft with only those retries that stop nothing, or that give a node to a service without one."""
    draft = plan(restrictions)
    retried = (cleanup.rsc for cleanup in draft.cluster.cleanups if cleanup.reason == RETRY_REASON)
    names = {rsc.definition.id for rsc in retried if not _is_always_retried(rsc)}
    if not names or not _find_interrupted(draft):
        return draft
    # First withhold all that no service needs. Several may be needed together, as by the members of a group.
    for name in sorted(names):
        candidate = plan(replace(restrictions, withheld_retries=draft.restrictions.withheld_retries | {name}))
        if _find_placed(candidate) >= _find_placed(draft):
            draft = candidate
    for name in sorted(draft.restrictions.withheld_retries):
        candidate = plan(replace(restrictions, withheld_retries=draft.restrictions.withheld_retries - {name}))
        if _find_interrupted(candidate) <= _find_interrupted(draft):
            draft = candidate
    return draft


def _is_always_retried(rsc: Resource) -> bool:
    """Return whether the resource is harmless, or the claim to a storage controller's disks.

    No client uses a claim, and it must be back on its controller before that fails again.
    """
    return rsc.is_harmless or (rsc.agent == "ocf:heartbeat:makeRAID" and "controller" in parameters(rsc, None))


def _find_interrupted(draft: Draft) -> set[str]:
    stopped = (step.resource for step in draft.plan.inputs if step.task in ("stop", "demote") and not step.is_pseudo)
    return {rsc.definition.id for rsc in stopped if rsc and not rsc.is_fencing_device}


def _find_placed(draft: Draft) -> set[str]:
    return {rsc.definition.id for rsc, wanted in draft.placement.assignments.items() if wanted.node}
