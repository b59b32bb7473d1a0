"""The process of the peer RPC service (the "courier").

It is a member of a cluster-wide group, accepts requests from root on a local socket, executes other nodes' requests in
threads, and authenticates the console's users (`visitors`).

It rejoins the group when its membership ends because the manager or the engine was restarted. When partitions merge,
one node of each offers the secrets that it has, so that a node that was offline gets them before it needs them.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import secrets
import signal
from collections.abc import Coroutine
from pathlib import Path

import msgspec

from quorate import group
from quorate.base import directories, frames
from quorate.host import places
from quorate.host.log import Log
from quorate.host.secrets import SecretError, SecretStore
from quorate.host.sockets import listen, listen_for_group
from quorate.host.sockets.admission import is_allowed
from quorate.host.sockets.credentials import GROUP, LateGroup, group_id
from quorate.model import settings
from quorate.model.access.table import CONNECTIONS, PEER_REQUESTS
from quorate.model.messages import courier
from quorate.model.messages.courier import PeerAnswers, PeerRequest
from quorate.model.secrets import Secret
from quorate.model.sentences import say

from .work import Worker

# The bookkeeping of requests in flight, without any I/O. A request waits for the last piece of the answer from each
# node that it addresses. A node that leaves the group, or was never in it, gets an error as its answer. Both the number
# of requests and the size of an answer are limited.


ERRANDS_MAX = 16


class _Open(msgspec.Struct):
    waiting: set[str]
    pieces: dict[str, list[bytes]] = msgspec.field(default_factory=dict)
    answers: dict[str, courier.NodeAnswer] = msgspec.field(default_factory=dict)


class OpenPeerRequests:
    """This node's requests in flight, and the answers that have arrived. `nodes` are all cluster nodes, as named in the
    settings.
    """

    def __init__(self, nodes: tuple[str, ...]) -> None:
        self._nodes = nodes
        self._open: dict[str, _Open] = {}
        self.members: tuple[str, ...] = ()

    def begin(self, key: str, nodes: tuple[str, ...] | None) -> tuple[str, ...]:
        """Register a request and return the group members to ask. Raises ValueError if too many are in flight, or a
        node does not exist.
        """
        if len(self._open) >= ERRANDS_MAX:
            raise ValueError(f"{ERRANDS_MAX} errands are under way; try again")
        wanted = tuple(dict.fromkeys(nodes)) if nodes is not None else tuple(sorted({*self._nodes, *self.members}))
        if unknown := [name for name in wanted if name not in self._nodes and name not in self.members]:
            raise ValueError(f"{', '.join(unknown)}: no such node; the cluster has {', '.join(self._nodes)}")
        asked = tuple(name for name in wanted if name in self.members)
        book = self._open[key] = _Open(set(asked))
        for name in wanted:
            if name not in self.members:
                book.answers[name] = courier.refusal(courier.NOT_UP)
        return asked

    def arrived(self, sender: str, piece: courier.AnswerPiece) -> None:
        book = self._open.get(piece.id)
        if book is None or sender not in book.waiting:
            return
        pieces = book.pieces.setdefault(sender, [])
        pieces.append(piece.data)
        if sum(map(len, pieces)) > courier.ANSWER_BYTES_MAX:
            self._settle(book, sender, courier.refusal(say("errands.too-long")))
        elif piece.is_last:
            self._settle(
                book, sender, courier.NodeAnswer(problem=piece.problem, said=piece.said, data=b"".join(pieces))
            )

    def view(self, members: tuple[str, ...]) -> None:
        self.members = members
        for book in self._open.values():
            for name in sorted(book.waiting - set(members)):
                self._settle(book, name, courier.refusal(courier.WENT_AWAY))

    def _settle(self, book: _Open, sender: str, answer: courier.NodeAnswer) -> None:
        book.waiting.discard(sender)
        book.pieces.pop(sender, None)
        book.answers[sender] = answer

    def is_complete(self, key: str) -> bool:
        return not self._open[key].waiting

    def close(self, key: str) -> dict[str, courier.NodeAnswer]:
        """Finish a request and return its answers, sorted by node. A node that has not answered gets an error."""
        book = self._open.pop(key)
        late = {name: courier.refusal(say("errands.late")) for name in book.waiting}
        return dict(sorted({**book.answers, **late}.items()))


def pieces_of(key: str, answer: courier.NodeAnswer) -> list[courier.AnswerPiece]:
    step = courier.PIECE_BYTES
    parts = [answer.data[at : at + step] for at in range(0, len(answer.data), step)] or [b""]
    *others, last = parts
    return [
        *(courier.AnswerPiece(id=key, is_last=False, data=part) for part in others),
        courier.AnswerPiece(id=key, is_last=True, problem=answer.problem, said=answer.said, data=last),
    ]


REJOIN_SECONDS = 1.0
_JOINING_SECONDS = 5.0  # How long a request waits for this node to join the group.
OFFER_SECRETS = 16  # Secrets per message. Each is at most 16 KiB, and most are short.
_ERRAND_BYTES_MAX = 4 * 1024 * 1024
_ERRAND_SECONDS = 30.0  # How long a local client may take to send its request.
LOOK_SECONDS = 5.0  # How often to check whether a certificate must be renewed.
OFFERS_SECONDS = 3.0  # How long it takes for other nodes' secrets to arrive.
_PROGRAMS_MAX = PEER_REQUESTS.limits[CONNECTIONS].root
_TIMEOUT_MS_MAX = 600_000


class Courier:
    """Sends local clients' requests to other nodes, answers the requests of other nodes, and replicates secrets."""

    def __init__(self, config: Path, chosen: settings.Settings, where: places.Places, log: Log) -> None:
        self._config = config
        self._where = where
        self._log = log
        self._worker = Worker(config, SecretStore(where.secrets))
        self._open_requests = OpenPeerRequests(tuple(node.name for node in chosen.nodes))
        self._group: group.Group | None = None
        self._news = asyncio.Condition()
        self._tasks: set[asyncio.Task[None]] = set()
        self._hands = asyncio.Semaphore(4)
        self._programs = 0
        self._has_console = chosen.console.is_on
        self._settings = chosen
        self._secrets_news = asyncio.Event()
        self._viewed_at = 0.0
        self._answer_server: asyncio.Server | None = None  # For the process that receives answers to alerts.
        self._doors: list[asyncio.Server] = []

    async def run(self) -> None:
        """Serve requests until cancelled."""
        asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, self._log.reopen)
        path = self._where.courier_socket
        path.unlink(missing_ok=True)
        former = os.umask(0o177)  # The socket is accessible only to root from the moment it exists.
        try:
            server = await asyncio.start_unix_server(self._serve, path)
        finally:
            os.umask(former)
        if self._settings.alerts.listen:
            from .answers import AnswerSocket

            self._answer_server = await AnswerSocket(self._where.manager_socket).open(self._where.run)
        if self._has_console:
            self._begin(self._keep_console())
            await self._receive_visitors()
        async with server:
            while True:
                try:
                    async with await group.join(courier.GROUP, config=self._config) as self._group:
                        async for event in self._group:
                            await self._take(event)
                except group.Ended:
                    # The manager or the engine is restarting. Pending requests fail as if the nodes had left.
                    pass
                self._group = None
                self._open_requests.view(())
                async with self._news:
                    self._news.notify_all()
                await asyncio.sleep(REJOIN_SECONDS)

    async def _take(self, event: group.Event) -> None:
        assert self._group is not None
        if isinstance(event, group.View):
            self._open_requests.view(event.members)
            self._viewed_at = asyncio.get_running_loop().time()
            if event.members != event.together and min(event.together) == self._group.node:
                self._begin(self._offer())
        else:
            try:
                parcel = courier.decode_parcel(event.payload)
            except msgspec.MsgspecError:
                return  # It is from another release. The requester will see no answer.
            match parcel:
                case courier.Ask() if self._group.node in parcel.nodes:
                    self._begin(self._answer(parcel))
                case courier.AnswerPiece():
                    self._open_requests.arrived(event.sender, parcel)
                case courier.Offer() if not event.is_own:
                    self._begin(self._accept(parcel))
                case _:
                    pass
        async with self._news:
            self._news.notify_all()

    def _begin(self, work: Coroutine[None, None, None]) -> None:
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _send(self, parcel: courier.Parcel) -> None:
        """Send a message to the group. Raises GroupError if it is unknown whether the message arrived."""
        if self._group is None:
            raise group.Ended("this node is not in the cluster")
        await self._group.send(courier.encode(parcel))

    async def _answer(self, ask: courier.Ask) -> None:
        async with self._hands:
            answer = await asyncio.to_thread(self._worker.do, ask.work)
            self._secrets_news.set()
            with contextlib.suppress(group.GroupError):  # The requester sees that this node has left.
                for piece in pieces_of(ask.id, answer):
                    await self._send(piece)

    async def _offer(self) -> None:
        known = await asyncio.to_thread(self._worker.store.all)
        with contextlib.suppress(group.GroupError):  # The next view triggers another offer.
            for at in range(0, len(known), OFFER_SECRETS):
                for parcel in _fitting(known[at : at + OFFER_SECRETS]):
                    await self._send(parcel)

    async def _accept(self, offer: courier.Offer) -> None:
        try:
            await asyncio.to_thread(self._worker.store.keep, offer.secrets)
        except SecretError as error:
            self._log.write("error", "secret", {"problem": str(error)})
        self._secrets_news.set()

    async def _receive_visitors(self) -> None:
        """Open the sockets on which the console's users are authenticated. The console authenticates nobody itself."""
        from .visitors.console_socket import ConsoleSocket
        from .visitors.judge import Authenticator
        from .visitors.login_socket import LoginSocket

        def complain(text: str) -> None:
            self._log.write("error", "internal-error", {"at": text})

        judge = Authenticator(self._where, is_plain=self._settings.console.is_plain, complain=complain)
        directories.make(self._where.console, 0o700)
        # The directory's permissions keep other users out.
        visited = listen(self._where.console_socket, 0o666, backlog=16)
        asked = listen_for_group(self._where.door_socket, backlog=128)
        console, login = (
            ConsoleSocket(judge, self._where.manager_socket, complain),
            LoginSocket(judge, self._settings, self._where),
        )
        self._doors = [
            await asyncio.start_unix_server(console.connected, sock=visited),
            await asyncio.start_unix_server(login.connected, sock=asked),
        ]

    async def _keep_console(self) -> None:
        """Keep the console's files up to date as secrets change and certificates age."""
        from quorate.host.arbiters.tls import TlsError

        from .console import ConsoleFiles  # Imported late, because certificates need a large library.

        files = ConsoleFiles(self._settings, self._where, self._worker.store)
        askers = LateGroup(self._where.door_socket, await asyncio.to_thread(group_id, GROUP))
        told = ""
        while True:
            askers.look()
            self._secrets_news.clear()
            try:
                if not await asyncio.to_thread(files.refresh) and self._makes_keys():
                    keys = await asyncio.to_thread(files.make_keys)
                    with contextlib.suppress(group.GroupError):  # The next view triggers another offer.
                        await self._send(courier.Offer(secrets=keys))
                    continue
                told = ""
            except (OSError, ValueError, SecretError, TlsError) as error:
                if str(error) != told:
                    told = str(error)
                    self._log.write("error", "cannot-start", {"error": f"the console: {told}"})
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._secrets_news.wait(), LOOK_SECONDS)

    def _makes_keys(self) -> bool:
        """Return whether this node should create the console keys.

        The member with the lowest name does so once all nodes have had time to offer existing keys. The others wait
        longer, in case that node has no console.
        """
        if self._group is None or not self._open_requests.members:
            return False
        waited = asyncio.get_running_loop().time() - self._viewed_at
        return waited > (OFFERS_SECONDS if min(self._open_requests.members) == self._group.node else 5 * OFFERS_SECONDS)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._programs += 1
        try:
            if self._programs <= _PROGRAMS_MAX:
                request = await _told(reader)
                if is_allowed(PEER_REQUESTS, writer.get_extra_info("socket"), request.work):
                    data = courier.encode(await self._ask_nodes(request))
                else:
                    data = courier.encode(PeerAnswers(problem="this request is not allowed"))
                writer.write(frames.frame(data))
                await writer.drain()
        except (OSError, asyncio.IncompleteReadError, msgspec.MsgspecError):
            # The client disconnected, is too slow, or is of another release. It sees the connection close.
            pass
        finally:
            self._programs -= 1
            writer.close()

    async def _ask_nodes(self, errand: PeerRequest) -> PeerAnswers:
        # The engine may have just disconnected this process, which rejoins in a moment.
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_JOINING_SECONDS), self._news:
                await self._news.wait_for(lambda: self._group is not None)
        mine = self._group
        if mine is None:
            return PeerAnswers(
                problem="this node is not in the cluster yet (or no more); try again when `crm_mon -1` shows it"
            )
        key = secrets.token_hex(8)
        try:
            asked = self._open_requests.begin(key, errand.nodes)
        except ValueError as error:
            return PeerAnswers(node=mine.node, problem=str(error))
        problem = ""
        try:
            if asked:
                await self._send(courier.Ask(id=key, nodes=asked, work=errand.work))
            async with asyncio.timeout(min(errand.timeout_ms, _TIMEOUT_MS_MAX) / 1000), self._news:
                await self._news.wait_for(lambda: self._open_requests.is_complete(key))
        except TimeoutError:
            pass  # The result has an error for each node that did not answer.
        except group.GroupError as error:
            problem = str(error)
        return PeerAnswers(node=mine.node, problem=problem, answers=self._open_requests.close(key))


async def _told(reader: asyncio.StreamReader) -> PeerRequest:
    """Read one request from a local client. Raises TimeoutError if it does not arrive completely in time."""
    async with asyncio.timeout(_ERRAND_SECONDS):
        return courier.decode_errand(await frames.read(reader, _ERRAND_BYTES_MAX))


def _fitting(secrets_: list[Secret]) -> list[courier.Offer]:
    """Pack secrets into one offer if they fit into one message, and otherwise into one offer each."""
    together = courier.Offer(secrets=tuple(secrets_))
    if len(courier.encode(together)) <= courier.PIECE_BYTES:
        return [together]
    return [courier.Offer(secrets=(each,)) for each in secrets_]


def run(chosen: settings.Settings, config: Path) -> int:
    """Run the service in a child of the supervisor. It exits when its parent does."""
    where = places.places(chosen)
    service = Courier(config, chosen, where, Log(chosen.node, "courier", chosen.log_file))
    asyncio.run(service.run())
    return 0
