"""Tests the parts of etcd that Patroni needs against the store over HTTP: keys, transactions, leases, watches, and the
code of each refusal.
"""

from __future__ import annotations

import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.store.etcd import application
from tests.messages import has_message
from tests.unit.store.alone import ME, Alone, Client, coded, plain, served
from tests.waiting import until

LEADER = "/service/demo/leader"


@pytest.fixture
def store() -> Alone:
    rig = Alone()
    rig.open()
    return rig


@pytest.fixture
def client(store: Alone, tmp_path: Path) -> Iterator[Client]:
    with served(store, tmp_path) as stream:
        yield stream


def race(name: str, lease: str) -> dict[str, object]:
    put = {"request_put": {"key": coded(LEADER), "value": coded(name), "lease": lease}}
    return {"compare": [{"target": "CREATE", "create_revision": "0", "key": coded(LEADER)}], "success": [put]}


def test_one_wins_the_race_for_the_leader_key_and_keeps_it_by_renewing_its_lease(client: Client) -> None:
    leases = [client.ask("/v3/lease/grant", {"TTL": 20})[1] for _ in range(2)]
    assert all(lease["TTL"] == "20" for lease in leases) and leases[0]["ID"] != leases[1]["ID"]
    won, lost = (
        client.ask("/v3/kv/txn", race(name, lease["ID"]))[1] for name, lease in zip(("pg1", "pg2"), leases, strict=True)
    )
    assert won["succeeded"] and won["responses"][0]["response_put"]["header"]["revision"] == won["header"]["revision"]
    assert "succeeded" not in lost and "responses" not in lost
    assert client.ask("/v3/lease/keepalive", {"ID": leases[0]["ID"]})[1]["result"]["TTL"] == "20"
    assert client.read(LEADER) == {LEADER: "pg1"}
    client.ask("/v3/lease/revoke", {"ID": leases[0]["ID"]})
    assert client.read(LEADER) == {}
    assert "TTL" not in client.ask("/v3/lease/keepalive", {"ID": leases[0]["ID"]})[1]["result"]
    assert client.put(LEADER, "pg1", lease=leases[0]["ID"]) == (
        404,
        {
            "error": "etcdserver: requested lease not found",
            "message": "etcdserver: requested lease not found",
            "code": 5,
        },
    )


def test_a_watch_begins_with_the_revision_that_was_read_and_misses_nothing(client: Client) -> None:
    client.put("/service/demo/config", "1")
    revision = int(client.ask("/v3/kv/range", {"key": coded("/service/demo/config")})[1]["header"]["revision"])
    client.put("/other", "x")
    client.put("/service/demo/config", "2")
    with client.watch("/service/demo/", "/service/demo0", revision) as stream:
        assert next(stream)["created"]
        assert [plain(change["kv"]["value"]) for change in next(stream)["events"]] == ["1", "2"]
        client.ask("/v3/kv/deleterange", {"key": coded("/service/demo/"), "range_end": coded("/service/demo0")})
        (event,) = next(stream)["events"]
        assert event["type"] == "DELETE" and int(event["kv"]["mod_revision"]) == revision + 3
    with client.watch("/service/demo/", "/service/demo0", 1) as stream:
        assert next(stream)["created"] and next(stream)["canceled"] and list(stream) == []


def test_a_revision_read_after_a_restart_can_be_watched_at_once(store: Alone, tmp_path: Path) -> None:
    """Patroni watches from the revision that it has read, inclusive. If that failed, it would read again and again."""
    with served(store, tmp_path) as client:
        client.put("/service/demo/config", "1")
    again = Alone(store.node.log.image())
    again.open()
    (tmp_path / "again").mkdir()
    with served(again, tmp_path / "again") as client:
        revision = int(client.ask("/v3/kv/range", {"key": coded("/service/demo/config")})[1]["header"]["revision"])
        with client.watch("/service/", "/service0", revision) as stream:
            assert next(stream)["created"]
            client.put("/service/demo/status", "2")
            events = [event for event in next(stream)["events"] if int(event["kv"]["mod_revision"]) > revision]
            assert [plain(event["kv"]["value"]) for event in events or next(stream)["events"]] == ["2"]


def test_a_closed_store_refuses_everything_also_its_version(tmp_path: Path) -> None:
    """Patroni then waits. If only the lease were refused, it would exit at startup."""
    with served(Alone(), tmp_path) as client:
        for path in ("/v3/cluster/member/list", "/v3/kv/range", "/v3/lease/grant", "/v3/auth/authenticate"):
            status, answer = client.ask(path, {"key": coded("/service/")} if path == "/v3/kv/range" else {})
            assert (status, answer["code"]) == (503, 14) and has_message(answer["error"], "store.never-met")
        assert client.ask("/version", method="GET")[0] == 503


def test_a_store_that_waits_answers_reads_and_leases_and_refuses_changes_at_once(store: Alone, client: Client) -> None:
    lease = client.ask("/v3/lease/grant", {"TTL": 20})[1]["ID"]
    client.ask("/v3/kv/txn", race("pg1", lease))
    store.node.mode, store.node.peer.is_gone = type(store.node.mode).WAITING, False
    store.node.peer_lost_at = 0
    assert client.ask("/v3/lease/keepalive", {"ID": lease})[1]["result"]["TTL"] == "20"
    assert client.read("/service/", "/service0", serializable=True) == {LEADER: "pg1"}
    assert client.ask("/v3/lease/grant", {"TTL": 20})[0] == 200
    status, answer = client.put(LEADER, "pg2")
    assert (status, answer["code"]) == (503, 14) and "waits until n2 is known to be off" in answer["error"]


def test_users_have_only_their_keys(store: Alone, tmp_path: Path) -> None:
    """A user with a prefix has access to no other key, and not to the store's own keys."""
    with served(store, tmp_path, {ME: "/service/"}) as client:
        others = [("/other/", ""), ("/service/", "/z")]
        for key, end in [("quorate/claims/backup", ""), ("\0", "\0"), ("/", "\0"), *others]:
            status, answer = client.ask("/v3/kv/range", {"key": coded(key), "range_end": coded(end)})
            assert (status, answer["code"]) == (403, 7), (key, end)
        assert client.ask("/v3/kv/range", {"key": coded("/service/leader")})[0] == 200


@pytest.mark.parametrize(
    ("path", "body", "status", "code", "words"),
    [
        ("/v3/kv/put", b"not json", 400, 3, "not JSON"),
        ("/v3/kv/put", b"[1]", 400, 3, "not a JSON object"),
        ("/v3/kv/put", b"[" * 50_000, 400, 3, "not JSON"),
        ("/v3/kv/put", {"value": "eA=="}, 400, 3, "etcdserver: key is not provided"),
        ("/v3/kv/put", {"key": "!!"}, 400, 3, "base64"),
        ("/v3/kv/put", {"key": "L2E=", "lease": "1.5"}, 400, 3, "lease is not a whole number"),
        ("/v3/kv/put", {"key": "L2E=", "lease": "7"}, 404, 5, "etcdserver: requested lease not found"),
        ("/v3/kv/put", {"key": "L2E=", "prev_kv": True}, 501, 12, "no prev_kv"),
        ("/v3/kv/put", {"key": "L2E=", "value": coded("x" * 62_000)}, 413, 3, "too large"),
        ("/v3/kv/put", b" " * 200_000, 413, 3, "too large"),
        ("/v3/kv/range", {"key": "L2E=", "revision": "5"}, 501, 12, "no revision"),
        (
            "/v3/kv/txn",
            {"compare": [{"key": "L2E=", "target": "VERSION", "version": "1"}]},
            501,
            12,
            "compares VALUE, CREATE and MOD",
        ),
        ("/v3/kv/txn", {"compare": [{"key": "L2E=", "target": []}]}, 501, 12, "compares VALUE, CREATE and MOD"),
        ("/v3/kv/txn", {"success": [{"request_range": {"key": "L2E="}}]}, 501, 12, "put, deleterange"),
        ("/v3/kv/txn", {"success": [{"request_put": {"key": "L2E="}}] * 2}, 400, 3, "duplicate key"),
        ("/v3/kv/compaction", {}, 501, 12, "this store has no /v3/kv/compaction"),
        ("/v3/lease/grant", {"TTL": "9999999999999"}, 400, 11, "too large lease TTL"),
        ("/v3/lease/revoke", {"ID": "5"}, 404, 5, "etcdserver: requested lease not found"),
        ("/v3/auth/authenticate", {"name": "a", "password": "b"}, 412, 9, "etcdserver: authentication is not enabled"),
        ("/v3/watch", {"cancel_request": {"watch_id": "1"}}, 501, 12, "no cancel_request"),
    ],
)
def test_each_refusal_has_its_code_and_says_what_is_wrong(
    client: Client, path: str, body: object, status: int, code: int, words: str
) -> None:
    got, answer = client.ask(path, body)
    assert (got, answer["code"]) == (status, code) and words in answer["error"], answer
    assert answer["message"] == answer["error"]


def test_a_page_in_a_browser_of_this_machine_is_refused(client: Client) -> None:
    assert client.ask("/v3/kv/range", {"key": "L2E="}, headers={"Origin": "http://example.org"})[0] == 403


def test_a_client_that_never_reads_loses_its_connection(client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(application, "UNREAD_TIMEOUT_SECONDS", 0.3)
    with socket.socket() as silent:
        silent.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        silent.connect(("127.0.0.1", client.port))
        body = b'{"create_request": {"key": "%s"}}' % coded("/k").encode()
        silent.sendall(b"POST /v3/watch HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
        until(lambda: client.put("/k", "x" * 40_000)[0] in (200, 503) and _is_cut(silent), "it is still connected")
    assert client.read("/k")


def _is_cut(connection: socket.socket) -> bool:
    try:
        connection.send(b"x", socket.MSG_DONTWAIT)
    except OSError:
        return True
    return False


def test_watches_end_when_the_store_of_this_node_may_not_serve_its_values(store: Alone, client: Client) -> None:
    with client.watch("/k") as stream:
        assert next(stream)["created"]
        store.node.has_withdrawn, store.node.unavailable_reason = True, "disk"
        assert next(stream)["canceled"]
    assert client.ask("/version", method="GET")[0] == 503
