"""Tests for finding the user at the other end of a loopback connection, and for which changes a watch gets."""

from __future__ import annotations

import os
import socket

import pytest

from quorate.host.sockets.connections import socket_owner
from quorate.model.store import requests as rq
from quorate.model.store.entries import Delete, Put, StoreSnapshot, Transaction, TransactionEntry
from quorate.model.store.requests import is_within_prefix, prefix_end
from quorate.store import watches
from quorate.store.core.table import KeyTable


@pytest.mark.parametrize("address", ["127.0.0.1", "::1"])
def test_the_kernel_knows_the_user_until_the_socket_is_closed(address: str) -> None:
    """Older kernels report root for a socket that no process owns any more."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with socket.socket(family) as listening:
        try:
            listening.bind((address, 0))
        except OSError:
            pytest.skip(f"this machine has no {address}")
        listening.listen()
        here = listening.getsockname()[:2]
        with socket.create_connection(here) as client:
            there = client.getsockname()[:2]
            connection, _ = listening.accept()
            assert socket_owner(there, here) == os.getuid()
        with connection:
            assert socket_owner(there, here) is None


def test_a_range_that_reaches_beyond_its_prefix_is_not_under_it() -> None:
    assert prefix_end(b"/service/") == b"/service0" and prefix_end(b"\xff") == b"\0"
    assert is_within_prefix(rq.ReadRequest(b"/service/a", b"/service0"), b"/service/")
    for key, end in ((b"/service/a", b"/service1"), (b"/service/a", b"\0"), (b"/servic", b""), (b"/", b"/service0")):
        assert not is_within_prefix(rq.ReadRequest(key, end), b"/service/")
    inner = Transaction(otherwise=(Transaction(then=(Delete(b"/other"),)),))
    assert not is_within_prefix(rq.TransactionRequest(inner), b"/service/") and is_within_prefix(
        rq.RenewLeaseRequest(5), b"/service/"
    )


def test_a_watch_is_ended_where_changes_are_forgotten_and_never_skips_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watches, "HISTORY_EVENTS_MAX", 4)
    table, sent = KeyTable(StoreSnapshot()), list[object]()
    changes = watches.ChangeFeed(table)
    changes.watch("all", rq.WatchRequest(b"/", b"0"), sent.append)
    for number in range(6):
        _, events = table.apply(TransactionEntry(Transaction(then=(Put(b"/a", b"%d" % number), Put(b"/b", b"")))))
        changes.record(tuple(events))
        changes.deliver()
    revisions = [event.revision for message in sent if isinstance(message, rq.WatchEvents) for event in message.events]
    assert revisions == sorted(2 * [*range(2, 8)])
    late = list[object]()
    changes.watch("late", rq.WatchRequest(b"/a", start_revision=3), late.append)
    assert late == [rq.WatchStarted(), rq.WatchEnded(6)]
    late.clear()
    changes.watch("in time", rq.WatchRequest(b"/a", start_revision=7), late.append)
    changes.deliver()
    assert [event.row.value for event in late[1].events if event.row] == [b"5"]  # type: ignore[attr-defined]
    changes.cancel_all(table)
    assert sent[-1] == rq.WatchEnded(7) and not changes.has_watches
