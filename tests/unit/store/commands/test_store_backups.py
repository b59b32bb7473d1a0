"""Tests of store backups: the file's contents, what a restore does, and what is refused."""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path

import pytest

from quorate.model.store import backup, entries
from quorate.model.store import requests as rq
from quorate.model.store.entries import Lease, Put, RestorePart, StoreSnapshot, Transaction, TransactionEntry
from quorate.store.commands import backups
from quorate.store.core.table import KeyTable
from quorate.tools.failure import CommandFailed
from tests.messages import pattern_of

LEASE = Lease(7, 5000, "n1", "b1")


class Store:
    """A fake store that answers from its own table, like a store with a single client."""

    def __init__(self) -> None:
        self.table = KeyTable(StoreSnapshot())
        self.parts = 0
        self.put({b"config": b"old", b"gone": b"1"})
        self.table.apply(TransactionEntry(Transaction((), (Put(b"leader", b"n1", 7),)), (LEASE,)))

    def put(self, values: Mapping[bytes, bytes]) -> None:
        self.table.apply(TransactionEntry(Transaction((), tuple(Put(key, value) for key, value in values.items()))))

    def send_request(self, request: object) -> object:
        if isinstance(request, rq.RestoreRequest):
            assert len(entries.encode(request.part)) <= entries.REQUEST_BYTES_MAX
            self.parts += 1
            return self.table.apply(request.part)[0]
        assert isinstance(request, rq.ReadRequest)
        return rq.ReadResult(revision=self.table.revision, rows=self.table.read_range(request.key, request.end))

    def query_state(self) -> rq.StoreState:
        return rq.StoreState(
            node="n1", other="n2", mode="both", why="", generation=1, revision=1, keys=0, leases=0, claims=0
        )


def test_a_restore_brings_back_what_was_saved_and_leaves_what_programs_hold() -> None:
    store = Store()
    store.put({b"\xff": b"\x00\xfe"})
    data, count = backups.create_backup(store, 0.0)  # type: ignore[arg-type]
    assert count == 3 and json.loads(data)["values"] == {"config": "old", "gone": "1"}
    store.put({b"config": b"new", b"later": b""})
    before = store.table.revision
    backups.restore_values(store, backup.decode_backup(data))  # type: ignore[arg-type]
    assert {key: row.value for key, row in store.table.rows.items()} == {
        b"config": b"old",
        b"gone": b"1",
        b"leader": b"n1",
        b"\xff": b"\x00\xfe",
    }
    assert store.table.revision == before + 1 and store.table.rows[b"leader"].lease == 7


def test_a_large_backup_is_sent_in_parts_and_applied_atomically() -> None:
    store = Store()
    values = {b"%04d" % number: bytes(1000) for number in range(200)}
    backups.restore_values(store, values)  # type: ignore[arg-type]
    assert store.parts > 3 and len(store.table.rows) == 201
    assert {row.mod_revision for key, row in store.table.rows.items() if key != b"leader"} == {store.table.revision}
    backups.restore_values(store, {})  # type: ignore[arg-type]
    assert [*store.table.rows] == [b"leader"]


def test_two_restores_at_once_do_not_mix() -> None:
    store = Store()
    for part in (RestorePart(1, ((b"a", b"1"),), 0, False), RestorePart(2, ((b"b", b"2"),), 0, False)):
        store.table.apply(part)
    assert store.table.apply(RestorePart(1, ((b"c", b"1"),), 1, True)) == (rq.RefusedReply(code="other-restore"), [])
    assert store.table.apply(RestorePart(2, (), 2, True)) == (rq.RefusedReply(code="other-restore"), []), (
        "a part is missing"
    )
    store.table.apply(RestorePart(2, (), 1, True))
    assert [*store.table.rows] == [b"leader", b"b"]


def test_an_oversized_backup_changes_nothing() -> None:
    store = Store()
    with pytest.raises(CommandFailed, match=pattern_of("store.full")):
        backups.restore_values(store, {b"%04d" % number: bytes(50_000) for number in range(90)})  # type: ignore[arg-type]
    assert store.table.rows[b"config"].value == b"old"


def test_a_file_that_cannot_be_written_is_named(tmp_path: Path) -> None:
    (tmp_path / "file").mkdir()
    with pytest.raises(CommandFailed, match="/file: Is a directory$"):
        backups.write_backup_file(tmp_path / "file", b"")


@pytest.mark.parametrize(
    ("data", "why"),
    [
        (b"", "not a backup"),
        (b"[1]", "not a backup"),
        (b'{"format": "quorate-store-1", "values": {"quorate/claims/backup": "n1"}}', "delete quorate/claims/backup"),
        (b'{"format": "other"}', "'other'"),
        (b'{"format": "quorate-store-1", "binary": {"?": ""}}', "not a backup"),
    ],
)
def test_another_file_is_no_backup(tmp_path: Path, data: bytes, why: str) -> None:
    (tmp_path / "file").write_bytes(data)
    with pytest.raises(CommandFailed, match=why) as raised:
        backups.read_backup_file(tmp_path / "file")
    assert raised.value.code == 65 and "file: " in raised.value.message
