"""The middleware in front of all routes of the web console. It checks the Host header, authenticates, limits rates and
sizes, and prevents CSRF.

Each client gets 10 requests per second, with bursts, and 16 event streams. A client is identified by its
session, its token or a URL that the cluster has signed. Only anonymous senders are identified by their address. So even
if all traffic comes through one proxy, anonymous senders cannot use up the quota of authenticated users. The number of
connections is limited by the listener (`host/web`). A stream is closed when its session ends.
"""

from __future__ import annotations

import asyncio
import hmac
from collections import Counter
from collections.abc import Awaitable, Callable, Collection
from typing import Protocol
from urllib.parse import parse_qsl, urlsplit

import msgspec
from starlette.datastructures import MutableHeaders
from starlette.requests import ClientDisconnect, Request
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from quorate.host.web.access import RateLimiter, network_of
from quorate.host.web.entrance import mark_authenticated
from quorate.model.sentences import say
from quorate.model.values import parse_digits

from ..cluster import Principal, RequestRefused
from .page import refusal_response

# Forms: their fields, and the CSRF token that proves that a form came from one of the console's pages.


FORM_TOKEN = "form-token"
FORM_TYPE = "application/x-www-form-urlencoded"
_FIELDS_MAX = 1_000  # The form of a large agent has about 200.


def form_token(request: Request) -> str:
    """Return the CSRF token for this user's forms. It is "" for a client without a session, which needs none."""
    return str(getattr(request.state, "form_token", ""))


async def read_form(request: Request) -> dict[str, str]:
    """Return the fields of a submitted form. If a field occurs twice, the last value wins. Raises RequestRefused if the
    body is not a form.
    """
    return parse_form(request.headers.get("content-type", ""), await request.body())


def parse_form(content_type: str, body: bytes) -> dict[str, str]:
    if content_type.partition(";")[0].strip().lower() != FORM_TYPE:
        raise RequestRefused(415, "not-a-form", f"This address takes a form ({FORM_TYPE}) only.")
    try:
        return dict(parse_qsl(body.decode(), keep_blank_values=True, errors="strict", max_num_fields=_FIELDS_MAX))
    except ValueError:
        raise RequestRefused(400, "not-a-form", "The form data cannot be decoded.") from None


RATE_PER_S = 10.0
RATE_LIMIT_MESSAGE = say("entry.too-many")
STREAMS_MAX = 16
BODY_BYTES_MAX = 8 * 1024 * 1024
ANONYMOUS_BODY_BYTES_MAX = 4096
TOTAL_BODY_BYTES_MAX = 4 * BODY_BYTES_MAX  # The total for all requests in flight. One user may use a quarter of it.
SMALL_BODY_BYTES = 64 * 1024  # A body up to this size is accepted even if that total is exceeded.
SAFE_METHODS = ("GET", "HEAD", "OPTIONS")
STATIC_PREFIX = "/static/"  # Not rate-limited, because serving a static file costs no more than refusing it.
SESSION_CHECK_SECONDS = 5.0  # How soon a stream notices that its session has ended.
SECURITY_HEADERS = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "font-src 'self'; manifest-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'; "
    "require-trusted-types-for 'script'",
    "Cache-Control": "no-store",
    # With no referrer at all, browsers would submit forms with the origin `null`.
    "Referrer-Policy": "same-origin",
    "X-Content-Type-Options": "nosniff",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
}


class Authentication(msgspec.Struct, frozen=True, kw_only=True):
    """The result of authenticating a request."""

    principal: Principal
    client: str  # The rate-limit key.
    form_token: str = ""  # The CSRF token of a browser session, or "" for a program with a bearer token.
    is_valid: Callable[[], Awaitable[bool]]  # Checks whether the session or token is still valid.


class RequestAuthenticator(Protocol):
    """Identifies the sender of a request for the guard."""

    async def authenticate(self, request: Request) -> Authentication | None:
        """Authenticate a request. Return None if the path is public. Raises RequestRefused."""

    async def public_client_key(self, request: Request, body: bytes) -> str:
        """Return the rate-limit key of a request to a public page (its session or signed link), or "" if the sender is
        anonymous.
        """


class Guard:
    """The checks that every request must pass before it reaches the application.

    `names` are the accepted host names, in lower case. If there are none, any name is accepted.
    """

    def __init__(
        self, app: ASGIApp, authenticator: RequestAuthenticator, names: Collection[str], now: Callable[[], int]
    ) -> None:
        self._app = app
        self._authenticator = authenticator
        self._host_names = frozenset(names)
        self._now = now
        self._rates = RateLimiter()
        self._stream_counts: Counter[str] = Counter()
        # Bytes of request bodies in memory, by user. "" stands for anonymous clients.
        self._body_bytes: Counter[str] = Counter()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            return
        request = Request(scope, receive)
        body_size, user = 0, ""
        try:
            self._check_host(request)
            authentication = await self._authenticate(request)
            if authentication is not None:
                user = authentication.principal.user or authentication.client
                mark_authenticated(scope, user)
                scope.setdefault("state", {}).update(
                    visitor=authentication.principal, form_token=authentication.form_token
                )
            if request.method not in SAFE_METHODS:
                body = await self._read_checked_body(request, authentication, user)
                body_size = len(body)
                receive = _replay_body(body, receive)
            await _ResponseRunner(self._app, scope, receive, send, authentication, self._stream_counts).run()
        except RequestRefused as error:
            await refusal_response(request, error)(scope, receive, _with_headers(send))
        except ClientDisconnect:
            return
        finally:
            self._release_body_bytes(user, body_size)

    def _check_host(self, request: Request) -> None:
        try:
            name = urlsplit(f"//{request.headers.get('host', '')}").hostname or ""
        except ValueError:
            name = ""
        if self._host_names and name not in self._host_names:
            remedy = f'[console] names = ["{name}"]' if name else ""
            raise RequestRefused(
                421, "unknown-host", f"This console is not known as {name or 'nothing'}.", remedy=remedy
            )

    async def _authenticate(self, request: Request) -> Authentication | None:
        """Authenticate and rate-limit a request. A refused sender is counted by address, like any anonymous one."""
        try:
            authentication = await self._authenticator.authenticate(request)
        except RequestRefused:
            self._check_rate(_address_key(request))
            raise
        if authentication is not None:
            self._check_rate(authentication.client)
        elif request.method in SAFE_METHODS and not request.url.path.startswith(STATIC_PREFIX):
            await self._count_public_request(request, b"")
        return authentication

    async def _count_public_request(self, request: Request, body: bytes) -> None:
        if client := await self._authenticator.public_client_key(request, body):
            mark_authenticated(request.scope, client)
        self._check_rate(client or _address_key(request))

    async def _read_checked_body(self, request: Request, authentication: Authentication | None, user: str) -> bytes:
        """Read the body of a state-changing request, and check that it is not a cross-site forgery. Raises
        RequestRefused.
        """
        if authentication is None:
            try:
                _check_origin(request)
                body = await self._read_body(request, ANONYMOUS_BODY_BYTES_MAX, user)
            except RequestRefused:
                self._check_rate(_address_key(request))
                raise
            await self._count_public_request(request, body)
            return body
        _check_origin(request)
        body = await self._read_body(request, BODY_BYTES_MAX, user)
        if authentication.form_token:
            _check_form_token(request, body, authentication.form_token)
        return body

    def _check_rate(self, client: str) -> None:
        if not self._rates.allows(client, RATE_PER_S, self._now()):
            raise RequestRefused(429, "too-many-requests", RATE_LIMIT_MESSAGE)

    async def _read_body(self, request: Request, limit: int, user: str) -> bytes:
        """Read the body of a request. It counts toward `_body_bytes` from its first chunk until the response is sent.
        Raises RequestRefused.
        """
        content_length = request.headers.get("content-length", "0")
        if not content_length.isdecimal():
            raise RequestRefused(400, "bad-length", "The length of the request is not a number.")
        body = bytearray()
        try:
            self._check_size(parse_digits(content_length), limit, user)
            async for chunk in request.stream():
                body += chunk
                self._body_bytes[user] += len(chunk)
                self._check_size(len(body), limit, user)
        except BaseException:
            self._release_body_bytes(user, len(body))
            raise
        return bytes(body)

    def _release_body_bytes(self, user: str, size: int) -> None:
        self._body_bytes[user] -= size
        if not self._body_bytes[user]:
            del self._body_bytes[user]

    def _check_size(self, size: int, limit: int, user: str) -> None:
        if size > limit:
            raise RequestRefused(
                413, "too-large", f"The request is too large: at most {limit // 1024} KiB are accepted."
            )
        if size > SMALL_BODY_BYTES and (
            self._body_bytes[user] > TOTAL_BODY_BYTES_MAX // 4 or self._body_bytes.total() > TOTAL_BODY_BYTES_MAX
        ):
            raise RequestRefused(503, "busy", "Too many large requests are under way. Try again in a moment.")


def _address_key(request: Request) -> str:
    return f"address {network_of(request.client.host) if request.client else ''}"


def _check_origin(request: Request) -> None:
    """Refuse a request that comes from another site's page. The scheme is ignored, because a proxy may terminate TLS."""
    origin, site = request.headers.get("origin"), request.headers.get("sec-fetch-site", "same-origin")
    host = request.headers.get("host", "").lower()
    if (origin is not None and origin.lower().partition("://")[2] != host) or site not in ("same-origin", "none"):
        raise RequestRefused(403, "foreign-origin", say("entry.foreign-origin"))


def _check_form_token(request: Request, body: bytes, expected_token: str) -> None:
    token = request.headers.get("x-form-token", "")
    if not token and request.headers.get("content-type", "").startswith(FORM_TYPE):
        token = parse_form(FORM_TYPE, body).get(FORM_TOKEN, "")
    if not hmac.compare_digest(token.encode(), expected_token.encode()):
        raise RequestRefused(403, "old-form", say("entry.old-form"))


def _replay_body(body: bytes, receive: Receive) -> Receive:
    """Return an ASGI `receive` function that first yields the body that has already been read."""
    pending_messages: list[Message] = [{"type": "http.request", "body": body, "more_body": False}]

    async def replay_receive() -> Message:
        return pending_messages.pop() if pending_messages else await receive()

    return replay_receive


def _with_headers(send: Send) -> Send:
    async def send_with_headers(message: Message) -> None:
        if message["type"] == "http.response.start":
            headers = MutableHeaders(scope=message)
            for name, value in SECURITY_HEADERS.items():
                headers.setdefault(name, value)
        await send(message)

    return send_with_headers


class _ResponseRunner:
    """Runs the application for one request. If the response is an event stream, counts it and closes it when its
    session ends.
    """

    def __init__(
        self,
        app: ASGIApp,
        scope: Scope,
        receive: Receive,
        send: Send,
        authentication: Authentication | None,
        streams: Counter[str],
    ) -> None:
        self._app, self._scope, self._receive = app, scope, receive
        self._send = _with_headers(send)
        self._authentication = authentication
        self._stream_counts = streams
        self._is_stream = self._has_too_many_streams = False

    async def _call_app(self) -> None:
        await self._app(self._scope, self._receive, self._on_send)

    async def run(self) -> None:
        """Serve the request, and close a stream once its session is no longer valid. Raises RequestRefused if the
        client has too many streams.
        """
        task = asyncio.create_task(self._call_app())
        try:
            while not task.done():
                await asyncio.wait([task], timeout=SESSION_CHECK_SECONDS if self._authentication else None)
                if self._has_too_many_streams:
                    raise RequestRefused(
                        429, "too-many-streams", f"{STREAMS_MAX} streams are open already. Close some."
                    )
                if (
                    not task.done()
                    and self._is_stream
                    and self._authentication
                    and not await self._authentication.is_valid()
                ):
                    task.cancel()
                    await self._send({"type": "http.response.body", "body": b"", "more_body": False})
                    return
            task.result()
        finally:
            task.cancel()
            if self._is_stream and self._authentication:
                self._stream_counts[self._authentication.client] -= 1
                self._stream_counts += Counter()  # Drops the clients whose count is zero.

    async def _on_send(self, message: Message) -> None:
        if message["type"] == "http.response.start" and self._authentication:
            if MutableHeaders(scope=message).get("content-type", "").startswith("text/event-stream"):
                if self._stream_counts[self._authentication.client] >= STREAMS_MAX:
                    self._has_too_many_streams = True
                    raise asyncio.CancelledError
                self._is_stream = True
                self._stream_counts[self._authentication.client] += 1
        await self._send(message)
