"""Finds the services that may be active unseen on one node while they run on another. See `revisions/doubts`."""

from __future__ import annotations

from ..cluster import Cluster, Node, OnFail, UnseenResource
from ..cluster.queries import is_exclusive, operation_settings

IN_DOUBT_BAN_REASON = "in-doubt-elsewhere"


def list_doubts(cluster: Cluster) -> list[UnseenResource]:
    """Return the doubts about services that a second instance could harm.

    Lost nodes are skipped, because they are fenced before any start anyway.
    """
    return [
        unseen
        for unseen in cluster.unseen
        if unseen.is_active_elsewhere and unseen.node.online and is_exclusive(cluster, unseen.rsc)
        if not unseen.cannot_stop or operation_settings(unseen.rsc, unseen.node, "stop").on_fail is not OnFail.IGNORE
    ]


def has_unstoppable_resource_in_doubt(cluster: Cluster, node: Node) -> bool:
    """Return whether the node has failed to stop a service that may be running on it, and so may not leave."""
    return not node.maintenance and any(
        doubt.node is node and doubt.was_managed and doubt.cannot_stop for doubt in list_doubts(cluster)
    )
