"""The HTTP interfaces of the lock service `quorate-arbiter`: a JSON API, and a plain text one for scripts.

The JSON API has `POST /v1/locks/NAME`, `GET /v1/locks/NAME`, `/metrics`, `/healthz`, `/openapi.json` and `/docs`. This
module validates requests and maps outcomes to HTTP statuses. A body has a size limit, must arrive in time, and may
contain only known keys.

`openapi` describes the API from the same tables, and defines the bodies: `Ask` is the request, `Told` the response,
`Mistaken` an error, and `Unserved` the error for status 503.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import TypeVar

import msgspec
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import ClientDisconnect, Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from quorate.core import locks
from quorate.core.locks import LockOutcome
from quorate.core.plain_locks import PlainOperation
from quorate.host import clock
from quorate.host.web.access import RateLimiter, network_of
from quorate.host.web.entrance import mark_authenticated
from quorate.host.web.listed import listed_routes
from quorate.host.web.methods import allow_header
from quorate.model.access.rules import Role
from quorate.model.access.table import LOCK_SERVICE, PLAIN_LOCK_SERVICE
from quorate.model.arbiters import Operation
from quorate.model.untrusted import decode_json

from . import openapi
from . import service as metrics
from .access import AccessDenied, Tokens, plain_client
from .config import NAME, ArbiterConfig, Plain, TokenClient
from .openapi import MESSAGES, STATUS, Ask, Mistaken, Told, Unserved
from .service import LockService, Metrics, Unavailable

BODY_BYTES_MAX = 4_096
BODY_SECONDS_MAX = 5.0
INVALID_TOKEN_RATE = 5.0  # invalid tokens per second from one address before it gets status 429
PUBLIC_PAGE_RATE = 10.0  # requests per second from one address to the pages that need no token


class HttpRefusal(Exception):
    """A request that was rejected before any lock decision, with an HTTP status, an error code and one sentence for the
    client.
    """

    def __init__(self, status: int, error: str, message: str, retry_after: int = 0) -> None:
        super().__init__(message)
        self.status = status
        self.error = error
        self.retry_after = retry_after


_encode = msgspec.json.Encoder().encode
_T = TypeVar("_T")


def json_response(value: object, status: int = 200, headers: dict[str, str] | None = None) -> Response:
    return Response(_encode(value), status, headers, media_type="application/json")


class Interface:
    """The JSON API: routing, authentication, rate limits and validation."""

    def __init__(self, configuration: ArbiterConfig, service: LockService, service_metrics: metrics.Metrics) -> None:
        self._configuration = configuration
        self._service = service
        self._metrics = service_metrics
        self._tokens = Tokens(configuration.clients)
        self._rates = RateLimiter()
        self._invalid_token_rates = RateLimiter()
        self._public_rates = RateLimiter()

    def application(self) -> Starlette:
        guarded = [
            Route("/v1/locks/{name}", self._require_token(self._post), methods=["POST"]),
            Route("/v1/locks/{name}", self._require_token(self._get), methods=["GET"]),
        ]
        public = [
            *self._public_routes(),
            Route("/openapi.json", self._public(self._openapi)),
            Route("/docs", self._public(self._docs)),
        ]
        routes = listed_routes(LOCK_SERVICE, Role.AUTHENTICATED, guarded) + listed_routes(
            LOCK_SERVICE, Role.OTHER, public
        )
        return Starlette(routes=routes, exception_handlers=HANDLERS)

    def _public_routes(self) -> list[Route]:
        return [Route("/metrics", self._public(self._metrics_page)), Route("/healthz", self._public(self._health))]

    def _public(self, handler: Callable[[Request], Awaitable[Response]]) -> Callable[[Request], Awaitable[Response]]:
        """Wrap a handler as a public endpoint. It is rate-limited, so that it cannot delay lock requests."""

        async def endpoint(request: Request) -> Response:
            address = network_of(request.client.host) if request.client else ""
            if self._public_rates.allows(address, PUBLIC_PAGE_RATE, clock.now()):
                return await handler(request)
            body = Mistaken(
                error="too-many-requests", message=f"more than {PUBLIC_PAGE_RATE:g} requests a second from one address"
            )
            return json_response(body, 429, {"Retry-After": "1"})

        return endpoint

    def _require_token(
        self, handler: Callable[[Request, TokenClient], Awaitable[Response]]
    ) -> Callable[[Request], Awaitable[Response]]:
        """Wrap a handler as an endpoint that needs a token, and turn refusals into responses."""

        async def endpoint(request: Request) -> Response:
            try:
                return await handler(request, self._authenticate(request))
            except HttpRefusal as refusal:
                self._metrics.refused.labels("json", refusal.error).inc()
                headers = {"Retry-After": str(refusal.retry_after)} if refusal.retry_after else {}
                if refusal.status == 401:
                    headers["WWW-Authenticate"] = "Bearer"
                if refusal.status in (408, 413):
                    headers["Connection"] = "close"
                return json_response(Mistaken(error=refusal.error, message=str(refusal)), refusal.status, headers)
            except Unavailable as error:
                self._metrics.refused.labels("json", "unavailable").inc()
                return json_response(Unserved(error="unavailable", message=str(error)), 503, {"Retry-After": "1"})
            except ClientDisconnect:
                return Response(status_code=400)

        return endpoint

    def _authenticate(self, request: Request) -> TokenClient:
        now = clock.now()
        address = network_of(request.client.host) if request.client else ""
        client = self._tokens.client(request.headers.get("authorization", ""))
        if client is None:
            if not self._invalid_token_rates.allows(address, INVALID_TOKEN_RATE, now):
                raise HttpRefusal(429, "too-many-requests", "too many requests without a valid token", 1)
            raise HttpRefusal(401, "unauthorized", "send the client's token: Authorization: Bearer TOKEN")
        if not self._rates.allows(client.name, client.rate_per_s, now):
            raise HttpRefusal(429, "too-many-requests", f"more than {client.rate_per_s:g} requests a second", 1)
        mark_authenticated(request.scope, client.name)
        return client

    def _lock_name(self, request: Request, client: TokenClient) -> str:
        name = str(request.path_params["name"])
        if not NAME.fullmatch(name):
            raise HttpRefusal(400, "bad-name", "a lock's name has up to 64 letters, digits, and . _ -")
        if not client.may_ask_for(name):
            raise HttpRefusal(403, "forbidden", f"client {client.name} may not ask for this lock: see its `locks`")
        return name

    async def _post(self, request: Request, client: TokenClient) -> Response:
        name = self._lock_name(request, client)
        ask = await self._decode_body(request, Ask)
        owner = ask.owner or client.name
        if not client.may_speak_for(owner):
            raise HttpRefusal(
                403, "forbidden", f"client {client.name} may not ask in the name of {owner!r}: see its `owners`"
            )
        operation = Operation(ask.operation)
        self._check_ttl(operation, ask.ttl_ms)
        lock_request = locks.LockRequest(
            lock=name,
            operation=operation,
            owner=owner,
            ttl_ms=ask.ttl_ms,
            token=ask.token,
            epoch=ask.epoch,
            lineage=ask.lineage,
        )
        return await self._answer(lock_request)

    async def _get(self, request: Request, client: TokenClient) -> Response:
        name = self._lock_name(request, client)
        return await self._answer(locks.LockRequest(lock=name, operation=Operation.LOOK, owner=client.name))

    async def _answer(self, lock_request: locks.LockRequest) -> Response:
        reply = await self._service.ask(lock_request)
        lock, outcome = reply.lock, reply.outcome
        self._metrics.requests.labels("json", lock_request.operation.value, outcome.value).inc()
        is_held_query = lock_request.operation is Operation.LOOK and outcome is LockOutcome.HELD
        body = Told(
            outcome=outcome.value,
            lock=lock.name,
            owner=lock.owner,
            token=lock.token,
            epoch=lock.epoch,
            lineage=lock.lineage,
            expires_in_ms=self._service.left_ms(reply),
            wait_ms=reply.wait_ms,
            message=f"{lock.owner} holds it" if is_held_query else MESSAGES[outcome],
        )
        status = 200 if lock_request.operation is Operation.LOOK else STATUS[outcome]
        if status == 503:
            return json_response(Unserved(error=outcome.value, **msgspec.structs.asdict(body)), status)
        headers = {"Retry-After": str(-(-reply.wait_ms // 1000))} if status == 409 and reply.wait_ms else None
        return json_response(body, status, headers)

    def _check_ttl(self, operation: Operation, ttl_ms: int) -> None:
        if operation in (Operation.ACQUIRE, Operation.RENEW):
            low, high = self._configuration.ttl_min_ms, self._configuration.ttl_max_ms
            if not low <= ttl_ms <= high:
                raise HttpRefusal(400, "bad-ttl", f"ttl_ms is {ttl_ms}: from {low} to {high} is served here")

    async def _decode_body(self, request: Request, kind: type[_T]) -> _T:
        try:
            return decode_json(await self._read_body(request), kind)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            raise HttpRefusal(400, "bad-request", f"the request body is invalid: {error}") from None

    async def _read_body(self, request: Request) -> bytes:
        length = request.headers.get("content-length", "")
        if length.isdigit() and int(length[:10]) > BODY_BYTES_MAX:
            raise HttpRefusal(413, "too-large", f"a body has up to {BODY_BYTES_MAX} bytes")
        body = bytearray()
        try:
            async with asyncio.timeout(BODY_SECONDS_MAX):
                async for part in request.stream():
                    body += part
                    if len(body) > BODY_BYTES_MAX:
                        raise HttpRefusal(413, "too-large", f"a body has up to {BODY_BYTES_MAX} bytes")
        except TimeoutError:
            raise HttpRefusal(408, "too-slow", f"the body did not arrive in {BODY_SECONDS_MAX:g} s") from None
        return bytes(body)

    async def _metrics_page(self, request: Request) -> Response:
        self._service.update_gauges()
        return Response(self._metrics.page(), media_type=metrics.CONTENT_TYPE)

    async def _health(self, request: Request) -> Response:
        if self._service.failed.done():
            return json_response({"status": "failed", "message": str(self._service.failed.result())}, 503)
        return json_response({"status": "ok", "settling_ms": self._service.settling_ms()})

    async def _openapi(self, request: Request) -> Response:
        return json_response(openapi.description(self._configuration))

    async def _docs(self, request: Request) -> Response:
        return Response(openapi.page(self._configuration), media_type="text/html; charset=utf-8")


async def _http_error(request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)
    known_errors = {404: ("not-found", "there is nothing here: see /docs"), 405: ("method-not-allowed", "see /docs")}
    code, message = known_errors.get(error.status_code, ("error", error.detail))
    headers = {"Allow": allow_header(request)} if error.status_code == 405 else dict(error.headers or {})
    return json_response(Mistaken(error=code, message=message), error.status_code, headers)


HANDLERS = {HTTPException: _http_error}


# The plain interface has `GET /lock`, `/unlock` and `/updatelock` with text responses, and identifies clients by their
# address. `?client=NAME` names the client if several share an address. `?lock=NAME` selects a lock other than
# `default`.


LOCK_DEFAULT = "default"


def plain_application(plain: Plain, service: LockService, metrics: Metrics) -> Starlette:
    rates = RateLimiter()

    def endpoint(operation: PlainOperation) -> Callable[[Request], Awaitable[PlainTextResponse]]:
        async def answer(request: Request) -> PlainTextResponse:
            address = request.client.host if request.client else ""
            client, reason = None, ""
            try:
                client = plain_client(plain.clients, address, request.query_params.get("client", ""))
            except AccessDenied as denial:
                reason = str(denial)
            if not rates.allows(
                f"client {client.name}" if client else network_of(address), plain.rate_per_s, clock.now()
            ):
                metrics.refused.labels("plain", "too-many-requests").inc()
                return PlainTextResponse("too many requests", 429, {"Retry-After": "1"})
            if client is None:
                metrics.refused.labels("plain", "forbidden").inc()
                return PlainTextResponse(f"not allowed: {reason}", 403)
            mark_authenticated(request.scope, client.name)
            name = request.query_params.get("lock", LOCK_DEFAULT)
            if not NAME.fullmatch(name):
                metrics.refused.labels("plain", "bad-name").inc()
                return PlainTextResponse("a lock's name has up to 64 letters, digits, and . _ -", 400)
            try:
                reply = await service.ask_plain(name, operation, client.name)
            except Unavailable as error:
                metrics.refused.labels("plain", "unavailable").inc()
                return PlainTextResponse(str(error), 503, {"Retry-After": "1"})
            metrics.requests.labels("plain", operation.value, "done" if reply.status == 200 else "refused").inc()
            return PlainTextResponse(reply.text, reply.status)

        return answer

    routes = [
        Route(f"/{operation.value}", endpoint(operation), methods=["GET", "POST"]) for operation in PlainOperation
    ]
    return Starlette(routes=listed_routes(PLAIN_LOCK_SERVICE, Role.AUTHENTICATED, routes))
