"""Browser sessions of the console, the one-time codes that start them, and the list of sessions that were logged out.

A session is a signed text in a cookie, so it survives a restart of the process that verifies it. It ends when it
expires, when all sessions of its user are closed (`quorate console close`), or when the user logs out in that browser.

A session is valid on one node only: the signing key is that node's own, and only root can read it. Without TLS, a
session is also bound to the listening socket (`host/listening`), because another program could take the port while it
is free and would then receive the cookie.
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

KEY = "console-key"  # In the state directory.
_KEY_CHARACTERS = 64


class Session(msgspec.Struct, frozen=True, kw_only=True):
    """A browser's session. Times are wall-clock seconds, and `id` is random.

    A session that was started from the link in an alert has no `user`. It sees one `incident`, and may decide what
    happens to the services of that incident's `node`.
    """

    id: str
    user: str
    scope: Scope
    began_at: int
    ends_at: int
    incident: str = ""
    node: str = ""
    closed_at: int | None = (
        None  # The user's `Closed.at` when the session began, or 0. None in a session from an earlier release.
    )


def signed(session: Session, key: str, place: str) -> str:
    """Return a session as signed text. `socket_id` is the listening socket that it is bound to, or "" for any on this
    node.
    """
    return sign(session, key, f"session {place}")


def read(text: str, key: str, place: str) -> Session | None:
    """Return the session in a signed text, or None if it was not signed with this key for this socket."""
    return read_signed(text, Session, key, f"session {place}")


def key_in(state: Path) -> str:
    """Return this node's session key, creating it if it is missing or incomplete. Raises OSError."""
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


# Sessions that were logged out before they expired stay revoked when the console restarts. Each is one line, with its
# id and expiry time, in a file that is opened with root privileges.


_FEW = 1_000


class RevokedSessions:
    """The sessions that were revoked before they expired.

    If `path` is None they are kept only in memory. `report_error` is called with the reason when the file cannot be
    used.
    """

    def __init__(self, now: int, path: Path | None = None, complain: Callable[[str], None] = lambda text: None) -> None:
        self._ends: dict[str, int] = {}
        self._complain = complain
        self._file = -1
        self._looked_at = 0  # How many were left when expired ones were last removed.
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


# The one-time codes of login links. Each is valid once, for a few minutes, and only in this process. There is no I/O
# here. Each requester has their own quota, so one user's many links cannot invalidate another user's link.


CODES_MAX = 64  # Per requester.


class Invited(msgspec.Struct, frozen=True, kw_only=True):
    """What a login link grants. `user` may log in with it, and `by` is the user who requested it."""

    user: str
    scope: Scope
    until: int
    by: str


class Codes:
    """The codes of login links, stored by hash. Used codes are remembered until they expire, so that the error can say
    so.
    """

    def __init__(self) -> None:
        self._open: dict[str, Invited] = {}
        self._used: dict[str, Invited] = {}

    def make(self, user: str, scope: Scope, now: int, by: str) -> str:
        """Create the code for a login link. If the requester `by` already has `CODES_MAX`, their oldest one becomes
        invalid.
        """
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
        """Invalidate all unused codes for `user`."""
        self._open = {digest: each for digest, each in self._open.items() if each.user != user}

    def _forget(self, now: int) -> None:
        self._open = {digest: each for digest, each in self._open.items() if each.until > now}
        self._used = {digest: each for digest, each in self._used.items() if each.until > now}


def _make_room(codes: dict[str, Invited], by: str) -> None:
    own = [digest for digest, each in codes.items() if each.by == by]
    for digest in own[: len(own) - CODES_MAX + 1]:
        del codes[digest]
