"""Send the requests of `etcd_grid` to the etcd gateway and to a real etcd.

The answer, the resulting keys and the events of a watch must be equal, or the gateway must refuse the request and change
nothing. It may refuse with status 501, or with 403 if a key does not begin with a slash.
"""

from __future__ import annotations

import contextlib
import http.client
import json
import shutil
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest

from quorate.store.core import clients
from tests.messages import has_message
from tests.unit.store.alone import Alone, Client, coded, served

from . import etcd_grid as grid
from .etcd_process import EtcdProcess

pytestmark = pytest.mark.skipif(
    shutil.which("etcd") is None, reason="etcd is not installed: apt-get install etcd-server"
)
EVERYTHING = {"key": coded("/"), "range_end": coded("0")}
LAST = coded("/last")
# After this silence, a watch is taken to have sent everything. If the servers then differ, the longer time is tried.
SILENCE_SECONDS, LONG_SILENCE_SECONDS = 0.15, 2.0


class Server:
    """Runs cells on one server, and makes the results comparable with those of another."""

    def __init__(self, client: Client, events: Iterator[Any]) -> None:
        self._client, self._events = client, events
        self._lease, self._revision = "", 0
        assert next(events)["created"]

    def ask(self, path: str, body: Any) -> tuple[int, Any]:
        """Send a request, and repeat it while it exceeds the store's rate limit."""
        while True:
            connection = self._send(path, body)
            with contextlib.closing(connection):
                response = connection.getresponse()
                messages = [json.loads(line) for line in response.read().splitlines()]
            if response.status != 503 or not has_message(messages[0]["error"], "store.too-many"):
                return response.status, messages[0] if len(messages) == 1 else messages
            time.sleep(0.02)

    def run(self, path: str, body: Any, silence_seconds: float = SILENCE_SECONDS) -> dict[str, Any]:
        """Seed the keys, send the request, and return all that can be observed."""
        self.ask("kv/deleterange", EVERYTHING)
        self._lease = self.ask("lease/grant", {"TTL": 600})[1]["ID"]
        seeds = [grid.put(grid.A, value=coded("old"), lease=self._lease), grid.put(grid.B, value="")]
        self._revision = int(self.ask("kv/txn", grid.txn([], seeds))[1]["header"]["revision"])
        if not isinstance(body, bytes):
            text = json.dumps(body).replace(grid.KNOWN, self._lease).replace(grid.SEEDED, str(self._revision))
            body = text.encode()
        status, answer = self._watch(body, silence_seconds) if path == "watch" else self.ask(path, body)
        if path in ("watch", "lease/keepalive") and status in (400, 500):
            status, answer = 400, "malformed"  # On a streaming call, etcd reports that as an internal error.
        if path == "lease/grant" and status == 200:
            answer["ID"] = "granted"
        rows = self.ask("kv/range", EVERYTHING)[1]
        last_revision = int(self.ask("kv/put", {"key": LAST})[1]["header"]["revision"])
        events: list[Any] = []
        while not events or int(events[-1]["kv"]["mod_revision"]) < last_revision:
            events += next(self._events)["events"]
        events = [event for event in events if self._revision < int(event["kv"]["mod_revision"]) < last_revision]
        has_lease = self.ask("lease/revoke", {"ID": self._lease})[0] == 200
        return self._comparable(
            {"status": status, "answer": answer, "rows": rows, "events": events, "has_lease": has_lease}
        )

    def _send(self, path: str, body: Any) -> http.client.HTTPConnection:
        connection = http.client.HTTPConnection("127.0.0.1", self._client.port, timeout=20)
        connection.request("POST", f"/v3/{path}", body if isinstance(body, bytes) else json.dumps(body))
        return connection

    def _watch(self, body: bytes, silence_seconds: float) -> tuple[int, Any]:
        """Start a watch, change every key, and return the watch's messages with the events in one list."""
        with contextlib.closing(self._send("watch", body)) as connection:
            assert connection.sock is not None
            response = connection.getresponse()
            first = json.loads(response.readline())
            if response.status != 200:
                return response.status, first
            self.ask("kv/txn", grid.txn([], [grid.put(grid.A), grid.delete(grid.B), grid.put(grid.C)]))
            connection.sock.settimeout(silence_seconds)
            messages = [first]
            with contextlib.suppress(TimeoutError):
                for line in response:
                    result = json.loads(line)["result"]
                    messages += result.get("events", [result])
            return 200, messages

    def _comparable(self, value: Any, name: str = "") -> Any:
        """Make revisions relative to the seeding, and remove IDs and the wording of errors in JSON."""
        if isinstance(value, dict):
            return {key: self._comparable(item, key) for key, item in value.items()}
        if isinstance(value, list):
            return [self._comparable(item) for item in value]
        if name.endswith("revision"):
            return int(value) - self._revision
        if name in ("cluster_id", "member_id", "raft_term"):
            return "any"
        if name in ("error", "message") and not value.startswith("etcdserver:"):
            return "any"
        return grid.KNOWN if value == self._lease else value


@pytest.fixture
def servers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[tuple[Server, Server]]:
    monkeypatch.setattr(clients, "CHANGES_PER_SECOND_MAX", 10_000)
    store, process = Alone(), EtcdProcess(tmp_path)
    store.open()
    process.start()
    try:
        theirs = Client(urlsplit(process.url).port or 0)
        with (
            served(store, tmp_path) as ours,
            ours.watch("/", "0") as our_events,
            theirs.watch("/", "0") as their_events,
        ):
            yield Server(ours, our_events), Server(theirs, their_events)
    finally:
        process.stop()


@pytest.mark.parametrize(
    "cells", [grid.steps, grid.comparisons, grid.leases, grid.fields, grid.sizes, grid.bodies, grid.watches]
)
def test_the_gateway_answers_as_etcd_does_or_refuses(
    servers: tuple[Server, Server], cells: Callable[[], Iterator[grid.Cell]]
) -> None:
    ours, theirs = servers
    untouched = ours.run("kv/range", EVERYTHING)
    differences, equal_count, refused_count = [], 0, 0
    for path, body in cells():
        seen = ours.run(path, body)
        if seen["status"] in (403, 501):
            refused_count += 1
            expected = {**untouched, "status": seen["status"], "answer": seen["answer"]}
        else:
            expected = theirs.run(path, body)
            if path == "watch" and seen != expected:
                seen, expected = (server.run(path, body, LONG_SILENCE_SECONDS) for server in servers)
            equal_count += seen == expected
        if seen != expected:
            name = next(name for name in seen if seen[name] != expected[name])
            differences.append(f"{path} {str(body)[:400]}: {name} is {seen[name]}, not {expected[name]}")
    print(f"{equal_count} equal, {refused_count} refused, {len(differences)} different", *differences, sep="\n")
    assert not differences
    assert equal_count > refused_count / 4  # Refusing everything is no way to pass.
