"""Parses and validates the command-line arguments of `quorate storage create`, which describe a new storage set.

The functions are pure. Each error is reported as a CommandFailed with a one-sentence message.
"""

from __future__ import annotations

import enum
import ipaddress
from collections.abc import Iterable, Mapping, Sequence

import msgspec

from quorate.model.patterns import lazy_pattern

from ..failure import CommandFailed, Exit

NAME_CHARS_MAX = 32
DISKS_MAX = 64
VOLUMES_MAX = 64
# serials must be unique: clients treat two volumes with the same serial as two paths to one disk
SERIAL_BYTES = 8
_SET = lazy_pattern(r"md\d{1,4}")
_VOLUME = lazy_pattern(rf"[A-Za-z][A-Za-z0-9_-]{{0,{NAME_CHARS_MAX - 1}}}")
_INTERFACE = lazy_pattern(r"[^\s/:]{1,15}")  # a Linux interface name
_SIZE = lazy_pattern(r"(\d{1,12})([MGTP])(?:i?B)?")


class Export(enum.Enum):
    """The protocol by which a set's volumes are exported."""

    ISCSI = "iscsi"
    NFS = "nfs"
    DRBD = "drbd"


class Volume(msgspec.Struct, frozen=True, kw_only=True):
    """A requested volume."""

    name: str
    size: str = ""  # in lvcreate's format; "" means all remaining space


class Wanted(msgspec.Struct, frozen=True, kw_only=True):
    """A requested storage set: a RAID array on disks that two controllers share, with its volumes and exports."""

    name: str
    disks: tuple[str, ...]
    volumes: tuple[Volume, ...]
    home: str  # the controller on which the set normally runs
    export: Export
    ports: tuple[str, ...] = ()  # network interfaces whose failure moves the set
    journal: str = ""  # the write cache device, or ""
    # For iSCSI, the addresses of each controller. If empty, all of a controller's addresses are used.
    portals: Mapping[str, tuple[str, ...]] = {}
    # The virtual IP with its prefix length. It is None for iSCSI, where each controller has its own addresses
    # (`portals`).
    address: ipaddress.IPv4Interface | ipaddress.IPv6Interface | None = None
    clients: str = ""  # for NFS, the network that may mount the volumes
    file_system: str = "ext4"

    @property
    def devices(self) -> tuple[str, ...]:
        return (*self.disks, self.journal) if self.journal else self.disks

    @property
    def number(self) -> str:
        """Return the number in the set's name, such as `11` for md11. Some of the set's resource ids end with it."""
        return self.name.removeprefix("md")


def refused(text: str, code: int = Exit.USAGE) -> CommandFailed:
    """Return the error to raise when a command is refused before it has changed anything."""
    return CommandFailed(code, f"{text}; nothing was changed")


def set_of(name: str) -> str:
    if _SET.fullmatch(name) is None:
        raise refused(f"{name!r} cannot be the name of a set: it is called as its RAID, md and a number, as in md11")
    return name


def words_of(given: Iterable[str]) -> tuple[str, ...]:
    """Return the items of an option that may be repeated, or given once as a list separated by commas or spaces."""
    return tuple(word for text in given for word in text.replace(",", " ").split())


def disks_of(given: Iterable[str]) -> tuple[str, ...]:
    disks = words_of(given)
    if len(disks) < 2:
        raise refused("a set needs two disks at least: --disks /dev/disk/by-id/A,/dev/disk/by-id/B")
    if len(disks) > DISKS_MAX:
        raise refused(f"a set has {DISKS_MAX} disks at most, and {len(disks)} are given")
    for disk in disks:
        device_of(disk)
    if twice := next((disk for disk in disks if disks.count(disk) > 1), None):
        raise refused(f"the disk {twice} is given twice")
    return disks


def device_of(path: str) -> str:
    """Return `path` if it is a stable device name, which denotes the same disk on both controllers and across reboots."""
    if not path.startswith("/dev/") or ".." in path or not path.isprintable():
        raise refused(f"{path!r} is no device: give a path below /dev, such as /dev/disk/by-id/wwn-...")
    if path.startswith(("/dev/sd", "/dev/nvme", "/dev/vd")):
        raise refused(f"{path} may be another disk on the other controller: give its name below /dev/disk/by-id")
    return path


def volumes_of(given: Sequence[str]) -> tuple[Volume, ...]:
    """Parse NAME[:SIZE] arguments. Only the last volume may omit its size."""
    if not given:
        raise refused("a set needs a volume: --volume NAME:SIZE")
    if len(given) > VOLUMES_MAX:
        raise refused(f"a set has {VOLUMES_MAX} volumes at most, and {len(given)} are given")
    found = []
    for text in given:
        name, colon, size = text.partition(":")
        match = _SIZE.fullmatch(size)
        if colon and (match is None or int(match[1]) == 0):
            raise refused(f"{size!r} is no size for the volume {name}: give it like 500G or 2T")
        if _VOLUME.fullmatch(name) is None:
            raise refused(
                f"{name!r} cannot be the name of a volume: a letter, then letters, digits, _ and -, {NAME_CHARS_MAX} at most"
            )
        found.append(Volume(name=name, size=f"{match[1]}{match[2]}" if match else ""))
    names = [each.name for each in found]
    if twice := next((name for name in names if names.count(name) > 1), None):
        raise refused(f"the volume {twice} is given twice")
    if whole := next((each.name for each in found[:-1] if not each.size), None):
        raise refused(
            f"the volume {whole} has no size and would take all that the next ones need: --volume {whole}:SIZE"
        )
    return tuple(found)


def ports_of(given: Iterable[str]) -> tuple[str, ...]:
    ports = tuple(dict.fromkeys(words_of(given)))
    if wrong := next((port for port in ports if _INTERFACE.fullmatch(port) is None), None):
        raise refused(f"{wrong!r} cannot be the name of a network interface")
    return ports


def address_of(text: str | None, export: Export) -> ipaddress.IPv4Interface | ipaddress.IPv6Interface | None:
    """Parse `--address`. NFS and DRBD require it, and iSCSI does not allow it."""
    if export is Export.ISCSI:
        if text:
            raise refused("--address is for nfs and drbd: with iSCSI each controller is reached by its own addresses")
        return None
    if not text:
        who = "clients mount from" if export is Export.NFS else "DRBD's other side connects to"
        raise refused(f"--export {export.value} needs the address that {who}: --address ADDRESS/PREFIX")
    try:
        found = ipaddress.ip_interface(text)
    except ValueError:
        found = None
    if found is None or "/" not in text or found.network.prefixlen == found.max_prefixlen:
        raise refused(f"{text!r} is no address with its network's prefix: give it like 10.0.0.11/24")
    return found


def portals_of(given: Sequence[str], export: Export) -> dict[str, tuple[str, ...]]:
    """Parse CONTROLLER:ADDRESS,ADDRESS arguments into a map from controller to addresses."""
    if given and export is not Export.ISCSI:
        raise refused(f"--portal is for iscsi: {export.value} has one address, which moves with the set (--address)")
    found: dict[str, tuple[str, ...]] = {}
    for text in given:
        node, _, addresses = text.partition(":")
        try:
            found[node] = tuple(str(ipaddress.ip_address(each)) for each in addresses.split(","))
        except ValueError:
            raise refused(
                f"{text!r} does not say where clients reach a controller: --portal CONTROLLER:ADDRESS,ADDRESS"
            ) from None
    return found
