"""Reads the state of DRBD 8.4, which is in the kernels of Debian and Ubuntu, from /proc/drbd.

It has a single peer, which has no node id. Source: Linux, drivers/block/drbd/drbd_proc.c.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from pathlib import Path

from quorate.model.storage.drbd import DrbdConnection, DrbdDevice, DrbdResource, PeerDevice
from quorate.model.text.patterns import lazy_pattern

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
    # resource name -> (role, devices, peer devices, peer role, connection state)
    by_name: dict[str, tuple[str, list[DrbdDevice], list[PeerDevice], str, str]] = {}
    for match in _DEVICE_PATTERN.finditer(text):
        minor, fields = int(match[1]), dict(_FIELD_PATTERN.findall(match[2]))
        name, volume = names.get(minor, (f"drbd{minor}", 0))
        (role, peer_role), (disk, peer_disk) = (_split_local_and_peer(fields.get(key, "")) for key in ("ro", "ds"))
        _, devices, peer_devices, _, _ = by_name.setdefault(name, (role, [], [], peer_role, fields["cs"]))
        devices.append(_device(volume, minor, disk, fields))
        peer_devices.append(_peer_device(volume, peer_disk, fields, _size_kib(root, minor)))
    return tuple(
        DrbdResource(
            name=name,
            role=role,
            devices=tuple(devices),
            connections=(DrbdConnection(state=state, peer_role=peer_role, peer_devices=tuple(peers)),),
        )
        for name, (role, devices, peers, peer_role, state) in by_name.items()
    )


def _split_local_and_peer(text: str) -> tuple[str, str]:
    local, _, peer = text.partition("/")
    return local or "Unknown", peer or "Unknown"


def _integer_field(fields: Mapping[str, str], key: str) -> int:
    value = fields.get(key, "")
    return int(value) if value.isdecimal() else 0


def _device(volume: int, minor: int, state: str, fields: Mapping[str, str]) -> DrbdDevice:
    return DrbdDevice(
        volume=volume,
        minor=minor,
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
