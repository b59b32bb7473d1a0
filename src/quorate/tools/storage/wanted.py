"""What `quorate storage create` was asked for: the words of the command line as values, each mistake one sentence. Pure."""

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
SERIAL_BYTES = 8  # the clients take two volumes with one serial for two paths to one disk
_SET = lazy_pattern(r"md\d{1,4}")
_VOLUME = lazy_pattern(rf"[A-Za-z][A-Za-z0-9_-]{{0,{NAME_CHARS_MAX - 1}}}")
_INTERFACE = lazy_pattern(r"[^\s/:]{1,15}")  # of Linux
_SIZE = lazy_pattern(r"(\d{1,12})([MGTP])(?:i?B)?")


class Export(enum.Enum):
    ISCSI = "iscsi"
    NFS = "nfs"
    DRBD = "drbd"


class Volume(msgspec.Struct, frozen=True, kw_only=True):
    """A volume that is asked for. `size` as lvcreate takes it; "": all that is left."""

    name: str
    size: str = ""


class Wanted(msgspec.Struct, frozen=True, kw_only=True):
    """A set that is asked for. `address`: of the service, with the length of its network's prefix; None for iSCSI, where each controller
    has its own: `portals`, by controller, nothing for all that it has."""

    name: str
    disks: tuple[str, ...]
    volumes: tuple[Volume, ...]
    home: str
    export: Export
    ports: tuple[str, ...] = ()
    journal: str = ""
    portals: Mapping[str, tuple[str, ...]] = {}
    address: ipaddress.IPv4Interface | ipaddress.IPv6Interface | None = None
    clients: str = ""
    file_system: str = "ext4"

    @property
    def devices(self) -> tuple[str, ...]:
        return (*self.disks, self.journal) if self.journal else self.disks

    @property
    def number(self) -> str:
        """`11` of md11: names of what belongs to the set end with it."""
        return self.name.removeprefix("md")


def refused(text: str, code: int = Exit.USAGE) -> CommandFailed:
    return CommandFailed(code, f"{text}; nothing was changed")


def set_of(name: str) -> str:
    if _SET.fullmatch(name) is None:
        raise refused(f"{name!r} cannot be the name of a set: it is called as its RAID, md and a number, as in md11")
    return name


def words_of(given: Iterable[str]) -> tuple[str, ...]:
    """The words of an option that is given several times, or once with commas or blanks."""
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
    """A name that means the same disk on both controllers, now and after each boot."""
    if not path.startswith("/dev/") or ".." in path or not path.isprintable():
        raise refused(f"{path!r} is no device: give a path below /dev, such as /dev/disk/by-id/wwn-...")
    if path.startswith(("/dev/sd", "/dev/nvme", "/dev/vd")):
        raise refused(f"{path} may be another disk on the other controller: give its name below /dev/disk/by-id")
    return path


def volumes_of(given: Sequence[str]) -> tuple[Volume, ...]:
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
