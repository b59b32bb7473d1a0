"""Decides when a partition without quorum may remove nodes that are gone for good.

The change takes the usual two steps. The log commits them without a majority, because no absent node writes any more.

Source: docs/decisions/0760-nodes-that-stay-away.md.
"""

from __future__ import annotations

from quorate.core.replication.confirmations import find_unconfirmed_nodes
from quorate.model.sentences import LocalizedText, say
from quorate.model.settings.agreed import AgreedSettings

from ..cluster import ClusterView


def forced_removal_refusal(
    cluster: ClusterView, current: AgreedSettings, proposed: AgreedSettings, *, is_forced: bool = True
) -> LocalizedText:
    """Return why this partition may not make the change without quorum, or "" if it may."""
    if not _removes_nodes(current, proposed):
        return say("refusals.settings-no-quorum")
    if nodes := find_unconfirmed_nodes(cluster.state, cluster.electorate, cluster.wall_time):
        return say("refusals.removal-unconfirmed", nodes=tuple(nodes), node=nodes[0])
    return "" if is_forced else say("refusals.removal-needs-force")


def _removes_nodes(current: AgreedSettings, proposed: AgreedSettings) -> bool:
    """Return whether the change removes nodes, keeps the engine, and neither adds nor alters a voter."""
    return (
        len(proposed.nodes) < len(current.nodes)
        and proposed.engine == current.engine
        and all(node in current.nodes for node in proposed.nodes)
        and all(arbiter in current.arbiters for arbiter in proposed.arbiters)
    )
