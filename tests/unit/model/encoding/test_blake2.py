"""A node in FIPS mode computes the same digests as any other, so each reads what the other has written."""

from __future__ import annotations

import hashlib
import random

import pytest

from quorate.model.encoding.blake2 import blake2b
from quorate.model.entries import Position
from quorate.model.state import files, history

NATIVE_BLAKE2B = hashlib.blake2b


def restricted_blake2b(string=b"", *, usedforsecurity=True):
    """Stand in for Red Hat's constructor, which takes neither a size nor a key."""
    return NATIVE_BLAKE2B(string)


@pytest.mark.parametrize("key_bytes", [0, 1, 64])
def test_the_digests_are_those_of_the_library(monkeypatch: pytest.MonkeyPatch, key_bytes: int) -> None:
    monkeypatch.setattr(hashlib, "blake2b", restricted_blake2b)
    rng = random.Random(1)
    for length in (*range(260), 384, 70_000):
        key, size = rng.randbytes(key_bytes), length % 64 + 1
        for data in (rng.randbytes(length), b"\xff" * length):
            assert blake2b(data, size, key) == NATIVE_BLAKE2B(data, digest_size=size, key=key).digest()


@pytest.mark.parametrize(("size", "key"), [(0, b""), (65, b""), (8, bytes(65))])
def test_impossible_sizes_are_refused(size: int, key: bytes) -> None:
    with pytest.raises(ValueError, match="BLAKE2b has no digest"):
        blake2b(b"", size, key)


def test_files_and_lineages_do_not_depend_on_the_library(monkeypatch: pytest.MonkeyPatch) -> None:
    position = Position(3, 4)
    step = history.HistoryStep(position=position, change=b"change" * 50)

    def encode() -> tuple[bytes, bytes, history.Lineages]:
        journal = files.journal_header(7, Position(3, 3)) + files.encode_record(7, position, step.change)
        lineages = history.with_provisional_change(history.with_change((), position, "a"), Position(3, 5), "b")
        return journal, history.encode_frame(step), lineages

    journal, frame, lineages = encode()
    monkeypatch.delattr(hashlib, "blake2b")
    assert encode() == (journal, frame, lineages)
    assert files.parse_journal(7, journal).records == ((position, step.change),)
    assert not files.parse_journal(7, journal[:-1] + b"?").records
    assert list(history.read_records(frame)) == [step]
