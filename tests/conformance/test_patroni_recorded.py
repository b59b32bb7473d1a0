"""Send the store the requests that Patroni was recorded sending to etcd.

The answers must have the same status, fields and values, except for revision numbers and the IDs of leases and
clusters.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.conformance.shared import shared
from tests.unit.store.alone import Alone, Client, plain, served

RECORDED = shared() / "store" / "patroni-etcd3.jsonl"
pytestmark = pytest.mark.skipif(not RECORDED.is_file(), reason="the recorded exchanges are not here")
_PASSWORDS = "this store has no passwords"
_SKIPPED = {
    3: _PASSWORDS,
    4: _PASSWORDS,
    12: _PASSWORDS,
    21: _PASSWORDS,
    22: _PASSWORDS,
    32: _PASSWORDS,
    33: _PASSWORDS,
    9: "an etcd that has lost its majority",
}
_OTHER = {35: 501, 46: 501, 47: 501}  # not needed by Patroni
_NUMBERS = (
    "revision",
    "create_revision",
    "mod_revision",
    "compact_revision",
    "version",
    "lease",
    "ID",
    "cluster_id",
    "member_id",
    "raft_term",
)


def exchanges() -> Iterator[Any]:
    if RECORDED.is_file():
        for line in RECORDED.read_text().splitlines():
            exchange = json.loads(line)
            if exchange["id"] not in _SKIPPED:
                yield pytest.param(exchange, id=f"{exchange['id']}-{exchange['request'].split()[1]}")


class Stage:
    """Puts the store into the state that etcd had before a recorded exchange."""

    def __init__(self, client: Client, exchange: Any) -> None:
        self._client, self._answers = client, [json.loads(item) for item in exchange["answer"] if item.startswith("{")]
        self._leases: dict[str, str] = {}
        self._knows_leases = exchange["status"] == 200

    def lease(self, number: str) -> str:
        if self._knows_leases and number not in self._leases:
            self._leases[number] = self._client.ask("/v3/lease/grant", {"TTL": 30})[1]["ID"]
        return self._leases.get(number, number)

    def row(self, row: Any) -> None:
        self._client.put(
            plain(row["key"]), plain(row.get("value", "")), lease=self.lease(row["lease"]) if "lease" in row else "0"
        )

    def compare(self, compare: Any, *, holds: bool) -> None:
        """Make a transaction's comparison true, or false if `holds` is false."""
        key = plain(compare["key"])
        if not holds:
            self._client.put(key, "other")
        elif compare["target"] != "CREATE":
            header = self._client.put(key, plain(compare.get("value", "")))[1]["header"]
            if compare["target"] == "MOD":
                compare["mod_revision"] = header["revision"]

    def before(self, path: str, body: Any) -> None:
        first = self._answers[0] if self._answers else {}
        if path.endswith("/range"):
            for row in first.get("kvs", ()):
                self.row(row)
        elif path.endswith("/deleterange"):
            for number in range(int(first.get("deleted", 0))):
                self._client.put(plain(body["key"]) + (str(number) if body.get("range_end") else ""))
        elif path.endswith("/txn"):
            for item in body.get("compare", ()):
                self.compare(item, holds="succeeded" in first or "error" in first)  # Only a step that runs can fail.
        elif path.endswith("/keepalive") and "TTL" in first.get("result", {}):
            body["ID"] = self.lease(body["ID"])
        _with_leases(body, self.lease)


def _with_leases(body: Any, lease: Any) -> None:
    if isinstance(body, dict):
        for name, value in body.items():
            if name == "lease":
                body[name] = lease(value)
            _with_leases(value, lease)
    elif isinstance(body, list):
        for item in body:
            _with_leases(item, lease)


def shape(value: Any) -> Any:
    """Return the value with a placeholder for each number that differs from store to store."""
    if isinstance(value, dict):
        return {
            name: "N" if name in _NUMBERS and isinstance(item, str) else shape(item) for name, item in value.items()
        }
    return [shape(item) for item in value] if isinstance(value, list) else value


@pytest.mark.parametrize("exchange", list(exchanges()))
def test_an_exchange_of_patroni_has_the_same_answer(exchange: Any, tmp_path: Path) -> None:
    store = Alone()
    store.open()
    method, path = exchange["request"].split()
    with served(store, tmp_path) as client:
        if path == "/v3/watch":
            _watch(client, exchange)
            return
        try:
            body = json.loads(exchange["body_as_sent"])
        except ValueError:
            body = exchange["body_as_sent"].encode()
        else:
            Stage(client, exchange).before(path, body)
        status, answer = client.ask(path, body, method)
    if exchange["id"] in _OTHER:
        assert status == _OTHER[exchange["id"]] and answer["code"] == 12
        return
    assert status == exchange["status"]
    expected = json.loads(exchange["answer"][0])
    if "error" in expected:
        assert answer["code"] == expected["code"] and (
            answer["error"] == expected["error"] or not expected["error"].startswith("etcdserver")
        )
    elif path == "/version":
        assert answer.keys() == expected.keys() and answer["etcdcluster"] == expected["etcdcluster"]
    elif path.endswith("/member/list"):
        assert (
            shape(answer)["header"].keys() >= expected["header"].keys()
            and answer["members"][0].keys() == expected["members"][0].keys()
        )
    else:
        assert shape(answer) == shape(expected)


def _watch(client: Client, exchange: Any) -> None:
    created, *others = [json.loads(item)["result"] for item in exchange["answer"]]
    rows = [event for item in others for event in item.get("events", ())]
    expected = exchange["body"]["create_request"]
    since = int(client.put("/begin")[1]["header"]["revision"]) + 1
    with client.watch(expected["key"], expected["range_end"], since if rows else 1) as events:
        assert shape(next(events)) == shape(created)
        if not rows:
            assert next(events)["canceled"] and others[-1]["canceled"]
        for event in rows:
            row = event["kv"]
            if event.get("type") == "DELETE":
                client.put(plain(row["key"]), "x")
                next(events)
                client.ask("/v3/kv/deleterange", {"key": row["key"]})
            else:
                Stage(client, exchange).row(row)
            assert shape(next(events)["events"]) == shape([event])
