"""Test both interfaces of the lock service over real sockets, its arbiter driver, and requests from anonymous
clients.
"""

from __future__ import annotations

import asyncio
import contextlib
import http.client
import json
import select
import socket
import ssl
import subprocess
import sys
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from quorate.host import clock
from quorate.host.arbiters import Surroundings, tls
from quorate.host.arbiters.http import HttpAnswer, HttpClient
from quorate.host.arbiters.lock import Driver
from quorate.host.web.server import HEAD_BYTES_MAX
from quorate.model.arbiters import Arbiter, ArbiterAnswer, Operation, Question, Verdict
from tests.ports import free_port
from tests.waiting import PATIENCE_SECONDS, until

from .lock_service import SOURCE, LockServiceProcess, write_certificate

PLAIN = "lease_ms = 4000\n" + "".join(f"[[plain.clients]]\nname = '{n}'\naddress = '127.0.0.1'\n" for n in "ab")


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LockServiceProcess]:
    directory = tmp_path_factory.mktemp("service")
    with LockServiceProcess(directory, ("n1", "n2"), plain=PLAIN) as service:
        service.start()
        yield service


def ask(service: LockServiceProcess, method: str, path: str, body: bytes = b"", **headers: str) -> tuple[int, Any]:
    async def once() -> HttpAnswer:
        client = HttpClient(service.url, tls.client_context(str(service.certificate or "")))
        try:
            return await client.ask(method, path, headers, body)
        finally:
            client.close()

    answer = asyncio.run(once())
    try:
        return answer.status, json.loads(answer.body)
    except ValueError:
        return answer.status, answer.body.decode()


def post(service: LockServiceProcess, lock: str, client: str = "n1", **fields: object) -> tuple[int, Any]:
    body = json.dumps({"ttl_ms": 5_000, **fields}).encode()
    return ask(service, "POST", f"/v1/locks/{lock}", body, Authorization=f"Bearer {service.tokens[client]}")


def say(service: LockServiceProcess, client: str, what: str) -> tuple[int, str]:
    async def once() -> HttpAnswer:
        http = HttpClient(service.plain_url)
        try:
            return await http.ask("GET", f"/{what}?client={client}" if client else f"/{what}")
        finally:
            http.close()

    answer = asyncio.run(once())
    return answer.status, answer.body.decode()


def test_a_lease_from_acquiring_to_releasing(running: LockServiceProcess):
    status, reply = post(running, "one", operation="acquire", epoch=7, lineage=3)
    assert (status, reply["outcome"], reply["owner"], reply["epoch"]) == (200, "granted", "n1", 7)
    token = reply["token"]
    status, other = post(running, "one", "n2", operation="acquire", epoch=8, lineage=3)
    assert (status, other["outcome"], other["owner"]) == (409, "held", "n1")
    assert 0 < other["wait_ms"] <= 5_000
    assert post(running, "one", operation="renew", token=token, epoch=7, lineage=3)[1]["outcome"] == "granted"
    assert post(running, "one", operation="renew", token=token, epoch=6, lineage=3)[1]["outcome"] == "stale"
    status, reply_to_get = ask(running, "GET", "/v1/locks/one", Authorization=f"Bearer {running.tokens['n2']}")
    assert (status, reply_to_get["outcome"], reply_to_get["token"], reply_to_get["message"]) == (
        200,
        "held",
        token,
        "n1 holds it",
    )
    assert post(running, "one", operation="release", token=token)[1]["outcome"] == "released"
    status, reply = post(running, "one", "n2", operation="acquire", epoch=8, lineage=3)
    assert (status, reply["owner"]) == (200, "n2")
    assert reply["token"] > token


@pytest.mark.parametrize(
    ("fields", "status", "error"),
    [
        ({"operation": "steal"}, 400, "bad-request"),
        ({"operation": "acquire", "ttl_ms": 99}, 400, "bad-ttl"),
        ({"operation": "acquire", "ttl_ms": 60_001}, 400, "bad-ttl"),
        ({"operation": "acquire", "ttl_ms": -1}, 400, "bad-request"),
        ({"operation": "acquire", "token": 2**60}, 400, "bad-request"),
        ({"operation": "acquire", "wish": "please"}, 400, "bad-request"),
        ({"operation": "acquire", "owner": "n2"}, 403, "forbidden"),
        ({"operation": "acquire", "owner": "x" * 65}, 400, "bad-request"),
    ],
)
def test_an_invalid_request_is_refused_with_a_reason(
    running: LockServiceProcess, fields: dict[str, object], status: int, error: str
):
    response = post(running, "two", **fields)
    assert (response[0], response[1]["error"]) == (status, error)
    assert len(response[1]["message"]) > 10


def test_names_bodies_and_paths_are_bounded(running: LockServiceProcess):
    bearer = {"Authorization": f"Bearer {running.tokens['n1']}"}
    assert ask(running, "POST", "/v1/locks/" + "x" * 65, b"{}", **bearer)[1]["error"] == "bad-name"
    assert ask(running, "POST", "/v1/locks/a%2Fb", b"{}", **bearer)[0] in (400, 404)
    assert ask(running, "POST", "/v1/locks/x", b" " * 5_000, **bearer)[1]["error"] == "too-large"
    assert ask(running, "POST", "/v1/locks/x", b"[" * 4_000, **bearer)[1]["error"] == "bad-request"
    assert ask(running, "DELETE", "/v1/locks/x", **bearer)[1]["error"] == "method-not-allowed"
    assert ask(running, "GET", "/nowhere")[1]["error"] == "not-found"


def test_a_client_without_a_token_is_refused_and_then_rate_limited(running: LockServiceProcess):
    assert ask(running, "GET", "/v1/locks/one")[1]["error"] == "unauthorized"
    assert ask(running, "GET", "/v1/locks/one", Authorization="Basic abc")[0] == 401

    async def guesses() -> set[int]:
        client = HttpClient(running.url, tls.client_context(str(running.certificate)))
        statuses = {
            (await client.ask("GET", "/v1/locks/one", {"Authorization": "Bearer qa_guess"})).status for _ in range(200)
        }
        client.close()
        return statuses

    assert asyncio.run(guesses()) == {401, 429}
    # Anonymous requests from the same address do not affect a valid client.
    assert post(running, "one", operation="look")[0] == 200


def test_metrics_and_documentation_are_served(running: LockServiceProcess):
    post(running, "three", operation="acquire")
    status, metrics = ask(running, "GET", "/metrics")
    assert status == 200
    assert 'quorate_arbiter_requests_total{interface="json",operation="acquire",outcome="granted"}' in metrics
    assert "quorate_arbiter_write_seconds_bucket" in metrics
    assert ask(running, "GET", "/healthz") == (200, {"status": "ok", "settling_ms": 0})
    _, spec = ask(running, "GET", "/openapi.json")
    assert spec["openapi"] == "3.1.0"
    assert set(spec["components"]["schemas"]) == {"Ask", "Reset", "Told", "Mistaken", "Unserved"}
    page = ask(running, "GET", "/docs")[1]
    assert "POST /v1/locks/{name}" in page
    assert "src=" not in page


def check_described(described: dict[str, Any], method: str, status: int, told: dict[str, Any]) -> None:
    """Assert that the answer has every field that the OpenAPI schema requires, and none that it lacks."""
    answers = described["paths"]["/v1/locks/{name}"][method.lower()]["responses"]
    name = answers.get(str(status), answers["default"])["content"]["application/json"]["schema"]["$ref"].rpartition(
        "/"
    )[2]
    schema = described["components"]["schemas"][name]
    assert set(schema["required"]) <= set(told) <= set(schema["properties"]), (method, status, told)


def test_answers_are_as_described(tmp_path: Path):
    with LockServiceProcess(tmp_path, ("n1", "n2"), top="locks_max = 1\n") as service:
        service.start()
        until(lambda: ask(service, "GET", "/healthz")[1]["settling_ms"] == 0)
        spec = ask(service, "GET", "/openapi.json")[1]
        bearer = {"Authorization": f"Bearer {service.tokens['n1']}"}
        exchanges = [
            ("POST", *post(service, "one", operation="acquire")),
            ("POST", *post(service, "one", "n2", operation="acquire")),
            ("POST", *post(service, "two", operation="acquire")),
            ("POST", *post(service, "one", operation="steal")),
            ("POST", *ask(service, "POST", "/v1/locks/one", b"{}")),
            ("GET", *ask(service, "GET", "/v1/locks/one", **bearer)),
            ("GET", *ask(service, "GET", "/v1/locks/one")),
            ("GET", *ask(service, "DELETE", "/v1/locks/one", **bearer)),
        ]
        assert [status for _, status, _ in exchanges] == [200, 409, 503, 400, 401, 200, 401, 405]
        for method, status, reply in exchanges:
            check_described(spec, method, status, reply)


def test_a_refused_method_lists_the_allowed_ones(running: LockServiceProcess):
    context = ssl.create_default_context(cafile=str(running.certificate))
    with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", running.port, context=context)) as client:
        client.request("DELETE", "/v1/locks/one")
        answer = client.getresponse()
        assert answer.headers["Allow"] == "GET, HEAD, POST" and answer.headers["Date"].endswith(" GMT")


def test_an_endless_header_closes_the_connection(running: LockServiceProcess):
    context = ssl.create_default_context(cafile=str(running.certificate))
    with (
        socket.create_connection(("127.0.0.1", running.port), 5) as raw,
        context.wrap_socket(raw, server_hostname="127.0.0.1") as connection,
        pytest.raises(OSError),
    ):
        connection.sendall(b"GET / HTTP/1.1\r\nX: ")
        for _ in range(40 * HEAD_BYTES_MAX // 1024):
            connection.sendall(b"x" * 1024)
            if connection.pending():
                break
        connection.settimeout(5)
        while connection.recv(1024):
            pass
        raise ConnectionResetError
    assert ask(running, "GET", "/healthz")[0] == 200


@pytest.mark.parametrize("is_tls", [False, True])
def test_silent_connections_keep_nobody_out(tmp_path: Path, is_tls: bool):
    """Idle connections block neither a client from the same address nor an earlier one from another address."""
    with LockServiceProcess(tmp_path, ("n1",), is_tls=is_tls, top="connections_max = 16") as service:
        service.start()
        with contextlib.ExitStack() as stack:
            hosts = ["127.0.0.2", *["127.0.0.1"] * 30]
            connections = [
                stack.enter_context(socket.create_connection(("127.0.0.1", service.port), 5, source_address=(host, 0)))
                for host in hosts
            ]
            assert post(service, "one", operation="acquire")[0] == 200
            closed = select.select(connections, [], [], 0)[0]
            assert closed == connections[1:17]


def test_answers_do_not_wait_for_acknowledgements(running: LockServiceProcess):
    """Without TCP_NODELAY on accepted connections, each of these requests would take 40 ms."""

    async def hundred() -> int:
        client = HttpClient(running.url, tls.client_context(str(running.certificate)))
        await client.ask("GET", "/healthz")
        shortest = 10**9
        for _ in range(100):
            started_at = clock.now()
            await client.ask("GET", "/healthz")
            shortest = min(shortest, clock.now() - started_at)
        client.close()
        return shortest

    assert asyncio.run(hundred()) < 30_000_000


def test_the_plain_interface_answers_in_its_fixed_words(running: LockServiceProcess):
    assert say(running, "a", "lock") == (200, "ok")
    assert say(running, "a", "lock") == (200, "ok,update")
    assert say(running, "b", "lock") == (403, "lock is hold by other")
    assert say(running, "b", "updatelock") == (403, "lock is hold by other")
    assert say(running, "b", "unlock") == (403, "lock is hold by other")
    assert say(running, "a", "updatelock") == (200, "ok,update")
    held = (403, "lock is hold by other")  # poll with a pause, or the client would be refused
    assert until(
        lambda: next((output for output in [say(running, "b", "lock")] if output != held), None), pause=0.1
    ) == (
        200,
        "ok,grab lock",
    )
    assert say(running, "b", "unlock") == (200, "ok,unlock")
    assert say(running, "b", "unlock")[0] == 200


def test_clients_that_share_an_address_must_give_their_name(running: LockServiceProcess):
    assert say(running, "", "lock") == (403, "not allowed: several clients share this address: add ?client=NAME")
    assert say(running, "c", "lock")[0] == 403


def test_plain_locks_are_separate_from_cluster_locks(running: LockServiceProcess):
    assert say(running, "a", "lock")[0] == 200
    assert post(running, "default", "n2", operation="look")[1]["outcome"] == "free"
    say(running, "a", "unlock")


def driver(
    tmp_path: Path, url: str, token_file: Path, server_ca: Path | None, timeout_ms: int = 60_000, **options: str
) -> Driver:
    all_options = {"url": url, "token_file": str(token_file), "server_ca": str(server_ca or ""), **options}
    arbiter = Arbiter(
        name="outside", kind="lock", timeout_ms=timeout_ms, options={k: v for k, v in all_options.items() if v}
    )
    surroundings = Surroundings(
        cluster="demo",
        node="n1",
        node_id=1,
        boot_id="b",
        nodes=(("n1", 1), ("n2", 2)),
        run_dir=tmp_path,
        state_dir=tmp_path,
        secret=b"",
    )
    return Driver(arbiter, surroundings)


def question(operation: Operation, **fields: Any) -> Question:
    base = {
        "arbiter": "outside",
        "key": 5,
        "cluster": "demo",
        "holder": "n1",
        "epoch": 1,
        "lineage": 1,
        "lease_ms": 60_000,
    }
    return Question(operation=operation, **{**base, **fields})


def asked(chosen: Driver, *questions: Question) -> list[ArbiterAnswer]:
    async def all_of_them() -> list[ArbiterAnswer]:
        try:
            return [await chosen.ask(request) for request in questions]
        finally:
            await chosen.close()

    return asyncio.run(all_of_them())


def test_the_driver_translates_each_operation_and_verdict(tmp_path: Path, running: LockServiceProcess):
    first = driver(tmp_path, running.url, running.token_file("n1"), running.certificate)
    second = driver(tmp_path, running.url, running.token_file("n2"), running.certificate)
    other = {"holder": "n2"}
    free, granted = asked(first, question(Operation.LOOK), question(Operation.ACQUIRE))
    assert (free.verdict, granted.verdict, granted.holder, granted.key) == (Verdict.FREE, Verdict.GRANTED, "n1", 5)
    held, stale = asked(second, question(Operation.ACQUIRE, **other), question(Operation.ACQUIRE, epoch=0, **other))
    assert (held.verdict, held.holder, held.token) == (Verdict.HELD, "n1", granted.token)
    assert (stale.verdict, stale.lineage, stale.epoch) == (Verdict.STALE, 1, 1)
    renewed, wrong, released, again = asked(
        first,
        question(Operation.RENEW, token=granted.token),
        question(Operation.RENEW, token=granted.token + 1),
        question(Operation.RELEASE, token=granted.token),
        question(Operation.RELEASE, token=granted.token),
    )
    assert [answer.verdict for answer in (renewed, released, again)] == [Verdict.GRANTED, Verdict.FREE, Verdict.FREE]
    assert wrong.verdict is Verdict.HELD
    assert renewed.token == granted.token


def test_a_bad_certificate_is_one_clear_sentence(tmp_path: Path):
    (tmp_path / "old").mkdir()
    with LockServiceProcess(tmp_path, ("n1",)) as service:
        service.start()
        unknown_ca, _ = write_certificate(tmp_path / "old")
        (answer,) = asked(driver(tmp_path, service.url, service.token_file("n1"), unknown_ca), question(Operation.LOOK))
        assert answer.verdict is Verdict.SILENT
        assert answer.detail.startswith(f"{service.url}: its certificate is not accepted: ")
        assert answer.detail.endswith("; correct the certificate, or specify its CA with server_ca")
        elsewhere = service.url.replace("127.0.0.1", "localhost")
        (answer,) = asked(
            driver(tmp_path, elsewhere, service.token_file("n1"), service.certificate), question(Operation.LOOK)
        )
        assert "not accepted: Hostname mismatch" in answer.detail


def test_the_driver_rereads_the_ca_file(tmp_path: Path, running: LockServiceProcess):
    assert running.certificate is not None
    trusted, _ = write_certificate(tmp_path)
    lock_driver = driver(tmp_path, running.url, running.token_file("n1"), trusted)
    trusted.write_text(trusted.read_text() + running.certificate.read_text())
    first, second = asked(lock_driver, question(Operation.LOOK), question(Operation.LOOK))
    assert (first.verdict, second.verdict) == (Verdict.SILENT, Verdict.FREE)


def test_a_service_with_an_expired_certificate_does_not_start(tmp_path: Path):
    service = LockServiceProcess(tmp_path, ("n1",))
    write_certificate(tmp_path, days=-2)
    result = _command("run", "--config", str(service.config))
    assert result.returncode == 1
    assert "has expired on " in result.stderr
    assert "renew it" in result.stderr
    assert len(result.stderr.splitlines()) == 1


def test_a_timeout_or_refused_connection_counts_as_silence(tmp_path: Path, running: LockServiceProcess):
    with socket.create_server(("127.0.0.1", 0)) as deaf:
        url = f"http://127.0.0.1:{deaf.getsockname()[1]}"
        (answer,) = asked(
            driver(tmp_path, url, running.token_file("n1"), None, 700, insecure="true"), question(Operation.LOOK)
        )
        assert (answer.verdict, answer.detail) == (Verdict.SILENT, f"{url}: no answer in 700 ms")
    url = f"http://127.0.0.1:{free_port()}"
    (answer,) = asked(driver(tmp_path, url, running.token_file("n1"), None, insecure="true"), question(Operation.LOOK))
    assert (answer.verdict, answer.detail) == (Verdict.SILENT, f"{url}: Connection refused")


Answering = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


@pytest.mark.parametrize(
    ("reply", "words"),
    [
        (b"", "closed the connection without an answer"),
        (b"what?\r\n\r\n", "HTTP protocol error"),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\n{}", "HTTP protocol error"),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}", "not from a lock service"),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n" + b"[" * 9, "not from a lock service"),
        (b"HTTP/1.1 500 Oh\r\nContent-Length: 2\r\n\r\n{}", "500: no reason was given"),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 22\r\n\r\n" + b'{"outcome": "granted"}', "does not match the request"),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 900000\r\n\r\n" + b"x" * 900_000, "longer than 65536 bytes"),
    ],
)
def test_an_invalid_answer_counts_as_silence(tmp_path: Path, running: LockServiceProcess, reply: bytes, words: str):
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(reply)
        try:
            await writer.drain()
        except ConnectionError:
            pass  # the client has already closed the connection
        writer.close()

    async def against() -> ArbiterAnswer:
        async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
            url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
            lock_driver = driver(tmp_path, url, running.token_file("n1"), None, insecure="true")
            try:
                return await lock_driver.ask(question(Operation.ACQUIRE))
            finally:
                await lock_driver.close()

    result = asyncio.run(against())
    assert result.verdict is Verdict.SILENT
    assert words in result.detail


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"url": ""}, "option url is missing"),
        ({"url": "ftp://x"}, "is not https"),
        ({"url": "https://x:99999"}, "is not a valid URL"),
        ({"token_file": "/nonexistent"}, "token_file /nonexistent: cannot be read"),
        ({"server_ca": "/nonexistent"}, "authority /nonexistent: cannot be read"),
        ({"nmae": "x"}, "there is no option nmae"),
    ],
)
def test_options_that_cannot_be_used_are_named(
    tmp_path: Path, running: LockServiceProcess, options: dict[str, str], words: str
):
    all_options = {
        "url": running.url,
        "token_file": str(running.token_file("n1")),
        "server_ca": str(running.certificate),
        **options,
    }
    surroundings = Surroundings(
        cluster="demo", node="n1", node_id=1, boot_id="b", nodes=(), run_dir=tmp_path, state_dir=tmp_path, secret=b""
    )
    with pytest.raises(ValueError, match="^arbiter outside: ") as caught:
        Driver(Arbiter(name="outside", kind="lock", options=all_options), surroundings)
    assert words in str(caught.value)


def _command(*arguments: str) -> subprocess.CompletedProcess[str]:
    argv = [sys.executable, "-m", "quorate.cli.quorate_arbiter", *arguments]
    return subprocess.run(
        argv, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False, env={"PYTHONPATH": str(SOURCE)}
    )


def test_init_makes_a_configuration_and_a_token_that_fits(tmp_path: Path):
    path = tmp_path / "arbiter.toml"
    result = _command("init", str(path), "--state-dir", f"{tmp_path}/state", "--address", "127.0.0.1")
    assert result.returncode == 0
    assert result.stdout.startswith("qa_")
    checked = _command("check", "--config", str(path))
    assert (checked.returncode, checked.stderr) == (0, "")
    assert "fine" in checked.stdout
    write_certificate(tmp_path)
    checked = _command("check", "--config", str(path))
    assert (checked.returncode, checked.stderr) == (0, "")
    assert "usable, with 1 warning(s)" in checked.stdout  # the certificate expires tomorrow
    assert _command("init", str(path)).returncode == 108


def test_check_names_what_is_wrong(tmp_path: Path):
    path = tmp_path / "arbiter.toml"
    assert "make one with `quorate-arbiter init`" in _command("check", "-c", str(path)).stderr
    path.write_text(
        '[listen]\naddress = "192.0.2.1"\ninsecure = true\n[[clients]]\nname = "a"\ntoken_sha256 = "' + "0" * 64 + '"\n'
    )
    result = _command("check", "-c", str(path))
    assert result.returncode == 78
    assert "listen.address: 192.0.2.1 is not an address of this machine" in result.stderr


def test_a_second_service_on_the_same_store_is_refused(tmp_path: Path):
    with LockServiceProcess(tmp_path, ("n1",), is_tls=False) as service:
        service.start()
        text = service.config.read_text().replace(f"port = {service.port}", f"port = {free_port()}")
        other = tmp_path / "other.toml"
        other.write_text(text)
        result = _command("run", "--config", str(other))
        assert result.returncode == 1
        assert "another process uses it" in result.stderr
        assert service.stop() == 0


def test_a_damaged_store_is_reported_with_the_remedy(tmp_path: Path):
    service = LockServiceProcess(tmp_path, ("n1",), is_tls=False)
    (tmp_path / "state").mkdir()
    (tmp_path / "state/locks.sqlite").write_bytes(b"this is no database, whatever its name says" * 100)
    result = _command("run", "--config", str(service.config))
    assert result.returncode == 1
    assert "is damaged" in result.stderr
    assert "move it away" in result.stderr
