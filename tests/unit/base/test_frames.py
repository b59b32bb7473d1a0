"""Tests of frames on local sockets: size limits, partial reads and partial writes."""

from __future__ import annotations

import asyncio
import socket

import pytest

from quorate.base import frames


def pair() -> tuple[socket.socket, socket.socket]:
    ends = socket.socketpair()
    for end in ends:
        end.setblocking(False)
    return ends


def test_frames_come_out_whole_however_they_were_cut() -> None:
    stream = frames.frame(b"one") + frames.frame(b"") + frames.frame(b"three" * 100)
    for step in (1, 3, 7, 1000):
        reader = frames.FrameReader(1000)
        got = [one for at in range(0, len(stream), step) for one in reader.feed(stream[at : at + step])]
        assert got == [b"one", b"", b"three" * 100]


def test_an_oversized_frame_is_refused_before_it_is_read() -> None:
    with pytest.raises(frames.FrameTooLong):
        frames.FrameReader(10).feed(frames.frame(b"x" * 11)[:4])


def test_data_that_does_not_fit_is_buffered_and_sent_in_order() -> None:
    ours, theirs = pair()
    with ours, theirs:
        writer, reader = frames.FrameWriter(64 << 20), frames.FrameReader(32 << 20)
        sent = [b"small", b"x" * 3_000_000, b"y" * 70_000, b"end"]
        for data in sent:
            writer.put(data)
        got: list[bytes] = []
        while len(got) < len(sent):
            writer.flush(ours.fileno())
            got += reader.feed(frames.read_available(theirs) or b"")
        assert got == sent
        assert writer.pending == 0 and writer.flush(ours.fileno())


def test_a_stalled_reader_is_detected() -> None:
    writer = frames.FrameWriter(1000)
    with pytest.raises(frames.FrameTooLong):
        for _ in range(20):
            writer.put(b"x" * 100)


def test_eof_is_distinguished_from_no_data() -> None:
    ours, theirs = pair()
    with theirs:
        assert frames.read_available(theirs) is None
        ours.close()
        assert frames.read_available(theirs) == b""


def test_reading_a_frame_raises_on_oversize_and_eof() -> None:
    """A blocking socket and an asyncio stream behave alike."""

    async def read(data: bytes) -> bytes:
        reader = asyncio.StreamReader()
        reader.feed_data(data)
        reader.feed_eof()
        return await frames.read(reader, 10)

    def receive(data: bytes) -> bytes:
        ours, theirs = socket.socketpair()
        with ours, theirs:
            theirs.sendall(data)
            theirs.close()
            return frames.receive(ours, 10)

    for wait in (lambda data: asyncio.run(read(data)), receive):
        assert wait(frames.frame(b"0123456789") + b"next") == b"0123456789"
        assert wait(frames.frame(b"")) == b""
        with pytest.raises(frames.FrameTooLong, match="a frame of 11 bytes; at most 10"):
            wait(frames.frame(b"x" * 11)[:4])
        for cut in (0, 3, 6):
            with pytest.raises(EOFError):
                wait(frames.frame(b"0123456789")[:cut])
