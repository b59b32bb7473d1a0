"""SCSI-3 persistent reservations, which decide who may write to a shared disk. Commands are sent through SG_IO.

The reservation has type 5 (write exclusive, registrants only): everybody may read, and registered initiators may write.
Only the owner registers, so a preempted controller cannot write any more, whatever is still running on it. A key
identifies the cluster and the controller.

Sources: Linux, drivers/scsi/sd.c (sd_pr_in_command, sd_pr_out_command), drivers/scsi/scsi_error.c
(scsi_decide_disposition), include/scsi/scsi_status.h and include/scsi/sg.h.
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
}  # a disk normally answers at once, but must first abort the commands of a preempted initiator
SENSE_BYTES = 64
KEYS_MAX = 128  # the most keys that are read; two controllers with one path each need two

RESERVE_IN, RESERVE_OUT = 0x5E, 0x5F
READ_KEYS, READ_RESERVATION = 0, 1
REGISTER, RESERVE, PREEMPT, PREEMPT_AND_ABORT, REGISTER_AND_IGNORE = 0, 1, 4, 5, 6
REGISTRANTS_ONLY = 5

GOOD, CHECK_CONDITION, BUSY, CONFLICT, TASK_SET_FULL, TASK_ABORTED = 0x00, 0x02, 0x08, 0x18, 0x28, 0x40
NOT_READY, ILLEGAL_REQUEST, UNIT_ATTENTION, ABORTED_COMMAND = 0x2, 0x5, 0x6, 0xB
BECOMING_READY = (NOT_READY, 0x04, 0x01)
UNKNOWN_COMMAND = (0x20, 0x24, 0x25)  # invalid opcode, invalid field, unsupported logical unit
# Host status codes that ask for a retry: bus busy, reset, soft error, immediate retry, requeue, transport disrupted.
# The kernel retries its own commands, but not those sent through SG_IO.
RETRYABLE_HOST_STATUS = {0x02, 0x08, 0x0B, 0x0C, 0x0D, 0x0E}
ATTEMPTS = 10  # a disk reports one unit attention for each event since the last command
PAUSE_SECONDS = 0.2

TAG = 0x51  # first byte of our keys


class DiskError(Exception):
    """A disk operation failed. The message is a whole sentence that begins with the disk's path."""

    def __init__(self, path: str, text: str) -> None:
        super().__init__(f"{path} {text}")


class Silent(DiskError):
    """The disk does not respond: it has failed, or has lost its cable or power."""


class Unfit(DiskError):
    """The disk does not support persistent reservations, so two controllers cannot share it."""


class ReservationConflict(DiskError):
    """The disk reported a reservation conflict."""


def key_of(cluster: str, node: str) -> int:
    """Return a controller's 8-byte key: the tag, 3 bytes hashed from the cluster name and 4 from the node name."""
    return TAG << 56 | (crc32(cluster.encode()) & 0xFFFFFF) << 32 | crc32(node.encode())


def is_of_cluster(key: int, cluster: str) -> bool:
    return key >> 32 == key_of(cluster, "") >> 32


class Disk:
    """An open SCSI disk. `path` is the name that the user knows, and appears in error messages."""

    def __init__(self, path: str) -> None:
        self.path = path
        try:  # read-only, because udev rescans a disk each time a writer closes it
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
        """Return the key that holds the reservation, of any type, or None if the disk is not reserved."""
        answer = self._read(READ_RESERVATION, 24)
        (length,) = struct.unpack_from(">4xI", answer)
        return struct.unpack_from(">8xQ", answer)[0] if length >= 8 else None

    def keys(self) -> list[int]:
        """Return all registered keys. A key appears once for each path."""
        answer = self._read(READ_KEYS, 8 + 8 * KEYS_MAX)
        (length,) = struct.unpack_from(">4xI", answer)
        count = min(length // 8, KEYS_MAX)
        return list(struct.unpack_from(f">8x{count}Q", answer))

    def claim(self, own: int, others: set[int] | None = None) -> None:
        """Reserve the disk with the key `own`. Raises ReservationConflict.

        `others` are the keys that may be preempted. The caller has made sure that their controllers are down.
        """
        others = others or set()
        self._write(REGISTER_AND_IGNORE, 0, own)
        holder = self.holder()
        try:
            if holder in others:
                self._write(PREEMPT_AND_ABORT, own, holder)
            else:
                self._write(RESERVE, own, 0)
        except ReservationConflict:
            if self.holder() != own:  # otherwise another local resource has just reserved it
                raise
            if holder == own:  # reserved in an earlier login, which the disk treats as another initiator
                self._write(PREEMPT, own, own)
        for key in others.intersection(self.keys()):
            self._write(PREEMPT, own, key)
        if self.holder() != own or set(self.keys()) != {own}:
            raise ReservationConflict(self.path, "was reserved by another at the same moment")

    def give_up(self, own: int) -> None:
        """Unregister the key, which releases its reservation. Do nothing if the key is not registered."""
        if own not in self.keys():
            return
        try:
            self._write(REGISTER, own, 0)  # unregistering the holder releases the reservation
        except ReservationConflict:  # the key was registered in an earlier login of this controller
            self._write(REGISTER_AND_IGNORE, 0, own)
            self._write(PREEMPT, own, own)
            self._write(REGISTER, own, 0)

    def _read(self, action: int, length: int) -> bytes:
        return self._execute(struct.pack(">BB5xHx", RESERVE_IN, action, length), bytes(length), FROM_DISK)

    def _write(self, action: int, key: int, new_key: int) -> None:
        """Send PERSISTENT RESERVE OUT. `new_key` is the key to register, or the key to preempt."""
        kind = 0 if action in (REGISTER, REGISTER_AND_IGNORE) else REGISTRANTS_ONLY
        parameters = struct.pack(">QQ8x", key, new_key)
        self._execute(struct.pack(">BBBxxIx", RESERVE_OUT, action, kind, len(parameters)), parameters, TO_DISK)

    def _execute(self, command: bytes, data: bytes, direction: int) -> bytes:
        """Send a command, retrying while the disk is busy or reports unit attentions, and return its data."""
        for _ in range(ATTEMPTS):
            status, sense, answer = self._send(command, data, direction)
            if status == GOOD:
                return answer
            if status == CONFLICT:
                raise ReservationConflict(self.path, "is reserved by another")
            should_retry = status in (BUSY, TASK_SET_FULL, TASK_ABORTED) or sense[0] == ABORTED_COMMAND
            if should_retry or sense == BECOMING_READY:
                time.sleep(PAUSE_SECONDS)
            elif sense[0] != UNIT_ATTENTION:
                break
        if sense[0] == ILLEGAL_REQUEST and sense[1] in UNKNOWN_COMMAND:
            raise Unfit(self.path, "does not know persistent reservations, so two controllers cannot share it")
        sense_text = "/".join(f"{byte:02x}" for byte in sense)
        raise Silent(self.path, f"refuses a reservation command (SCSI status {status:#04x}, sense {sense_text})")

    def _send(self, command: bytes, data: bytes, direction: int) -> tuple[int, tuple[int, int, int], bytes]:
        """Send a command once, and return the SCSI status, the sense (key, code, qualifier) and the data."""
        buffers = array("B", command), array("B", data), array("B", bytes(SENSE_BYTES))
        (command_at, _), (data_at, size), (sense_at, _) = (buffer.buffer_info() for buffer in buffers)
        fields = (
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
        header = bytearray(struct.pack(HEADER, *fields, *[0] * 12))
        try:
            ioctl(self._file, SG_IO, header, True)
        except OSError as error:
            if error.errno in (errno.ENOTTY, errno.EINVAL, errno.EOPNOTSUPP):
                raise Unfit(self.path, "is no SCSI disk, so it knows no persistent reservations") from None
            if error.errno in (errno.EACCES, errno.EPERM):
                raise
            raise Silent(self.path, f"does not answer: {error.strerror}") from None
        status, _, _, _, host, _, *_ = struct.unpack(HEADER, header)[13:]
        if host in RETRYABLE_HOST_STATUS:
            return BUSY, (0, 0, 0), b""
        if host:
            raise Silent(self.path, f"does not answer (transport error {host:#x})")
        return status, _sense(buffers[2].tobytes()) if status == CHECK_CONDITION else (0, 0, 0), buffers[1].tobytes()


def _sense(data: bytes) -> tuple[int, int, int]:
    """Return (key, code, qualifier) from sense data in fixed (0x70, 0x71) or descriptor (0x72, 0x73) format."""
    if data[0] & 0x7F in (0x72, 0x73):
        return data[1] & 0xF, data[2], data[3]
    return data[2] & 0xF, data[12], data[13]
