"""The process of the peer RPC service ("courier" in socket and log names), which lets a program on one node ask other
nodes to do something.

It is a member of a cluster-wide process group, whose current membership is called the *view*. It accepts requests from
root on a local socket, executes other nodes' requests in threads, and authenticates the web console's users (the
package `visitors`).

A restart of the manager or the engine (the membership layer) drops this process from the group, and it then rejoins. It
also replicates secret resource parameters. When nodes join, every member sends its secrets to all (an *offer*). An
action that is there before its secret waits for it (`host/agents/secret_values`).
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import secrets
import signal
from collections.abc import Coroutine
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from quorate import group
from quorate.base import directories, frames
from quorate.host import places
from quorate.host.event_loop.retries import PatientExecutor
from quorate.host.log import Log
from quorate.host.secrets import SecretError, SecretStore
from quorate.host.sockets import listen, listen_for_group
from quorate.host.sockets.admission import is_allowed
from quorate.host.sockets.credentials import CLIENT_GROUP, ClientGroupWatcher, group_id
from quorate.host.state import secret_exchange
from quorate.model import settings
from quorate.model.access.table import CONNECTIONS, PEER_REQUESTS
from quorate.model.messages import peer_requests
from quorate.model.messages.peer_requests import PeerAnswers, PeerRequest
from quorate.model.secrets import Secret
from quorate.model.sentences import say
from quorate.model.service_files import FilesRequest, InstallFilesRequest

from .background import INSPECTIONS, inspect_in_child
from .pings import PingSocket
from .renewal import VerdictRenewer
from .work import PeerRequestExecutor

if TYPE_CHECKING:
    from .service_files import FilesService

# The bookkeeping of requests in flight, without any I/O. A request waits for the last piece of the answer from each
# node that it addresses. A node that leaves the group, or was never in it, gets an error as its answer. Both the number
# of requests and the size of an answer are limited.


REQUESTS_MAX = 16


class _PendingRequest(msgspec.Struct):
    awaited_nodes: set[str]
    is_counted: bool
    pieces: dict[str, list[bytes]] = msgspec.field(default_factory=dict)
    answers: dict[str, peer_requests.NodeAnswer] = msgspec.field(default_factory=dict)


class OpenPeerRequests:
    """This node's requests in flight, and the answers that have arrived. `nodes` are all cluster nodes, as named in the
    settings.
    """

    def __init__(self, nodes: tuple[str, ...]) -> None:
        self._nodes = nodes
        self._pending: dict[str, _PendingRequest] = {}
        self.members: tuple[str, ...] = ()

    def begin(self, key: str, nodes: tuple[str, ...] | None, *, is_counted: bool = True) -> tuple[str, ...]:
        """Register a request and return the group members to ask. Raises ValueError if too many are in flight, or a
        node does not exist. Users' pings are not counted: they have their own limit, and must not crowd out root.
        """
        if is_counted and sum(pending.is_counted for pending in self._pending.values()) >= REQUESTS_MAX:
            raise ValueError(f"{REQUESTS_MAX} requests are already in progress; try again")
        targets = tuple(dict.fromkeys(nodes)) if nodes is not None else tuple(sorted({*self._nodes, *self.members}))
        if unknown_nodes := [name for name in targets if name not in self._nodes and name not in self.members]:
            raise ValueError(f"{', '.join(unknown_nodes)}: no such node; the cluster has {', '.join(self._nodes)}")
        reachable_nodes = tuple(name for name in targets if name in self.members)
        pending = self._pending[key] = _PendingRequest(set(reachable_nodes), is_counted)
        for name in targets:
            if name not in self.members:
                pending.answers[name] = peer_requests.refusal_answer(peer_requests.NODE_OFFLINE_PROBLEM)
        return reachable_nodes

    def on_piece(self, sender: str, piece: peer_requests.AnswerPiece) -> None:
        pending = self._pending.get(piece.id)
        if pending is None or sender not in pending.awaited_nodes:
            return
        pieces = pending.pieces.setdefault(sender, [])
        pieces.append(piece.data)
        if sum(map(len, pieces)) > peer_requests.ANSWER_BYTES_MAX:
            self._record_answer(pending, sender, peer_requests.refusal_answer(say("errands.too-long")))
        elif piece.is_last:
            self._record_answer(
                pending,
                sender,
                peer_requests.NodeAnswer(
                    problem=piece.problem, localized_problem=piece.localized_problem, data=b"".join(pieces)
                ),
            )

    def on_view(self, members: tuple[str, ...]) -> None:
        """Take note of the group's new membership. Nodes that have left get an error as their answer."""
        self.members = members
        for pending in self._pending.values():
            for name in sorted(pending.awaited_nodes - set(members)):
                self._record_answer(pending, name, peer_requests.refusal_answer(peer_requests.NODE_LEFT_PROBLEM))

    def _record_answer(self, pending: _PendingRequest, sender: str, answer: peer_requests.NodeAnswer) -> None:
        pending.awaited_nodes.discard(sender)
        pending.pieces.pop(sender, None)
        pending.answers[sender] = answer

    def is_complete(self, key: str) -> bool:
        return not self._pending[key].awaited_nodes

    def close(self, key: str) -> dict[str, peer_requests.NodeAnswer]:
        """Finish a request and return its answers, sorted by node. A node that has not answered gets an error."""
        pending = self._pending.pop(key)
        timeout_answers = {name: peer_requests.refusal_answer(say("errands.late")) for name in pending.awaited_nodes}
        return dict(sorted({**pending.answers, **timeout_answers}.items()))


def split_answer(key: str, answer: peer_requests.NodeAnswer) -> list[peer_requests.AnswerPiece]:
    piece_size = peer_requests.PIECE_BYTES
    parts = [answer.data[offset : offset + piece_size] for offset in range(0, len(answer.data), piece_size)] or [b""]
    *leading_parts, last_part = parts
    return [
        *(peer_requests.AnswerPiece(id=key, is_last=False, data=part) for part in leading_parts),
        peer_requests.AnswerPiece(
            id=key, is_last=True, problem=answer.problem, localized_problem=answer.localized_problem, data=last_part
        ),
    ]


REJOIN_SECONDS = 0.1  # This is short because the node gets no secrets until it has joined.
_JOIN_TIMEOUT_SECONDS = 5.0  # How long a request waits for this node to join the group.
SECRETS_PER_OFFER = 16  # Secrets per message. Each is at most 16 KiB, and most are short.
_REQUEST_BYTES_MAX = 4 * 1024 * 1024
_REQUEST_TIMEOUT_SECONDS = 30.0  # How long a local client may take to send its request.
RENEWAL_POLL_SECONDS = 5.0  # How often to check whether a certificate must be renewed.
OFFER_WAIT_SECONDS = 3.0  # How long it takes for other nodes' secrets to arrive.
_CLIENTS_MAX = PEER_REQUESTS.limits[CONNECTIONS].root


class PeerRpcService:
    """Sends local clients' requests to other nodes, answers the requests of other nodes, and replicates secrets."""

    def __init__(self, config: Path, node_settings: settings.Settings, paths: places.Places, log: Log) -> None:
        self._config = config
        self._paths = paths
        self._log = log
        self._worker = PeerRequestExecutor(config, SecretStore(paths.secrets_dir))
        self._open_requests = OpenPeerRequests(tuple(node.name for node in node_settings.nodes))
        self._group: group.Group | None = None
        self._state_changed = asyncio.Condition()
        self._tasks: set[asyncio.Task[None]] = set()
        self._work_slots = asyncio.Semaphore(4)
        self._client_count = 0
        self._has_console = node_settings.console.is_enabled
        self._settings = node_settings
        self._secrets_changed = asyncio.Event()
        self._secret_senders: set[str] = set()  # The members whose secrets have all arrived since they joined.
        self._merge_lock = asyncio.Lock()  # Offers are stored in the order of their arrival.
        self._last_view_at = 0.0
        self._answer_server: asyncio.Server | None = None  # For the process that receives answers to alerts.
        self._console_servers: list[asyncio.Server] = []
        self._files: FilesService | None = None
        self._renewer = VerdictRenewer(
            config, paths.run, lambda text: log.write("warning", "verdict-not-renewed", {"why": text})
        )

    async def run(self) -> None:
        """Serve requests until cancelled."""
        loop = asyncio.get_running_loop()
        loop.set_default_executor(PatientExecutor())
        loop.add_signal_handler(signal.SIGHUP, self._log.reopen)
        self._record_secret_senders(set())
        path = self._paths.peer_rpc_socket
        path.unlink(missing_ok=True)
        previous_umask = os.umask(0o177)  # The socket is accessible only to root from the moment it exists.
        try:
            server = await asyncio.start_unix_server(self._on_client_connection, path)
        finally:
            os.umask(previous_umask)
        if self._settings.alerts.listen:
            from .answers import AnswerSocket

            self._answer_server = await AnswerSocket(self._paths.manager_socket).open(self._paths.run)
        if self._has_console:
            self._spawn(self._maintain_console_files())
            await self._open_console_sockets()
        pings = PingSocket(
            self._paths.run / peer_requests.PING_SOCKET_NAME,
            partial(self._ask_nodes, is_counted=False),
            self._wait_for_members,
        )
        self._spawn(pings.wait_for_client_group())
        self._spawn(self._renewer.run())
        with contextlib.closing(server), contextlib.closing(await pings.open()):  # This does not wait for the clients.
            while True:
                try:
                    async with await group.join(peer_requests.PEER_RPC_GROUP, config=self._config) as self._group:
                        async for event in self._group:
                            await self._on_event(event)
                except group.Ended:
                    # The manager or the engine is restarting. Pending requests fail as if the nodes had left.
                    pass
                self._group = None
                if self._secret_senders:
                    self._record_secret_senders(set())
                self._open_requests.on_view(())
                async with self._state_changed:
                    self._state_changed.notify_all()
                await asyncio.sleep(REJOIN_SECONDS)

    async def _on_event(self, event: group.Event) -> None:
        assert self._group is not None
        if isinstance(event, group.View):
            self._open_requests.on_view(event.members)
            self._last_view_at = asyncio.get_running_loop().time()
            self._record_secret_senders(self._secret_senders.intersection(event.together))
            # `event.together` lists the members that come from this node's previous view. If other nodes have joined,
            # all members offer their secrets: any one of them may leave, or may still be waiting for a secret itself.
            if event.members != event.together:
                self._spawn(self._offer_secrets())
        else:
            try:
                payload = peer_requests.decode_group_payload(event.payload)
            except msgspec.MsgspecError:
                return  # It is from another release. The requester will see no answer.
            if isinstance(payload, peer_requests.PeerTaskMessage) and isinstance(
                payload.work, peer_requests.ExamineNodeRequest
            ):
                self._renewer.begin()
            match payload:
                case peer_requests.PeerTaskMessage() if self._group.node in payload.nodes:
                    self._spawn(self._answer_request(payload))
                case peer_requests.AnswerPiece():
                    self._open_requests.on_piece(event.sender, payload)
                case peer_requests.SecretsOffer() if not event.is_own:
                    self._spawn(self._accept_secrets(event.sender, payload))
                case _:
                    pass
        async with self._state_changed:
            self._state_changed.notify_all()

    def _spawn(self, work: Coroutine[None, None, None]) -> None:
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _send(self, payload: peer_requests.GroupPayload) -> None:
        """Send a message to the group. Raises GroupError if it is unknown whether the message arrived."""
        if self._group is None:
            raise group.Ended("this node is not in the cluster")
        await self._group.send(peer_requests.encode(payload))

    async def _answer_request(self, request: peer_requests.PeerTaskMessage) -> None:
        if isinstance(request.work, FilesRequest):
            await self._send_answer(request.id, await self._answer_files_request(request.work))
            return
        async with self._work_slots:
            if request.is_background and isinstance(request.work, INSPECTIONS):
                answer = await asyncio.to_thread(inspect_in_child, self._config, request.work)
            else:
                answer = await asyncio.to_thread(self._worker.execute_request, request.work)
            if request.work != peer_requests.PING_TASK:
                self._secrets_changed.set()
            is_change = isinstance(request.work, peer_requests.StoreSecretsRequest) and request.work.secrets
            if is_change and not set(self._open_requests.members) <= set(request.nodes):
                self._spawn(self._offer_secrets())  # A node has joined since the request was sent.
            await self._send_answer(request.id, answer)

    async def _send_answer(self, key: str, answer: peer_requests.NodeAnswer) -> None:
        with contextlib.suppress(group.GroupError):  # The requester sees that this node has left.
            for piece in split_answer(key, answer):
                await self._send(piece)

    async def _answer_files_request(self, request: FilesRequest) -> peer_requests.NodeAnswer:
        if self._files is None:
            from quorate.base.service_files.tree import tree_of  # Imported late, because most clusters have no files.

            from .service_files import FilesService

            self._files = FilesService(
                self._paths.state_dir,
                tree_of(self._settings),
                partial(self._ask_nodes, is_counted=False),
                lambda: [name for name in self._open_requests.members if name != self._settings.node],
                self._log.write,
            )
        return await self._files.answer(request)

    async def _offer_secrets(self) -> None:
        all_secrets = await asyncio.to_thread(self._worker.store.all_secrets)
        with contextlib.suppress(group.GroupError):  # The next view triggers another offer.
            for offset in range(0, len(all_secrets), SECRETS_PER_OFFER):
                for offer in _pack_offers(all_secrets[offset : offset + SECRETS_PER_OFFER]):
                    await self._send(offer)
            await self._send(peer_requests.SecretsOffer(secrets=(), is_last=True))

    async def _accept_secrets(self, sender: str, offer: peer_requests.SecretsOffer) -> None:
        async with self._merge_lock:
            if offer.secrets:
                await self._merge_secrets(offer.secrets)
            if offer.is_last and sender in self._open_requests.members:
                self._record_secret_senders(self._secret_senders | {sender})

    async def _merge_secrets(self, offered_secrets: tuple[Secret, ...]) -> None:
        try:
            await asyncio.to_thread(self._worker.store.merge, offered_secrets)
        except SecretError as error:
            self._log.write("error", "secret", {"problem": str(error)})
        self._secrets_changed.set()

    def _record_secret_senders(self, senders: set[str]) -> None:
        self._secret_senders = senders
        try:
            secret_exchange.write_senders(self._paths.run, senders)
        except OSError as error:
            self._log.write("error", "secret", {"problem": str(error)})

    async def _open_console_sockets(self) -> None:
        """Open the sockets on which the console's users are authenticated. The console authenticates nobody itself."""
        from .visitors.console_socket import ConsoleSocket
        from .visitors.judge import Authenticator
        from .visitors.login_socket import LoginSocket
        from .visitors.node_queries import NodeQueries

        def report_error(text: str) -> None:
            self._log.write("error", "internal-error", {"at": text})

        authenticator = Authenticator(
            self._paths, is_plain_http=self._settings.console.is_plain_http, report_error=report_error
        )
        directories.make(self._paths.console_dir, 0o700)
        # The directory's permissions keep other users out.
        console_listener = listen(self._paths.console_socket, 0o666, backlog=16)
        login_listener = listen_for_group(self._paths.console_login_socket, backlog=128)
        console, login = (
            ConsoleSocket(
                authenticator,
                self._paths.manager_socket,
                report_error,
                NodeQueries(
                    self._paths.state_dir, self._settings.log_file, self._settings.node, self._paths.run, self._config
                ),
            ),
            LoginSocket(authenticator, self._settings, self._paths),
        )
        self._console_servers = [
            await asyncio.start_unix_server(console.on_connection, sock=console_listener),
            await asyncio.start_unix_server(login.on_connection, sock=login_listener),
        ]

    async def _maintain_console_files(self) -> None:
        """Keep the console's files up to date as secrets change and certificates age."""
        from quorate.host.arbiters.tls import TlsError

        from .console import ConsoleFiles  # Imported late, because certificates need a large library.

        files = ConsoleFiles(self._settings, self._paths, self._worker.store)
        socket_group = ClientGroupWatcher(
            self._paths.console_login_socket, await asyncio.to_thread(group_id, CLIENT_GROUP)
        )
        last_error = ""
        while True:
            socket_group.poll()
            self._secrets_changed.clear()
            try:
                if not await asyncio.to_thread(files.refresh) and self._should_make_keys():
                    keys = await asyncio.to_thread(files.make_keys)
                    with contextlib.suppress(group.GroupError):  # The next view triggers another offer.
                        await self._send(peer_requests.SecretsOffer(secrets=keys, is_last=False))
                    continue
                last_error = ""
            except (OSError, ValueError, SecretError, TlsError) as error:
                if str(error) != last_error:
                    last_error = str(error)
                    self._log.write("error", "cannot-start", {"error": f"the console: {last_error}"})
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._secrets_changed.wait(), RENEWAL_POLL_SECONDS)

    def _should_make_keys(self) -> bool:
        """Return whether this node should create the console keys.

        Another node may already have keys, so every node first waits for offers. The member with the lowest name waits
        the shortest time. The others step in later, in case that member has no console.
        """
        if self._group is None or not self._open_requests.members:
            return False
        waited_seconds = asyncio.get_running_loop().time() - self._last_view_at
        return waited_seconds > (
            OFFER_WAIT_SECONDS if min(self._open_requests.members) == self._group.node else 5 * OFFER_WAIT_SECONDS
        )

    async def _on_client_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._client_count += 1
        try:
            if self._client_count <= _CLIENTS_MAX:
                request, node = await _read_request(reader), self._settings.node
                if not is_allowed(PEER_REQUESTS, writer.get_extra_info("socket"), request.work):
                    outcome = PeerAnswers(problem="this request is not allowed")
                elif isinstance(request.work, InstallFilesRequest) and request.nodes == (node,):
                    # The manager asks this before a start, which must not depend on the group.
                    outcome = PeerAnswers(node=node, answers={node: await self._answer_files_request(request.work)})
                else:
                    outcome = await self._ask_nodes(request)
                writer.write(frames.frame(peer_requests.encode(outcome)))
                await writer.drain()
        except (OSError, asyncio.IncompleteReadError, msgspec.MsgspecError):
            # The client disconnected, is too slow, or is of another release. It sees the connection close.
            pass
        finally:
            self._client_count -= 1
            writer.close()

    async def _wait_for_members(self) -> tuple[str, ...]:
        """Return the group's members. If the engine has just disconnected this process, wait until it has rejoined."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_JOIN_TIMEOUT_SECONDS), self._state_changed:
                await self._state_changed.wait_for(lambda: self._group is not None)
        return self._open_requests.members

    async def _ask_nodes(self, request: PeerRequest, *, is_counted: bool = True) -> PeerAnswers:
        await self._wait_for_members()
        membership = self._group
        if membership is None:
            return PeerAnswers(
                problem="this node is not in the cluster yet (or no longer); try again when `crm status` shows it"
            )
        key = secrets.token_hex(8)
        try:
            targets = self._open_requests.begin(key, request.nodes, is_counted=is_counted)
        except ValueError as error:
            return PeerAnswers(node=membership.node, problem=str(error))
        problem = ""
        try:
            if targets:
                await self._send(
                    peer_requests.PeerTaskMessage(
                        id=key, nodes=targets, work=request.work, is_background=request.is_background
                    )
                )
            async with (
                asyncio.timeout(min(request.timeout_ms, peer_requests.TIMEOUT_MS_MAX) / 1000),
                self._state_changed,
            ):
                await self._state_changed.wait_for(lambda: self._open_requests.is_complete(key))
        except TimeoutError:
            pass  # The result has an error for each node that did not answer.
        except group.GroupError as error:
            problem = str(error)
        return PeerAnswers(node=membership.node, problem=problem, answers=self._open_requests.close(key))


async def _read_request(reader: asyncio.StreamReader) -> PeerRequest:
    """Read one request from a local client. Raises TimeoutError if it does not arrive completely in time."""
    async with asyncio.timeout(_REQUEST_TIMEOUT_SECONDS):
        return peer_requests.decode_request(await frames.read(reader, _REQUEST_BYTES_MAX))


def _pack_offers(secrets_: list[Secret]) -> list[peer_requests.SecretsOffer]:
    """Pack secrets into one offer if they fit into one message, and otherwise into one offer each."""
    combined_offer = peer_requests.SecretsOffer(secrets=tuple(secrets_), is_last=False)
    if len(peer_requests.encode(combined_offer)) <= peer_requests.PIECE_BYTES:
        return [combined_offer]
    return [peer_requests.SecretsOffer(secrets=(secret,), is_last=False) for secret in secrets_]


def run(node_settings: settings.Settings, config: Path) -> int:
    """Run the service in a child of the supervisor. It exits when its parent does."""
    paths = places.places(node_settings)
    service = PeerRpcService(config, node_settings, paths, Log(node_settings.node, "courier", node_settings.log_file))
    asyncio.run(service.run())
    return 0
