"""Finds the managed storage that the sandbox of a check would keep in use.

A sandbox has a copy of every mount. That of a `Filesystem` resource is kept busy, and its agent retries the unmount.
Other mounts would seem to be gone while their disk is still in use, so another node could mount it too.
"""

from __future__ import annotations

from collections.abc import Container
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from quorate.core.scheduler import Cluster

AGENTS_WITH_OWN_MOUNTS = frozenset({"ZFS", "Lustre", "lustre"})


def find_managed_storage(cluster: Cluster, agents: Container[str] = AGENTS_WITH_OWN_MOUNTS) -> str:
    """Return the ID of a managed resource that is a mount unit or has one of these agents, or ""."""
    for rsc in cluster.all_resources:
        if rsc.managed and (rsc.agent_type in agents or rsc.agent_type.endswith(".mount")):
            return rsc.history_id
    return ""
