"""The DRBD metrics of the console's `/metrics` endpoint, from the output of `drbdsetup status --json` on this node or
from /proc/drbd.
"""

from __future__ import annotations

from quorate.model.storage.drbd import DrbdConnection, DrbdState

from .samples import MetricFamily, MetricSamples

_VOLUME_LABELS = ("resource", "volume")
_PEER_LABELS = ("resource", "peer_node_id", "volume")

RESOURCES = MetricFamily(
    name="ha_cluster_drbd_resources",
    labels=("resource", "role", "volume", "disk_state"),
    help_text="A volume of DRBD on this node. Always 1",
)
CONNECTIONS = MetricFamily(
    name="ha_cluster_drbd_connections",
    labels=("resource", "peer_node_id", "peer_role", "volume", "peer_disk_state"),
    help_text="The state of a DRBD volume on a peer, as this node sees it. Always 1",
)
REPLICA_CURRENT = MetricFamily(
    name="quorate_drbd_replica_current",
    labels=_PEER_LABELS,
    help_text="Whether the peer's disk is up to date. Diskless clients have no sample",
)
SPLIT_BRAIN = MetricFamily(
    name="ha_cluster_drbd_split_brain",
    labels=_VOLUME_LABELS,
    help_text="1 while DRBD reports a split brain. Otherwise there is no sample",
)


def _family(name: str, text: str, labels: tuple[str, ...]) -> MetricFamily:
    return MetricFamily(name=f"ha_cluster_drbd_{name}", help_text=text, labels=labels)


DEVICE_FAMILIES = {  # The metric family of each `DrbdDevice` field.
    "written": _family("written", "KiB written to the volume", _VOLUME_LABELS),
    "read": _family("read", "KiB read from the volume", _VOLUME_LABELS),
    "al_writes": _family("al_writes", "Writes to the activity log", _VOLUME_LABELS),
    "bm_writes": _family("bm_writes", "Writes to the bitmap", _VOLUME_LABELS),
    "upper_pending": _family("upper_pending", "Pending application requests to DRBD", _VOLUME_LABELS),
    "lower_pending": _family("lower_pending", "Pending requests from DRBD to the local disk", _VOLUME_LABELS),
    "quorum": _family("quorum", "Whether the volume has DRBD's quorum", _VOLUME_LABELS),
}
PEER_DEVICE_FAMILIES = {
    "percent_in_sync": _family(
        "connections_sync", "Percentage of the volume that is in sync with the peer", _PEER_LABELS
    ),
    "received": _family("connections_received", "KiB received from the peer", _PEER_LABELS),
    "sent": _family("connections_sent", "KiB sent to the peer", _PEER_LABELS),
    "pending": _family("connections_pending", "Requests that the peer has not answered yet", _PEER_LABELS),
    "unacked": _family(
        "connections_unacked", "Requests from the peer that this node has not answered yet", _PEER_LABELS
    ),
}


def add_samples(samples: MetricSamples, drbd: DrbdState) -> None:
    for name, split_volume in drbd.split_brains:
        samples.put(SPLIT_BRAIN, 1, resource=name, volume=split_volume)
    for resource in drbd.resources or ():
        for device in resource.devices:
            volume = str(device.volume)
            samples.put(
                RESOURCES,
                1,
                resource=resource.name,
                role=resource.role,
                volume=volume,
                disk_state=device.disk_state.lower(),
            )
            for field, family in DEVICE_FAMILIES.items():
                samples.put(family, getattr(device, field), resource=resource.name, volume=volume)
        for connection in resource.connections:
            _add_connection_samples(samples, resource.name, connection)


def _add_connection_samples(samples: MetricSamples, resource: str, connection: DrbdConnection) -> None:
    peer = str(connection.peer_node_id)
    for device in connection.peer_devices:
        volume, state = str(device.volume), device.peer_disk_state.lower()
        samples.put(
            CONNECTIONS,
            1,
            resource=resource,
            peer_node_id=peer,
            peer_role=connection.peer_role,
            volume=volume,
            peer_disk_state=state,
        )
        if not device.peer_client:
            samples.put(REPLICA_CURRENT, state == "uptodate", resource=resource, peer_node_id=peer, volume=volume)
        for field, family in PEER_DEVICE_FAMILIES.items():
            samples.put(family, getattr(device, field), resource=resource, peer_node_id=peer, volume=volume)
