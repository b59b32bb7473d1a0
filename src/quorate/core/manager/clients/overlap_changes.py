"""Decides whether a change may withdraw a service's permission to run without quorum.

A service with `overlap=harmless` may run on a node that the others count as stopped. So may one with
`requires=nothing`, where nodes self-fence. These services are *exempt*: nobody fences a node for them. A change
withdraws the exemption if it deletes such a service, or has it need fencing again.

A node that misses such a change keeps its copy running, or starts one, and no watchdog resets it for that. So every
absent node must be confirmed off. A change is judged by its effect on a copy of the CIB, whichever tool has sent it.

Source: docs/decisions/0760-nodes-that-stay-away.md.
"""

from __future__ import annotations

import enum

from quorate.core.access.changes import ChangeRefusal
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.confirmations import find_unconfirmed_nodes
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.fencing_needs import fencing_needs, is_free_of_data
from quorate.model.cib.overlap import overlap_sections
from quorate.model.cib.resolved import resolved
from quorate.model.cib.start_requirements import has_relaxed_start_requirement, requires_nothing
from quorate.model.cib.uncommitted_overlaps import read_suspended_ids, write_suspended_ids
from quorate.model.messages.reply_codes import RC_UNSAFE
from quorate.model.sentences import say

from ..cluster import ClusterView
from ..provisional_changes import is_cluster_without_data
from .fencing_repairs import try_change


class OverlapEffect(enum.Enum):
    """What an accepted change does to the exempt services."""

    NONE = enum.auto()  # Each one stays exempt, or is deleted.
    FORBIDS = enum.auto()  # One may no longer run twice, so the change is complete only when every member has it.


def judge_overlap_change(cluster: ClusterView, change: entries.Change) -> OverlapEffect | ChangeRefusal:
    """Return the change's effect, or a refusal if it withdraws an exemption and an absent node would miss that."""
    state = cluster.state
    if change.changes_only_status or not (exempt_ids := _find_exempt_ids(cluster, state.cib)):
        return OverlapEffect.NONE
    after = state.cib.copy()
    if isinstance(outcome := try_change(after, change), ChangeRefusal):
        return outcome
    withdrawn_ids = exempt_ids - _find_exempt_ids(cluster, after)
    if not withdrawn_ids:
        return OverlapEffect.NONE
    nodes = find_unconfirmed_nodes(state, cluster.electorate, cluster.wall_time)
    is_deletion = all(resolved(after).find(resource) is None for resource in withdrawn_ids)
    if is_deletion and is_cluster_without_data(cluster) and is_free_of_data(after) and _demands_power_off(cluster):
        return OverlapEffect.NONE
    if is_deletion:  # The service could be created again without the attribute, beside a copy that has never stopped.
        nodes = [name for name in nodes if state.presence(name) not in (Presence.DOWN, Presence.LEFT)]
    if nodes:
        return ChangeRefusal(RC_UNSAFE, say("refusals.overlap-remains", node=nodes[0]))
    return OverlapEffect.NONE if is_deletion else OverlapEffect.FORBIDS


def _demands_power_off(cluster: ClusterView) -> bool:
    """Return whether a service with data would start only once each lost node is fenced by a device or confirmed off.

    That holds only in a plain pair, because a majority can turn the fencing off without a confirmation.
    """
    options, electorate = cluster.options, cluster.electorate
    is_plain_pair = list(electorate.votes.values()) == [1, 1] and not (
        electorate.arbiter_votes or electorate.tie_breakers
    )
    return (
        is_plain_pair
        and options.stonith_enabled
        and options.startup_fencing
        and not cluster.configuration.can_self_fence
    )


def _find_exempt_ids(cluster: ClusterView, cib: Cib) -> frozenset[str]:
    """Return the primitives that may run on a node which counts as stopped.

    A node without quorum takes over no service with `requires=nothing`, so those matter only where nodes self-fence.
    """
    if read_suspended_ids(cib.root):  # Another node may have seen the commit.
        cib = cib.copy()
        write_suspended_ids(cib)
    harmless_ids = fencing_needs(cib).exempt_ids
    if not cluster.configuration.can_self_fence:
        return harmless_ids
    return harmless_ids | cib.derived(_read_ids_without_requirement, *overlap_sections(cib))


def _read_ids_without_requirement(cib: Cib) -> frozenset[str]:
    primitives = resolved(cib).primitives() if has_relaxed_start_requirement(cib) else ()
    return frozenset(
        primitive.id
        for primitive in primitives
        if not primitive.is_fence_device and requires_nothing(cib, primitive.id)
    )
