"""No server lets an incomplete request hold a connection.

Each server is sent a byte now and then, so that the connection is never idle for long. The manager's and the engine's
sockets have their own tests (`sockets/test_ipc.py`, `engine/test_local_socket.py`).
"""

from __future__ import annotations

import asyncio
import socket
import struct
import threading
from collections.abc import Awaitable, Callable
from pathlib import Path

import msgspec
import pytest
import uvicorn
from starlette.applications import Starlette
from uvicorn.server import ServerState

from quorate.base import frames
from quorate.host import clock, places, sockets
from quorate.host.log import Log
from quorate.host.scheduler import worker
from quorate.host.sockets.half_sent import REQUEST_TIMEOUT_NS, Deadlines
from quorate.host.web import server as arbiter
from quorate.model.graph import Graph
from quorate.model.ids import SECOND
from quorate.peer_requests import service as courier
from quorate.tools import server as tools
from tests import build
from tests.waiting import PATIENCE_SECONDS

SHORT = 0.2


async def heard(reader: asyncio.StreamReader) -> bytes:
    """Read until EOF, keeping the data already received if the connection is reset."""
    pieces = []
    try:
        while piece := await reader.read(1_000):
            pieces.append(piece)
    except ConnectionError:
        pass
    return b"".join(pieces)


async def trickle(
    connect: Callable[[], Awaitable[tuple[asyncio.StreamReader, asyncio.StreamWriter]]], begin: bytes
) -> bytes:
    """Trickle bytes until the server closes the connection, and return what it sent."""
    reader, writer = await connect()
    writer.write(begin)
    reply = asyncio.ensure_future(heard(reader))
    async with asyncio.timeout(PATIENCE_SECONDS / 4):
        while not reply.done():
            try:
                writer.write(b"x")
                await writer.drain()
            except ConnectionError:
                break
            await asyncio.sleep(SHORT / 10)
        writer.close()
        return await reply


def test_the_tool_server_cuts_off_a_request_that_trickles(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tools, "FRAME_TIMEOUT_SECONDS", SHORT)
    server = tools.ToolServer(str(tmp_path), lambda call: 0, lambda call: False, is_allowed=lambda uid: True)
    server.listen()
    thread = threading.Thread(target=server.serve, daemon=True)
    thread.start()
    try:
        reply = asyncio.run(
            trickle(lambda: asyncio.open_unix_connection(server.path), b"C" + struct.pack(">I", 10_000))
        )
        assert reply == b"", "it was cut off without an answer"
    finally:
        server.close()
        thread.join(PATIENCE_SECONDS)


def test_the_lock_service_and_the_witness_cut_off_a_request_that_trickles(monkeypatch: pytest.MonkeyPatch) -> None:
    """This also applies if the request was already answered and nothing waits for its body."""
    monkeypatch.setattr(arbiter, "BODY_SECONDS_MAX", SHORT)

    async def run() -> bytes:
        config = uvicorn.Config(Starlette(), http=arbiter.BoundedProtocol, lifespan="off", log_config=None)
        config.load()
        state = ServerState()
        loop = asyncio.get_running_loop()
        listener = await loop.create_server(
            lambda: arbiter.BoundedProtocol(listeners=[], config=config, server_state=state, app_state={}),
            "127.0.0.1",
            0,
        )
        async with listener:
            port = listener.sockets[0].getsockname()[1]
            return await trickle(
                lambda: asyncio.open_connection("127.0.0.1", port),
                b"POST /none HTTP/1.1\r\nHost: a\r\nContent-Length: 100000\r\n\r\n",
            )

    assert asyncio.run(run()).startswith(b"HTTP/1.1 404"), "the answer has come, and then the connection was ended"


def test_the_peer_rpc_service_cuts_off_a_request_that_trickles(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(courier, "_REQUEST_TIMEOUT_SECONDS", SHORT)
    chosen = build.settings(f'state_dir = "{tmp_path}"\nrun_dir = "{tmp_path}"\n')
    path = tmp_path / "courier.sock"

    async def run() -> bytes:
        service = courier.PeerRpcService(
            tmp_path / "quorate.toml", chosen, places.places(chosen), Log("n1", "courier", str(tmp_path / "log"))
        )
        async with await asyncio.start_unix_server(service._on_client_connection, path):
            return await trickle(lambda: asyncio.open_unix_connection(path), struct.pack(">I", 100_000))

    assert asyncio.run(run()) == b""


def test_the_scheduler_worker_moves_on_to_the_next_client(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(worker, "REQUEST_TIMEOUT_NS", SECOND // 5)
    log = Log("n1", "scheduler", str(tmp_path / "log"))
    listener = sockets.listen(tmp_path / "s.sock")

    def serve() -> None:
        worker.serve(
            listener, lambda cib, wall: (Graph(synapses=()), ()), worker.InputArchive(tmp_path / "pengine"), log
        )

    with socket.socket(socket.AF_UNIX) as half, socket.socket(socket.AF_UNIX) as whole:
        for connection in (half, whole):
            connection.settimeout(PATIENCE_SECONDS / 4)
            connection.connect(str(tmp_path / "s.sock"))
        half.sendall(struct.pack(">I", 1000))
        whole.sendall(frames.frame(msgspec.msgpack.encode(worker.SchedulerJob(key=7, wall_seconds=1, cib=b"<cib/>"))))
        threading.Thread(target=serve, daemon=True).start()
        reader, answers = frames.FrameReader(1 << 20), list[bytes]()
        while len(answers) < 2:  # the first message identifies the worker
            data = whole.recv(65_536)
            assert data
            answers += reader.feed(data)
        assert msgspec.msgpack.decode(answers[1], type=worker.SchedulerResult).key == 7


def test_each_pipelined_request_gets_the_full_timeout() -> None:
    """A client that sends continuously always has a partial request pending."""
    deadlines, reader, now = Deadlines(), frames.FrameReader(1000), clock.now()
    deadlines.on_activity(1, reader, now)
    assert deadlines.expired_connections(now + REQUEST_TIMEOUT_NS) == [] and deadlines.expired_connections(
        now + REQUEST_TIMEOUT_NS + 1
    ) == [1]
    stream = frames.frame(b"x" * 10)
    for step in range(1, 5):
        reader.feed(stream[5:] + stream[:5] if step > 1 else stream + stream[:5])
        deadlines.on_activity(1, reader, now + step * REQUEST_TIMEOUT_NS)
        assert deadlines.expired_connections(now + (step + 1) * REQUEST_TIMEOUT_NS) == []
    reader.feed(stream[5:7])
    deadlines.on_activity(1, reader, now + 5 * REQUEST_TIMEOUT_NS)
    assert deadlines.expired_connections(now + 5 * REQUEST_TIMEOUT_NS + 1) == [1]
    reader.feed(stream[7:])
    deadlines.on_activity(1, reader, now + 6 * REQUEST_TIMEOUT_NS)
    assert deadlines.expired_connections(now + 99 * REQUEST_TIMEOUT_NS) == []
