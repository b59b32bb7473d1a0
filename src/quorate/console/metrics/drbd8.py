"""What DRBD 8.4 tells of its volumes in /proc/drbd. Debian and Ubuntu have it in their kernels.

Source: Linux, drivers/block/drbd/drbd_proc.c. There is one peer, and it has no number.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from pathlib import Path

from quorate.model.patterns import lazy_pattern

from .drbd import Connection, Device, PeerDevice, Resource

_DEVICE = lazy_pattern(r"^ *(\d+): (cs:\S+ ro:\S+ ds:.*(?:\n +(?!\d+: ).*)*)", re.MULTILINE)
_PAIR = lazy_pattern(r"\b([a-z]+):(\S+)")


def resources(root: Path = Path("/")) -> tuple[Resource, ...] | None:
    """The resources that /proc/drbd lists. None where DRBD 8 does not run."""
    try:
        text = (root / "proc/drbd").read_text(errors="replace")
    except OSError:
        return None
    if not text.startswith("version: 8"):
        return None
    names = _names(root)
    found: dict[str, tuple[str, list[Device], list[PeerDevice], str]] = {}
    for match in _DEVICE.finditer(text):
        minor, told = int(match[1]), dict(_PAIR.findall(match[2]))
        name, volume = names.get(minor, (f"drbd{minor}", 0))
        (role, peer_role), (disk, peer_disk) = (_pair(told.get(key, "")) for key in ("ro", "ds"))
        _, devices, peer_devices, _ = found.setdefault(name, (role, [], [], peer_role))
        devices.append(_device(volume, disk, told))
        peer_devices.append(_peer_device(volume, peer_disk, told, _kib(root, minor)))
    return tuple(
        Resource(name=name, role=role, devices=tuple(devices), connections=(Connection(peer_role=peer_role, peer_devices=tuple(peers)),))
        for name, (role, devices, peers, peer_role) in found.items()
    )


def _pair(text: str) -> tuple[str, str]:
    own, _, peer = text.partition("/")
    return own or "Unknown", peer or "Unknown"


def _number(told: Mapping[str, str], key: str) -> int:
    value = told.get(key, "")
    return int(value) if value.isdecimal() else 0


def _device(volume: int, state: str, told: Mapping[str, str]) -> Device:
    return Device(
        volume=volume, disk_state=state, written=_number(told, "dw"), read=_number(told, "dr"), al_writes=_number(told, "al"),
        bm_writes=_number(told, "bm"), upper_pending=_number(told, "ap"), lower_pending=_number(told, "lo"),
    )  # fmt: skip


def _peer_device(volume: int, state: str, told: Mapping[str, str], size: int) -> PeerDevice:
    """The state of a volume on the peer. `size`, and what is out of sync, are in KiB."""
    behind = _number(told, "oos")
    in_sync = 100.0 * max(0, size - behind) / size if size else 100.0 * (not behind)
    return PeerDevice(
        volume=volume, peer_disk_state=state, percent_in_sync=round(in_sync, 2), received=_number(told, "nr"), sent=_number(told, "ns"),
        pending=_number(told, "pe"), unacked=_number(told, "ua"),
    )  # fmt: skip


def _kib(root: Path, minor: int) -> int:
    try:
        return int((root / f"sys/class/block/drbd{minor}/size").read_text()) // 2
    except (OSError, ValueError):
        return 0


def _names(root: Path) -> dict[int, tuple[str, int]]:
    """Resource and volume by minor number, from udev's links: by-res/NAME/VOLUME, or by-res/NAME for the only one."""
    found = {}
    for link in sorted((root / "dev/drbd/by-res").glob("**/*")):
        target = os.path.basename(os.readlink(link)) if link.is_symlink() else ""
        if target.startswith("drbd") and target.removeprefix("drbd").isdecimal():
            has_volume = link.parent.name != "by-res"
            name, volume = (link.parent.name, link.name) if has_volume else (link.name, "0")
            found[int(target.removeprefix("drbd"))] = (name, int(volume) if volume.isdecimal() else 0)
    return found
