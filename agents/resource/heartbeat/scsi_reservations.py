"""Who may write to a disk that several controllers see: SCSI-3 persistent reservations, asked of the kernel directly (SG_IO).

Type 5 (write exclusive, registrants only): everybody may read, and who is registered may write. Only the owner registers here, so a
controller that was preempted cannot write any more, whatever it still runs. A key says which cluster and which controller it is of.

Sources: Linux, drivers/scsi/sd.c (sd_pr_in_command, sd_pr_out_command), drivers/scsi/scsi_error.c (scsi_decide_disposition),
include/scsi/scsi_status.h and include/scsi/sg.h.
"""

from __future__ import annotations

import errno
import os
import struct
import time
from array import array
from fcntl import ioctl
from zlib import crc32

SG_IO = 0x2285
HEADER = "@iiBBHIPPPIIiPBBBBHHiII0P"  # sg_io_hdr
TO_DISK, FROM_DISK = -2, -3
TIMEOUT_MS = {
    FROM_DISK: 5_000,
    TO_DISK: 20_000,
}  # a disk answers at once, but first ends the commands of whom it cuts off
SENSE_BYTES = 64
KEYS_MAX = 128  # what is read of a list; two controllers with one path each have two

RESERVE_IN, RESERVE_OUT = 0x5E, 0x5F
READ_KEYS, READ_RESERVATION = 0, 1
REGISTER, RESERVE, PREEMPT, PREEMPT_AND_ABORT, REGISTER_AND_IGNORE = 0, 1, 4, 5, 6
REGISTRANTS_ONLY = 5

GOOD, CHECK_CONDITION, BUSY, CONFLICT, TASK_SET_FULL, TASK_ABORTED = 0x00, 0x02, 0x08, 0x18, 0x28, 0x40
NOT_READY, ILLEGAL_REQUEST, UNIT_ATTENTION, ABORTED_COMMAND = 0x2, 0x5, 0x6, 0xB
BECOMING_READY = (NOT_READY, 0x04, 0x01)
UNKNOWN_COMMAND = (0x20, 0x24, 0x25)  # no such command, no such field, no such unit
# What the transport says of a command that it gives back for another try: bus busy, reset, soft error, try again, requeue, disrupted. The
# kernel repeats its own, and not those that it is given by SG_IO.
GIVEN_BACK = {0x02, 0x08, 0x0B, 0x0C, 0x0D, 0x0E}
ATTEMPTS = 10  # a disk has one unit attention for each thing that happened since it was asked last
PAUSE_SECONDS = 0.2

TAG = 0x51  # first byte of our keys


class DiskError(Exception):
    """A whole sentence that begins with the disk's name."""

    def __init__(self, path: str, text: str) -> None:
        super().__init__(f"{path} {text}")


class Silent(DiskError):
    """No answer: the disk is broken, or its cable or power is gone."""


class Unfit(DiskError):
    """It does not know reservations, so it is no disk for two controllers."""


class Refused(DiskError):
    """Reservation conflict."""


def key_of(cluster: str, node: str) -> int:
    """8 bytes: tag, 3 of the cluster's name, 4 of the controller's."""
    return TAG << 56 | (crc32(cluster.encode()) & 0xFFFFFF) << 32 | crc32(node.encode())


def is_of_cluster(key: int, cluster: str) -> bool:
    return key >> 32 == key_of(cluster, "") >> 32


class Disk:
    """An open disk. `path`: as users know it."""

    def __init__(self, path: str) -> None:
        self.path = path
        try:  # for reading: udev would look at the disk anew after each close of one that was open for writing
            self._file = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        except OSError as error:
            if error.errno in (errno.EACCES, errno.EPERM):
                raise
            raise Silent(path, f"cannot be opened: {error.strerror}") from None

    def __enter__(self) -> Disk:
        return self

    def __exit__(self, *_: object) -> None:
        os.close(self._file)

    def holder(self) -> int | None:
        """The key of the reservation, whatever its type; None: there is none."""
        answer = self._read(READ_RESERVATION, 24)
        (length,) = struct.unpack_from(">4xI", answer)
        return struct.unpack_from(">8xQ", answer)[0] if length >= 8 else None

    def keys(self) -> list[int]:
        """Of all that are registered: a key stands there for each path."""
        answer = self._read(READ_KEYS, 8 + 8 * KEYS_MAX)
        (length,) = struct.unpack_from(">4xI", answer)
        count = min(length // 8, KEYS_MAX)
        return list(struct.unpack_from(f">8x{count}Q", answer))

    def claim(self, own: int, others: set[int] | None = None) -> None:
        """Reserve it. `others`: keys whose right may be taken for it; the caller knows that their controllers are gone. Raises Refused."""
        others = others or set()
        self._write(REGISTER_AND_IGNORE, 0, own)
        holder = self.holder()
        try:
            if holder in others:
                self._write(PREEMPT_AND_ABORT, own, holder)
            else:
                self._write(RESERVE, own, 0)
        except Refused:
            if self.holder() != own:  # else it was taken for another resource here, at the same moment
                raise
            if holder == own:  # from before this controller logged in anew: the disk takes it for another's
                self._write(PREEMPT, own, own)
        for key in others.intersection(self.keys()):
            self._write(PREEMPT, own, key)
        if self.holder() != own or set(self.keys()) != {own}:
            raise Refused(self.path, "was reserved by another at the same moment")

    def give_up(self, own: int) -> None:
        """Nothing where the key is not registered."""
        if own not in self.keys():
            return
        try:
            self._write(REGISTER, own, 0)  # the reservation ends with its holder's registration
        except Refused:  # it was registered before this controller logged in anew
            self._write(REGISTER_AND_IGNORE, 0, own)
            self._write(PREEMPT, own, own)
            self._write(REGISTER, own, 0)

    def _read(self, action: int, length: int) -> bytes:
        return self._ask(struct.pack(">BB5xHx", RESERVE_IN, action, length), bytes(length), FROM_DISK)

    def _write(self, action: int, key: int, new_key: int) -> None:
        """`new_key`: to register, or whose right is taken."""
        kind = 0 if action in (REGISTER, REGISTER_AND_IGNORE) else REGISTRANTS_ONLY
        parameters = struct.pack(">QQ8x", key, new_key)
        self._ask(struct.pack(">BBBxxIx", RESERVE_OUT, action, kind, len(parameters)), parameters, TO_DISK)

    def _ask(self, command: bytes, data: bytes, direction: int) -> bytes:
        """What the disk says once it is ready to say anything."""
        for _ in range(ATTEMPTS):
            status, sense, answer = self._send(command, data, direction)
            if status == GOOD:
                return answer
            if status == CONFLICT:
                raise Refused(self.path, "is reserved by another")
            is_given_back = status in (BUSY, TASK_SET_FULL, TASK_ABORTED) or sense[0] == ABORTED_COMMAND
            if is_given_back or sense == BECOMING_READY:
                time.sleep(PAUSE_SECONDS)
            elif sense[0] != UNIT_ATTENTION:
                break
        if sense[0] == ILLEGAL_REQUEST and sense[1] in UNKNOWN_COMMAND:
            raise Unfit(self.path, "does not know persistent reservations, so two controllers cannot share it")
        told = "/".join(f"{each:02x}" for each in sense)
        raise Silent(self.path, f"refuses a reservation command (SCSI status {status:#04x}, sense {told})")

    def _send(self, command: bytes, data: bytes, direction: int) -> tuple[int, tuple[int, int, int], bytes]:
        """SCSI status, sense (key, code, qualifier), data."""
        buffers = array("B", command), array("B", data), array("B", bytes(SENSE_BYTES))
        (command_at, _), (data_at, size), (sense_at, _) = (each.buffer_info() for each in buffers)
        given = (
            ord("S"),
            direction,
            len(command),
            SENSE_BYTES,
            0,
            size,
            data_at,
            command_at,
            sense_at,
            TIMEOUT_MS[direction],
        )
        header = bytearray(struct.pack(HEADER, *given, *[0] * 12))
        try:
            ioctl(self._file, SG_IO, header, True)
        except OSError as error:
            if error.errno in (errno.ENOTTY, errno.EINVAL, errno.EOPNOTSUPP):
                raise Unfit(self.path, "is no SCSI disk, so it knows no persistent reservations") from None
            if error.errno in (errno.EACCES, errno.EPERM):
                raise
            raise Silent(self.path, f"does not answer: {error.strerror}") from None
        status, _, _, _, host, _, *_ = struct.unpack(HEADER, header)[13:]
        if host in GIVEN_BACK:
            return BUSY, (0, 0, 0), b""
        if host:
            raise Silent(self.path, f"does not answer (transport error {host:#x})")
        return status, _sense(buffers[2].tobytes()) if status == CHECK_CONDITION else (0, 0, 0), buffers[1].tobytes()


def _sense(data: bytes) -> tuple[int, int, int]:
    """Of both formats: fixed (70, 71) and with descriptors (72, 73)."""
    if data[0] & 0x7F in (0x72, 0x73):
        return data[1] & 0xF, data[2], data[3]
    return data[2] & 0xF, data[12], data[13]
