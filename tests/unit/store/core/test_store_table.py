"""Tests for what an entry does to the store's values: revisions, transactions, leases and limits, as in etcd."""

from __future__ import annotations

from quorate.model.store import entries
from quorate.model.store.entries import (
    Compare,
    Delete,
    Lease,
    LeasesEnded,
    Put,
    ReplicaSet,
    StoreSnapshot,
    Transaction,
    TransactionEntry,
)
from quorate.model.store.requests import RefusedReply, TransactionDone
from quorate.model.store.won import WonKeysReport
from quorate.store.core import claims
from quorate.store.core.table import KeyTable


def put(key: bytes, value: bytes = b"", lease: int = 0) -> TransactionEntry:
    return TransactionEntry(Transaction((), (Put(key, value, lease),)))


def test_a_key_has_the_revisions_of_its_creation_and_of_its_last_change() -> None:
    table = KeyTable(StoreSnapshot())
    for entry in (put(b"a", b"1"), put(b"b"), put(b"a", b"2")):
        table.apply(entry)
    row = table.rows[b"a"]
    assert (row.value, row.create_revision, row.mod_revision, row.version, table.revision) == (b"2", 2, 4, 2, 4)


def test_a_transaction_does_one_of_two_things() -> None:
    table = KeyTable(StoreSnapshot())
    race = TransactionEntry(
        Transaction((Compare(b"leader", "created", 0),), (Put(b"leader", b"n1"),), (Delete(b"other"),))
    )
    first, events = table.apply(race)
    second, none = table.apply(race)
    assert isinstance(first, TransactionDone) and first.succeeded and len(events) == 1
    assert isinstance(second, TransactionDone) and not second.succeeded and none == []
    assert second.revision == first.revision == 2  # nothing was changed, so no revision was taken


def test_the_keys_of_a_lease_go_with_it() -> None:
    table = KeyTable(StoreSnapshot())
    lease = Lease(7, 5000, "n1", "boot")
    table.apply(TransactionEntry(Transaction((), (Put(b"a", b"", 7), Put(b"b", b""))), (lease,)))
    _, events = table.apply(LeasesEnded(node="n1", boot_id="boot"))
    assert [event.key for event in events] == [b"a"] and list(table.rows) == [b"b"]


def test_repeated_requests_for_a_claim_do_not_fill_the_store() -> None:
    """Each request has a new lease, both from the node that waits for the claim and from the one that holds and extends
    it.
    """
    table = KeyTable(StoreSnapshot())
    for number in range(1, 3 * entries.LEASES_MAX, 2):
        for node, lease in (("n1", number), ("n2", number + 1)):
            mine = claims.encode_holder(claims.ClaimHolder(node, "boot"))
            done, _ = table.apply(
                TransactionEntry(
                    claims.acquire_transaction("backup", mine, lease), (Lease(lease, 3_600_000, node, "boot"),)
                )
            )
            assert isinstance(done, TransactionDone)
    assert list(table.leases) == [number]


def test_a_node_that_has_created_an_absent_key_with_a_lease_has_won_it() -> None:
    """Patroni's primary does this, and later moves the key to a new lease. Its replica has a lease too, for a key that
    it simply writes.
    """
    table = KeyTable(StoreSnapshot())
    primary, renewed, replica = Lease(1, 5000, "n1", "b1"), Lease(2, 5000, "n1", "b1"), Lease(3, 5000, "n2", "b2")

    def race(lease: Lease) -> TransactionEntry:
        taken = Transaction((Compare(b"leader", "created", 0),), (Put(b"leader", b"n1", lease.number),))
        return TransactionEntry(
            Transaction((Compare(b"leader", "value", b"n1"),), (Put(b"leader", b"n1", lease.number),), (taken,)),
            (lease,),
        )

    for lease in (primary, renewed):
        table.apply(race(lease))
        assert table.contested_key_counts("n1") == WonKeysReport(won_keys=1)
    table.apply(TransactionEntry(Transaction((), (Put(b"members/n2", b"", 3),)), (replica,)))
    assert table.contested_key_counts("n2") == WonKeysReport()
    table.apply(
        TransactionEntry(
            claims.acquire_transaction("backup", claims.encode_holder(claims.ClaimHolder("n2", "b2")), 3), (replica,)
        )
    )
    assert table.contested_key_counts("n2") == WonKeysReport(claims=1)
    assert KeyTable(table.image(cluster=1, replica_set=ReplicaSet(), count=1, digest=0, tail=())).contested_key_counts(
        "n1"
    ) == WonKeysReport(won_keys=1)
    table.apply(LeasesEnded((2,)))
    assert table.contested_key_counts("n1") == WonKeysReport()


def test_a_request_with_an_expired_lease_is_refused() -> None:
    assert KeyTable(StoreSnapshot()).apply(put(b"a", b"", 7)) == (RefusedReply(code="no-lease"), [])


def test_a_full_store_still_updates_existing_keys() -> None:
    table = KeyTable(StoreSnapshot())
    size = 50_000
    for number in range(entries.BYTES_MAX // size + 1):
        last = table.apply(put(b"%d" % number, bytes(size)))[0]
    assert last == RefusedReply(code="full")
    assert isinstance(table.apply(put(b"0", b"short"))[0], TransactionDone)


def test_a_range_excludes_its_end() -> None:
    table = KeyTable(StoreSnapshot())
    for key in (b"a", b"b", b"c"):
        table.apply(put(key))
    assert [key for key, _ in table.read_range(b"a", b"c")] == [b"a", b"b"]
    assert [key for key, _ in table.read_range(b"b", b"\0")] == [b"b", b"c"]
