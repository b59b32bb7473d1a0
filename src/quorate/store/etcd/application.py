"""The ASGI application that serves the endpoints of etcd's JSON API, and its access control.

The etcd gateway (`process`) runs it. Requests are translated by `messages` and sent to this node's replicated key-value
store over a `StoreLink`. There are no passwords: on loopback, the kernel knows which user owns the other end of a
connection.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Mapping, MutableMapping
from typing import Any, TypeVar

import msgspec

from quorate.host import clock
from quorate.host.linux import accounts
from quorate.host.sockets.connections import socket_owner
from quorate.host.web.entrance import mark_authenticated
from quorate.host.web.server import abort_connection
from quorate.model.access.rules import Role
from quorate.model.access.table import GATEWAY
from quorate.model.encoding.blake2 import blake2b
from quorate.model.ids import SECOND
from quorate.model.store import requests
from quorate.model.store.entries import Put
from quorate.model.store.requests import PUBLIC_PREFIX, is_within_prefix

from . import messages as etcd
from . import transactions
from .link import StoreLink
from .messages import (
    FAILED_PRECONDITION,
    INVALID_ARGUMENT,
    NOT_FOUND,
    EtcdError,
    error_for_refusal,
    permission_error,
    unimplemented_error,
)

ROOT = "root"
NAME_CACHE_NS = 60 * SECOND  # how long a user name is cached; a directory service may be slow

Endpoint = tuple[str, int]


class UserAuthorizer:
    """Identifies the user of a connection, and checks which keys that user may access.

    `allow` maps each user to the permitted key prefix.
    `on_denied` is called once with the name of each user who is refused.
    """

    def __init__(self, allow: Mapping[str, str], on_denied: Callable[[str], None]) -> None:
        self._prefixes = {ROOT: PUBLIC_PREFIX, **{user: prefix.encode() for user, prefix in allow.items()}}
        self._on_denied = on_denied
        self._names: dict[int, tuple[str, int]] = {}  # uid -> (user name, time of the lookup)
        self._uids = {ROOT: 0}
        self._denied_users: set[str] = set()

    async def identify(self, client: Endpoint, server: Endpoint) -> str:
        """Return the name of the user at the other end of a connection. Raises EtcdError."""
        try:
            uid = socket_owner(client, server)
        except OSError:
            uid = None
        if uid is None:
            raise permission_error("unknown-user")
        return ROOT if uid == 0 else await self._user_name(uid)

    def check_keys(self, user: str, request: object) -> None:
        """Check that a user may make a request. Raises EtcdError if it touches keys outside the user's prefix."""
        prefix = self._prefixes.get(user)
        if prefix is None or not is_within_prefix(request, prefix):
            raise self._denial_error(user)

    def check_path(self, user: str, path: str) -> None:
        """Check a request against the authorization table. Raises EtcdError."""
        if path not in GATEWAY.requests:
            raise unimplemented_error("no-such-call", path=path[:60])
        if not GATEWAY.allows(
            Role.ROOT if user == ROOT else Role.ALLOWED if user in self._prefixes else Role.OTHER, path
        ):
            raise self._denial_error(user)

    def uid_of(self, user: str) -> int | None:
        """Return the uid of a user name that `identify` has returned. The store counts leases, watches and changes per
        uid.
        """
        return self._uids.get(user)

    def _denial_error(self, user: str) -> EtcdError:
        if user not in self._denied_users:
            self._denied_users.add(user)
            self._on_denied(user)
        return permission_error("not-allowed", user=user)

    async def _user_name(self, uid: int) -> str:
        name, cached_at = self._names.get(uid, ("", 0))
        if not name or clock.now() - cached_at > NAME_CACHE_NS:
            try:
                name = await asyncio.to_thread(accounts.name_of, uid)
            except accounts.NoSuchUser:
                name = f"#{uid}"
            except accounts.DirectoryUnavailable:
                name = name or f"#{uid}"
            self._names[uid] = name, clock.now()
            self._uids[name] = uid
        return name


BODY_BYTES_MAX = 128 * 1024  # enough for a request of 60 KiB in base64
LARGE_BODY_BYTES = (
    4 * 1024
)  # Larger requests are decoded one per iteration of the event loop, so that small ones run in between.
UNREAD_TIMEOUT_SECONDS = 30.0  # how long a client may leave the events of its watch unread
# A read that tests whether the store is serving. The store refuses it only while it refuses every request.
_SERVING_PROBE = requests.ReadRequest(requests.PUBLIC_PREFIX, is_linearizable=False)
_JSON_CONTENT_TYPE = (b"content-type", b"application/json")

Scope = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[MutableMapping[str, Any]]]
Send = Callable[[MutableMapping[str, Any]], Awaitable[None]]
T = TypeVar("T")


class _Disconnected(Exception):
    """The client disconnected before its request was complete."""


class EtcdApplication:
    """The web application that implements etcd's API.

    `node` is the name of this node, and `address` is the URL of this server.
    `lease_link` carries lease grants and renewals, which on `link` would queue behind all transactions and events.
    """

    def __init__(self, node: str, address: str, link: StoreLink, lease_link: StoreLink, users: UserAuthorizer) -> None:
        self._lease_link = lease_link
        self._large_request_lock = asyncio.Lock()
        self._node, self._address, self._link, self._users = node, address, link, users
        self._member_id = int.from_bytes(blake2b(node.encode(), 8)) >> 1 or 1

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        try:
            await self._serve(scope, receive, send)
        except EtcdError as refusal:
            await _send_json(send, refusal.status, refusal.to_json())
        except _Disconnected:
            return
        except TimeoutError:  # the client has stopped reading, so there is no point in closing the response cleanly
            abort_connection(scope)

    async def _serve(self, scope: Scope, receive: Receive, send: Send) -> None:
        user = await self._users.identify(scope["client"], scope["server"])
        mark_authenticated(scope, user)
        if any(
            name == b"origin" for name, _ in scope["headers"]
        ):  # a web page in a local browser would otherwise act with its user's permissions
            raise permission_error("from-browser")
        body = await _read_body(receive)
        path = scope["path"]
        if scope["method"] != ("GET" if path == "/version" else "POST"):
            raise unimplemented_error("no-such-call", path=f"{scope['method']} {path[:60]}")
        self._users.check_path(user, path)
        if len(body) > LARGE_BODY_BYTES:
            async with self._large_request_lock:
                await asyncio.sleep(0)
        if path == "/version":
            await self._request(_SERVING_PROBE, requests.ReadResult)
            await _send_json(send, 200, {"etcdserver": requests.ETCD_VERSION, "etcdcluster": requests.ETCD_VERSION})
        elif path == "/v3/watch":
            await self._watch(user, etcd.watch_request(etcd.parse_request(body)), receive, send)
        else:
            answer = await self._handle_call(user, path, etcd.parse_request(body))
            await _send_json(send, 200, {"result": answer} if path == "/v3/lease/keepalive" else answer)

    async def _handle_call(self, user: str, path: str, fields: etcd.JsonMessage) -> etcd.JsonMessage:
        match path:
            case "/v3/kv/range":
                return etcd.range_response(*await self._request(etcd.range_request(fields), requests.ReadResult, user))
            case "/v3/kv/put":
                return etcd.put_response(*await self._run_transaction(etcd.put_request(fields), user))
            case "/v3/kv/deleterange":
                return etcd.delete_response(
                    *await self._request(etcd.delete_request(fields), requests.TransactionDone, user)
                )
            case "/v3/kv/txn":
                return etcd.transaction_response(*await self._run_transaction(etcd.transaction_request(fields), user))
            case "/v3/lease/grant":
                return etcd.lease_response(*await self._request(etcd.grant_request(fields), requests.LeaseReply, user))
            case "/v3/lease/keepalive":
                return etcd.lease_response(*await self._request(etcd.renew_request(fields), requests.LeaseReply, user))
            case "/v3/lease/revoke":
                return etcd.put_response(
                    *await self._request(
                        requests.RevokeLeaseRequest(etcd.parse_lease_id(fields)), requests.TransactionDone, user
                    )
                )
            case "/v3/cluster/member/list":
                header, _ = await self._request(_SERVING_PROBE, requests.ReadResult)
                return etcd.members_response(header, self._node, self._address)
            case "/v3/auth/authenticate":
                await self._request(_SERVING_PROBE, requests.ReadResult)
                raise EtcdError(412, FAILED_PRECONDITION, "etcdserver: authentication is not enabled")
        raise unimplemented_error("no-such-call", path=path[:60])

    async def _run_transaction(
        self, request: requests.TransactionRequest, user: str
    ) -> tuple[etcd.ResponseHeader, requests.TransactionDone]:
        """Run a transaction. Raises EtcdError.

        The store refuses a lease that it cannot use, in whichever branch. etcd reports only a lease that does not exist,
        and only in a branch that is taken. So after such a refusal, find out why the lease is unusable, and which
        branches are taken.
        """
        try:
            return await self._request(request, requests.TransactionDone, user)
        except EtcdError as error:
            if error.code != NOT_FOUND:
                raise
            not_found = error
        transaction = request.transaction
        leases = transactions.named_leases([transaction])
        if len(leases) > 1:  # The store does not say which one it has refused.
            raise unimplemented_error("no-such-lease-in-transaction")
        # This raises an error if the lease belongs to the other node, or if its end is in doubt.
        _, renewal = await self._request(requests.RenewLeaseRequest(*leases), requests.LeaseReply, user)
        if renewal.ttl_ms >= 0:  # The lease was about to end, but did not.
            raise error_for_refusal(requests.UnavailableReply("lease-ending"))
        if not transaction.compare and transactions.named_leases(
            step for step in transaction.then if isinstance(step, Put)
        ):
            raise not_found  # The lease is used unconditionally.
        dry_run = requests.TransactionRequest(transactions.without_writes(transaction))
        header, result = await self._request(dry_run, requests.TransactionDone, user)
        writes = list(transactions.chosen_writes(transaction, result))
        if not writes:
            return header, result
        raise not_found if transactions.named_leases(writes) else unimplemented_error("no-such-lease-in-transaction")

    async def _request(
        self, request: requests.StoreRequest, reply_type: type[T], user: str = ""
    ) -> tuple[etcd.ResponseHeader, T]:
        """Send a request to the store, and return the header and the reply. Raises EtcdError.

        With a `user`, the keys are checked first. Without one, the request is the gateway's own probe of the store.
        """
        if user:
            self._users.check_keys(user, request)
        link = (
            self._lease_link
            if isinstance(request, requests.GrantLeaseRequest | requests.RenewLeaseRequest)
            else self._link
        )
        envelope = await link.send_request(request, self._users.uid_of(user))
        answer = envelope.reply
        if isinstance(answer, requests.UnavailableReply | requests.RefusedReply):
            raise error_for_refusal(answer)
        assert isinstance(answer, reply_type)
        return self._response_header(envelope), answer

    def _response_header(self, envelope: requests.NumberedReply) -> etcd.ResponseHeader:
        answer, revision = envelope.reply, envelope.revision
        if isinstance(answer, requests.TransactionDone | requests.ReadResult):
            revision = answer.revision
        elif isinstance(answer, requests.WatchEvents):
            revision = answer.events[-1].revision
        return etcd.ResponseHeader(envelope.store_id, self._member_id, revision, envelope.generation)

    async def _watch(self, user: str, request: requests.WatchRequest, receive: Receive, send: Send) -> None:
        """Serve a watch until the client disconnects or events may have been missed."""
        self._users.check_keys(user, request)
        sender = asyncio.create_task(self._stream_events(user, request, send))
        disconnect = asyncio.create_task(_wait_for_disconnect(receive))
        try:
            await asyncio.wait({sender, disconnect}, return_when=asyncio.FIRST_COMPLETED)
        finally:
            sender.cancel()
            disconnect.cancel()
            await asyncio.wait({sender, disconnect})
        if not sender.cancelled():
            sender.result()  # re-raise its error for the client

    async def _stream_events(self, user: str, request: requests.WatchRequest, send: Send) -> None:
        """Send the events of a watch to the client.

        Raises EtcdError if the watch cannot start, and TimeoutError if the client does not read.
        """
        has_begun = False
        async with contextlib.aclosing(self._link.watch(request, self._users.uid_of(user))) as envelopes:
            async for envelope in envelopes:
                answer = envelope.reply
                if isinstance(answer, requests.UnavailableReply | requests.RefusedReply):
                    raise error_for_refusal(answer)
                if not has_begun:
                    has_begun = True
                    await send({"type": "http.response.start", "status": 200, "headers": [_JSON_CONTENT_TYPE]})
                line = (
                    msgspec.json.encode({"result": etcd.watch_response(self._response_header(envelope), answer)})
                    + b"\n"
                )
                await _send_with_timeout(send, line, is_last=False)
                if isinstance(answer, requests.WatchEnded):
                    break
        if not has_begun:
            raise error_for_refusal(requests.UnavailableReply("not-now"))
        await _send_with_timeout(send, b"", is_last=True)


async def _send_with_timeout(send: Send, data: bytes, *, is_last: bool) -> None:
    async with asyncio.timeout(UNREAD_TIMEOUT_SECONDS):
        await send({"type": "http.response.body", "body": data, "more_body": not is_last})


async def _send_json(send: Send, status: int, message: etcd.JsonMessage) -> None:
    body = msgspec.json.encode(message)
    headers = [_JSON_CONTENT_TYPE, (b"content-length", b"%d" % len(body))]
    await send({"type": "http.response.start", "status": status, "headers": headers})
    await send({"type": "http.response.body", "body": body})


async def _read_body(receive: Receive) -> bytes:
    """Read the body of a request. Raises EtcdError."""
    body = b""
    while True:
        message = await receive()
        if message["type"] == "http.disconnect":
            raise _Disconnected
        body += bytes(message.get("body", b""))
        if len(body) > BODY_BYTES_MAX:
            raise EtcdError(413, INVALID_ARGUMENT, "etcdserver: request is too large")
        if not message.get("more_body"):
            return body


async def _wait_for_disconnect(receive: Receive) -> None:
    while (await receive())["type"] != "http.disconnect":
        pass
