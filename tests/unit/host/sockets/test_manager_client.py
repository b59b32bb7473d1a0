"""Tests of a single request to the manager, with and without an event loop: its reply, and each way of getting none."""

from __future__ import annotations

import asyncio
import contextlib
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from quorate.base import frames
from quorate.host.sockets import listen, manager_client
from quorate.host.sockets.exchange import NotRunning
from quorate.model.messages import protocol
from tests.waiting import PATIENCE_SECONDS

QUESTION = protocol.StatusQuery(serial=4, cib=False)
REPLY = protocol.Reply(serial=4, message="x" * 300_000)
SAID = frames.frame(protocol.encode(REPLY))
Ask = Callable[[Path], protocol.Answer | None]


@contextlib.contextmanager
def manager(directory: Path, says: bytes) -> Iterator[Path]:
    """Yield the socket of a fake manager that reads `QUESTION`, sends `says` and closes the connection."""
    path = directory / "manager.sock"
    received = []

    def serve() -> None:
        with listener.accept()[0] as connection:
            received.append(protocol.decode_request(frames.receive(connection, 1024)))
            connection.sendall(says)

    with listen(path) as listener:
        listener.settimeout(PATIENCE_SECONDS)
        serving = threading.Thread(target=serve)
        serving.start()
        yield path
        serving.join()
    assert received == [QUESTION]


def blocking(path: Path) -> protocol.Answer | None:
    return manager_client.ask(path, QUESTION, PATIENCE_SECONDS)


def in_a_loop(path: Path) -> protocol.Answer | None:
    return asyncio.run(manager_client.ask_async(path, QUESTION))


@pytest.mark.parametrize("ask", [blocking, in_a_loop])
def test_an_answer_comes_whole(tmp_path: Path, ask: Ask) -> None:
    with manager(tmp_path, SAID) as path:
        assert ask(path) == REPLY


@pytest.mark.parametrize("ask", [blocking, in_a_loop])
@pytest.mark.parametrize("sent", [0, 2, 100])
def test_a_truncated_reply_counts_as_none(tmp_path: Path, ask: Ask, sent: int) -> None:
    with manager(tmp_path, SAID[:sent]) as path:
        assert ask(path) is None


def test_a_timeout_counts_as_no_reply(tmp_path: Path) -> None:
    with listen(tmp_path / "manager.sock"):
        assert manager_client.ask(tmp_path / "manager.sock", QUESTION, 0.01) is None


def test_without_a_manager_it_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(NotRunning, match="is the node running"):
        blocking(tmp_path / "manager.sock")
    with pytest.raises(FileNotFoundError):
        in_a_loop(tmp_path / "manager.sock")


def test_an_oversized_reply_is_not_passed_on(tmp_path: Path) -> None:
    with manager(tmp_path, SAID[:100]) as path, pytest.raises(frames.FrameTooLong):
        asyncio.run(manager_client.ask_raw(path, QUESTION, 64 * 1024))


def test_a_command_that_asks_once_loads_no_event_loop() -> None:
    code = "import sys, quorate.host.sockets.manager_client; sys.exit('asyncio' in sys.modules)"
    assert subprocess.run([sys.executable, "-Pc", code], timeout=PATIENCE_SECONDS).returncode == 0
