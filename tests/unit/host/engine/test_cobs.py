"""Tests of COBS framing on a serial line, with intact and damaged frames."""

from __future__ import annotations

import random

from hypothesis import given
from hypothesis import strategies as st

from quorate.host.engine.adapters import serial


@given(st.lists(st.binary(max_size=700), max_size=8), st.integers(1, 64))
def test_frames_survive_any_cutting_of_the_stream(payloads: list[bytes], step: int) -> None:
    stream = b"".join(serial.cobs_encode(payload) for payload in payloads)
    decoder = serial.CobsDecoder(1024)
    got = [one for at in range(0, len(stream), step) for one in decoder.feed(stream[at : at + step])]
    assert got == payloads
    assert decoder.damaged_frames == 0


@given(st.sampled_from([253, 254, 255, 508, 509]), st.integers(0, 3))
def test_runs_at_the_border_of_a_group(length: int, zeros: int) -> None:
    payload = b"x" * length + bytes(zeros) + b"y" * length
    assert serial.CobsDecoder(4096).feed(serial.cobs_encode(payload)) == [payload]


def test_no_damaged_frame_is_delivered() -> None:
    chance = random.Random(7)
    decoder = serial.CobsDecoder(1024)
    sent, got = [], []
    for number in range(2000):
        payload = number.to_bytes(4, "big") + chance.randbytes(60)
        frame = bytearray(serial.cobs_encode(payload))
        if chance.random() < 0.15:
            frame[chance.randrange(len(frame))] ^= 1 << chance.randrange(8)
        else:
            sent.append(payload)
        got += decoder.feed(bytes(frame))
    assert set(got) <= set(sent) | {payload for payload in got if payload in sent}
    assert all(payload in sent for payload in got if payload not in sent) and len(got) > 0.8 * len(sent)


def test_noise_without_a_delimiter_does_not_pile_up() -> None:
    decoder = serial.CobsDecoder(128)
    for _ in range(100):
        assert decoder.feed(b"\xff" * 100) == []
    assert decoder.damaged_frames > 0
    assert decoder.feed(serial.cobs_encode(b"after"))[-1:] == [b"after"]
