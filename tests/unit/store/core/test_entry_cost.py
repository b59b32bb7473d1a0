"""Tests that the cost of an entry is bounded before it is logged, and that the store opens any journal of an earlier
release.
"""

from __future__ import annotations

import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.host import clock
from quorate.model.store import requests as rq
from quorate.model.store.entries import (
    Compare,
    Delete,
    KeyValue,
    Lease,
    LeasesEnded,
    Put,
    RestorePart,
    StoreEntry,
    StoreSnapshot,
    Transaction,
    TransactionEntry,
    decode_entry,
)
from quorate.store.core import effects as fx
from quorate.store.core import events as ev
from quorate.store.core.machine import Store
from quorate.store.core.table import KeyTable
from quorate.store.files import StoreFiles
from tests.unit.store.alone import Alone, coded, served

# The `store` directories of both nodes of a lab with f90bde2e, copied while the stores crashed in a loop. A client had
# written 9,900 keys through the etcd gateway, and then sent eight transactions with 1,700 deletions of an empty range.
CRASH_LOOP = Path(__file__).with_name("crash-loop-f90bde2e.tar.xz")
EMPTY_RANGE = Delete(b"/service/", b"/service/")


class UnwalkableRows(dict[bytes, KeyValue]):
    """Rows that fail the test if anything iterates over them."""

    def __iter__(self) -> Iterator[bytes]:
        pytest.fail("all rows are visited")

    items = keys = values = __iter__  # type: ignore[assignment]


def nested(levels: int) -> Transaction:
    transaction = Transaction(then=(Put(b"/deep", b""),))
    for _ in range(levels - 1):
        transaction = Transaction(otherwise=(transaction,))
    return transaction


def effects_of(request: rq.StoreRequest) -> list[fx.Effect]:
    store = Alone()
    store.open()
    return store.node.handle(ev.ClientRequest(1, request), clock.now())


@pytest.mark.parametrize(
    "transaction",
    [
        Transaction(then=(EMPTY_RANGE,) * 1025),
        Transaction(then=(EMPTY_RANGE,) * 513, otherwise=(EMPTY_RANGE,) * 512),
        Transaction(compare=(Compare(b"/a", "created", 0),) * 1025),
        Transaction(then=(Transaction(then=(EMPTY_RANGE,) * 128),) * 8),
        nested(9),
    ],
)
def test_a_transaction_beyond_the_limits_is_refused_and_not_logged(transaction: Transaction) -> None:
    assert effects_of(rq.TransactionRequest(transaction)) == [fx.AnswerClient(1, rq.RefusedReply(code="too-complex"))]


@pytest.mark.parametrize("transaction", [Transaction(then=(EMPTY_RANGE,) * 1024), nested(8)])
def test_a_transaction_at_the_limits_is_logged(transaction: Transaction) -> None:
    assert [type(effect) for effect in effects_of(rq.TransactionRequest(transaction))] == [fx.AppendToJournal]


def test_the_etcd_gateway_counts_nested_operations_in_total(tmp_path: Path) -> None:
    store = Alone()
    store.open()
    deletion = {"request_delete_range": {"key": coded("/service/"), "range_end": coded("/service/")}}
    with served(store, tmp_path) as client:
        status, answer = client.ask(
            "/v3/kv/txn", {"success": [{"request_txn": {"compare": [], "success": [deletion] * 124}}] * 4}
        )
        assert status == 200
        short = {"request_delete_range": {"key": coded("/a")}}
        status, answer = client.ask("/v3/kv/txn", {"success": [{"request_txn": {"success": [short] * 119}}] * 9})
    assert (status, answer["error"]) == (400, "etcdserver: too many operations in txn request")
    assert store.node.log.length == 1


@pytest.mark.parametrize(
    ("entry", "changed"),
    [
        (TransactionEntry(Transaction(then=(EMPTY_RANGE, Delete(b"/b", b"/c"), Put(b"/d", b"")))), [b"/b", b"/d"]),
        (TransactionEntry(Transaction(then=(Delete(b"/b", b"\0"), Delete(b"/b", b"/a")))), [b"/b", b"/c"]),
        (LeasesEnded((7,)), [b"/c"]),
        (RestorePart(1, ((b"/a", b"new"),), 0, is_last=False), []),
        (RestorePart(1, ((b"/a", b"new"), (b"/c", b"new")), 0, is_last=True), [b"/b", b"/a"]),
    ],
)
def test_no_entry_visits_all_rows(entry: StoreEntry, changed: list[bytes]) -> None:
    rows = {b"/c": KeyValue(b"", 1, 1, 1, lease=7), b"/a": KeyValue(b"", 1, 1, 1), b"/b": KeyValue(b"", 1, 1, 1)}
    table = KeyTable(StoreSnapshot(rows=rows, leases={7: Lease(7, 0, "n1", "b1")}))
    table.rows = UnwalkableRows(table.rows)
    assert [event.key for event in table.apply(entry)[1]] == changed


@pytest.mark.parametrize("node", ["n1", "n2"])
def test_a_store_in_the_crash_loop_of_an_earlier_release_opens_with_all_its_data(node: str, tmp_path: Path) -> None:
    with tarfile.open(CRASH_LOOP) as archive:
        for member in archive:
            if (content := archive.extractfile(member)) and member.name.startswith(node):
                (tmp_path / Path(member.name).name).write_bytes(content.read())
    files = StoreFiles(tmp_path)
    entries = [decode_entry(entry) for entry in files.image.tail]
    assert not files.damaged_path and any(
        isinstance(entry, TransactionEntry) and len(entry.transaction.then) == 14 for entry in entries
    )
    store = Alone()
    store.node = Store("n1", "n2", "b1", files.disk_id, files.image, None, seed=7, now=clock.now())
    apply, applied = KeyTable.apply, []

    def apply_without_walking(table: KeyTable, entry: StoreEntry) -> object:
        rows = table.rows = UnwalkableRows(table.rows)
        applied.append(apply(table, entry))
        table.rows = dict(dict.items(rows))
        return applied[-1]

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(KeyTable, "apply", apply_without_walking)
        store.open()
    assert store.node.is_open and len(applied) == len(entries)
    assert not any(isinstance(done, rq.RefusedReply) for done, _ in applied)
    assert set(store.node.log.table.rows) == {b"/service/k/%d" % number for number in range(9900)}


@pytest.mark.parametrize("request_", [rq.ListClaimsRequest(), rq.ClaimRequest("job"), rq.ReleaseClaimRequest("job")])
def test_a_foreign_value_in_the_place_of_a_claim_raises_nothing(request_: rq.StoreRequest) -> None:
    store = Alone()
    store.open()
    store.happens(
        ev.ClientRequest(
            1,
            rq.TransactionRequest(
                Transaction(then=(Put(b"quorate/claims/job", b"[" * 5000), Put(b"quorate/claims/\xff", b"\xff")))
            ),
        )
    )
    store.happens(ev.ClientRequest(2, request_))
    assert store.node.log.committed_count == store.node.log.length and store.node.clients.claim_count == 2
