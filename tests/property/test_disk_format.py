"""Test that a quorum disk's blocks round-trip, and that any other data gives a one-line fault, never a wrong value.

No input may raise an exception.
"""

from __future__ import annotations

import struct
import zlib

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from quorate.core.arbitration import disk_format as form
from quorate.core.arbitration.disk_format import Fault, Header, LeaseHolder, Letter, Record
from tests.examples import at_least
from tests.messages import has_message

KEY, OTHER_KEY = form.derive_key(b"k" * 32), form.derive_key(b"x" * 32)
U32, U64, ID = st.integers(0, 2**32 - 1), st.integers(0, 2**64 - 1), st.binary(min_size=16, max_size=16)
VALUES = st.builds(LeaseHolder, slot=st.integers(0, 255), boot=ID, epoch=U64, lineage=U64)
RECORDS = st.builds(
    Record,
    node_id=U32,
    boot=ID,
    sequence=U64,
    wall_ms=U64,
    interval_ms=U32,
    watchdog_ms=U32,
    death_ms=U32,
    view_bitmap=U32,
    complete=st.booleans(),
    manager=st.booleans(),
    ending=st.booleans(),
    end_failed=st.booleans(),
    answered=U64,
    end_ms=U32,
    decided_term=U64,
    holder=VALUES,
    released_term=U64,
    renewal=U64,
    lease_ms=U32,
    margin_ms=U32,
    ballot_term=U64,
    ballot=U64,
    accepted_ballot=U64,
    value=VALUES,
    is_ballot_abandoned=st.booleans(),
)
SIZES = st.sampled_from(form.BLOCK_SIZES)


def header(block_bytes: int = 512, cluster: str = "c", disk: bytes = b"d" * 16, key: bytes = b"o" * 32) -> Header:
    return Header(disk=disk, key=key, block_bytes=block_bytes, cluster=cluster, created_at=0, base_term=1, nodes=(1, 2))


@given(RECORDS, st.integers(0, 31), SIZES)
def test_a_record_round_trips(record: Record, slot: int, size: int) -> None:
    data = form.encode_record(record, slot, header(size))
    assert len(data) == size
    assert form.read_record([data, bytes(size)], slot, record.node_id, header(size)) == record


@given(ID, U64, st.booleans(), U32, U64, st.text(max_size=100), SIZES)
def test_a_poison_pill_round_trips(
    boot: bytes, number: int, off: bool, by: int, wall_ms: int, cause: str, size: int
) -> None:
    cause = cause.replace("\0", "").encode()[: form.CAUSE_BYTES_MAX].decode(errors="ignore")
    letter = Letter(boot=boot, number=number, how="off" if off else "reboot", by=by, wall_ms=wall_ms, cause=cause)
    assert form.read_letter(form.encode_letter(letter, 3, header(size)), 3, header(size)) == letter
    assert form.read_letter(bytes(size), 3, header(size)) is None


@given(st.lists(st.integers(1, 2**31), min_size=1, max_size=32, unique=True), U64, U64, SIZES)
def test_a_header_round_trips_from_either_copy(nodes: list[int], created: int, term: int, size: int) -> None:
    original = msgspec.structs.replace(header(size), created_at=created, base_term=term, nodes=tuple(nodes))
    data = form.encode_header(original, KEY)
    enough = form.disk_bytes(size)
    both = (data + data).ljust(8192, b"\0")
    assert form.read_header(both, "c", (KEY,), enough) == original
    assert form.read_header(bytes(size) + both[size:], "c", (KEY,), enough) == original
    damaged = b"QUORDISK" + b"\xff" * (size - 8) + both[size:]
    assert form.read_header(damaged, "c", (KEY,), enough) == original
    short = form.read_header(both, "c", (KEY,), enough - 1)
    assert isinstance(short, Fault)
    assert has_message(short.text, "disk.wrong-size")


@at_least(150)
@given(st.binary(max_size=600), st.integers(0, 40), st.one_of(st.just(b""), st.just(form.MAGIC)))
def test_arbitrary_bytes_give_a_one_line_fault(data: bytes, slot: int, begin: bytes) -> None:
    noise = begin + data
    for result in (
        form.read_record([noise, noise], slot, 1, header()),
        form.read_header(noise, "c", (KEY,), 10**9),
        form.read_letter(noise.ljust(512, b"\1"), slot, header()),
    ):
        assert isinstance(result, Fault)
        assert result.text
        assert "\n" not in result.text
        assert not result.text.endswith(".")


@at_least(150)
@given(RECORDS, st.integers(0, 511), st.integers(1, 255), st.booleans())
def test_a_changed_byte_is_found_even_where_the_checksum_is_made_to_fit(
    record: Record, at: int, change: int, mended: bool
) -> None:
    data = bytearray(form.encode_record(record, 2, header()))
    data[at] ^= change
    if mended:
        data[508:512] = struct.pack("<I", zlib.crc32(bytes(data[:508])))
    result = form.read_record([bytes(data), bytes(512)], 2, record.node_id, header())
    assert isinstance(result, Fault) or (mended and result == record and at >= 508)


@given(RECORDS, st.integers(0, 512))
def test_a_torn_write_is_a_write_that_did_not_happen(record: Record, cut: int) -> None:
    """The torn copy mixes new and old content, and the other copy holds the last complete write."""
    record = msgspec.structs.replace(record, sequence=9)
    last = msgspec.structs.replace(record, sequence=8, boot=b"l" * 16)
    former, other = msgspec.structs.replace(record, sequence=7, boot=b"f" * 16), form.encode_record(last, 1, header())
    torn = form.encode_record(record, 1, header())[:cut] + form.encode_record(former, 1, header())[cut:]
    assert form.read_record([torn, other], 1, record.node_id, header()) in (last, record)


RECORD = Record(node_id=7, boot=b"b" * 16, sequence=3)


@pytest.mark.parametrize(
    ("data", "said"),
    [
        (bytes(512), "is empty; `quorate disk init`"),
        (b"x" * 512, "is no block of a quorum disk"),
        (b"", "ends too soon"),
        (form.encode_record(RECORD, 0, header(cluster="other")), "belongs to another cluster"),
        (form.encode_record(RECORD, 0, header(key=b"x" * 32)), "was not written with this disk's key"),
        (form.encode_record(RECORD, 5, header()), "is malformed"),
        (form.encode_record(Record(node_id=8, boot=b"b" * 16), 0, header()), "is that of node 8"),
        (form.encode_record(RECORD, 0, header(4096))[:512], "says blocks of 4096 bytes, the header 512"),
        (form.encode_record(RECORD, 0, header(disk=b"e" * 16, key=b"x" * 32)), "was left by a former quorum disk"),
        (form.encode_record(RECORD, 0, header())[:-1] + b"\x00", "is damaged"),
    ],
)
def test_an_unusable_block_is_reported_with_the_remedy(data: bytes, said: str) -> None:
    result = form.read_record([data, data], 0, 7, header())
    assert isinstance(result, Fault)
    assert said in result.text
    assert ";" in result.text


def test_another_format_is_named() -> None:
    data = bytearray(form.encode_record(RECORD, 0, header()))
    data[8] = 9
    data[508:512] = struct.pack("<I", zlib.crc32(bytes(data[:508])))
    result = form.read_record([bytes(data)] * 2, 0, 7, header())
    assert isinstance(result, Fault)
    assert has_message(result.text, "disk.other-format", version="9")


def test_another_clusters_header_is_named() -> None:
    data = form.encode_header(header(cluster="harbour"), OTHER_KEY).ljust(8192, b"\0")
    result = form.read_header(data, "c", (KEY,), 10**9)
    assert isinstance(result, Fault)
    assert has_message(result.text, "disk.of-cluster", cluster="harbour")


def test_the_disk_key_can_be_read_only_with_the_cluster_key() -> None:
    data = form.encode_header(header(), KEY).ljust(8192, b"\0")
    assert b"o" * 32 not in data
    assert "oooo" not in repr(header())
    assert form.read_header(data, "c", (OTHER_KEY, KEY), 10**9) == header()
    result = form.read_header(data, "c", (OTHER_KEY,), 10**9)
    assert isinstance(result, Fault)
    assert has_message(result.text, "disk.other-key")
