"""The socket on which members of haclient ask whether another node answers now, as `crmadmin --status` does.

They cannot use the main socket of the peer RPC service, which carries secrets. Here they choose only a node and a
timeout. Each connection carries one request and one reply, each prefixed with its length.

However many users ask, each node has at most one ping in flight, and gets at most one per `INTERVAL_SECONDS`.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable
from pathlib import Path

import msgspec

from quorate.base import frames
from quorate.host.sockets import listen_for_group
from quorate.host.sockets.admission import ConnectionQuota, role_of
from quorate.host.sockets.credentials import CLIENT_GROUP, ClientGroupWatcher, group_id, peer_of
from quorate.model.access.rules import Role
from quorate.model.access.table import CONNECTIONS, PINGS
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.messages import peer_requests
from quorate.model.messages.peer_requests import NodeAnswer, PeerAnswers, PeerRequest, PingRequest, refusal_answer
from quorate.model.sentences import say

INTERVAL_SECONDS = 0.1
REQUEST_BYTES_MAX = 1024
REQUEST_TIMEOUT_SECONDS = 5.0
GROUP_POLL_SECONDS = 5.0


class _NodePings(msgspec.Struct):
    """The pings of one node. Times are those of the event loop."""

    lock: asyncio.Lock = msgspec.field(default_factory=asyncio.Lock)
    sent_at: float = -math.inf
    alive_at: float = -math.inf  # When the last ping that got an answer was sent.


class PingSocket:
    """Pings other nodes for local users. `members` returns the nodes that `ask_nodes` can reach."""

    def __init__(
        self,
        path: Path,
        ask_nodes: Callable[[PeerRequest], Awaitable[PeerAnswers]],
        members: Callable[[], Awaitable[tuple[str, ...]]],
    ) -> None:
        self._path, self._ask_nodes, self._members = path, ask_nodes, members
        self._client_group = ClientGroupWatcher(path, group_id(CLIENT_GROUP))
        self._connections: ConnectionQuota[asyncio.StreamWriter] = ConnectionQuota(PINGS.limits[CONNECTIONS])
        self._pings_by_node: dict[str, _NodePings] = {}

    async def open(self) -> asyncio.Server:
        """Listen for root and for the group haclient."""
        return await asyncio.start_unix_server(self._on_connection, sock=listen_for_group(self._path, backlog=128))

    async def wait_for_client_group(self) -> None:
        """Give haclient access as soon as this group exists."""
        while self._client_group.gid is None:
            await asyncio.sleep(GROUP_POLL_SECONDS)
            self._client_group.poll()

    async def _on_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            connection = writer.get_extra_info("socket")
            role = role_of(connection, self._client_group.gid)
            evicted = self._connections.add(writer, 0 if role is Role.ROOT else peer_of(connection)[1])
            if evicted is writer:
                return
            if evicted is not None:
                evicted.transport.abort()
            async with asyncio.timeout(REQUEST_TIMEOUT_SECONDS):
                request = decode_msgpack(await frames.read(reader, REQUEST_BYTES_MAX), PingRequest)
            is_allowed = PINGS.allows(role, request)
            reply = await self.ping(request) if is_allowed else PeerAnswers(problem="this request is not allowed")
            writer.write(frames.frame(peer_requests.encode(reply)))
            await writer.drain()
        except (OSError, asyncio.IncompleteReadError, msgspec.MsgspecError):
            pass  # The client disconnected, is too slow, or sent something else.
        finally:
            self._connections.remove(writer)
            writer.close()

    async def ping(self, request: PingRequest) -> PeerAnswers:
        """Return the node's answer to a ping that was sent after this call began. Callers that wait share one."""
        now, node = asyncio.get_running_loop().time, request.node
        asked_at = now()
        deadline = asked_at + request.timeout_ms / 1000
        if node not in await self._members():
            return PeerAnswers(answers={node: refusal_answer(peer_requests.NODE_OFFLINE_PROBLEM)})
        pings = self._pings_by_node.setdefault(node, _NodePings())
        try:
            async with asyncio.timeout_at(deadline) as timeout, pings.lock:
                if pings.alive_at > asked_at:
                    return PeerAnswers(answers={node: NodeAnswer()})
                await asyncio.sleep(max(0.0, pings.sent_at + INTERVAL_SECONDS - now()))
                timeout.reschedule(None)  # The request has its own timeout, and must not be cancelled half sent.
                pings.sent_at = now()
                remaining_ms = max(1, int(1000 * (deadline - now())))
                reply = await self._ask_nodes(
                    PeerRequest(work=peer_requests.PING_TASK, nodes=(node,), timeout_ms=remaining_ms)
                )
                if node in reply.answers and not reply.answers[node].problem:
                    pings.alive_at = pings.sent_at
                return reply
        except TimeoutError:
            return PeerAnswers(answers={node: refusal_answer(say("errands.late"))})
