"""Who a visitor of the console is, by what his browser or program has sent: a token, a session, or the link of an alert."""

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

# Whether a user still has an account on this node, and in which groups he is.
# Who has none any more has no rights, whatever token or session names him. A directory service that does not answer says nothing about
# anybody: who was found in the last hour keeps the groups that he had, so that an operator can act while the network is in trouble. Who
# was not found is asked for again with his next request, and nothing is revoked.


YOUNG_NS = 2 * SECOND  # a directory service is asked no more often
KEPT_NS = 3600 * SECOND
DIRECTORY_SECONDS = 5.0
KNOWN_SECONDS = 0.5  # for who was found before
_KNOWN_MAX = 1_000
T = TypeVar("T")
_DIRECTORY = ThreadPoolExecutor(max_workers=4, thread_name_prefix="directory")  # it may hang, and nothing else with it


async def looked_up(find: Callable[..., T], *given: object) -> T:
    """Call `find(*given)`, which asks the directory service, in a pool of threads of its own. So many people can wait for it, and hold up
    no work of the courier."""
    return await asyncio.get_running_loop().run_in_executor(_DIRECTORY, find, *given)


class _Known(msgspec.Struct):
    groups: tuple[str, ...]
    at: int


class Accounts:
    """A cache of the users' groups. `find`: as `host/accounts.groups_of`. It is called in a thread."""

    def __init__(self, find: Callable[[str], tuple[str, ...]] = groups_of, now: Callable[[], int] = clock.now) -> None:
        self._find, self._now = find, now
        self._known: dict[str, _Known] = {}
        self._asking: dict[str, asyncio.Future[tuple[str, ...]]] = {}

    async def groups_of(self, user: str) -> tuple[str, ...]:
        """The groups of a user. Raises Gone, Silent. Root is always there. A number is that of a user who had no name when he came in."""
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


LEFT = "console-left"  # in the state directory
CODE_CHARACTERS_MAX = 64
_BOOK = msgspec.json.Decoder(Book)
RC_PERMISSION, RC_UNAVAILABLE = 4, 102


class Refused(Exception):
    """One sentence. `code`: as the console's API has it."""

    def __init__(self, code: str, said: Said, rc: int = RC_PERMISSION) -> None:
        super().__init__(in_words(said))
        self.code, self.said, self.rc = code, said, rc


class Authenticator:
    """Decides who may use the console, by login links, sessions and tokens. `is_plain`: without TLS. `complain` is told which file cannot
    be used."""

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
        """Find out who a visitor is, from a token or a session. Raises Refused."""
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
        """The node about which a visitor with the link of an alert may answer; "" for one who came in another way."""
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
        """Who has come with something that the cluster has made; "" for a stranger."""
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
        """The code of a link for `user`, which `by` has asked for."""
        self.book()
        return self._codes.make(user, scope, self.now(), by)

    def look(self, code: str) -> None:
        """Check the code of a login link without using it up. Raises Refused for one that opens nothing."""
        self.book()
        if len(code) > CODE_CHARACTERS_MAX or self._codes.look(code, self.now()) is None:
            raise self._void(code)

    def enter(self, code: str) -> Entered:
        """Use up the code of a login link, and begin a session. Raises Refused."""
        self.look(code)
        invited = self._codes.spend(code, self.now())
        assert invited is not None
        now = self.now()
        began_at = max(now, self.book().closed.get(invited.user, 0) + 1)  # who was let in again in the same second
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
        """What an alert was about that has this link. Raises Refused."""
        found = signed.read(link, Duty, self.book().key, DUTY)
        if found is None:
            raise Refused("forged-link", say("entry.forged-link"))
        if found.until <= self.now():
            raise Refused("old-link", say("entry.old-link"))
        return found

    def begin_duty(self, link: str, incident: str) -> Entered:
        """Begin a session for somebody who may see one incident. Raises Refused."""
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
        """The listening socket to which sessions belong, or "" for any; None: there is none at present."""
        return (place_of(self._where.run) or None) if self._is_plain else ""

    @property
    def key(self) -> str:
        """The key with which this node signs sessions. Raises OSError."""
        if not self._key:
            self._key = sessions.key_in(self._where.state)
        return self._key

    def book(self) -> Book:
        """The console's book of keys and access, as it is at this moment; one that cannot be read lets nobody in."""
        path = self._where.console / BOOK
        try:
            facts = os.stat(path)
            if (mark := (facts.st_ino, facts.st_mtime_ns)) != self._mark:
                former, self._book = self._book, decoded(_BOOK, Path(path).read_bytes())
                self._mark = mark
                for user in self._book.closed.keys() - {
                    user for user, at in former.closed.items() if at == self._book.closed.get(user)
                }:
                    self._codes.close(user)  # links that were printed before
        except (OSError, msgspec.MsgspecError):
            self._book, self._mark = Book(), (0, 0)
        return self._book
