"""Authenticates web console users by the credential that their browser or program sends: an API token, a session, or
the signed link in an alert.

It runs in the peer RPC service as root, where `console_socket` and `login_socket` use it. A session starts from a
one-time login link or from an alert's link. In the second case, it may see only that alert's incident.

API tokens, session revocations and the key that signs alert links are read from a file, the credential registry.
"""

from __future__ import annotations

import asyncio
import os
import secrets
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TypeVar

import msgspec

from quorate.host import clock
from quorate.host.accounts import DirectoryUnavailable, NoSuchUser, groups_of
from quorate.host.alerts.alert_links import mark
from quorate.host.listening import read_socket_id
from quorate.host.places import Places
from quorate.host.web.access import token_hash
from quorate.model import signed
from quorate.model.decoding import decoded
from quorate.model.ids import SECOND
from quorate.model.messages.visits import SESSION, SESSION_SECONDS, TOKEN, AuthenticatedUser, Guest, NewSession
from quorate.model.sentences import Said, say
from quorate.model.state.console import DUTY, REGISTRY_FILE, Book, Duty, Scope
from quorate.model.words import in_words

from . import sessions
from .sessions import LoginCodes, RevokedSessions, Session

# Account lookup: whether a user still exists on this node, and their groups. A user without an account has no
# permissions, whatever token or session names them. A directory service that does not answer proves nothing, so a user
# who was found within the last hour keeps their groups. That lets an operator act during a network failure. A user who
# was not found is looked up again on their next request, and nothing is revoked.


LOOKUP_INTERVAL_NS = 2 * SECOND  # The directory service is asked at most this often per user.
FALLBACK_NS = 3600 * SECOND  # How long cached groups are used while the directory service does not answer.
DIRECTORY_SECONDS = 5.0
CACHED_USER_SECONDS = 0.5  # The shorter timeout for a user who is in the cache.
_CACHE_MAX = 1_000
T = TypeVar("T")
# Separate, so that a hung lookup blocks nothing else.
_LOOKUP_POOL = ThreadPoolExecutor(max_workers=4, thread_name_prefix="directory")


async def run_lookup(find: Callable[..., T], *args: object) -> T:
    """Call a function that queries the directory service, in a dedicated thread pool.

    However many callers wait for it, they do not block the other work of the peer RPC service.
    """
    return await asyncio.get_running_loop().run_in_executor(_LOOKUP_POOL, find, *args)


class _CacheEntry(msgspec.Struct):
    groups: tuple[str, ...]
    at: int


class Accounts:
    """A cache of the users' groups. `find` works like `host/accounts.groups_of`, and is called in a thread."""

    def __init__(self, find: Callable[[str], tuple[str, ...]] = groups_of, now: Callable[[], int] = clock.now) -> None:
        self._find, self._now = find, now
        self._cache: dict[str, _CacheEntry] = {}
        self._lookups: dict[str, asyncio.Future[tuple[str, ...]]] = {}

    async def groups_of(self, user: str) -> tuple[str, ...]:
        """Return the groups of a user. Raises NoSuchUser or DirectoryUnavailable.

        Root always exists. A numeric name is the uid of a user who had no name at login.
        """
        if user == "root" or user.isdecimal():
            return ()
        cached = self._cache.get(user)
        if cached is not None and self._now() - cached.at < LOOKUP_INTERVAL_NS:
            return cached.groups
        lookup = self._lookups.get(user)
        if lookup is None:
            lookup = self._lookups[user] = asyncio.get_running_loop().run_in_executor(_LOOKUP_POOL, self._find, user)
            lookup.add_done_callback(lambda future: self._on_lookup_done(user, future))
        try:
            return await asyncio.wait_for(
                asyncio.shield(lookup), DIRECTORY_SECONDS if cached is None else CACHED_USER_SECONDS
            )
        except NoSuchUser:
            raise
        except (DirectoryUnavailable, TimeoutError):
            if cached is not None and self._now() - cached.at < FALLBACK_NS:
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
RC_PERMISSION, RC_UNAVAILABLE = 4, 102


class Refused(Exception):
    """A refused request. `said` is one sentence for the user, and `code` is the error code in the console's API."""

    def __init__(self, code: str, said: Said, rc: int = RC_PERMISSION) -> None:
        super().__init__(in_words(said))
        self.code, self.said, self.rc = code, said, rc


class Authenticator:
    """Decides who may use the console, based on login links, sessions and tokens.

    `report_error` is called when a file cannot be used.
    """

    def __init__(
        self,
        paths: Places,
        *,
        is_plain: bool,
        now: Callable[[], int] = clock.wall,
        accounts: Accounts | None = None,
        report_error: Callable[[str], None] = lambda text: None,
    ) -> None:
        self._paths, self._is_plain, self.now = paths, is_plain, now
        self._accounts = accounts or Accounts()
        self._codes = LoginCodes()
        self._revoked = RevokedSessions(now(), paths.state / REVOKED_SESSIONS_FILE, report_error)
        self._registry_version = (0, 0)
        self._registry = Book()
        self._key = ""

    async def authenticate(self, proof: str) -> AuthenticatedUser:
        """Identify a user from a token or a session. Raises Refused."""
        if not self.registry().key:
            raise Refused("no-keys", say("entry.no-keys"), RC_UNAVAILABLE)
        kind, _, credential = proof.partition(" ")
        return await (self._authenticate_token(credential) if kind == TOKEN else self._authenticate_session(proof))

    async def _authenticate_token(self, token_text: str) -> AuthenticatedUser:
        digest = token_hash(token_text)
        token = next(
            (candidate for candidate in self.registry().tokens if secrets.compare_digest(candidate.sha256, digest)),
            None,
        )
        if token is None:
            raise Refused("unknown-token", "This token is not known here, or it was revoked.")
        if token.expires_at <= self.now():
            raise Refused("old-token", f"The token {token.name} has expired. Create another one.")
        groups = await self._groups_of(token.user)
        return AuthenticatedUser(user=token.user, groups=groups, scope=token.scope, client=f"token {token.name}")

    async def _authenticate_session(self, proof: str) -> AuthenticatedUser:
        session = self._session(proof)
        if session is None:
            raise Refused("not-signed-in", say("entry.no-session"))
        if not self._is_valid(session):
            raise Refused("session-ended", say("entry.session-ended"))
        groups = await self._groups_of(session.user) if session.user else ()
        client = f"session {session.id}"
        return AuthenticatedUser(
            user=session.user, groups=groups, scope=session.scope, incident=session.incident, client=client
        )

    def answerable_node(self, proof: str) -> str:
        """If the session comes from an alert's link, return the node whose failover it may decide. Otherwise return "".
        """
        session = self._session(proof)
        return session.node if session is not None and session.incident else ""

    async def _groups_of(self, user: str) -> tuple[str, ...]:
        try:
            return await self._accounts.groups_of(user)
        except NoSuchUser:
            raise Refused("no-user", say("entry.no-user", user=user)) from None
        except DirectoryUnavailable:
            raise Refused("no-groups", say("entry.no-groups", user=user), RC_UNAVAILABLE) from None

    def _session(self, proof: str) -> Session | None:
        socket_id = self._socket_id()
        kind, _, cookie = proof.partition(" ")
        return None if socket_id is None or kind != SESSION else sessions.read_session(cookie, self.key, socket_id)

    def _is_valid(self, session: Session) -> bool:
        """Return whether a session has neither expired nor been revoked.

        All sessions of a user can be revoked at once, and the registry holds the time at which that last happened. A
        session stores this time when it begins, and is revoked once the registry holds another. A session from an
        earlier quorate release does not store it, and is valid only if it began after that time.
        """
        closed_at = self.registry().revocations.get(session.user, 0)
        is_current = closed_at < session.began_at if session.closed_at is None else closed_at == session.closed_at
        return is_current and self.now() < session.ends_at and session.id not in self._revoked

    def rate_limit_key(self, request: Guest) -> str:
        """Return the rate-limit key of a client with a valid session, login code or alert link, or "" for an anonymous
        client.
        """
        key = self.registry().key
        for proof in request.proofs:
            if (session := self._session(proof)) is not None and self._is_valid(session):
                return f"session {session.id}"
        if request.code and self._codes.peek(request.code, self.now()) is not None:
            return f"link {token_hash(request.code)}"
        # a mark is a short signature of the link
        has_valid_mark = secrets.compare_digest(mark(request.link, key).encode(), request.mark.encode())
        is_authentic = bool(key and request.link) and (
            has_valid_mark or signed.verify_and_decode(request.link, Duty, key, DUTY) is not None
        )
        return f"link {token_hash(request.link)}" if is_authentic else ""

    def create_login_code(self, user: str, scope: Scope, requester: str) -> str:
        """Return the code of a new login link for `user`."""
        self.registry()
        return self._codes.create(user, scope, self.now(), requester)

    def check_code(self, code: str) -> None:
        """Check the code of a login link without consuming it. Raises Refused if it is not valid."""
        self.registry()
        if len(code) > CODE_CHARACTERS_MAX or self._codes.peek(code, self.now()) is None:
            raise self._invalid_code_error(code)

    def log_in(self, code: str) -> NewSession:
        """Consume the code of a login link, and start a session. Raises Refused."""
        self.check_code(code)
        invitation = self._codes.consume(code, self.now())
        assert invitation is not None
        now = self.now()
        # The session must begin after the last revocation, even if the user logs in again within the same second.
        began_at = max(now, self.registry().revocations.get(invitation.user, 0) + 1)
        return self._start_session(
            Session(
                id=secrets.token_hex(16),
                user=invitation.user,
                scope=invitation.scope,
                began_at=began_at,
                ends_at=now + SESSION_SECONDS,
            )
        )

    def _invalid_code_error(self, code: str) -> Refused:
        if self._codes.is_used(code):
            return Refused("used-link", say("entry.used-link"))
        return Refused("old-link", say("entry.void-link"))

    def verify_alert_link(self, link: str) -> Duty:
        """Verify the signed link of an alert, and return what the alert was about. Raises Refused."""
        alert_link = signed.verify_and_decode(link, Duty, self.registry().key, DUTY)
        if alert_link is None:
            raise Refused("forged-link", say("entry.forged-link"))
        if alert_link.until <= self.now():
            raise Refused("old-link", say("entry.old-link"))
        return alert_link

    def start_alert_session(self, link: str, incident: str) -> NewSession:
        """Start a session that may see only one incident, for the holder of an alert link. Raises Refused."""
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

    def log_out(self, proof: str) -> None:
        """Revoke the session that the credential contains."""
        session = self._session(proof)
        if session is not None and self._is_valid(session):
            self._revoked.add(session.id, session.ends_at, self.now())

    def _start_session(self, session: Session) -> NewSession:
        socket_id = self._socket_id()
        if socket_id is None:
            raise Refused("no-socket", say("entry.no-socket"), RC_UNAVAILABLE)
        session = msgspec.structs.replace(session, closed_at=self.registry().revocations.get(session.user, 0))
        return NewSession(
            cookie=sessions.sign_session(session, self.key, socket_id), seconds=session.ends_at - self.now()
        )

    def _socket_id(self) -> str | None:
        """Return the id of the console's listening socket, or None if the console is not listening.

        Without TLS, sessions are bound to that socket. With TLS they are not, and the result is "".
        """
        return (read_socket_id(self._paths.run) or None) if self._is_plain else ""

    @property
    def key(self) -> str:
        """The key with which this node signs sessions. Raises OSError."""
        if not self._key:
            self._key = sessions.load_or_create_key(self._paths.state)
        return self._key

    def registry(self) -> Book:
        """Return the console's current registry of keys, tokens and revocations. If it cannot be read, an empty one
        admits nobody.
        """
        path = self._paths.console / REGISTRY_FILE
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
                    self._codes.revoke_for_user(user)  # Invalidates the login links that were issued earlier.
        except (OSError, msgspec.MsgspecError):
            self._registry, self._registry_version = Book(), (0, 0)
        return self._registry
