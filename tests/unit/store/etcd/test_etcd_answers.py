"""Tests the answers in which the store's own rules differ from etcd's.

`tests/contract/test_store_against_etcd.py` compares many more requests with a real etcd.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.contract.etcd_grid import UNKNOWN, A, B, C, D, absent, delete, nested, put, txn
from tests.unit.store.alone import Alone, Client, served

TRUE, FALSE = [absent(C)], [absent(A)]


@pytest.fixture
def client(tmp_path: Path) -> Iterator[Client]:
    """Yield a client of a store that has only the key `/a`."""
    store = Alone()
    store.open()
    with served(store, tmp_path) as client:
        client.put("/a", "old")
        yield client


@pytest.mark.parametrize(
    ("body", "status", "words"),
    [
        (txn([], [put(B), delete(B)]), 400, "duplicate key"),
        (txn([], [delete(A, C), put(B)]), 400, "duplicate key"),
        (txn([], [put(B), nested([], [put(B)])]), 400, "duplicate key"),
        (txn([], [nested([], [], [delete(B)]), nested([], [put(B)])]), 400, "duplicate key"),
        (txn([], [], [nested([], [put(B), delete(B)])]), 400, "duplicate key"),
        (txn(TRUE * 129), 400, "too many operations"),
        (txn([], [nested([], [delete(A)] * 128)]), 400, "too many operations"),
        (txn([], [put(B), nested([absent(B)], [put(C)])]), 501, "may not compare a key"),
        (txn([], [nested([], [delete(A, C)]), nested([absent(A)], [put(C)])]), 501, "may not compare a key"),
        (txn(TRUE, [put(C, lease=UNKNOWN)]), 404, "requested lease not found"),
        (txn(FALSE, [], [delete(A), nested(TRUE, [put(C, lease=UNKNOWN)])]), 404, "requested lease not found"),
        (txn(TRUE, [put(C)], [put(C, lease=UNKNOWN)]), 501, "checks all branches"),
        (txn(TRUE, [put(C, lease=UNKNOWN)], [put(C, lease="5")]), 501, "checks all branches"),
    ],
)
def test_a_refused_transaction_changes_nothing(client: Client, body: Any, status: int, words: str) -> None:
    got, answer = client.ask("/v3/kv/txn", body)
    assert got == status and words in answer["error"], answer
    assert client.read("/", "0") == {"/a": "old"}


def test_a_lost_race_with_an_expired_lease_is_just_lost(client: Client) -> None:
    """These are Patroni's transactions to take the leader key, and to move it to a new lease."""
    take = put(A, lease=UNKNOWN)
    status, answer = client.ask("/v3/kv/txn", txn(FALSE, [take]))
    assert (status, answer.keys()) == (200, {"header"})
    status, answer = client.ask("/v3/kv/txn", txn(FALSE, [take], [nested(FALSE, [take])]))
    assert (status, answer["responses"]) == (200, [{"response_txn": {"header": {}}}])
    assert client.read("/", "0") == {"/a": "old"}


def test_a_step_reports_the_new_revision_only_after_a_change(client: Client) -> None:
    answer = client.ask("/v3/kv/txn", txn([], [delete(C), put(B), delete(D)]))[1]
    revision = int(answer["header"]["revision"])
    steps = [int(step["header"]["revision"]) for response in answer["responses"] for step in response.values()]
    assert steps == [revision - 1, revision, revision]
    (response,) = client.ask("/v3/kv/txn", txn([], [nested([], [delete(C)])]))[1]["responses"]
    assert response["response_txn"]["responses"] == [{"response_delete_range": {"header": {"revision": str(revision)}}}]


@pytest.mark.parametrize(
    ("path", "body", "status"),
    [
        ("kv/range", {"key": A, "sort_order": "NONE", "sortTarget": "KEY", "limit": "0", "keys_only": False}, 200),
        ("kv/range", {"key": A, "sort_order": "DESCEND"}, 501),
        ("kv/range", {"key": A, "limit": False}, 400),
        ("kv/range", {"key": [47, 97]}, 501),
        ("kv/range", b'{"key": "L2E="} {"key": "L2I="}', 501),
        ("kv/put", {"key": A, "lease": "1_0"}, 400),
        ("kv/put", {"key": A, "lease": "-1"}, 404),
        ("kv/txn", txn([{"key": A, "target": "MOD", "mod_revision": "2", "version": "0"}]), 501),
        ("lease/grant", {"TTL": -1}, 200),
        ("lease/keepalive", b"", 501),
        ("watch", {"create_request": {"key": B, "range_end": A}}, 501),
        ("watch", {"create_request": {"key": A, "start_revision": "-1"}}, 501),
        ("watch", {"create_request": {"key": A}, "cancel_request": {}}, 501),
    ],
)
def test_a_field_is_read_as_etcd_reads_it_or_is_refused(client: Client, path: str, body: Any, status: int) -> None:
    assert client.ask(f"/v3/{path}", body)[0] == status
