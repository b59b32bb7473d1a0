"""Lists the failed migrations that the cluster has recovered from. They are for display, and decide nothing."""

from __future__ import annotations

from msgspec.structs import astuple

from quorate.model.cib.failed_migrations import histories_with_failed_migration, node_name_of, restore_record

from .cluster import Cluster, Operation
from .configuration.options import ms_to_seconds
from .state.entries import read_history


def list_failed_migrations(cluster: Cluster) -> list[Operation]:
    """Return the failed steps on online nodes that `cluster.failures` lacks, unless `failure-timeout` has passed."""
    known = {(failure.key, failure.node) for failure in cluster.failures}
    failures = []
    for history in histories_with_failed_migration(cluster.cib):
        name, node = history.get("id", ""), cluster.node_by_name.get(node_name_of(history))
        rsc = next((rsc for rsc in cluster.all_resources if name in (rsc.id, rsc.history_id)), None)
        if node is None or not node.online:
            continue
        container = history.makeelement("lrm_resource")
        container.append(restore_record(history))
        (entry,) = read_history(container, name).entries
        timeout_s = ms_to_seconds(rsc.failure_timeout_ms) if rsc is not None else 0
        is_expired = timeout_s and entry.last_change is not None and entry.last_change + timeout_s <= cluster.now
        if not is_expired and (entry.key, node) not in known:
            failures.append(Operation(*astuple(entry), node=node, failed=True))
    return failures
