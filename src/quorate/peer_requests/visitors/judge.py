"""Authenticates web console users by the credential that their browser or program sends: an API token, a session, or
the signed link in an alert.

It runs as root in a helper daemon (the peer RPC service), not in the unprivileged console. A session starts from a
one-time login link or from an alert's link. In the second case, it may see only that alert's incident.

API tokens, session revocations and the key that signs alert links are read from a file, the credential registry.
"""

from __future__ import annotations

import asyncio
import os
import secrets
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

import msgspec

from quorate.host import clock
from quorate.host.alerts.alert_links import sign_token
from quorate.host.event_loop.retries import PatientExecutor
from quorate.host.linux.accounts import DirectoryUnavailable, NoSuchUser, groups_of
from quorate.host.places import Places
from quorate.host.sockets.listening import read_socket_id
from quorate.host.web.access import token_hash
from quorate.model.encoding import signed
from quorate.model.encoding.decoding import decoded
from quorate.model.ids import SECOND
from quorate.model.messages.console_logins import (
    SESSION_PROOF_PREFIX,
    SESSION_SECONDS,
    TOKEN_PROOF_PREFIX,
    AuthenticatedUser,
    NewSession,
    RateLimitKeyRequest,
)
from quorate.model.messages.reply_codes import RC_DISCONNECTED, RC_PERMISSION
from quorate.model.sentences import LocalizedText, say
from quorate.model.state.console import DUTY, REGISTRY_FILE, Book, Duty, TokenScope
from quorate.model.words import in_words

from . import sessions
from .sessions import LoginCodes, RevokedSessions, Session

# Account lookup: whether a user still exists on this node, and their groups. A user without an account has no
# permissions, whatever token or session names them. A directory service that does not answer proves nothing, so a user
# who was found within the last hour keeps their groups. That lets an operator act during a network failure. A user who
# was not found is looked up again on their next request, and nothing is revoked.


LOOKUP_INTERVAL_NS = 2 * SECOND  # The directory service is asked at most this often per user.
CACHE_FALLBACK_NS = 3600 * SECOND  # How long cached groups are used while the directory service does not answer.
LOOKUP_TIMEOUT_SECONDS = 5.0
CACHED_USER_TIMEOUT_SECONDS = 0.5  # The shorter timeout for a user who is in the cache.
_CACHE_MAX = 1_000
T = TypeVar("T")
# Separate, so that a hung lookup blocks nothing else.
_LOOKUP_POOL = PatientExecutor(threads_max=4)


async def run_lookup(lookup: Callable[..., T], *args: object) -> T:
    """Call a function that queries the directory service, in a dedicated thread pool.

    However many callers wait for it, they do not block the other work of the peer RPC service.
    """
    return await asyncio.get_running_loop().run_in_executor(_LOOKUP_POOL, lookup, *args)


class _CacheEntry(msgspec.Struct):
    groups: tuple[str, ...]
    cached_at: int = msgspec.field(name="at")


class UserGroupCache:
    """A cache of the users' groups.

    `lookup_groups` works like `host/linux/accounts.groups_of`, and is called in a thread.
    """

    def __init__(
        self, lookup_groups: Callable[[str], tuple[str, ...]] = groups_of, now: Callable[[], int] = clock.now
    ) -> None:
        self._lookup_groups, self._now = lookup_groups, now
        self._cache: dict[str, _CacheEntry] = {}
        self._lookups: dict[str, asyncio.Future[tuple[str, ...]]] = {}

    async def groups_of(self, user: str) -> tuple[str, ...]:
        """Return the groups of a user. Raises NoSuchUser or DirectoryUnavailable.

        Root always exists. A numeric name is the uid of a user who had no name at login.
        """
        if user == "root" or user.isdecimal():
            return ()
        cached = self._cache.get(user)
        if cached is not None and self._now() - cached.cached_at < LOOKUP_INTERVAL_NS:
            return cached.groups
        lookup = self._lookups.get(user)
        if lookup is None:
            lookup = self._lookups[user] = asyncio.get_running_loop().run_in_executor(
                _LOOKUP_POOL, self._lookup_groups, user
            )
            lookup.add_done_callback(lambda future: self._on_lookup_done(user, future))
        try:
            return await asyncio.wait_for(
                asyncio.shield(lookup), LOOKUP_TIMEOUT_SECONDS if cached is None else CACHED_USER_TIMEOUT_SECONDS
            )
        except NoSuchUser:
            raise
        except (DirectoryUnavailable, TimeoutError):
            if cached is not None and self._now() - cached.cached_at < CACHE_FALLBACK_NS:
                return cached.groups
            raise DirectoryUnavailable from None

    def _on_lookup_done(self, user: str, future: asyncio.Future[tuple[str, ...]]) -> None:
        del self._lookups[user]
        if future.cancelled():
            return
        error = future.exception()
        if error is None:
            self._cache.pop(user, None)
            self._cache[user] = _CacheEntry(future.result(), self._now())
            while len(self._cache) > _CACHE_MAX:
                del self._cache[next(iter(self._cache))]
        elif isinstance(error, NoSuchUser):
            self._cache.pop(user, None)


REVOKED_SESSIONS_FILE = "console-left"  # In the state directory.
CODE_CHARACTERS_MAX = 64
_REGISTRY_DECODER = msgspec.json.Decoder(Book)


class ConsoleRequestRefused(Exception):
    """A refused request. `localized_message` is one sentence for the user, and `code` is the error code in the console's API."""

    def __init__(self, code: str, localized_message: LocalizedText, rc: int = RC_PERMISSION) -> None:
        super().__init__(in_words(localized_message))
        self.code, self.localized_message, self.rc = code, localized_message, rc


class Authenticator:
    """Decides who may use the console, based on login links, sessions and tokens.

    `report_error` is called when a file cannot be used.
    """

    def __init__(
        self,
        paths: Places,
        *,
        is_plain_http: bool,
        now: Callable[[], int] = clock.wall,
        accounts: UserGroupCache | None = None,
        report_error: Callable[[str], None] = lambda text: None,
    ) -> None:
        self._paths, self._is_plain_http, self.now = paths, is_plain_http, now
        self._accounts = accounts or UserGroupCache()
        self._login_codes = LoginCodes()
        self._revoked_sessions = RevokedSessions(now(), paths.state_dir / REVOKED_SESSIONS_FILE, report_error)
        self._registry_version = (0, 0)
        self._registry = Book()
        self._session_key = ""

    async def authenticate(self, credential: str) -> AuthenticatedUser:
        """Identify a user from a token or a session. Raises ConsoleRequestRefused."""
        if not self.registry().key:
            raise ConsoleRequestRefused("no-keys", say("entry.no-keys"), RC_DISCONNECTED)
        kind, _, token_text = credential.partition(" ")
        return await (
            self._authenticate_token(token_text)
            if kind == TOKEN_PROOF_PREFIX
            else self._authenticate_session(credential)
        )

    async def _authenticate_token(self, token_text: str) -> AuthenticatedUser:
        digest = token_hash(token_text)
        token = next(
            (candidate for candidate in self.registry().tokens if secrets.compare_digest(candidate.sha256, digest)),
            None,
        )
        if token is None:
            raise ConsoleRequestRefused("unknown-token", say("entry.unknown-token"))
        if token.expires_at <= self.now():
            raise ConsoleRequestRefused("old-token", say("entry.expired-token", name=token.name))
        groups = await self._groups_of(token.user)
        return AuthenticatedUser(
            user=token.user, groups=groups, scope=token.scope, rate_limit_key=f"token {token.name}"
        )

    async def _authenticate_session(self, credential: str) -> AuthenticatedUser:
        session = self._decode_session(credential)
        if session is None:
            raise ConsoleRequestRefused("not-signed-in", say("entry.no-session"))
        if not self._is_valid(session):
            raise ConsoleRequestRefused("session-ended", say("entry.session-ended"))
        groups = await self._groups_of(session.user) if session.user else ()
        client = f"session {session.id}"
        return AuthenticatedUser(
            user=session.user, groups=groups, scope=session.scope, incident=session.incident, rate_limit_key=client
        )

    def alert_session_node(self, credential: str) -> str:
        """If the session comes from an alert's link, return the node whose failover it may decide. Otherwise return ""."""
        session = self._decode_session(credential)
        return session.node if session is not None and session.incident else ""

    async def _groups_of(self, user: str) -> tuple[str, ...]:
        try:
            return await self._accounts.groups_of(user)
        except NoSuchUser:
            raise ConsoleRequestRefused("no-user", say("entry.no-user", user=user)) from None
        except DirectoryUnavailable:
            raise ConsoleRequestRefused("no-groups", say("entry.no-groups", user=user), RC_DISCONNECTED) from None

    def _decode_session(self, credential: str) -> Session | None:
        socket_id = self._socket_id()
        kind, _, cookie = credential.partition(" ")
        return (
            None
            if socket_id is None or kind != SESSION_PROOF_PREFIX
            else sessions.read_session(cookie, self.session_key, socket_id)
        )

    def _is_valid(self, session: Session) -> bool:
        """Return whether a session has neither expired nor been revoked.

        All sessions of a user can be revoked at once. The registry holds the time of each user's last revocation, and a
        new session stores a copy of it. If the two differ, the user's sessions have been revoked since.

        A session from an earlier quorate release has no such copy. It is valid only if it began after the last
        revocation.
        """
        revoked_at = self.registry().revocations.get(session.user, 0)
        is_current = (
            revoked_at < session.began_at
            if session.last_revocation_at is None
            else revoked_at == session.last_revocation_at
        )
        return is_current and self.now() < session.ends_at and session.id not in self._revoked_sessions

    def rate_limit_key(self, request: RateLimitKeyRequest) -> str:
        """Return the rate-limit key of a client with a valid session, login code or alert link, or "" for an anonymous
        client.
        """
        key = self.registry().key
        for credential in request.proofs:
            if (session := self._decode_session(credential)) is not None and self._is_valid(session):
                return f"session {session.id}"
        if request.code and self._login_codes.peek(request.code, self.now()) is not None:
            return f"link {token_hash(request.code)}"
        has_valid_mark = secrets.compare_digest(sign_token(request.link, key).encode(), request.link_signature.encode())
        is_authentic = bool(key and request.link) and (
            has_valid_mark or signed.verify_and_decode(request.link, Duty, key, DUTY) is not None
        )
        return f"link {token_hash(request.link)}" if is_authentic else ""

    def create_login_code(self, user: str, scope: TokenScope, requester: str) -> str:
        """Return the code of a new login link for `user`."""
        self.registry()
        return self._login_codes.create(user, scope, self.now(), requester)

    def check_login_code(self, code: str) -> None:
        """Check the code of a login link without consuming it. Raises ConsoleRequestRefused if it is not valid."""
        self.registry()
        if len(code) > CODE_CHARACTERS_MAX or self._login_codes.peek(code, self.now()) is None:
            raise self._invalid_code_error(code)

    def log_in(self, code: str) -> NewSession:
        """Consume the code of a login link, and start a session. Raises ConsoleRequestRefused."""
        self.check_login_code(code)
        grant = self._login_codes.consume(code, self.now())
        assert grant is not None
        now = self.now()
        # The session must begin after the last revocation, even if the user logs in again within the same second.
        began_at = max(now, self.registry().revocations.get(grant.user, 0) + 1)
        return self._start_session(
            Session(
                id=secrets.token_hex(16),
                user=grant.user,
                scope=grant.scope,
                began_at=began_at,
                ends_at=now + SESSION_SECONDS,
            )
        )

    def _invalid_code_error(self, code: str) -> ConsoleRequestRefused:
        if self._login_codes.is_used(code):
            return ConsoleRequestRefused("used-link", say("entry.used-link"))
        return ConsoleRequestRefused("old-link", say("entry.void-link"))

    def verify_alert_link(self, link: str) -> Duty:
        """Verify the signed link of an alert, and return what the alert was about. Raises ConsoleRequestRefused."""
        alert_link = signed.verify_and_decode(link, Duty, self.registry().key, DUTY)
        if alert_link is None:
            raise ConsoleRequestRefused("forged-link", say("entry.forged-link"))
        if alert_link.until <= self.now():
            raise ConsoleRequestRefused("old-link", say("entry.old-link"))
        return alert_link

    def start_alert_session(self, link: str, incident: str) -> NewSession:
        """Start a session that may see only one incident, for the holder of an alert link. Raises
        ConsoleRequestRefused.
        """
        alert_link = self.verify_alert_link(link)
        return self._start_session(
            Session(
                id=secrets.token_hex(16),
                user="",
                scope="read",
                began_at=self.now(),
                ends_at=alert_link.until,
                incident=incident,
                node=alert_link.node,
            )
        )

    def log_out(self, credential: str) -> None:
        """Revoke the session that the credential contains."""
        session = self._decode_session(credential)
        if session is not None and self._is_valid(session):
            self._revoked_sessions.add(session.id, session.ends_at, self.now())

    def _start_session(self, session: Session) -> NewSession:
        socket_id = self._socket_id()
        if socket_id is None:
            raise ConsoleRequestRefused("no-socket", say("entry.no-socket"), RC_DISCONNECTED)
        session = msgspec.structs.replace(session, last_revocation_at=self.registry().revocations.get(session.user, 0))
        return NewSession(
            cookie=sessions.sign_session(session, self.session_key, socket_id),
            lifetime_seconds=session.ends_at - self.now(),
        )

    def _socket_id(self) -> str | None:
        """Return the id of the console's listening socket, or None if the console is not listening.

        Without TLS, sessions are bound to that socket. With TLS they are not, and the result is "".
        """
        return (read_socket_id(self._paths.run) or None) if self._is_plain_http else ""

    @property
    def session_key(self) -> str:
        """The key with which this node signs sessions. Raises OSError."""
        if not self._session_key:
            self._session_key = sessions.load_or_create_key(self._paths.state_dir)
        return self._session_key

    def registry(self) -> Book:
        """Return the current credential registry (`Book`), which holds the signing key, the tokens and the revocations.

        If the file cannot be read, the registry is empty and nobody can log in.
        """
        path = self._paths.console_dir / REGISTRY_FILE
        try:
            info = os.stat(path)
            if (version := (info.st_ino, info.st_mtime_ns)) != self._registry_version:
                previous_registry, self._registry = self._registry, decoded(_REGISTRY_DECODER, Path(path).read_bytes())
                self._registry_version = version
                for user in self._registry.revocations.keys() - {
                    user
                    for user, at in previous_registry.revocations.items()
                    if at == self._registry.revocations.get(user)
                }:
                    self._login_codes.revoke_for_user(user)  # Invalidates the login links that were issued earlier.
        except (OSError, msgspec.MsgspecError):
            self._registry, self._registry_version = Book(), (0, 0)
        return self._registry
