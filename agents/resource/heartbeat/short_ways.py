"""Arrays and plain volumes, begun and ended by the kernel's own calls: mdadm and LVM are processes, and clients wait.

Each function says whether it has done it. If not, it has left nothing behind: then the command does it, or says why it cannot.

Sources: Linux, include/uapi/linux/raid/md_u.h, drivers/md/md.c (md_ioctl, md_add_new_disk) and include/uapi/linux/dm-ioctl.h; mdadm,
Assemble.c; LVM2, lib/activate/dev_manager.c.
"""

from __future__ import annotations

import contextlib
import errno
import os
import re
import stat
import struct
import time
from collections.abc import Iterator
from fcntl import ioctl
from typing import Any

import block_devices

ADD_NEW_DISK, SET_ARRAY_INFO, RUN_ARRAY, STOP_ARRAY = 0x40140921, 0x40480923, 0x400C0930, 0x0932
NEW_ARRAY = "module/md_mod/parameters/new_array"
BUSY_SECONDS = 0.5  # somebody looks at the device for a moment

DEV_CREATE, DEV_REMOVE, DEV_SUSPEND, TABLE_LOAD = 3, 4, 6, 9
_HEADER = struct.Struct(
    "=IIIIIIiIIIQ128s129s7x"
)  # dm_ioctl: version, data_size, data_start, targets, opens, flags, event, pad, device
_TARGET = struct.Struct("=QQiI16s")  # dm_target_spec: start, length, status, next, type
_REQUEST = 0xC000FD00 | _HEADER.size << 16
_LEFT_ALONE = (0x01 | 0x02 | 0x40) << 16  # what LVM says to udev with udev_rules=0

_TOKEN = re.compile(r'"(?:[^"\\]|\\.)*"|[{}\[\]=]|[^\s"{}\[\]=,#]+|#[^\n]*')
_NAME = re.compile(
    r"(?!\.\.?$)[A-Za-z0-9+_.][A-Za-z0-9+_.-]{0,127}"
)  # of LVM: devices are called so, whoever has written the disk
_WRITABLE = {
    "WRITE",
    "WRITE_LOCKED",
}  # the second where the group has a system ID, which old versions of LVM do not know
_PLAIN = {"READ", "VISIBLE", "NOAUTOACTIVATE"}


def assemble(name: str, version: int, members: list[str]) -> bool:
    """`version`: of the superblocks, the number behind 1. Disks that are out of date are left out by the kernel."""
    path = block_devices.device(name)
    try:
        if not os.path.exists(path):
            with open(f"{block_devices.SYS}/{NEW_ARRAY}", "w", encoding="ascii") as file:
                file.write(name)
        numbers = [os.stat(each).st_rdev for each in members]
        array = os.open(path, os.O_RDWR | os.O_CLOEXEC)
    except OSError:
        return False
    try:
        ioctl(array, SET_ARRAY_INFO, struct.pack("18i", 1, version, *[0] * 16))
        for number in numbers:
            ioctl(array, ADD_NEW_DISK, struct.pack("5i", 0, os.major(number), os.minor(number), 0, 0))
        ioctl(array, RUN_ARRAY, 0)
    except OSError:
        _end(array)
        return False
    finally:
        os.close(array)
    return True


def _end(array: int) -> None:
    try:
        ioctl(array, STOP_ARRAY, 0)
    except OSError:
        pass  # it was not begun


def stop(name: str) -> bool:
    end = time.clock_gettime(time.CLOCK_BOOTTIME) + BUSY_SECONDS
    while True:
        try:
            array = os.open(block_devices.device(name), os.O_RDONLY | os.O_CLOEXEC)
            try:
                ioctl(array, STOP_ARRAY, 0)
            finally:
                os.close(array)
            return True
        except OSError as error:
            if error.errno != errno.EBUSY or time.clock_gettime(time.CLOCK_BOOTTIME) > end:
                return False
        time.sleep(0.02)


class Volume:
    """`table`: (start, length, start on the disk), in sectors."""

    def __init__(self, group: str, name: str, identity: str, table: list[tuple[int, int, int]]) -> None:
        self.device = "-".join(each.replace("-", "--") for each in (group, name))  # as device-mapper calls it
        self.link = f"{group}/{name}"
        self.identity, self.table = identity, table


def plain_volumes(text: str) -> list[Volume] | None:
    """Of a volume group on one disk, as LVM writes it down, with a zero at the end. None: one of them is more than a piece of the disk."""
    try:
        name, group = next(iter(_section(iter(_TOKEN.findall(text.rstrip("\0")))).items()))
        ((place, disk),) = group["physical_volumes"].items()
        size, begin = int(group["extent_size"]), int(disk["pe_start"])
        found = []
        for each, volume in group.get("logical_volumes", {}).items():
            words = {*volume["status"], *volume["flags"]}
            pieces = [volume[f"segment{number}"] for number in range(1, int(volume["segment_count"]) + 1)]
            is_plain = all(
                (piece["type"], piece["stripe_count"], piece["stripes"][0]) == ("striped", "1", place)
                for piece in pieces
            )
            is_plain = is_plain and _NAME.fullmatch(name) is not None and _NAME.fullmatch(each) is not None
            if words - _WRITABLE - _PLAIN or not words & _WRITABLE or "VISIBLE" not in words or not is_plain:
                return None
            table = [
                (
                    int(piece["start_extent"]) * size,
                    int(piece["extent_count"]) * size,
                    begin + int(piece["stripes"][1]) * size,
                )
                for piece in pieces
            ]
            found.append(Volume(name, each, "LVM-" + (group["id"] + volume["id"]).replace("-", ""), table))
        return found
    except (KeyError, ValueError, IndexError, TypeError, AttributeError, StopIteration):
        return None


def _section(tokens: Iterator[str]) -> dict[str, Any]:
    found: dict[str, Any] = {}
    for name in tokens:
        if name == "}":
            break
        if name.startswith("#"):
            continue
        if next(tokens) == "{":
            found[name] = _section(tokens)
        elif (value := next(tokens)) == "[":
            found[name] = [each.strip('"') for each in iter(lambda: next(tokens), "]")]
        else:
            found[name] = value.strip('"')
    return found


def activate(volumes: list[Volume], path: str) -> bool:
    """`path`: the disk that they lie on."""
    done: list[str] = []
    try:
        number = os.stat(path).st_rdev
        disk = f"{os.major(number)}:{os.minor(number)}"
        for volume in volumes:
            device = _ask(DEV_CREATE, volume.device, identity=volume.identity)
            done.append(volume.device)
            _ask(
                TABLE_LOAD, volume.device, table=[(start, length, f"{disk} {at}") for start, length, at in volume.table]
            )
            _ask(DEV_SUSPEND, volume.device, event=_LEFT_ALONE)  # without the flag for it: go on
            _name(volume, device)
    except OSError:
        deactivate(done)
        return False
    return True


def _name(volume: Volume, device: int) -> None:
    """As LVM does it where udev is told not to."""
    node, link = f"{block_devices.DEV}/mapper/{volume.device}", f"{block_devices.DEV}/{volume.link}"
    os.makedirs(os.path.dirname(link), exist_ok=True)
    for each in (node, link):
        if os.path.lexists(each):
            os.unlink(each)
    os.mknod(node, 0o600 | stat.S_IFBLK, device)
    os.symlink(node, link)


def deactivate(names: list[str]) -> bool:
    """Names of device-mapper. Those that are in use stay."""
    try:
        for name in names:
            _ask(DEV_REMOVE, name, event=_LEFT_ALONE)
            node = f"{block_devices.DEV}/mapper/{name}"
            group, _, volume = re.sub("(?<!-)-(?!-)", "/", name, count=1).replace("--", "-").partition("/")
            for each in (node, f"{block_devices.DEV}/{group}/{volume}"):
                if os.path.lexists(each):
                    os.unlink(each)
            free_name(group)
    except OSError:
        return False
    return True


def free_name(group: str) -> None:
    """Remove the folder of a volume group from /dev if it is empty. While it is there, LVM gives no other group this name."""
    with contextlib.suppress(OSError):  # other volumes are active, or it is gone
        os.rmdir(f"{block_devices.DEV}/{group}")


def _ask(
    command: int, name: str, *, identity: str = "", event: int = 0, table: list[tuple[int, int, str]] | None = None
) -> int:
    """The device's number, where the kernel tells it."""
    data = b""
    for start, length, text in table or []:
        words = text.encode() + b"\0"
        size = (_TARGET.size + len(words) + 7) & ~7
        data += (_TARGET.pack(start, length, 0, size, b"linear") + words).ljust(size, b"\0")
    buffer = bytearray(_HEADER.size + max(len(data), 4096))
    _HEADER.pack_into(
        buffer,
        0,
        4,
        0,
        0,
        len(buffer),
        _HEADER.size,
        len(table or []),
        0,
        0,
        event,
        0,
        0,
        name.encode(),
        identity.encode(),
    )
    buffer[_HEADER.size : _HEADER.size + len(data)] = data
    control = os.open(f"{block_devices.DEV}/mapper/control", os.O_RDWR | os.O_CLOEXEC)
    try:
        ioctl(control, _REQUEST | command, buffer, True)
    finally:
        os.close(control)
    return int(_HEADER.unpack_from(buffer)[10])
