"""Sessions of browsers: signed texts that a cookie carries, so that who judges them knows them after a restart. Also the codes that begin
sessions, and the list of those that were left.

A session ends by its time, or because all sessions of its user were closed since it began (`quorate console close`), or
because somebody has left it in this browser. It belongs to one node: the key that signs it is that node's alone, and only root can read
it. Without TLS it belongs to the listening socket, too (`host/listening`): while nobody has the port, another program can take it, and
would be sent the cookie.
"""

from __future__ import annotations

import os
import secrets
from collections.abc import Callable
from pathlib import Path

import msgspec

from quorate.base import atomic_file
from quorate.host.web.access import token_hash
from quorate.model.messages.visits import CODE_SECONDS
from quorate.model.signed import read as read_signed
from quorate.model.signed import sign
from quorate.model.state.console import Scope

KEY = "console-key"  # in the state directory
_KEY_CHARACTERS = 64


class Session(msgspec.Struct, frozen=True, kw_only=True):
    """The session of a browser. Times are wall seconds. `id` is random. Who came by the link of an alert is no `user`, sees one `incident`,
    and may say what becomes of the services of its `node`."""

    id: str
    user: str
    scope: Scope
    began_at: int
    ends_at: int
    incident: str = ""
    node: str = ""
    closed_at: int | None = (
        None  # the user's `Closed.at` when the session began, or 0; None in a session of an earlier release
    )


def signed(session: Session, key: str, place: str) -> str:
    """A session as signed text. `place`: the listening socket to which it belongs; "": any of this node."""
    return sign(session, key, f"session {place}")


def read(text: str, key: str, place: str) -> Session | None:
    """The session in a signed text. None: not signed by this key for this place."""
    return read_signed(text, Session, key, f"session {place}")


def key_in(state: Path) -> str:
    """This node's key for sessions. It is made when there is none, or none that is whole. Raises OSError."""
    path = state / KEY
    try:
        found = path.read_text("ascii", "replace").strip()
    except FileNotFoundError:
        found = ""
    if len(found) == _KEY_CHARACTERS:
        return found
    made = secrets.token_hex(_KEY_CHARACTERS // 2)
    atomic_file.write(path, f"{made}\n".encode(), 0o600)
    return made


# Sessions that somebody has left before their time. They stay ended when the console is started again.
# Each is a line of a file that was opened with root's rights: its number and when it would end.


_FEW = 1_000


class RevokedSessions:
    """The sessions that were ended before their time. `path` None: in memory only. `complain` is told why the file cannot be used."""

    def __init__(self, now: int, path: Path | None = None, complain: Callable[[str], None] = lambda text: None) -> None:
        self._ends: dict[str, int] = {}
        self._complain = complain
        self._file = -1
        self._looked_at = 0  # how many there were when those that are over were forgotten
        if path is None:
            return
        try:
            self._file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
            self._read(now)
        except OSError as error:
            complain(f"{path}: {error.strerror}")

    def __contains__(self, session: str) -> bool:
        return session in self._ends

    def add(self, session: str, ends_at: int, now: int) -> None:
        if len(self._ends) > 2 * self._looked_at + _FEW:
            self._ends = {each: until for each, until in self._ends.items() if until > now}
            self._looked_at = len(self._ends)
        self._ends[session] = ends_at
        try:
            self._write({session: ends_at})
        except OSError as error:
            self._complain(f"who left the console may come back after its next start: {error.strerror}")

    def _read(self, now: int) -> None:
        lines = os.pread(self._file, os.fstat(self._file).st_size, 0).decode("ascii", "replace").splitlines()
        known = (line.split(" ") for line in lines)
        self._ends = {
            each[0]: int(each[1]) for each in known if len(each) == 2 and each[1].isdecimal() and int(each[1]) > now
        }
        os.ftruncate(self._file, 0)
        self._write(self._ends)

    def _write(self, sessions: dict[str, int]) -> None:
        if self._file >= 0:
            os.write(self._file, "".join(f"{session} {ends_at}\n" for session, ends_at in sessions.items()).encode())


# One-time codes of links: each is good once, for some minutes, in this process. No input or output.
# Each user who asks for links has places of his own: many links of one make no link of another void.


CODES_MAX = 64  # of one who asks


class Invited(msgspec.Struct, frozen=True, kw_only=True):
    """What a login link grants. `user` may enter; `by`: who has asked for the link."""

    user: str
    scope: Scope
    until: int
    by: str


class Codes:
    """The codes of login links, by their hash. Used ones are remembered until their time is over, to say so."""

    def __init__(self) -> None:
        self._open: dict[str, Invited] = {}
        self._used: dict[str, Invited] = {}

    def make(self, user: str, scope: Scope, now: int, by: str) -> str:
        """Make a code for a link. Beyond `CODES_MAX` the oldest code of whoever asks becomes void."""
        self._forget(now)
        _make_room(self._open, by)
        code = secrets.token_urlsafe(24)
        self._open[token_hash(code)] = Invited(user=user, scope=scope, until=now + CODE_SECONDS, by=by)
        return code

    def look(self, code: str, now: int) -> Invited | None:
        self._forget(now)
        return self._open.get(token_hash(code))

    def is_used(self, code: str) -> bool:
        return token_hash(code) in self._used

    def spend(self, code: str, now: int) -> Invited | None:
        invited = self.look(code, now)
        if invited is not None:
            del self._open[token_hash(code)]
            _make_room(self._used, invited.by)
            self._used[token_hash(code)] = invited
        return invited

    def close(self, user: str) -> None:
        self._open = {digest: each for digest, each in self._open.items() if each.user != user}

    def _forget(self, now: int) -> None:
        self._open = {digest: each for digest, each in self._open.items() if each.until > now}
        self._used = {digest: each for digest, each in self._used.items() if each.until > now}


def _make_room(codes: dict[str, Invited], by: str) -> None:
    own = [digest for digest, each in codes.items() if each.by == by]
    for digest in own[: len(own) - CODES_MAX + 1]:
        del codes[digest]
