"""The DRBD metrics of the console's `/metrics` endpoint, from the output of `drbdsetup status --json` on this node or
from /proc/drbd.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from pathlib import Path

import msgspec

from quorate.model.patterns import lazy_pattern
from quorate.model.untrusted import decode_json

from .samples import MetricFamily, MetricSamples

_VOLUME_LABELS = ("resource", "volume")
_PEER_LABELS = ("resource", "peer_node_id", "volume")


class DrbdDevice(msgspec.Struct, frozen=True, rename="kebab"):
    volume: int
    disk_state: str = "Unknown"
    written: int = 0
    read: int = 0
    al_writes: int = 0
    bm_writes: int = 0
    upper_pending: int = 0
    lower_pending: int = 0
    quorum: bool = True  # DRBD 8 has no quorum.


class PeerDevice(msgspec.Struct, frozen=True, rename="kebab"):
    volume: int
    peer_disk_state: str = "Unknown"
    peer_client: bool = False  # The peer is intentionally diskless.
    percent_in_sync: float = 0
    received: int = 0
    sent: int = 0
    pending: int = 0
    unacked: int = 0


class DrbdConnection(msgspec.Struct, frozen=True):
    peer_node_id: int = msgspec.field(name="peer-node-id", default=0)
    peer_role: str = msgspec.field(name="peer-role", default="Unknown")
    peer_devices: tuple[PeerDevice, ...] = ()


class DrbdResource(msgspec.Struct, frozen=True):
    name: str
    role: str = "Unknown"
    devices: tuple[DrbdDevice, ...] = ()
    connections: tuple[DrbdConnection, ...] = ()


class DrbdState(msgspec.Struct, frozen=True, kw_only=True):
    """The state of DRBD on this node."""

    resources: tuple[DrbdResource, ...] | None = None  # None if the status could not be read.
    # (resource, volume) pairs, as recorded by DRBD's split-brain handler.
    split_brains: tuple[tuple[str, str], ...] = ()


def parse_resources(output: bytes) -> tuple[DrbdResource, ...] | None:
    """Parse the output of `drbdsetup status --json`. Return None if it is not the expected JSON."""
    try:
        return decode_json(output, tuple[DrbdResource, ...])
    except msgspec.DecodeError:
        return None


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


# DRBD 8.4, which is in the kernels of Debian and Ubuntu, reports its volumes in /proc/drbd. It has a single peer, which
# has no node id. Source: Linux, drivers/block/drbd/drbd_proc.c.


_DEVICE_PATTERN = lazy_pattern(r"^ *(\d+): (cs:\S+ ro:\S+ ds:.*(?:\n +(?!\d+: ).*)*)", re.MULTILINE)
_FIELD_PATTERN = lazy_pattern(r"\b([a-z]+):(\S+)")


def drbd8_resources(root: Path = Path("/")) -> tuple[DrbdResource, ...] | None:
    """Return the resources that /proc/drbd lists, or None if DRBD 8 is not loaded."""
    try:
        text = (root / "proc/drbd").read_text(errors="replace")
    except OSError:
        return None
    if not text.startswith("version: 8"):
        return None
    names = _resources_by_minor(root)
    # resource name -> (role, devices, peer devices, peer role)
    by_name: dict[str, tuple[str, list[DrbdDevice], list[PeerDevice], str]] = {}
    for match in _DEVICE_PATTERN.finditer(text):
        minor, fields = int(match[1]), dict(_FIELD_PATTERN.findall(match[2]))
        name, volume = names.get(minor, (f"drbd{minor}", 0))
        (role, peer_role), (disk, peer_disk) = (_split_local_and_peer(fields.get(key, "")) for key in ("ro", "ds"))
        _, devices, peer_devices, _ = by_name.setdefault(name, (role, [], [], peer_role))
        devices.append(_device(volume, disk, fields))
        peer_devices.append(_peer_device(volume, peer_disk, fields, _size_kib(root, minor)))
    return tuple(
        DrbdResource(
            name=name,
            role=role,
            devices=tuple(devices),
            connections=(DrbdConnection(peer_role=peer_role, peer_devices=tuple(peers)),),
        )
        for name, (role, devices, peers, peer_role) in by_name.items()
    )


def _split_local_and_peer(text: str) -> tuple[str, str]:
    local, _, peer = text.partition("/")
    return local or "Unknown", peer or "Unknown"


def _integer_field(fields: Mapping[str, str], key: str) -> int:
    value = fields.get(key, "")
    return int(value) if value.isdecimal() else 0


def _device(volume: int, state: str, fields: Mapping[str, str]) -> DrbdDevice:
    return DrbdDevice(
        volume=volume,
        disk_state=state,
        written=_integer_field(fields, "dw"),
        read=_integer_field(fields, "dr"),
        al_writes=_integer_field(fields, "al"),
        bm_writes=_integer_field(fields, "bm"),
        upper_pending=_integer_field(fields, "ap"),
        lower_pending=_integer_field(fields, "lo"),
    )


def _peer_device(volume: int, state: str, fields: Mapping[str, str], size_kib: int) -> PeerDevice:
    """Return the state of a volume on the peer."""
    out_of_sync_kib = _integer_field(fields, "oos")
    percent_in_sync = (
        100.0 * max(0, size_kib - out_of_sync_kib) / size_kib if size_kib else 100.0 * (not out_of_sync_kib)
    )
    return PeerDevice(
        volume=volume,
        peer_disk_state=state,
        percent_in_sync=round(percent_in_sync, 2),
        received=_integer_field(fields, "nr"),
        sent=_integer_field(fields, "ns"),
        pending=_integer_field(fields, "pe"),
        unacked=_integer_field(fields, "ua"),
    )


def _size_kib(root: Path, minor: int) -> int:
    try:
        return int((root / f"sys/class/block/drbd{minor}/size").read_text(errors="replace")) // 2
    except (OSError, ValueError):
        return 0


def _resources_by_minor(root: Path) -> dict[int, tuple[str, int]]:
    """Return (resource, volume) by minor number, from udev's symlinks: by-res/NAME/VOLUME, or by-res/NAME if there is
    only one volume.
    """
    by_minor = {}
    for link in sorted((root / "dev/drbd/by-res").glob("**/*")):
        target = os.path.basename(os.readlink(link)) if link.is_symlink() else ""
        if target.startswith("drbd") and target.removeprefix("drbd").isdecimal():
            has_volume = link.parent.name != "by-res"
            name, volume = (link.parent.name, link.name) if has_volume else (link.name, "0")
            by_minor[int(target.removeprefix("drbd"))] = (name, int(volume) if volume.isdecimal() else 0)
    return by_minor
