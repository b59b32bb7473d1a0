"""Fast paths that start and stop md arrays and linear volumes by ioctl.

Running mdadm and LVM takes time, and clients are waiting during a takeover. Each fast path returns whether it
succeeded. If it fails it leaves nothing behind, and the caller runs the regular command, which either succeeds or
reports why it cannot.

Sources: Linux, include/uapi/linux/raid/md_u.h, drivers/md/md.c (md_ioctl, md_add_new_disk) and
include/uapi/linux/dm-ioctl.h; mdadm, Assemble.c; LVM2, lib/activate/dev_manager.c.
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
BUSY_SECONDS = 0.5  # another process may have the device open briefly

DEV_CREATE, DEV_REMOVE, DEV_SUSPEND, TABLE_LOAD = 3, 4, 6, 9
_HEADER = struct.Struct(
    "=IIIIIIiIIIQ128s129s7x"
)  # dm_ioctl: version, data_size, data_start, targets, opens, flags, event, pad, device
_TARGET = struct.Struct("=QQiI16s")  # dm_target_spec: start, length, status, next, type
_REQUEST = 0xC000FD00 | _HEADER.size << 16
_NO_UDEV_RULES = (0x01 | 0x02 | 0x40) << 16  # the udev flags that LVM sets with udev_rules=0

_TOKEN = re.compile(r'"(?:[^"\\]|\\.)*"|[{}\[\]=]|[^\s"{}\[\]=,#]+|#[^\n]*')
_NAME = re.compile(
    r"(?!\.\.?$)[A-Za-z0-9+_.][A-Za-z0-9+_.-]{0,127}"
)  # a valid LVM name; names from the disk become device paths, whoever wrote them
_WRITABLE = {
    "WRITE",
    "WRITE_LOCKED",
}  # LVM uses WRITE_LOCKED in a group with a system ID, which its old versions do not support
_PLAIN = {"READ", "VISIBLE", "NOAUTOACTIVATE"}


def assemble(name: str, version: int, members: list[str]) -> bool:
    """Assemble and run an array. The kernel leaves out stale disks.

    `version` is the minor version of the superblock format: 2 for 1.2.
    """
    path = block_devices.device(name)
    try:
        if not os.path.exists(path):
            with open(f"{block_devices.SYS}/{NEW_ARRAY}", "w", encoding="ascii") as file:
                file.write(name)
        numbers = [os.stat(member).st_rdev for member in members]
        array = os.open(path, os.O_RDWR | os.O_CLOEXEC)
    except OSError:
        return False
    try:
        ioctl(array, SET_ARRAY_INFO, struct.pack("18i", 1, version, *[0] * 16))
        for number in numbers:
            ioctl(array, ADD_NEW_DISK, struct.pack("5i", 0, os.major(number), os.minor(number), 0, 0))
        ioctl(array, RUN_ARRAY, 0)
    except OSError:
        _abort_assembly(array)
        return False
    finally:
        os.close(array)
    return True


def _abort_assembly(array: int) -> None:
    try:
        ioctl(array, STOP_ARRAY, 0)
    except OSError:
        pass  # the array was never started


def stop(name: str) -> bool:
    deadline = time.clock_gettime(time.CLOCK_BOOTTIME) + BUSY_SECONDS
    while True:
        try:
            array = os.open(block_devices.device(name), os.O_RDONLY | os.O_CLOEXEC)
            try:
                ioctl(array, STOP_ARRAY, 0)
            finally:
                os.close(array)
            return True
        except OSError as error:
            if error.errno != errno.EBUSY or time.clock_gettime(time.CLOCK_BOOTTIME) > deadline:
                return False
        time.sleep(0.02)


class Volume:
    """A linear logical volume. Each row of `table` is (start, length, offset on the disk), in sectors."""

    def __init__(self, group: str, name: str, identity: str, table: list[tuple[int, int, int]]) -> None:
        self.device = "-".join(part.replace("-", "--") for part in (group, name))  # its device-mapper name
        self.link = f"{group}/{name}"
        self.identity, self.table = identity, table


def plain_volumes(text: str) -> list[Volume] | None:
    """Return the volumes of a single-disk volume group, given its NUL-terminated LVM metadata.

    Return None if the metadata cannot be parsed, or if any volume is not a plain linear one.
    """
    try:
        name, group = next(iter(_parse_section(iter(_TOKEN.findall(text.rstrip("\0")))).items()))
        ((pv_name, disk),) = group["physical_volumes"].items()
        size, data_start = int(group["extent_size"]), int(disk["pe_start"])
        volumes = []
        for volume_name, volume in group.get("logical_volumes", {}).items():
            flags = {*volume["status"], *volume["flags"]}
            segments = [volume[f"segment{number}"] for number in range(1, int(volume["segment_count"]) + 1)]
            is_plain = all(
                (segment["type"], segment["stripe_count"], segment["stripes"][0]) == ("striped", "1", pv_name)
                for segment in segments
            )
            is_plain = is_plain and _NAME.fullmatch(name) is not None and _NAME.fullmatch(volume_name) is not None
            if flags - _WRITABLE - _PLAIN or not flags & _WRITABLE or "VISIBLE" not in flags or not is_plain:
                return None
            table = [
                (
                    int(segment["start_extent"]) * size,
                    int(segment["extent_count"]) * size,
                    data_start + int(segment["stripes"][1]) * size,
                )
                for segment in segments
            ]
            volumes.append(Volume(name, volume_name, "LVM-" + (group["id"] + volume["id"]).replace("-", ""), table))
        return volumes
    except (KeyError, ValueError, IndexError, TypeError, AttributeError, StopIteration):
        return None


def _parse_section(tokens: Iterator[str]) -> dict[str, Any]:
    section: dict[str, Any] = {}
    for name in tokens:
        if name == "}":
            break
        if name.startswith("#"):
            continue
        if next(tokens) == "{":
            section[name] = _parse_section(tokens)
        elif (value := next(tokens)) == "[":
            section[name] = [item.strip('"') for item in iter(lambda: next(tokens), "]")]
        else:
            section[name] = value.strip('"')
    return section


def activate(volumes: list[Volume], path: str) -> bool:
    """Create the device-mapper devices for the volumes, which are on the disk `path`."""
    created: list[str] = []
    try:
        number = os.stat(path).st_rdev
        disk = f"{os.major(number)}:{os.minor(number)}"
        for volume in volumes:
            device = _dm_ioctl(DEV_CREATE, volume.device, identity=volume.identity)
            created.append(volume.device)
            _dm_ioctl(
                TABLE_LOAD, volume.device, table=[(start, length, f"{disk} {at}") for start, length, at in volume.table]
            )
            _dm_ioctl(
                DEV_SUSPEND, volume.device, event=_NO_UDEV_RULES
            )  # without the suspend flag, this resumes the device
            _create_device_node(volume, device)
    except OSError:
        deactivate(created)
        return False
    return True


def _create_device_node(volume: Volume, device: int) -> None:
    """Create the volume's device node and symlink, as LVM does when udev rules are disabled."""
    node, link = f"{block_devices.DEV}/mapper/{volume.device}", f"{block_devices.DEV}/{volume.link}"
    os.makedirs(os.path.dirname(link), exist_ok=True)
    for path in (node, link):
        if os.path.lexists(path):
            os.unlink(path)
    os.mknod(node, 0o600 | stat.S_IFBLK, device)
    os.symlink(node, link)


def deactivate(names: list[str]) -> bool:
    """Remove the devices with these device-mapper names. Fail at the first one that is in use."""
    try:
        for name in names:
            _dm_ioctl(DEV_REMOVE, name, event=_NO_UDEV_RULES)
            node = f"{block_devices.DEV}/mapper/{name}"
            group, _, volume = re.sub("(?<!-)-(?!-)", "/", name, count=1).replace("--", "-").partition("/")
            for path in (node, f"{block_devices.DEV}/{group}/{volume}"):
                if os.path.lexists(path):
                    os.unlink(path)
            free_name(group)
    except OSError:
        return False
    return True


def free_name(group: str) -> None:
    """Remove a volume group's directory from /dev if it is empty. While it exists, LVM will not reuse the name."""
    with contextlib.suppress(OSError):  # other volumes are active, or it is gone
        os.rmdir(f"{block_devices.DEV}/{group}")


def _dm_ioctl(
    command: int, name: str, *, identity: str = "", event: int = 0, table: list[tuple[int, int, str]] | None = None
) -> int:
    """Send a device-mapper ioctl, and return the device number if the kernel reports one."""
    data = b""
    for start, length, text in table or []:
        parameters = text.encode() + b"\0"
        size = (_TARGET.size + len(parameters) + 7) & ~7
        data += (_TARGET.pack(start, length, 0, size, b"linear") + parameters).ljust(size, b"\0")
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
