"""Test the lock service with its locks in the distribution's etcd 3."""

from __future__ import annotations

import http.server
import json
import shutil
import socket
import threading
import urllib.error
import urllib.request
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from quorate.arbiter_servers.core.locks import Lock
from quorate.arbiter_servers.lock_service.config import EtcdConfig
from quorate.arbiter_servers.lock_service.etcd_store import EtcdStore
from quorate.arbiter_servers.lock_service.store import Doubt, StoreContents, StoreError, WriteBatch
from tests.ports import free_port
from tests.waiting import PATIENCE_SECONDS, until

from .etcd_process import EtcdProcess
from .lock_history import double_belief, first_impossible
from .lock_service import LockServiceProcess
from .lock_service_helpers import record

pytestmark = pytest.mark.skipif(
    shutil.which("etcd") is None, reason="etcd is not installed: apt-get install etcd-server"
)


@pytest.fixture(scope="module")
def process(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    server = EtcdProcess(tmp_path_factory.mktemp("etcd"))
    server.start()
    yield server
    server.stop()


@pytest.fixture
def etcd(process: EtcdProcess) -> str:
    return process.url


def contents(url: str, prefix: str, run: Path | None = None) -> StoreContents:
    store = EtcdStore(EtcdConfig(endpoints=(url,), prefix=prefix), run_directory=run)
    try:
        return store.load()
    finally:
        store.close()


def batch(*locks: Lock, token: int = 1, is_settled: bool = False) -> WriteBatch:
    return WriteBatch(locks=locks, plain_locks=(), last_token=token, is_settled=is_settled)


def test_what_was_written_is_read_again(tmp_path: Path, etcd: str):
    config = EtcdConfig(endpoints=("http://127.0.0.1:1", etcd), prefix="/again")  # the first does not answer
    store = EtcdStore(config, run_directory=tmp_path)
    first = store.load()
    assert (first.locks, first.is_unsettled) == ((), True)
    assert first.last_token > 1_600_000_000_000
    locks = [Lock(name=f"lock-{n:03}", owner="n1", token=n + 1, lease_ms=8_000, epoch=3, lineage=2) for n in range(250)]
    last = first.last_token + 10**9
    plain = [Lock(name="p", owner="a", token=4, lease_ms=1)]
    store.write(WriteBatch(locks=locks, plain_locks=plain, last_token=last, is_settled=True))
    store.write(batch(Lock(name=locks[0].name), token=last))  # this deletes the lock
    store.close()
    stored = contents(etcd, "/again", tmp_path)
    assert sorted(stored.locks, key=lambda lock: lock.name) == locks[1:]
    assert [lock.owner for lock in stored.plain_locks] == ["a"]
    assert (stored.last_token, stored.is_unsettled) == (last, False)
    (tmp_path / "store-mark").unlink()
    booted = contents(etcd, "/again", tmp_path)
    assert (booted.doubt, booted.longest_lease_ms) == (Doubt.BOOTED, 8_000)
    assert contents(etcd, "/again").is_unsettled  # without the marker in the run directory


def test_a_later_service_locks_out_the_earlier_one(etcd: str):
    former, later = (EtcdStore(EtcdConfig(endpoints=(etcd,), prefix="/two")) for _ in range(2))
    former.load()
    former.write(batch(Lock(name="web", owner="n1", token=1, lease_ms=5)))
    assert [lock.owner for lock in later.load().locks] == ["n1"]
    with pytest.raises(StoreError, match="another service has started") as caught:
        former.write(batch(Lock(name="web", owner="n2", token=2, lease_ms=5)))
    assert caught.value.is_fatal
    later.write(batch(Lock(name="web", owner="n3", token=3, lease_ms=5)))
    assert [lock.owner for lock in contents(etcd, "/two").locks] == ["n3"]
    former.close()
    later.close()


def test_a_restored_etcd_stops_the_service_and_counts_as_new(tmp_path: Path, process: EtcdProcess):
    config = EtcdConfig(endpoints=(process.url,), prefix="/old")
    store = EtcdStore(config, run_directory=tmp_path)
    last = store.load().last_token + 10**9
    store.write(batch(token=last, is_settled=True))
    process.stop()
    shutil.copytree(process.data, tmp_path / "copy")
    process.start()
    store.write(batch(Lock(name="web", owner="n2", token=last, lease_ms=5), token=last))
    process.stop()
    shutil.rmtree(process.data)
    shutil.copytree(tmp_path / "copy", process.data)
    process.start()
    for number in range(9):  # another tenant of the same etcd
        contents(process.url, f"/other-{number}")
    with pytest.raises(StoreError, match="an old state of /old/ was restored") as caught:
        store.write(batch(Lock(name="web", owner="n2", token=last, lease_ms=5), token=last))
    assert caught.value.is_fatal
    store.close()
    assert contents(process.url, "/old", tmp_path).is_unsettled
    assert contents(process.url, "/old", tmp_path).is_unsettled  # the store has still not settled


def test_an_endpoint_that_hangs_or_hides_its_result_is_skipped(tmp_path: Path, etcd: str):
    class Mute(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            urllib.request.urlopen(urllib.request.Request(etcd + self.path, body)).close()
            self.send_error(503)

        def log_message(self, *_: object) -> None: ...

    with socket.create_server(("127.0.0.1", 0)) as deaf, http.server.HTTPServer(("127.0.0.1", 0), Mute) as mute:
        threading.Thread(target=mute.serve_forever, daemon=True).start()
        hanging_url, failing_url = (f"http://127.0.0.1:{port}" for port in (deaf.getsockname()[1], mute.server_port))
        for endpoints, is_new in (((hanging_url, failing_url, etcd), True), ((failing_url, etcd), False)):
            config = EtcdConfig(endpoints=endpoints, prefix="/mute", timeout_ms=3_000)
            store = EtcdStore(config, run_directory=tmp_path)
            assert store.load().is_unsettled is is_new
            store.close()
            store._gateway._endpoint_index = endpoints.index(failing_url)  # try this endpoint first again
            store.write(batch(Lock(name="web", owner="n1", token=7, lease_ms=5), is_settled=True))
            store.write(batch(Lock(name="web", owner="n1", token=8, lease_ms=5)))
            store.close()
        mute.shutdown()
    assert [lock.token for lock in contents(etcd, "/mute").locks] == [8]


def test_a_missing_etcd_gives_a_one_line_error():
    with pytest.raises(StoreError, match=r"^etcd: http://127.0.0.1:1: Connection refused$"):
        EtcdStore(EtcdConfig(endpoints=("http://127.0.0.1:1",))).load()


def test_the_history_is_linearizable_with_etcd_too(tmp_path: Path, etcd: str):
    lines = f'ttl_max_ms = 2000\nstore = "etcd"\netcd.endpoints = ["{etcd}"]\netcd.prefix = "/history"'
    recorders, restarts = record(tmp_path, rounds=1, seconds=4.0, seed=7, top=lines)
    grants = 0
    for lock in ("web", "db"):
        calls = [call for recorder in recorders for call in recorder.calls[lock]]
        grants += sum(call.outcome == "granted" for call in calls)
        assert double_belief(calls, usable=0.99) is None
        assert first_impossible(calls, restarts) is None
    assert grants > 5


def test_the_first_of_two_services_exits_with_a_code_that_prevents_a_restart(tmp_path: Path, etcd: str):
    directories = tmp_path / "first", tmp_path / "second"
    for directory in directories:
        directory.mkdir()
    lines = f'ttl_max_ms = 100\nstore = "etcd"\netcd.endpoints = ["{etcd}"]\netcd.prefix = "/twice"'
    with (
        LockServiceProcess(directories[0], ("n1",), is_tls=False, top=lines) as first,
        LockServiceProcess(directories[1], ("n1",), is_tls=False, top=lines) as second,
    ):
        for service in (first, second):
            service.start()
            until(partial(is_settled, service), pause=0.1)
        for service, status in ((first, 503), (second, 200)):
            assert acquire(service) == status
        assert first.process is not None
        assert first.process.wait(PATIENCE_SECONDS) == 108
        assert "another service has started on /twice/" in first.log.read_text()
        assert acquire(second) == 200


def is_settled(service: LockServiceProcess) -> bool:
    with urllib.request.urlopen(f"{service.url}/healthz") as answer:
        return json.load(answer)["settling_ms"] == 0


def acquire(service: LockServiceProcess) -> int:
    headers = {"Authorization": f"Bearer {service.tokens['n1']}"}
    body = b'{"operation": "acquire", "ttl_ms": 100}'
    try:
        with urllib.request.urlopen(urllib.request.Request(f"{service.url}/v1/locks/web", body, headers)) as answer:
            return int(answer.status)
    except urllib.error.HTTPError as error:
        with error:
            return error.code


def test_a_service_without_its_etcd_exits(tmp_path: Path):
    port = free_port()
    lines = f'store = "etcd"\netcd.endpoints = ["http://127.0.0.1:{port}"]'
    service = LockServiceProcess(tmp_path, ("n1",), is_tls=False, top=lines)
    with pytest.raises(AssertionError, match="Connection refused"):
        service.start()
    assert service.process is not None
    assert service.process.wait(PATIENCE_SECONDS) == 1
