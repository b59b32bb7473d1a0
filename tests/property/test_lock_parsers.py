"""Test that any input from a file or the network gives a result or one clear error, never another exception."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from types import ModuleType
from typing import Any

import hypothesis
import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from quorate.arbiter_servers.lock_service import api
from quorate.arbiter_servers.lock_service.access import AccessDenied, TokenAuthenticator, identify_plain_client
from quorate.arbiter_servers.lock_service.config import PlainClient, TokenClient, format_example, parse
from quorate.host.arbiters.http import HttpClient, HttpError
from quorate.host.arbiters.lock import decode_lock_answer, verdict_of
from quorate.model.arbiters import Operation, Question, Verdict
from quorate.model.settings import SettingsError
from tests.waiting import PATIENCE_SECONDS

AGENT = Path(__file__).resolve().parents[2] / "agents/resource/quorate/lock"
EXAMPLE = format_example().encode()
WORDS = st.sampled_from(
    ["granted", "held", "lost", "stale", "free", "released", "settling", "full", "ok", "ok,update", "", "n1"]
)
JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=20) | WORDS,
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(max_size=10), inner, max_size=4),
    max_leaves=10,
)
ANSWERS = st.fixed_dictionaries(
    {},
    optional={
        "outcome": WORDS,
        "lock": st.sampled_from(["web", "db", ""]),
        "owner": WORDS,
        "token": st.integers() | WORDS,
        "expires_in_ms": st.integers(),
        "epoch": st.integers(),
        "lineage": st.integers(),
        "message": JSON,
    },
)
BODIES = (
    st.binary(max_size=200)
    | JSON.map(lambda value: json.dumps(value).encode())
    | ANSWERS.map(lambda value: json.dumps(value).encode())
)


@given(st.binary(max_size=300))
def test_arbitrary_bytes_are_refused_as_a_configuration(data: bytes):
    with pytest.raises(SettingsError):
        parse(data, "arbiter.toml")


@given(st.integers(0, len(EXAMPLE)), st.integers(0, 40), st.binary(max_size=40))
def test_a_damaged_configuration_is_parsed_or_refused_with_a_remedy(at: int, length: int, put: bytes):
    try:
        parse(EXAMPLE[:at] + put + EXAMPLE[at + length :], "arbiter.toml")
    except SettingsError as error:
        assert all(mistake.what and mistake.remedy for mistake in error.problems)


@given(BODIES)
def test_any_body_is_refused_or_a_valid_request(body: bytes):
    try:
        ask = msgspec.json.decode(body, type=api.Ask)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return
    assert ask.operation in ("acquire", "renew", "release", "look")
    assert 0 <= ask.token < 2**53


@given(st.text(max_size=60))
def test_no_made_up_authorization_header_names_a_client(text: str):
    assert TokenAuthenticator([TokenClient(name="n1", token_sha256="0" * 64)]).find_client(text) is None


@given(st.text(max_size=40), st.text(max_size=20))
def test_any_address_and_name_are_identified_or_refused(address: str, name: str):
    clients = [PlainClient(name="a", address="10.0.0.0/8")]
    try:
        assert identify_plain_client(clients, address, name).name == "a"
    except AccessDenied as refused:
        assert str(refused)


@given(BODIES, st.sampled_from(Operation))
@hypothesis.example(b'{"outcome": "granted", "owner": "n1", "token": %d}' % 2**70, Operation.ACQUIRE)
def test_the_driver_accepts_only_a_valid_grant(body: bytes, operation: Operation):
    question = Question(
        arbiter="x", key=1, operation=operation, cluster="web", holder="n1", epoch=1, lineage=1, lease_ms=1_000, token=5
    )
    try:
        reply = decode_lock_answer(body)
    except msgspec.DecodeError:
        return
    msgspec.msgpack.encode(reply)  # the answer is forwarded to the other nodes
    verdict = verdict_of(reply, question)
    if verdict is Verdict.GRANTED:
        assert (reply.outcome, reply.owner) == ("granted", "n1")
        assert operation in (Operation.ACQUIRE, Operation.RENEW)
        assert reply.token > 0


@pytest.fixture(scope="module")
def agent() -> ModuleType:
    module = ModuleType("lock_agent")
    module.__file__ = str(AGENT)
    exec(compile(AGENT.read_text(), str(AGENT), "exec"), module.__dict__)
    return module


def _service(agent: ModuleType, interface: str, status: int, body: bytes) -> Any:
    parameters = {"url": "http://arbiter:5480", "interface": interface, "insecure": "true", "lock": "web"}
    service = agent.Service.__new__(agent.Service)
    with pytest.MonkeyPatch.context() as patch:
        for name, value in parameters.items():
            patch.setenv(f"OCF_RESKEY_{name}", value)
        service.c, service.owner, service.token, service.context = agent.Configuration(), "n1", "t", None
    service.exchange = lambda operation, token: (status, body)
    return service


@given(
    st.sampled_from(("json", "plain")),
    st.sampled_from((200, 400, 401, 403, 409, 500)),
    BODIES,
    st.sampled_from(("acquire", "renew", "release")),
)
def test_the_agent_accepts_only_a_valid_grant(
    agent: ModuleType, interface: str, status: int, body: bytes, operation: str
):
    try:
        is_granted, token, _ = _service(agent, interface, status, body).ask(operation, 5)
    except (agent.Silent, agent.Failure) as error:
        assert str(error)
        return
    if is_granted:
        assert status == 200
        if interface == "json" and operation != "release":
            assert json.loads(body)["outcome"] == "granted"
            assert token > 0
        if interface == "plain":
            assert body.startswith(b"ok")


@given(
    st.binary(max_size=400),
    st.sampled_from((b"", b"HTTP/1.1 200 OK\r\n", b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n")),
)
def test_the_http_client_survives_any_response(data: bytes, head: bytes):
    async def once() -> None:
        async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            await reader.readuntil(b"\r\n\r\n")
            writer.write(head + data)
            writer.close()

        async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
            client = HttpClient(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")
            try:
                response = await asyncio.wait_for(client.ask("GET", "/"), PATIENCE_SECONDS)
                assert 100 <= response.status <= 999
            except (OSError, HttpError) as error:
                assert str(error)
            finally:
                client.close()

    asyncio.run(once())
