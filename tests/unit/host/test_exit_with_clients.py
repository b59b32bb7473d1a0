"""A process does not wait for its clients when it ends. From Python 3.12 on, a server's context would."""

from __future__ import annotations

import asyncio
import contextlib
import signal
from pathlib import Path
from unittest import mock

import pytest

from quorate.host import places
from quorate.host.alerts import receiver
from quorate.host.log import Log
from quorate.host.log_for_others import LogForOthers
from quorate.host.web.entrance import bind
from quorate.peer_requests import service
from tests import build
from tests.waiting import PATIENCE_SECONDS


class PatientHandler:
    """Keeps a connection for as long as the client does."""

    def __init__(self) -> None:
        self.is_connected = asyncio.Event()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.is_connected.set()
        await reader.read()
        writer.close()


async def ends_before_its_client(running: asyncio.Task, client: asyncio.StreamWriter) -> bool:
    finished, _ = await asyncio.wait([running], timeout=PATIENCE_SECONDS)
    client.close()
    return bool(finished)


def test_the_answer_receiver_stops_at_a_signal(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    settings = build.settings(f'run_dir = "{tmp_path}"\n[alerts]\nanswer_listen = "127.0.0.1:8766"\n')
    handler, log_relay = PatientHandler(), LogForOthers()
    log_relay.create_socket_pair()
    monkeypatch.setattr(receiver.AnswerReceiver, "on_connection", handler.serve)
    monkeypatch.setattr(receiver, "unprivileged", mock.Mock())

    async def stop_receiver() -> None:
        listener = bind("127.0.0.1", 0, receiver.CONNECTIONS_MAX)
        address, log = listener.getsockname(), Log("n1", "answers", str(tmp_path / "log"))
        sockets = {receiver.ANSWERS: listener}
        running = asyncio.create_task(receiver.serve(settings, places.places(settings), log, log_relay, sockets))
        _, client = await asyncio.open_connection(*address)
        await asyncio.wait_for(handler.is_connected.wait(), PATIENCE_SECONDS)
        signal.raise_signal(signal.SIGTERM)
        assert await ends_before_its_client(running, client)
        assert running.result() == 0

    with contextlib.closing(log_relay):
        asyncio.run(stop_receiver())


def test_the_peer_rpc_service_ends_after_an_internal_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Until the supervisor has restarted it, the node gets no secrets."""
    settings = build.settings(f'state_dir = "{tmp_path}"\nrun_dir = "{tmp_path}"\n')
    paths, handler, is_listening = places.places(settings), PatientHandler(), asyncio.Event()

    async def fail_to_join(*_: object, **__: object) -> None:
        is_listening.set()
        await handler.is_connected.wait()
        raise RuntimeError("planted")

    monkeypatch.setattr(service.PeerRpcService, "_on_client_connection", handler.serve)
    monkeypatch.setattr(service.group, "join", fail_to_join)

    async def run_service() -> None:
        log = Log("n1", "courier", str(tmp_path / "log"))
        running = asyncio.create_task(service.PeerRpcService(tmp_path / "quorate.toml", settings, paths, log).run())
        await asyncio.wait_for(is_listening.wait(), PATIENCE_SECONDS)
        _, client = await asyncio.open_unix_connection(paths.peer_rpc_socket)
        assert await ends_before_its_client(running, client)
        assert str(running.exception()) == "planted"

    asyncio.run(run_service())
