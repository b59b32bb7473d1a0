"""Decides when a partition accepts provisional changes, and says how to get the right to make any other change.

Source: docs/decisions/0810-provisional-changes.md.
"""

from __future__ import annotations

from quorate.core.quorum.conditions import Presence, blocks_failover
from quorate.model.cib.fencing_needs import fencing_needs, is_free_of_data
from quorate.model.cib.private import get_any_attribute
from quorate.model.sentences import LocalizedText, say
from quorate.model.store import notes

from .cluster import ClusterView


def is_cluster_without_data(cluster: ClusterView) -> bool:
    """Return whether the cluster has only harmless services.

    An empty configuration says nothing about the cluster's purpose, unless a provisional change has emptied it.
    """
    state = cluster.state
    return (
        (fencing_needs(state.cib).are_all_exempt or state.is_provisional)
        and not _has_store(cluster)
        and is_free_of_data(state.cib)
    )


def _has_store(cluster: ClusterView) -> bool:
    """Return whether the cluster has a store. One that was enabled after this manager's start shows by its notes."""
    texts = (get_any_attribute(cluster.state.cib, name, notes.ATTRIBUTE) for name in cluster.state.nodes)
    return cluster.configuration.has_store or any(notes.parse_attribute(text).other_node for text in texts if text)


def may_write_provisionally(cluster: ClusterView) -> bool:
    """Return whether the cluster has no data, and only the absence of nodes keeps this partition from writing."""
    situation = cluster.situation
    return (
        not situation.rights.may_write
        and bool(situation.absent)
        and not cluster.log.differing_voting_settings
        and is_cluster_without_data(cluster)
    )


def with_quorum_remedy(cluster: ClusterView, problem: LocalizedText) -> LocalizedText:
    """Add to a refusal how the partition regains the right to write, if it lacks that because nodes are absent."""
    situation, state = cluster.situation, cluster.state
    reason = dict(situation.rights.denial_reasons).get("write")
    if reason and cluster.dead_ports:
        return say("losses.cut-off-refusal", problem=problem, ports=cluster.dead_ports)
    if reason == "votes":
        nodes = situation.absent
        return say("provisional.regain-votes", problem=problem, nodes=nodes, node=nodes[0]) if nodes else problem
    if reason == "wait-for-all":
        nodes = tuple(name for name in situation.absent if state.presence(name) is not Presence.DOWN)
    elif situation.rights.may_fence:
        nodes = tuple(name for name in situation.absent if blocks_failover(state.presence(name)))
    else:
        return problem
    return say("provisional.confirm", problem=problem, nodes=nodes, node=nodes[0]) if nodes else problem
