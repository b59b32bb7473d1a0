"""The values for the "Cluster Summary" section of the status: stack, DC, quorum, last change, and node and resource
counts.
"""

from __future__ import annotations

import msgspec

from quorate.core.scheduler.cluster import Cluster, Node, Resource, ResourceVariant, Role
from quorate.model.cib.options import STACK
from quorate.model.values import is_true

from .resources import is_disabled, tree_of
from .status import ClusterStatus, is_mixed_version


class ClusterSummary(msgspec.Struct, frozen=True, kw_only=True):
    """The values that crm_mon shows under "Cluster Summary"."""

    stack: str
    pacemaker_running: bool
    dc: Node | None
    dc_version: str
    has_quorum: bool
    mixed_version: bool
    last_change: str  # the timestamp as written in the CIB
    change_user: str
    change_client: str
    change_origin: str
    node_count: int
    instance_count: int
    disabled_count: int
    blocked_count: int


def summarize_cluster(status: ClusterStatus) -> ClusterSummary:
    cluster, root = status.cluster, status.cib
    is_live = status.reply is not None
    dc = cluster.dc
    if status.reply is not None:
        dc = cluster.node_by_name.get(status.reply.dc or "")
    has_quorum = status.reply.quorate if status.reply is not None else is_true(root.get("have-quorum"))
    instances = counted_instances(cluster)
    return ClusterSummary(
        stack=STACK if is_live else cluster.options.cluster_infrastructure or "unknown",
        pacemaker_running=is_live,
        dc=dc,
        dc_version=_dc_version(status),
        has_quorum=has_quorum,
        mixed_version=is_mixed_version(status),
        last_change=root.get("cib-last-written", ""),
        change_user=root.get("update-user", ""),
        change_client=root.get("update-client", ""),
        change_origin=root.get("update-origin", ""),
        node_count=len(cluster.nodes),
        instance_count=len(instances),
        disabled_count=sum(map(is_disabled, instances)),
        blocked_count=sum(rsc.blocked and rsc.id not in status.blocked_by_ticket for rsc in instances),
    )


def counted_instances(cluster: Cluster) -> list[Resource]:
    """Return the "resource instances" of the summary: the primitives that are configured, or have yet to stop."""
    primitives = (rsc for top in cluster.resources for rsc in tree_of(top) if rsc.kind is ResourceVariant.PRIMITIVE)
    return [rsc for rsc in primitives if not rsc.removed or rsc.role > Role.STOPPED]


def _dc_version(status: ClusterStatus) -> str:
    """Return the version to show beside the DC.

    quorate writes `dc-version` only into a new cluster's CIB, so the option is out of date after an upgrade. For a live
    cluster, the release of the node that answers is shown instead. If the DC is known to run another release, it is
    shown as "quorate-older" or "quorate-newer", because managers do not exchange release numbers.
    """
    stored_version = status.cluster.options.dc_version
    if status.reply is not None and status.reply.version and (stored_version or "quorate-").startswith("quorate-"):
        relative_release = next(
            (node.relative_release for node in status.reply.nodes if node.name == status.reply.dc), ""
        )
        return f"quorate-{relative_release or status.reply.version.partition('+')[0]}"
    return stored_version or "unknown"
