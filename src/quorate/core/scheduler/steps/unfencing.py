# Derived from Pacemaker (pcmk_sched_fencing.c, pe_digest.c): create_unfencing, _find_outdated_digest.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Decides which nodes are unfenced. See "Unfencing" in docs/dev/scheduler/nodes.md."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from quorate.model.cib.digests import parameters_digest

from ..cluster import Cluster, Node, Requires, Resource
from ..cluster.queries import parameters
from .definitions import Changes
from .terms import Step

_SECRET_PARAMETERS = frozenset({"passwd", "password", "user"})


def needs_unfencing(rsc: Resource) -> bool:
    """Return whether the resource works only on an unfenced node, in a cluster that unfences."""
    return rsc.requires is Requires.UNFENCING or rsc.is_fencing_device


def device_digests(cluster: Cluster, node: Node) -> dict[str, str]:
    """Return the meta attributes by which the controller records the devices that have unfenced a node."""
    if not cluster.enable_unfencing:
        return {}
    digests = list(_list_digests(cluster, node))
    return {
        "digests_all": "".join(f"{whole}," for _, whole, _ in digests),
        "digests_secure": "".join(f"{public}," for _, _, public in digests),
    }


def create_unfencing(cluster: Cluster, node: Node, users: Sequence[Step], changes: Changes) -> Step | None:
    """Return the unfencing of a healthy node, if one is due.

    `users` are the starts and probes there that need it.
    """
    was_unfenced = node.attributes.get("#node-unfenced", "0") != "0"
    if was_unfenced and _may_have_been_fenced(cluster):
        return None
    reason = _find_changed_device(changes, node) or _find_outdated_digest(cluster, node)
    if reason is None and not was_unfenced:
        reason = next((f"required by {user.resource.id} {user.task}" for user in users if user.resource), None)
    if reason is None:
        return None
    meta = {"stonith_action": "on", **device_digests(cluster, node)}
    return Step("stonith", None, node, reason=reason, meta=meta, name=f"stonith-{node.name}-on")


def _may_have_been_fenced(cluster: Cluster) -> bool:
    """Return whether so many nodes are lost that they may have fenced this partition."""
    members = [node for node in cluster.nodes if not node.is_remote_or_guest]
    return sum(node.unclean and not node.online for node in members) >= sum(node.online for node in members)


def _find_changed_device(changes: Changes, node: Node) -> str | None:
    changed = [rsc for rsc, host in changes.foreign_histories if host is node]
    for rsc, drifts in changes.drifts.items():
        changed += [rsc for drift in drifts if drift.node is node and not all(op.expired for op in drift.stale)]
    return next((f"the definition of {rsc.id} changed" for rsc in changed if rsc.is_fencing_device), None)


def _find_outdated_digest(cluster: Cluster, node: Node) -> str | None:
    attributes = node.attributes
    # An earlier release did not keep the digests of cluster nodes up to date.
    is_tracked = "#digests-all" in attributes and (node.is_remote or "#digests-tracked" in attributes)
    if not is_tracked or node.maintenance or node.is_guest:
        return None
    recorded_whole, recorded_public = (attributes.get(f"#digests-{kind}", "").split(",") for kind in ("all", "secure"))
    for device, whole, public in _list_digests(cluster, node):
        if whole not in recorded_whole and public not in recorded_public:
            return f"the definition of {device.id} changed"
    return None


def _list_digests(cluster: Cluster, node: Node) -> Iterator[tuple[Resource, str, str]]:
    """Yield each unfencing device with the digest of all its parameters, and that of the agent's public ones."""
    from quorate.model.fencing.devices import is_cluster_parameter  # Only a cluster that unfences pays for this import.

    for device in cluster.all_resources:
        if device.is_unfencing_device:
            values = parameters(device, node)
            names = [name for name in values if name not in _SECRET_PARAMETERS and not is_cluster_parameter(name)]
            public_values = {name: values[name] for name in names}
            prefix = f"{device.id}:{device.agent_type}:"
            yield device, prefix + parameters_digest(values), prefix + parameters_digest(public_values)
