"""Works out from an unpacked CIB where each storage set runs and which of its parts are up. The functions are pure.

A storage set is a RAID set with its volumes. It runs on one storage controller (a cluster node) at a time, normally its
home node.

Clients reach a volume through an NFS share or through its export, a promotable resource whose ID is
`volume.export_resource`. Each controller that runs an instance of the export is a path to the volume, and the promoted
instance is the direct path.

A node is lost if it is offline and not fenced yet. What may still run on a lost node is never reported as stopped.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence

import msgspec

from quorate.core.scheduler import Cluster
from quorate.core.scheduler.cluster import Node, Resource, Role
from quorate.model.storage.storage_health import degraded_reason
from quorate.model.storage.storage_sets import NfsShare, StorageSet, storage_of


class StorageSetLocation(enum.Enum):
    """Where a storage set runs, relative to its home node."""

    HOME = "home"
    FAILED_OVER = "away"  # taken over by another controller
    NO_HOME = "no-home"  # running, but no home node is configured
    MULTIPLE_ACTIVE = "twice"  # active on more than one node
    STOPPED = "stopped"
    UNKNOWN = "unknown"


class CacheMode(enum.Enum):
    """The write cache mode: whether a write is acknowledged once it is cached (write-back) or on disk (write-through).

    The set's resource agent switches to write-through whenever the cache mirror or the RAID is degraded.
    """

    NONE = "none"
    WRITE_BACK = "write-back"
    WRITE_THROUGH = "write-through"
    UNKNOWN = "unknown"


class VolumePath(msgspec.Struct, frozen=True, kw_only=True):
    """A controller through which clients reach a volume."""

    node: str
    is_direct: bool  # the set runs on this controller; the other controller forwards all I/O to it
    degraded_reason: str = ""  # why the path does not work at the moment, or ""


class StorageSetState(msgspec.Struct, frozen=True, kw_only=True):
    """The state of one storage set."""

    storage_set: StorageSet  # the set as configured
    location: StorageSetLocation
    node: str = ""  # where the set runs or was last seen; "" for nowhere
    pending_task: str = ""  # "Starting" or "Stopping" while that action is in flight
    # interface -> node -> has link; None if not checked yet
    port_links: Mapping[str, Mapping[str, bool | None]] = {}
    paths: Mapping[str, tuple[VolumePath, ...]] = {}  # by volume name
    # by NFS share name: the resources that clients need and that are not running
    missing_resources: Mapping[str, tuple[str, ...]] = {}
    # volumes and NFS shares that clients may still reach through a lost, unfenced controller
    uncertain_volumes: frozenset[str] = frozenset()
    # why the running set is degraded, from the last monitor; "" if healthy, None if there is no result yet
    degraded_reason: str | None = None

    @property
    def cache_mode(self) -> CacheMode:
        if not self.storage_set.journal:
            return CacheMode.NONE
        return (
            CacheMode.UNKNOWN
            if self.degraded_reason is None
            else CacheMode.WRITE_THROUGH
            if self.degraded_reason
            else CacheMode.WRITE_BACK
        )

    @property
    def location_text(self) -> str:
        """The set's location as a phrase, without the set's name."""
        home, node = self.storage_set.home_node, self.node
        match self.location:
            case StorageSetLocation.HOME:
                text = f"on {node}, its home"
            case StorageSetLocation.FAILED_OVER:
                text = f"on {node}, taken over from {home}, not given back"
            case StorageSetLocation.NO_HOME:
                text = f"on {node}; it has no home"
            case StorageSetLocation.MULTIPLE_ACTIVE:
                text = f"on {node} at once, which damages data"
            case StorageSetLocation.STOPPED:
                text = "runs nowhere"
            case StorageSetLocation.UNKNOWN:
                text = f"not known: {node} does not answer and is not fenced yet"
        return f"{text} ({self.pending_task.lower()})" if self.pending_task else text


def storage_set_states(cluster: Cluster) -> list[StorageSetState]:
    """Return the states of all storage sets, sorted by name."""
    return [
        _set_state(cluster, storage_set)
        for storage_set in sorted(storage_of(cluster.cib).sets, key=lambda storage_set: storage_set.name)
    ]


def _set_state(cluster: Cluster, storage_set: StorageSet) -> StorageSetState:
    resource = cluster.resource_by_id.get(storage_set.resource)
    active_nodes = resource.running_on if resource is not None else []
    location, node = _locate_set(cluster, storage_set, active_nodes)
    paths = {volume.name: _paths(cluster, volume.export_resource) for volume in storage_set.volumes}
    missing_resources = {share.name: _missing_resources(cluster, share) for share in storage_set.shares}
    uncertain_volumes = {
        volume.name
        for volume in storage_set.volumes
        if _is_reachability_unknown(cluster, volume.export_resource, paths[volume.name])
    }
    uncertain_volumes |= {
        share.name
        for share in storage_set.shares
        if not missing_resources[share.name] and _inactive_resources(cluster, share)
    }
    return StorageSetState(
        storage_set=storage_set,
        location=location,
        node=node,
        pending_task=(resource.pending_task or "")
        if resource is not None and resource.pending_task in ("Starting", "Stopping")
        else "",
        port_links={
            port.interface: {node.name: _has_link(node, port.attribute) for node in controllers(cluster)}
            for port in storage_set.ports
        },
        paths=paths,
        missing_resources=missing_resources,
        uncertain_volumes=frozenset(uncertain_volumes),
        degraded_reason=_degraded_reason(cluster, storage_set.resource, node),
    )


def controllers(cluster: Cluster) -> list[Node]:
    return [node for node in cluster.nodes if not node.is_remote_or_guest]


def _locate_set(
    cluster: Cluster, storage_set: StorageSet, active_nodes: Sequence[Node]
) -> tuple[StorageSetLocation, str]:
    lost_nodes = [node.name for node in active_nodes if _is_lost(node)]
    if lost_nodes:
        return StorageSetLocation.UNKNOWN, lost_nodes[0]
    if len(active_nodes) > 1:
        return StorageSetLocation.MULTIPLE_ACTIVE, " and ".join(sorted(node.name for node in active_nodes))
    if not active_nodes:
        lost_controllers = [node.name for node in controllers(cluster) if _is_lost(node)]
        return (
            (StorageSetLocation.UNKNOWN, lost_controllers[0]) if lost_controllers else (StorageSetLocation.STOPPED, "")
        )
    node = active_nodes[0].name
    return (
        StorageSetLocation.NO_HOME
        if not storage_set.home_node
        else StorageSetLocation.HOME
        if node == storage_set.home_node
        else StorageSetLocation.FAILED_OVER
    ), node


def _is_lost(node: Node) -> bool:
    """Return whether a node is lost and not fenced yet, so that its resources may still be running."""
    return node.unclean and not node.online


def _may_run_on_lost_controller(cluster: Cluster, rsc: Resource | None) -> bool:
    """Return whether a resource may still be running on a lost controller."""
    # `lacks_status_entry` means that the status section has no entry for the node, so anything may be running there
    return rsc is not None and any(
        _is_lost(node) and (node.lacks_status_entry or node in rsc.running_on) for node in controllers(cluster)
    )


def _degraded_reason(cluster: Cluster, resource: str, node_name: str) -> str | None:
    """Return why the resource is degraded on a node: "" if it is healthy, None if that is not known."""
    node = cluster.node_by_name.get(node_name)
    return None if node is None or not node.online else degraded_reason(cluster.cib, resource, node.id)


def _has_link(node: Node, attribute: str) -> bool | None:
    value = node.attributes.get(attribute) if node.online else None
    return None if value is None else value not in ("0", "")


def _paths(cluster: Cluster, export_id: str) -> tuple[VolumePath, ...]:
    """Return the paths to a volume, with the direct one first."""
    active_instances = [
        (rsc.role is not Role.PROMOTED, node.name)
        for rsc in _instances(cluster, export_id)
        for node in rsc.running_on
        if node.online
    ]
    return tuple(
        VolumePath(
            node=name, is_direct=not is_indirect, degraded_reason=_degraded_reason(cluster, export_id, name) or ""
        )
        for is_indirect, name in sorted(active_instances)
    )


def _instances(cluster: Cluster, export_id: str) -> list[Resource]:
    return [rsc for rsc in cluster.all_resources if rsc.id.partition(":")[0] == export_id]


def _is_reachability_unknown(cluster: Cluster, export_id: str, paths: tuple[VolumePath, ...]) -> bool:
    """Return whether clients may still reach a volume through a lost controller.

    If an online controller has the direct path, the answer is no: all I/O ends up at that controller, so the volume's
    state is known.
    """
    return not any(path.is_direct for path in paths) and any(
        _may_run_on_lost_controller(cluster, rsc) for rsc in _instances(cluster, export_id)
    )


def _inactive_resources(cluster: Cluster, share: NfsShare) -> list[str]:
    """Return the ids of the share's resources that run on no online controller."""
    required_resources = [
        (name, cluster.resource_by_id.get(name)) for name in (share.mount, share.export, *share.addresses)
    ]
    return [name for name, rsc in required_resources if rsc is None or not any(node.online for node in rsc.running_on)]


def _missing_resources(cluster: Cluster, share: NfsShare) -> tuple[str, ...]:
    """Return the ids of the share's resources that are known not to be running."""
    return tuple(
        name
        for name in _inactive_resources(cluster, share)
        if not _may_run_on_lost_controller(cluster, cluster.resource_by_id.get(name))
    )
