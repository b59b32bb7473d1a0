"""Stores which nodes a power command may still hit, so that the witness knows it after a restart.

A *mark* is stored like a free lock, under a name that no cluster can have. Its epoch keeps it from being evicted.
"""

from __future__ import annotations

from collections.abc import Collection

from quorate.arbiter_servers.core.locks import Lock, LockTable

from .config import ServedCluster


def marked_nodes(table: LockTable, cluster: ServedCluster) -> set[str]:
    return {node.name for node in cluster.nodes if table.lock(_mark_name(cluster, node.name)).owner}


def put_marks(table: LockTable, cluster: ServedCluster, nodes: Collection[str]) -> bool:
    """Mark exactly these nodes of the cluster. Return False if the table has no room for that."""
    has_room = True
    for node in cluster.nodes:
        name = _mark_name(cluster, node.name)
        has_room &= table.put(Lock(name=name, owner=node.name, epoch=1) if node.name in nodes else Lock(name=name))
    return has_room


def _mark_name(cluster: ServedCluster, node: str) -> str:
    return f"{cluster.name}:fencing:{node}"
