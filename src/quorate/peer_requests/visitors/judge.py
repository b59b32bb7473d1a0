"""Authenticates console users by the credential that their browser or program sends: a token, a session, or the signed
link in an alert.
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
from quorate.host.accounts import Gone, Silent, groups_of
from quorate.host.alerts.alert_links import mark
from quorate.host.listening import place_of
from quorate.host.places import Places
from quorate.host.web.access import token_hash
from quorate.model import signed
from quorate.model.decoding import decoded
from quorate.model.ids import SECOND
from quorate.model.messages.visits import SESSION, SESSION_SECONDS, TOKEN, Entered, Guest, Judged
from quorate.model.sentences import Said, say
from quorate.model.state.console import BOOK, DUTY, Book, Duty, Scope
from quorate.model.words import in_words

from . import sessions
from .sessions import Codes, RevokedSessions, Session

# Account lookup: whether a user still exists on this node, and their groups. A user without an account has no
# permissions, whatever token or session names them. A directory service that does not answer proves nothing, so a user
# who was found within the last hour keeps their groups. That lets an operator act during a network failure. A user who
# was not found is looked up again on their next request, and nothing is revoked.


YOUNG_NS = 2 * SECOND  # The directory service is asked at most this often per user.
KEPT_NS = 3600 * SECOND  # How long cached groups are used while the directory service is silent.
DIRECTORY_SECONDS = 5.0
KNOWN_SECONDS = 0.5  # The shorter timeout for a user who is in the cache.
_KNOWN_MAX = 1_000
T = TypeVar("T")
# Separate, so that a hung lookup blocks nothing else.
_DIRECTORY = ThreadPoolExecutor(max_workers=4, thread_name_prefix="directory")


async def looked_up(find: Callable[..., T], *given: object) -> T:
    """Call `find(*args)`, which queries the directory service, in a dedicated thread pool.

    However many callers wait for it, they do not block the other work of the peer RPC service.
    """
    return await asyncio.get_running_loop().run_in_executor(_DIRECTORY, find, *given)


class _Known(msgspec.Struct):
    groups: tuple[str, ...]
    at: int


class Accounts:
    """A cache of the users' groups. `find` works like `host/accounts.groups_of`, and is called in a thread."""

    def __init__(self, find: Callable[[str], tuple[str, ...]] = groups_of, now: Callable[[], int] = clock.now) -> None:
        self._find, self._now = find, now
        self._known: dict[str, _Known] = {}
        self._asking: dict[str, asyncio.Future[tuple[str, ...]]] = {}

    async def groups_of(self, user: str) -> tuple[str, ...]:
        """Return the groups of a user. Raises Gone or Silent.

        Root always exists. A numeric name is the uid of a user who had no name at login.
        """
        if user == "root" or user.isdecimal():
            return ()
        known = self._known.get(user)
        if known is not None and self._now() - known.at < YOUNG_NS:
            return known.groups
        asking = self._asking.get(user)
        if asking is None:
            asking = self._asking[user] = asyncio.get_running_loop().run_in_executor(_DIRECTORY, self._find, user)
            asking.add_done_callback(lambda done: self._found(user, done))
        try:
            return await asyncio.wait_for(asyncio.shield(asking), DIRECTORY_SECONDS if known is None else KNOWN_SECONDS)
        except Gone:
            raise
        except (Silent, TimeoutError):
            if known is not None and self._now() - known.at < KEPT_NS:
                return known.groups
            raise Silent from None

    def _found(self, user: str, done: asyncio.Future[tuple[str, ...]]) -> None:
        del self._asking[user]
        if done.cancelled():
            return
        error = done.exception()
        if error is None:
            self._known.pop(user, None)
            self._known[user] = _Known(done.result(), self._now())
            while len(self._known) > _KNOWN_MAX:
                del self._known[next(iter(self._known))]
        elif isinstance(error, Gone):
            self._known.pop(user, None)


LEFT = "console-left"  # In the state directory.
CODE_CHARACTERS_MAX = 64
_BOOK = msgspec.json.Decoder(Book)
RC_PERMISSION, RC_UNAVAILABLE = 4, 102


class Refused(Exception):
    """A refused request. `said` is one sentence for the user, and `code` is the error code in the console's API."""

    def __init__(self, code: str, said: Said, rc: int = RC_PERMISSION) -> None:
        super().__init__(in_words(said))
        self.code, self.said, self.rc = code, said, rc


class Authenticator:
    """Decides who may use the console, based on login links, sessions and tokens.

    `is_plain` means that the console runs without TLS. `report_error` is called when a file cannot be used.
    """

    def __init__(
        self,
        where: Places,
        *,
        is_plain: bool,
        now: Callable[[], int] = clock.wall,
        accounts: Accounts | None = None,
        complain: Callable[[str], None] = lambda text: None,
    ) -> None:
        self._where, self._is_plain, self.now = where, is_plain, now
        self._accounts = accounts or Accounts()
        self._codes = Codes()
        self._left = RevokedSessions(now(), where.state / LEFT, complain)
        self._mark = (0, 0)
        self._book = Book()
        self._key = ""

    async def visitor(self, proof: str) -> Judged:
        """Identify a user from `proof`, which is a token or a session. Raises Refused."""
        if not self.book().key:
            raise Refused("no-keys", say("entry.no-keys"), RC_UNAVAILABLE)
        kind, _, given = proof.partition(" ")
        return await (self._program(given) if kind == TOKEN else self._browser(proof))

    async def _program(self, given: str) -> Judged:
        digest = token_hash(given)
        token = next((each for each in self.book().tokens if secrets.compare_digest(each.sha256, digest)), None)
        if token is None:
            raise Refused("unknown-token", "This token is not known here, or it was revoked.")
        if token.ends_at <= self.now():
            raise Refused("old-token", f"The token {token.name} has expired. Create another one.")
        groups = await self._groups_of(token.user)
        return Judged(user=token.user, groups=groups, scope=token.scope, client=f"token {token.name}")

    async def _browser(self, proof: str) -> Judged:
        session = self._session(proof)
        if session is None:
            raise Refused("not-signed-in", say("entry.no-session"))
        if not self._is_open(session):
            raise Refused("session-ended", say("entry.session-ended"))
        groups = await self._groups_of(session.user) if session.user else ()
        client = f"session {session.id}"
        return Judged(user=session.user, groups=groups, scope=session.scope, incident=session.incident, client=client)

    def node_of(self, proof: str) -> str:
        """Return the node that a session from an alert link may answer for, or "" for any other credential."""
        session = self._session(proof)
        return session.node if session is not None and session.incident else ""

    async def _groups_of(self, user: str) -> tuple[str, ...]:
        try:
            return await self._accounts.groups_of(user)
        except Gone:
            raise Refused("no-user", say("entry.no-user", user=user)) from None
        except Silent:
            raise Refused("no-groups", say("entry.no-groups", user=user), RC_UNAVAILABLE) from None

    def _session(self, proof: str) -> Session | None:
        place = self._place()
        kind, _, given = proof.partition(" ")
        return None if place is None or kind != SESSION else sessions.read(given, self.key, place)

    def _is_open(self, session: Session) -> bool:
        closed_at = self.book().closed.get(session.user, 0)
        is_current = closed_at < session.began_at if session.closed_at is None else closed_at == session.closed_at
        return is_current and self.now() < session.ends_at and session.id not in self._left

    def guest(self, asked: Guest) -> str:
        """Return the rate-limit key of a client with a valid session, login code or alert link, or "" for an anonymous
        client.
        """
        key = self.book().key
        for proof in asked.proofs:
            if (session := self._session(proof)) is not None and self._is_open(session):
                return f"session {session.id}"
        if asked.code and self._codes.look(asked.code, self.now()) is not None:
            return f"link {token_hash(asked.code)}"
        is_marked = secrets.compare_digest(mark(asked.link, key).encode(), asked.mark.encode())
        is_ours = bool(key and asked.link) and (is_marked or signed.read(asked.link, Duty, key, DUTY) is not None)
        return f"link {token_hash(asked.link)}" if is_ours else ""

    def invite(self, user: str, scope: Scope, by: str) -> str:
        """Return the code of a new login link for `user`, requested by `by`."""
        self.book()
        return self._codes.make(user, scope, self.now(), by)

    def look(self, code: str) -> None:
        """Check the code of a login link without consuming it. Raises Refused if it is not valid."""
        self.book()
        if len(code) > CODE_CHARACTERS_MAX or self._codes.look(code, self.now()) is None:
            raise self._void(code)

    def enter(self, code: str) -> Entered:
        """Consume the code of a login link, and start a session. Raises Refused."""
        self.look(code)
        invited = self._codes.spend(code, self.now())
        assert invited is not None
        now = self.now()
        # For a user who logs in again in the second in which their sessions were closed.
        began_at = max(now, self.book().closed.get(invited.user, 0) + 1)
        return self._begin(
            Session(
                id=secrets.token_hex(16),
                user=invited.user,
                scope=invited.scope,
                began_at=began_at,
                ends_at=now + SESSION_SECONDS,
            )
        )

    def _void(self, code: str) -> Refused:
        if self._codes.is_used(code):
            return Refused("used-link", say("entry.used-link"))
        return Refused("old-link", say("entry.void-link"))

    def duty(self, link: str) -> Duty:
        """Verify the signed link of an alert, and return what the alert was about. Raises Refused."""
        found = signed.read(link, Duty, self.book().key, DUTY)
        if found is None:
            raise Refused("forged-link", say("entry.forged-link"))
        if found.until <= self.now():
            raise Refused("old-link", say("entry.old-link"))
        return found

    def begin_duty(self, link: str, incident: str) -> Entered:
        """Start a session that may see only one incident, for the holder of an alert link. Raises Refused."""
        duty = self.duty(link)
        return self._begin(
            Session(
                id=secrets.token_hex(16),
                user="",
                scope="read",
                began_at=self.now(),
                ends_at=duty.until,
                incident=incident,
                node=duty.node,
            )
        )

    def leave(self, proof: str) -> None:
        """Log out: revoke the session in `proof`."""
        session = self._session(proof)
        if session is not None and self._is_open(session):
            self._left.add(session.id, session.ends_at, self.now())

    def _begin(self, session: Session) -> Entered:
        place = self._place()
        if place is None:
            raise Refused("no-socket", say("entry.no-socket"), RC_UNAVAILABLE)
        session = msgspec.structs.replace(session, closed_at=self.book().closed.get(session.user, 0))
        return Entered(cookie=sessions.signed(session, self.key, place), seconds=session.ends_at - self.now())

    def _place(self) -> str | None:
        """Return the id of the listening socket that sessions are bound to, "" if they are not bound, or None if there
        is no socket now.
        """
        return (place_of(self._where.run) or None) if self._is_plain else ""

    @property
    def key(self) -> str:
        """The key with which this node signs sessions. Raises OSError."""
        if not self._key:
            self._key = sessions.key_in(self._where.state)
        return self._key

    def book(self) -> Book:
        """Return the console's current registry of keys, tokens and revocations. If it cannot be read, an empty one
        admits nobody.
        """
        path = self._where.console / BOOK
        try:
            facts = os.stat(path)
            if (mark := (facts.st_ino, facts.st_mtime_ns)) != self._mark:
                former, self._book = self._book, decoded(_BOOK, Path(path).read_bytes())
                self._mark = mark
                for user in self._book.closed.keys() - {
                    user for user, at in former.closed.items() if at == self._book.closed.get(user)
                }:
                    self._codes.close(user)  # Invalidates the login links that were issued earlier.
        except (OSError, msgspec.MsgspecError):
            self._book, self._mark = Book(), (0, 0)
        return self._book
