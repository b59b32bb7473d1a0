"""Direct ioctl calls to device-mapper, for volume exports (the devices behind this node's iSCSI targets).

With `dmsetup` each call would start a process, and a controller takeover waits for a dozen of them. Operations that
happen only once in an export's life still use `dmsetup`. Every function raises OSError.

Source: Linux, include/uapi/linux/dm-ioctl.h.
"""

from __future__ import annotations

import fcntl
import os
import struct

from quorate.base import kernel

CONTROL = "/dev/mapper/control"
_HEADER = struct.Struct(
    "=IIIIIIiIIIQ128s129s7x"
)  # dm_ioctl: version, data_size, data_start, targets, opens, flags, event, pad, device
_TARGET = struct.Struct("=QQiI16s")  # dm_target_spec: start, length, status, next, type
_VERSION = (4, 0, 0)
_REQUEST = 0xC000FD00 | _HEADER.size << 16
DEV_SUSPEND, TABLE_LOAD, TABLE_CLEAR, TABLE_STATUS = 6, 9, 10, 12
SUSPEND, STATUS_TABLE, SKIP_LOCKFS, NOFLUSH = 1 << 1, 1 << 4, 1 << 10, 1 << 11
# The flags that `--noudevrules` passes to udev, in the upper half of the event number.
_NO_UDEV_RULES = (0x01 | 0x02 | 0x40) << 16
# Python's `fcntl.ioctl` releases the GIL only for buffers up to this size. A suspend waits for the disks, and would
# otherwise stall all threads.
_BUFFER_BYTES = 1024


def suspend(name: str) -> None:
    """Suspend a device. I/O that cannot complete is requeued. Raises OSError."""
    _ioctl(DEV_SUSPEND, name, SUSPEND | NOFLUSH | SKIP_LOCKFS)


def resume(name: str) -> None:
    """Resume a device, with the table that was loaded, if any."""
    _ioctl(DEV_SUSPEND, name, event=_NO_UDEV_RULES)


def load(name: str, table: str) -> None:
    """Load a table for the next `resume`. `table` is one line in dmsetup's syntax."""
    start, length, target_type, arguments = table.strip().split(" ", 3)
    text = arguments.encode() + b"\0"
    size = (_TARGET.size + len(text) + 7) & ~7
    _ioctl(
        TABLE_LOAD,
        name,
        targets=1,
        data=(_TARGET.pack(int(start), int(length), 0, size, target_type.encode()) + text).ljust(size, b"\0"),
    )


def clear(name: str) -> None:
    """Drop the table that is loaded but not yet active."""
    _ioctl(TABLE_CLEAR, name)


def table(name: str) -> str:
    return _ioctl(TABLE_STATUS, name, STATUS_TABLE | NOFLUSH)


def status(name: str) -> str:
    return _ioctl(TABLE_STATUS, name, NOFLUSH)


def _ioctl(command: int, name: str, flags: int = 0, *, event: int = 0, targets: int = 0, data: bytes = b"") -> str:
    """Make one ioctl call. Return the first target as dmsetup shows it, or "" if the kernel reports none."""
    size = max(_HEADER.size + len(data), _BUFFER_BYTES)
    buffer = bytearray(size)
    _HEADER.pack_into(buffer, 0, *_VERSION, size, _HEADER.size, targets, 0, flags, event, 0, 0, name.encode(), b"")
    buffer[_HEADER.size : _HEADER.size + len(data)] = data
    control = os.open(CONTROL, os.O_RDWR | os.O_CLOEXEC)
    try:
        fcntl.ioctl(control, _REQUEST | command, buffer, True)
    finally:
        os.close(control)
    return _format_first_target(buffer) if command == TABLE_STATUS else ""


def _format_first_target(buffer: bytearray) -> str:
    _, _, _, _, data_start, targets, *_ = _HEADER.unpack_from(buffer)
    if not targets:
        return ""
    start, length, _, _, target_type = _TARGET.unpack_from(buffer, data_start)
    text = bytes(buffer[data_start + _TARGET.size :]).partition(b"\0")[0]
    return f"{start} {length} {kernel.decode_name(target_type.rstrip(bytes(1)))} {kernel.decode_name(text)}"
