"""A heartbeat link over a serial line between two nodes, for the engine (the membership and messaging process): termios
setup, COBS framing, and paced sending with priorities.

The kernel's buffer holds 4 KiB, which takes a third of a second at 115,200 baud, so a heartbeat queued behind it would
be late. Packets therefore wait here, the most urgent first, and only about 25 ms of data is handed to the kernel in
advance. If the bounded queue overflows, the least urgent packets are dropped first. A device that disappears is closed
and retried.
"""

from __future__ import annotations

import errno
import fcntl
import os
import struct
import termios
import zlib
from collections import deque
from collections.abc import Sequence

from . import Link, LinkError

# Framing for a byte stream that may lose or corrupt bytes: COBS with a checksum, and zero bytes between frames. Source:
# Cheshire and Baker, Consistent Overhead Byte Stuffing (1997). The checksum (CRC-32) keeps line noise away from the
# cipher; it does not authenticate. A damaged frame is dropped and counted, and decoding restarts at the next zero.


_CRC_BYTES = 4


def cobs_encode(payload: bytes) -> bytes:
    """Encode a payload as one frame, including its delimiters."""
    data = payload + zlib.crc32(payload).to_bytes(_CRC_BYTES, "big")
    out = bytearray(b"\0")
    runs = data.split(b"\0")
    for index, run in enumerate(runs):
        while len(run) >= 254:
            out.append(255)
            out += run[:254]
            run = run[254:]
            if not run and index == len(runs) - 1:
                break
        else:
            out.append(len(run) + 1)
            out += run
    out.append(0)
    return bytes(out)


def cobs_decode(frame: bytes) -> bytes | None:
    """Decode the bytes between two delimiters. Return the payload, or None if the frame is damaged."""
    out = bytearray()
    offset, end = 0, len(frame)
    while offset < end:
        code = frame[offset]
        stop = offset + code
        if code == 0 or stop > end:
            return None
        out += frame[offset + 1 : stop]
        offset = stop
        if code != 255 and offset < end:
            out.append(0)
    if len(out) < _CRC_BYTES or zlib.crc32(out[:-_CRC_BYTES]).to_bytes(_CRC_BYTES, "big") != out[-_CRC_BYTES:]:
        return None
    return bytes(out[:-_CRC_BYTES])


class CobsDecoder:
    """Splits a byte stream into frames. The buffer is bounded: data that exceeds the frame size without a delimiter is
    dropped.
    """

    def __init__(self, payload_bytes_max: int) -> None:
        self._limit = payload_bytes_max + payload_bytes_max // 254 + 16
        self._buffer = bytearray()
        self.damaged_frames = 0

    def feed(self, data: bytes) -> list[bytes]:
        payloads: list[bytes] = []
        *frames, rest = bytes(self._buffer + data).split(b"\0")
        for frame in frames:
            if not frame:
                continue
            payload = cobs_decode(frame) if len(frame) <= self._limit else None
            if payload is None:
                self.damaged_frames += 1
            else:
                payloads.append(payload)
        if len(rest) > self._limit:
            self.damaged_frames += 1
            rest = b""
        self._buffer = bytearray(rest)
        return payloads


_QUEUE_BYTES_MAX = 16 * 1024
_KERNEL_BACKLOG_SECONDS = 0.025
_KERNEL_BACKLOG_BYTES_MIN = 256
_READ_BYTES = 4096
_PRIORITIES = 4
_PACKET_BYTES_MAX = 8192 + 64


def make_raw(descriptor: int, speed: int) -> None:
    """Put the line in raw mode: eight transparent bits, no flow control, no modem lines.

    Every flag is set explicitly, because a line keeps the flags of its previous user, and `tty.setraw` in Python 3.11
    leaves some of them.
    """
    control_characters = termios.tcgetattr(descriptor)[6]
    control_characters[termios.VMIN], control_characters[termios.VTIME] = 1, 0
    modes = termios.CS8 | termios.CREAD | termios.CLOCAL
    termios.tcsetattr(descriptor, termios.TCSANOW, [0, 0, modes, 0, speed, speed, control_characters])


class SerialLink:
    """A `Link` over a serial line to one peer."""

    kind = "serial"

    def __init__(self, name: str, number: int, device: str, peer: int, baud: int) -> None:
        self.name = name
        self.number = number
        self.dropped = 0
        self._device = device
        self._peer = peer
        self._baud = baud
        self._kernel_bytes_max = max(_KERNEL_BACKLOG_BYTES_MIN, int(baud / 10 * _KERNEL_BACKLOG_SECONDS))
        self._descriptor = -1
        self._decoder = CobsDecoder(_PACKET_BYTES_MAX)
        self._queues: list[deque[bytes]] = [deque() for _ in range(_PRIORITIES)]
        self._queued_bytes = 0  # bytes in the queues
        self._unsent_bytes = b""  # the unsent rest of a partly written frame

    def open(self) -> None:
        """Open the serial line. Raises LinkError with a message for the operator."""
        try:
            descriptor = os.open(self._device, os.O_RDWR | os.O_NOCTTY | os.O_NONBLOCK | os.O_CLOEXEC)
        except OSError as error:
            raise LinkError(self._format_open_error(error), error) from None
        try:
            self._configure(descriptor)
        except (termios.error, OSError) as error:
            os.close(descriptor)
            text = error.args[-1] if error.args else error
            location = f"link {self.name}: {self._device}"
            raise LinkError(f"{location} is not a serial line ({text}); correct `devices`") from None
        self._descriptor = descriptor
        self._decoder = CobsDecoder(_PACKET_BYTES_MAX)

    def close(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)
        self._descriptor = -1
        self._unsent_bytes = b""
        self._queued_bytes = 0
        for queue in self._queues:
            queue.clear()

    def fileno(self) -> int:
        return self._descriptor

    @property
    def wants_write(self) -> bool:
        return bool(self._queued_bytes or self._unsent_bytes)

    def address_of(self, peer: int) -> str:
        return self._device

    def sender_at(self, address: str) -> int | None:
        return self._peer

    def is_from(self, peer: int, address: str) -> bool:
        return peer == self._peer

    def adopt(self, following: Link) -> bool:
        """Switch to the settings of the unopened `following`. Return False if anything but the link's name differs."""
        if not isinstance(following, SerialLink):
            return False
        if (following._device, following._peer, following._baud) != (self._device, self._peer, self._baud):
            return False
        self.name = following.name
        return True

    def settle(self) -> None:
        """Do nothing, because a serial link keeps nothing of the old settings."""
        pass

    def receive(self, limit: int) -> list[tuple[bytes, str]]:
        """Read the packets that have arrived. Raises OSError if the device has disappeared."""
        packets: list[tuple[bytes, str]] = []
        while self._descriptor >= 0 and len(packets) < limit:
            try:
                data = os.read(self._descriptor, _READ_BYTES)
            except BlockingIOError:
                break
            if not data:
                raise OSError(errno.EIO, "the line was hung up")
            packets += [(payload, self._device) for payload in self._decoder.feed(data)]
        return packets

    def send(self, peers: tuple[int, ...], datagrams: Sequence[bytes], priority: int) -> str | None:
        if self._descriptor < 0:
            return f"{self._device} is closed"
        for datagram in datagrams:
            frame = cobs_encode(datagram)
            self._queues[min(priority, _PRIORITIES - 1)].append(frame)
            self._queued_bytes += len(frame)
        while self._queued_bytes > _QUEUE_BYTES_MAX:
            queue = next(queue for queue in reversed(self._queues) if queue)
            self._queued_bytes -= len(queue.popleft())
            self.dropped += 1
        return self.flush()

    def flush(self) -> str | None:
        """Write queued frames until the kernel's backlog limit is reached. If the device is gone, return the cause."""
        try:
            while self._descriptor >= 0 and (self._unsent_bytes or self._queued_bytes):
                if self._queued_in_kernel() > self._kernel_bytes_max:
                    return None
                if not self._unsent_bytes:
                    self._unsent_bytes = self._next_frame()
                written = os.write(self._descriptor, self._unsent_bytes)
                self._unsent_bytes = self._unsent_bytes[written:]
        except BlockingIOError:
            return None
        except OSError as error:
            return f"{self._device}: {error.strerror}"
        return None

    def _next_frame(self) -> bytes:
        frame = next(queue for queue in self._queues if queue).popleft()
        self._queued_bytes -= len(frame)
        return frame

    def _queued_in_kernel(self) -> int:
        (count,) = struct.unpack("i", fcntl.ioctl(self._descriptor, termios.TIOCOUTQ, b"\0\0\0\0"))
        return int(count)

    def _configure(self, descriptor: int) -> None:
        """Put the line in raw mode, and prevent other programs from opening it."""
        make_raw(descriptor, getattr(termios, f"B{self._baud}"))
        fcntl.ioctl(descriptor, termios.TIOCEXCL)
        termios.tcflush(descriptor, termios.TCIOFLUSH)

    def _format_open_error(self, error: OSError) -> str:
        location = f"link {self.name}: {self._device}"
        if error.errno == errno.ENOENT:
            return f"{location} does not exist; plug the adapter in or correct `devices`"
        if error.errno == errno.EBUSY:
            return f"{location} is used by another program (see `fuser -v {self._device}`, or a getty); stop it"
        if error.errno in (errno.EACCES, errno.EPERM):
            return f"{location} may not be opened by this user; run as root"
        return f"{location} cannot be opened: {error.strerror}"
