"""Authenticates requests to the web console, and provides the routes to sign in (`/enter`), to sign out (`/leave`) and
to fetch the CA certificate.

A *proof* is the credential that a browser or program sends: a session cookie or a bearer token. The console runs
unprivileged and does not check proofs itself. It sends them to the *peer RPC service*, a local quorate process that
keeps the sessions and tokens. The module `console_logins` defines those requests.

A user signs in with a one-time link. The link in an alert also starts a session, which is limited to one incident.
"""

from __future__ import annotations

import hashlib
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TypeVar

import msgspec
from starlette.requests import Request
from starlette.responses import PlainTextResponse, RedirectResponse, Response
from starlette.routing import BaseRoute, Route

from quorate.host.web.access import bearer
from quorate.model.access.rules import Role
from quorate.model.access.table import CONSOLE
from quorate.model.messages import console_logins, protocol
from quorate.model.messages.console_logins import (
    SESSION_PROOF_PREFIX,
    SESSION_SECONDS,
    TOKEN_PROOF_PREFIX,
    AuthenticatedUser,
    NewSession,
)
from quorate.model.sentences import LocalizedText, say
from quorate.model.state.console import Duty
from quorate.model.words import in_words

from ..cluster import Principal, RequestRefused
from ..live.connection import ManagerConnection, ManagerUnavailable
from ..live.visible_status import manager_unavailable_error
from ..web.elements import element
from ..web.guard import FORM_TYPE, Authentication, parse_form, read_form
from ..web.page import button, localize, page

# The paths that need no authentication.
PUBLIC_PATHS = tuple(path.partition("{")[0] for path in CONSOLE.requests if CONSOLE.allows(Role.OTHER, path))
API_PATHS = ("/api/", "/metrics")  # the paths that programs request
SIGN_IN_COMMAND = "quorate console open"
RPC_TIMEOUT_SECONDS = 15.0
_ALERT_COOKIE_SUFFIX = "-duty"  # the name suffix of the cookie for a session from an alert link
# The HTTP status for each refusal code of the peer RPC service. Any other code gives 401.
_STATUS_BY_CODE = {
    "forged-link": 403,
    "used-link": 410,
    "old-link": 410,
    "busy": 429,
    "no-groups": 503,
    "no-socket": 503,
    "no-keys": 503,
}
_REMEDIES = {"unknown-token": "quorate token list"} | dict.fromkeys(
    ("not-signed-in", "session-ended", "used-link", "old-link", "forged-link"), SIGN_IN_COMMAND
)

T = TypeVar("T")


class SessionAuthenticator:
    """Identifies the user of a request, and starts and ends sessions.

    `ask` sends a request to the peer RPC service. `is_plain` means that the console serves plain HTTP on loopback.

    The cookie's name includes `node`. Browsers share cookies among all ports of a host, so the sessions would otherwise
    collide when a user reaches several nodes through tunnels.
    """

    def __init__(
        self, ask: Callable[[console_logins.Request], Awaitable[protocol.Answer]], node: str, *, is_plain: bool
    ) -> None:
        self.ask = ask
        self.cookie_name = f"quorate-{node}" if is_plain else f"__Host-quorate-{node}"
        self.is_plain = is_plain

    async def authenticate(self, request: Request) -> Authentication | None:
        """Return the authenticated user of this request, or None for a public path. See
        `web.guard.RequestAuthenticator`.
        """
        if request.url.path.startswith(PUBLIC_PATHS):
            return None
        authorization = request.headers.get("authorization", "")
        # other schemes, such as Basic, are meant for a proxy in front of the console
        if authorization.lower().startswith("bearer"):
            return await self._authenticate_proof(f"{TOKEN_PROOF_PREFIX} {bearer(authorization)}")
        if not (cookies := self._cookie_proofs(request)) and request.url.path.startswith(API_PATHS):
            text = "This request has no token. Send one as `Authorization: Bearer TOKEN`."
            raise RequestRefused(401, "not-signed-in", text, remedy="quorate token create NAME --user USER", rc=4)
        if not cookies:
            raise RequestRefused(401, "not-signed-in", say("entry.no-session"), remedy=SIGN_IN_COMMAND, rc=4)
        return await self._authenticate_proof(await self._first_valid_proof(cookies))

    async def _authenticate_proof(self, proof: str) -> Authentication:

        identity = await self._call_rpc(console_logins.AuthenticateRequest(proof=proof), AuthenticatedUser)
        principal = Principal(
            user=identity.user,
            scope=identity.scope,
            incident=identity.incident,
            groups=identity.groups,
            is_restricted=identity.is_restricted,
            credential=proof,
        )
        is_bearer_token = proof.startswith(TOKEN_PROOF_PREFIX)
        return Authentication(
            principal=principal,
            client=identity.rate_limit_key,
            form_token="" if is_bearer_token else form_token(proof),
            is_valid=lambda: self._is_valid(proof),
        )

    async def public_client_key(self, request: Request, body: bytes) -> str:
        """Return the rate-limit key of this request, or "" if the sender is anonymous. See
        `web.guard.RequestAuthenticator`.
        """
        parameters = dict(request.query_params)
        if request.headers.get("content-type", "").startswith(FORM_TYPE):
            parameters |= parse_form(FORM_TYPE, body)
        # `code` comes from a login link; `t` and `s` are the token and the signature of an alert link
        code, link, signature = (parameters.get(name, "") for name in ("code", "t", "s"))
        if not (proofs := tuple(self._cookie_proofs(request))) and not code and not link:
            return ""
        try:
            return await self._call_rpc(
                console_logins.RateLimitKeyRequest(proofs=proofs, code=code, link=link, link_signature=signature), str
            )
        except RequestRefused:
            return ""

    async def _is_valid(self, proof: str) -> bool:
        """Return whether a proof is still valid.

        A proof counts as valid unless the peer RPC service rejects it. If that service does not answer, the result is
        True, so that its restart signs nobody out.
        """
        try:
            await self._call_rpc(console_logins.AuthenticateRequest(proof=proof), AuthenticatedUser)
        except RequestRefused as refusal:
            return refusal.status == 503
        return True

    def _cookie_proofs(self, request: Request) -> list[str]:
        """Return the request's cookies as proofs: the user's own session, and the session from an alert link."""
        values = (request.cookies.get(self.cookie_name + suffix, "") for suffix in ("", _ALERT_COOKIE_SUFFIX))
        return [f"{SESSION_PROOF_PREFIX} {value}" for value in values if value]

    async def _first_valid_proof(self, proofs: list[str]) -> str:
        """Return the first valid proof, or the first proof if none is valid. A single proof is returned unchecked."""
        for proof in proofs if len(proofs) > 1 else ():
            if await self._is_valid(proof):
                return proof
        return proofs[0]

    async def check_link(self, code: str) -> None:
        """Check the code of a link without using it up. Raises RequestRefused if the link is invalid."""
        await self._call_rpc(console_logins.CheckLoginLinkRequest(code=code))

    async def redeem_link(self, code: str) -> str:
        """Redeem the code of a link, and return the Set-Cookie header for the new session. Raises RequestRefused."""
        return self._format_cookie(await self._call_rpc(console_logins.LogInRequest(code=code), NewSession))

    async def alert_subject(self, link: str) -> Duty:
        """Return what the alert with this link was about. Raises RequestRefused."""
        return await self._call_rpc(console_logins.AlertLinkRequest(link=link), Duty)

    async def start_alert_session(self, link: str, incident: str) -> str:
        """Start a session that is limited to one incident, and return its Set-Cookie header.

        The browser keeps any other session that it already has.
        """
        return self._format_cookie(
            await self._call_rpc(console_logins.AlertLinkRequest(link=link, incident=incident), NewSession),
            _ALERT_COOKIE_SUFFIX,
        )

    async def end_session(self, request: Request) -> str:
        """End the session, including for any copy of the cookie. Return the Set-Cookie header that deletes the cookie."""
        proof = await self._first_valid_proof(self._cookie_proofs(request))
        await self._call_rpc(console_logins.LogOutRequest(proof=proof))
        is_main_session = proof == f"{SESSION_PROOF_PREFIX} {request.cookies.get(self.cookie_name, '')}"
        return self._format_cookie(
            NewSession(cookie="", lifetime_seconds=0), "" if is_main_session else _ALERT_COOKIE_SUFFIX
        )

    def _format_cookie(self, session: NewSession, suffix: str = "") -> str:
        secure = "" if self.is_plain else "; Secure"
        return f"{self.cookie_name}{suffix}={session.cookie}; Path=/; Max-Age={session.lifetime_seconds}; HttpOnly; SameSite=Strict{secure}"

    async def _call_rpc(self, request: console_logins.Request, reply_type: type[T] = type(None)) -> T:  # type: ignore[assignment]
        """Send a request to the peer RPC service, and return its reply as a `reply_type`. Raises RequestRefused."""
        try:
            answer = await self.ask(request)
        except ManagerUnavailable as error:
            raise manager_unavailable_error(error) from None
        assert isinstance(answer, protocol.Reply)
        if answer.rc == 0:
            return msgspec.convert(answer.data, reply_type)
        code = answer.data["code"] if isinstance(answer.data, dict) else ""
        if not code:
            raise manager_unavailable_error(ManagerUnavailable(answer.message))
        raise RequestRefused(
            _STATUS_BY_CODE.get(code, 401), code, _refusal_message(answer), remedy=_REMEDIES.get(code, ""), rc=answer.rc
        )


class _RefusalData(msgspec.Struct):
    """The part of a refusal's data that holds its localized message."""

    localized_message: LocalizedText = msgspec.field(default="", name="said")


def _refusal_message(refusal: protocol.Reply) -> LocalizedText:
    """Return the localized message of a refusal, or its plain text if this release does not know the message."""
    try:
        message = msgspec.convert(refusal.data, _RefusalData).localized_message
        return message if in_words(message) == refusal.message else refusal.message
    except (msgspec.ValidationError, LookupError):
        return refusal.message


def form_token(proof: str) -> str:
    """Return the CSRF token for the forms of a session. It cannot be computed without the session's cookie."""
    return hashlib.sha256(f"form {proof}".encode()).hexdigest()


def make_sender(connection: ManagerConnection) -> Callable[[console_logins.Request], Awaitable[protocol.Answer]]:
    """Return the `ask` function that sends a request over this connection, with a timeout."""
    return lambda request: connection.ask(request, RPC_TIMEOUT_SECONDS)


def routes(authenticator: SessionAuthenticator, ca_file: Path) -> list[BaseRoute]:
    """Return the routes to sign in, to sign out and to fetch the CA certificate. `ca_file` may not exist."""

    async def show_sign_in_page(request: Request) -> Response:
        """Show a page with a button. Chat programs open links for previews, so only the button redeems the code."""
        code = request.query_params.get("code", "")
        await authenticator.check_link(code)
        hours = SESSION_SECONDS // 3600
        text = localize(request, say("entry.opens", hours=hours))
        title, hidden_input = (
            localize(request, say("entry.open")),
            element("input", type="hidden", name="code", value=code),
        )
        return page(
            request,
            title,
            element("p", text),
            element("form", hidden_input, button(title), method="post", action="/enter"),
        )

    async def on_sign_in(request: Request) -> Response:
        code = (await read_form(request)).get("code", "")
        return RedirectResponse("/", 303, {"Set-Cookie": await authenticator.redeem_link(code)})

    async def on_sign_out(request: Request) -> Response:
        header = {"Set-Cookie": await authenticator.end_session(request)}
        text = localize(request, say("entry.open-again"))
        return page(
            request,
            localize(request, say("entry.left")),
            element("p", text, " ", element("code", SIGN_IN_COMMAND)),
            headers=header,
        )

    async def on_get_certificate(request: Request) -> Response:
        if not ca_file.exists():  # noqa: ASYNC240 - a small local file
            raise RequestRefused(
                404, "no-authority", "This console uses an administrator's certificate, or plain HTTP."
            )
        return PlainTextResponse(ca_file.read_text(), media_type="application/x-x509-ca-cert")  # noqa: ASYNC240 - a small local file

    return [
        Route("/enter", show_sign_in_page),
        Route("/enter", on_sign_in, methods=["POST"]),
        Route("/leave", on_sign_out, methods=["POST"]),
        Route("/authority.pem", on_get_certificate),
    ]
