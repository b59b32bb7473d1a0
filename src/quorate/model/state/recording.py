"""The file format of a recording, which holds the inputs of a node's manager so that they can be replayed.

A file is one compressed stream, divided into frames with checksums. The first frame is the `RecordingHeader`. Each
later frame holds about a second of inputs. `host/manager/recorder` writes the files, and `analysis/replay` and
`tools/report` read them. This module does no I/O, and `core/recording` defines the contents of the frames.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Iterator

import msgspec

from quorate.model.encoding.decoding import decoded
from quorate.model.sentences import say
from quorate.model.text.patterns import lazy_pattern
from quorate.model.words import LocalizedError

DIRECTORY = "recording"  # in the state directory
FILE_NAME = lazy_pattern(r"(\d{8})\.rec")
FORMAT = 9
# Format 1 names classes and fields differently. Formats 3 to 9 each add or move classes or events.
READABLE_FORMATS = (1, 2, 3, 4, 5, 6, 7, 8, FORMAT)
FRAME_BYTES_MAX = 256 * 1024 * 1024  # after decompression
_MAGIC = b"quorate recording "
_FRAME_HEADER = struct.Struct(">II")  # payload length, payload checksum
_COMPRESSION_LEVEL = 3


class RecordingHeader(msgspec.Struct, frozen=True, kw_only=True):
    """The first frame of a file."""

    release: str  # the quorate release
    cluster: str
    node: str
    boot_id: str
    boottime_ns: int = msgspec.field(name="at")  # the value of CLOCK_BOOTTIME
    wall_ns: int  # the same moment in ns since 1970
    checkpoint: bytes  # the manager's state at that moment (`core/recording/checkpoint`)
    oldest_rules: int = 0  # the lowest rule version that the release accepts in a member; formats up to 8 have no floor


class RecordingError(LocalizedError):
    """The rest of a recording cannot be read. The message is worded as the end of a sentence."""


_encoder = msgspec.msgpack.Encoder()
_decoder = msgspec.msgpack.Decoder(RecordingHeader)


class FrameEncoder:
    """Encodes the frames of one file, in the order in which they are written. Call `encode_header` first."""

    def __init__(self) -> None:
        self._compressor = zlib.compressobj(_COMPRESSION_LEVEL)

    def encode_header(self, header: RecordingHeader) -> bytes:
        return b"%s%d\n" % (_MAGIC, FORMAT) + self.encode_frame(_encoder.encode(header))

    def encode_frame(self, data: bytes) -> bytes:
        compressed_data = self._compressor.compress(data) + self._compressor.flush(zlib.Z_SYNC_FLUSH)
        return _FRAME_HEADER.pack(len(compressed_data), zlib.crc32(compressed_data)) + compressed_data


def decode_recording(data: bytes) -> tuple[RecordingHeader, Iterator[bytes]]:
    """Return the header of a file and an iterator over its other frames.

    Raises RecordingError. The iterator can raise it too, and the frames before that point are valid.
    """
    first_line, _, rest = data[:64].partition(b"\n")
    if not first_line.startswith(_MAGIC):
        raise RecordingError(say("recordings.no-recording"))
    if first_line not in [b"%s%d" % (_MAGIC, number) for number in READABLE_FORMATS]:
        number = first_line.removeprefix(_MAGIC).decode("ascii", "replace")
        raise RecordingError(say("recordings.other-format", number=number, known=FORMAT))
    frames = _frames(memoryview(data)[len(first_line) + 1 :])
    try:
        return decoded(_decoder, next(frames)), frames
    except StopIteration:
        raise RecordingError(say("recordings.no-checkpoint")) from None
    except msgspec.MsgspecError as error:
        raise RecordingError(say("recordings.bad-checkpoint", error=str(error))) from None


def _frames(data: memoryview) -> Iterator[bytes]:
    decompressor, offset = zlib.decompressobj(), 0
    while offset < len(data):
        if offset + _FRAME_HEADER.size > len(data):
            raise RecordingError(say("recordings.cut-off"))
        length, checksum = _FRAME_HEADER.unpack_from(data, offset)
        compressed_data = data[offset + _FRAME_HEADER.size : offset + _FRAME_HEADER.size + length]
        if len(compressed_data) < length:
            raise RecordingError(say("recordings.cut-off"))
        if zlib.crc32(compressed_data) != checksum:
            raise RecordingError(say("recordings.damaged"))
        try:
            frame = decompressor.decompress(compressed_data, FRAME_BYTES_MAX)
        except zlib.error:
            raise RecordingError(say("recordings.damaged")) from None
        if decompressor.unconsumed_tail:
            raise RecordingError(say("recordings.part-long", most=FRAME_BYTES_MAX))
        yield frame
        offset += _FRAME_HEADER.size + length
