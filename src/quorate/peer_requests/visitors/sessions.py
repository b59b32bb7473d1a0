"""Browser sessions of the console, the one-time codes that start them, and the list of sessions that were logged out.

A session is a signed text in a cookie, so it survives a restart of the process that verifies it. It ends when it
expires, when all sessions of its user are closed (`quorate console close`), or when the user logs out in that browser.

A session is valid on one node only: the signing key is that node's own, and only root can read it. Without TLS, a
session is also bound to the listening socket (`host/sockets/listening`), because another program could take the port
while it is free and would then receive the cookie.
"""

from __future__ import annotations

import os
import secrets
from collections.abc import Callable
from pathlib import Path

import msgspec

from quorate.base import atomic_file
from quorate.host.web.access import token_hash
from quorate.model.encoding.signed import sign
from quorate.model.encoding.signed import verify_and_decode as read_signed
from quorate.model.messages.console_logins import LOGIN_LINK_SECONDS
from quorate.model.state.console import TokenScope
from quorate.model.values import parse_digits

KEY_FILE = "console-key"  # In the state directory.
_KEY_CHARACTERS = 64


class Session(msgspec.Struct, frozen=True, kw_only=True):
    """A browser's session. Times are wall-clock seconds, and `id` is random.

    A session that was started from the link in an alert has no `user`. It sees one `incident`, and may decide what
    happens to the services of that incident's `node`.
    """

    id: str
    user: str
    scope: TokenScope
    began_at: int
    ends_at: int
    incident: str = ""
    node: str = ""
    # When all sessions of the user were last revoked, as of the start of this session; 0 if never. None in a session
    # from an earlier quorate release.
    last_revocation_at: int | None = msgspec.field(default=None, name="closed_at")


def sign_session(session: Session, key: str, socket_id: str) -> str:
    """Return a session as signed text. `socket_id` is the listening socket that it is bound to, or "" for any on this
    node.
    """
    return sign(session, key, f"session {socket_id}")


def read_session(text: str, key: str, socket_id: str) -> Session | None:
    """Return the session in a signed text, or None if it was not signed with this key for this socket."""
    return read_signed(text, Session, key, f"session {socket_id}")


def load_or_create_key(state_directory: Path) -> str:
    """Return this node's session key, creating it if it is missing or incomplete. Raises OSError."""
    path = state_directory / KEY_FILE
    try:
        stored_key = path.read_text("ascii", "replace").strip()
    except FileNotFoundError:
        stored_key = ""
    if len(stored_key) == _KEY_CHARACTERS:
        return stored_key
    new_key = secrets.token_hex(_KEY_CHARACTERS // 2)
    atomic_file.write(path, f"{new_key}\n".encode(), 0o600)
    return new_key


# Sessions that were logged out before they expired stay revoked when the console restarts. Each is one line, with its
# id and expiry time, in a file that is opened with root privileges.


_PRUNE_SLACK_ENTRIES = 1_000


class RevokedSessions:
    """The sessions that were revoked before they expired.

    If `path` is None they are kept only in memory. `report_error` is called with the reason when the file cannot be
    used.
    """

    def __init__(
        self, now: int, path: Path | None = None, report_error: Callable[[str], None] = lambda text: None
    ) -> None:
        self._expiry_by_id: dict[str, int] = {}
        self._report_error = report_error
        self._fd = -1
        self._count_after_pruning = 0  # How many were left when expired ones were last removed.
        if path is None:
            return
        try:
            self._fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
            self._read(now)
        except OSError as error:
            report_error(f"{path}: {error.strerror}")

    def __contains__(self, session_id: str) -> bool:
        return session_id in self._expiry_by_id

    def add(self, revoked_id: str, ends_at: int, now: int) -> None:
        if len(self._expiry_by_id) > 2 * self._count_after_pruning + _PRUNE_SLACK_ENTRIES:
            self._expiry_by_id = {session_id: until for session_id, until in self._expiry_by_id.items() if until > now}
            self._count_after_pruning = len(self._expiry_by_id)
        self._expiry_by_id[revoked_id] = ends_at
        try:
            self._write({revoked_id: ends_at})
        except OSError as error:
            self._report_error(
                f"sessions that were logged out of the console may become valid again after its next restart: {error.strerror}"
            )

    def _read(self, now: int) -> None:
        lines = os.pread(self._fd, os.fstat(self._fd).st_size, 0).decode("ascii", "replace").splitlines()
        rows = (line.split(" ") for line in lines)
        self._expiry_by_id = {
            row[0]: parse_digits(row[1])
            for row in rows
            if len(row) == 2 and row[1].isdecimal() and parse_digits(row[1]) > now
        }
        os.ftruncate(self._fd, 0)
        self._write(self._expiry_by_id)

    def _write(self, sessions: dict[str, int]) -> None:
        if self._fd >= 0:
            os.write(self._fd, "".join(f"{session} {ends_at}\n" for session, ends_at in sessions.items()).encode())


# The one-time codes of login links. Each is valid once, for a few minutes, and only in this process. There is no I/O
# here. Each requester has their own quota, so one user's many links cannot invalidate another user's link.


CODES_MAX = 64  # Per requester.


class LoginGrant(msgspec.Struct, frozen=True, kw_only=True):
    """What a login link grants. `user` may log in with it, and `requester` is the user who requested it."""

    user: str
    scope: TokenScope
    expires_at: int
    requester: str


class LoginCodes:
    """The codes of login links, stored by hash. Used codes are remembered until they expire, so that the error can say
    so.
    """

    def __init__(self) -> None:
        self._unused: dict[str, LoginGrant] = {}
        self._used: dict[str, LoginGrant] = {}

    def create(self, user: str, scope: TokenScope, now: int, requester: str) -> str:
        """Create the code for a login link. If `requester` already has `CODES_MAX` codes, their oldest one becomes
        invalid.
        """
        self._drop_expired(now)
        _evict_oldest(self._unused, requester)
        code = secrets.token_urlsafe(24)
        self._unused[token_hash(code)] = LoginGrant(
            user=user, scope=scope, expires_at=now + LOGIN_LINK_SECONDS, requester=requester
        )
        return code

    def peek(self, code: str, now: int) -> LoginGrant | None:
        self._drop_expired(now)
        return self._unused.get(token_hash(code))

    def is_used(self, code: str) -> bool:
        return token_hash(code) in self._used

    def consume(self, code: str, now: int) -> LoginGrant | None:
        grant = self.peek(code, now)
        if grant is not None:
            del self._unused[token_hash(code)]
            _evict_oldest(self._used, grant.requester)
            self._used[token_hash(code)] = grant
        return grant

    def revoke_for_user(self, user: str) -> None:
        """Invalidate all unused codes for `user`."""
        self._unused = {digest: grant for digest, grant in self._unused.items() if grant.user != user}

    def _drop_expired(self, now: int) -> None:
        self._unused = {digest: grant for digest, grant in self._unused.items() if grant.expires_at > now}
        self._used = {digest: grant for digest, grant in self._used.items() if grant.expires_at > now}


def _evict_oldest(codes: dict[str, LoginGrant], requester: str) -> None:
    digests = [digest for digest, grant in codes.items() if grant.requester == requester]
    for digest in digests[: len(digests) - CODES_MAX + 1]:
        del codes[digest]
