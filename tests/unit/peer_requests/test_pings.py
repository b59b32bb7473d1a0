"""Users other than root get a fresh answer from another node, and nothing else."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from quorate.base import frames
from quorate.model.access.rules import Role
from quorate.model.access.table import CONNECTIONS, PINGS
from quorate.model.messages import peer_requests
from quorate.model.messages.peer_requests import NodeAnswer, PeerAnswers, PeerRequest, PingRequest
from quorate.peer_requests import pings
from quorate.peer_requests.service import REQUESTS_MAX, OpenPeerRequests

PING = PingRequest(node="n2", timeout_ms=60_000)


class Peers:
    """The nodes n2 and n3 behind a ping socket. n2 answers only while `is_thawed` is set."""

    def __init__(self, directory: Path) -> None:
        self.path = directory / peer_requests.PING_SOCKET_NAME
        self.socket = pings.PingSocket(self.path, self.ask, self.members)
        self.requests: list[PeerRequest] = []
        self.is_asked, self.is_thawed = asyncio.Event(), asyncio.Event()
        self.is_thawed.set()

    async def members(self) -> tuple[str, ...]:
        return "n2", "n3"

    async def ask(self, request: PeerRequest) -> PeerAnswers:
        self.requests.append(request)
        self.is_asked.set()
        if request.nodes == ("n2",):
            await self.is_thawed.wait()
        return PeerAnswers(answers=dict.fromkeys(request.nodes, NodeAnswer()))

    async def send(self, request: object, *, idle_connections: int = 0) -> None:
        async with await self.socket.open():
            connections = [await asyncio.open_unix_connection(self.path) for _ in range(idle_connections + 1)]
            reader, writer = connections[-1]
            writer.write(frames.frame(peer_requests.encode(request)))
            await asyncio.gather(reader.read(), return_exceptions=True)
            for _, writer in connections:
                writer.close()


@pytest.mark.parametrize(("role", "count"), [(Role.RESTRICTED, 1), (Role.OTHER, 0)])
def test_only_members_may_ping(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, role: Role, count: int) -> None:
    monkeypatch.setattr(pings, "role_of", lambda *_: role)
    peers = Peers(tmp_path)
    asyncio.run(peers.send(PING))
    assert [request.work for request in peers.requests] == [peer_requests.PING_TASK] * count


@pytest.mark.parametrize(
    "message",
    [
        PeerRequest(work=peer_requests.ListSecretsRequest()),
        PingRequest(node="n9", timeout_ms=1000),
        PingRequest(node="n2", timeout_ms=2**63),
        {"node": "n2", "timeout_ms": 1000, "padding": "x" * pings.REQUEST_BYTES_MAX},
    ],
)
def test_nothing_but_a_valid_ping_reaches_a_node(tmp_path: Path, message: object) -> None:
    peers = Peers(tmp_path)
    asyncio.run(peers.send(message))
    assert not peers.requests


def test_connections_are_limited(tmp_path: Path) -> None:
    peers = Peers(tmp_path)
    asyncio.run(peers.send(PING, idle_connections=PINGS.limits[CONNECTIONS].root))
    assert not peers.requests


def test_callers_share_a_later_ping_and_a_frozen_node_delays_no_other(tmp_path: Path) -> None:
    async def run(peers: Peers) -> None:
        peers.is_thawed.clear()
        first = asyncio.create_task(peers.socket.ping(PING))
        await peers.is_asked.wait()
        later = asyncio.gather(*(peers.socket.ping(PING) for _ in range(20)))
        hurried = await peers.socket.ping(PingRequest(node="n2", timeout_ms=1))
        assert hurried.answers["n2"].message_code == "errands.late"
        assert not (await peers.socket.ping(PingRequest(node="n3", timeout_ms=60_000))).answers["n3"].problem
        peers.is_thawed.set()
        assert not any(reply.answers["n2"].problem for reply in (await first, *await later))
        assert [request.nodes for request in peers.requests] == [("n2",), ("n3",), ("n2",)]

    asyncio.run(run(Peers(tmp_path)))


def test_pings_leave_root_all_its_requests() -> None:
    requests = OpenPeerRequests(("n1", "n2"))
    for number in range(REQUESTS_MAX):
        requests.begin(f"root {number}", None)
        requests.begin(f"ping {number}", ("n2",), is_counted=False)
    with pytest.raises(ValueError, match="in progress"):
        requests.begin("one more", None)
