"""After a boot, the state of the store includes its journal, and says that reads are refused."""

from __future__ import annotations

import pytest

from quorate.model.store.entries import Put, ReplicaSet, StoreSnapshot, Transaction, TransactionEntry, encode
from quorate.store import disk_contents
from quorate.store.core.machine import Store
from quorate.store.service import StoreService

from .store_service_helpers import made


def booted_service() -> StoreService:
    """Return a store that was serving alone, and has three keys in its journal and none in its snapshot."""
    tail = tuple(encode(TransactionEntry(Transaction(then=(Put(key, b"x"),)))) for key in (b"a", b"b", b"c"))
    image = StoreSnapshot(store_id=5, replica_set=ReplicaSet(4, ("d1",)), revision=10, tail=tail)
    service = made()
    service._store = Store("n1", "n2", "b1", "d1", image, None, seed=1, now=0)
    return service


def test_the_figures_include_the_journal() -> None:
    service = booted_service()
    state = service._current_state()
    assert (state.keys, state.revision, state.why) == (3, 13, "not-off")
    assert (state.reads_work, state.leases_work, state.is_counted) == (False, False, True)
    assert not service._store.log.table.rows  # Nothing was committed by looking.


def test_a_long_journal_is_counted_over_several_requests(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(disk_contents, "SLICE_NS", 0)
    service = booted_service()
    states = [service._current_state() for _ in range(4)]
    assert [(state.keys, state.is_counted) for state in states] == [(1, False), (2, False), (3, False), (3, True)]
