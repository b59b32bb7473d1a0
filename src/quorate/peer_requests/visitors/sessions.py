"""Sessions of browsers: signed texts that a cookie carries, so that who judges them knows them after a restart.

A session ends by its time, or because everything that began before some moment was ended for its user (`quorate console close`), or
because somebody has left it in this browser. It belongs to one node: the key that signs it is that node's alone, and only root can read
it. Without TLS it belongs to the listening socket, too (`host/listening`): while nobody has the port, another program can take it, and
would be sent the cookie.
"""

from __future__ import annotations

import secrets
from pathlib import Path

import msgspec

from quorate import atomic_file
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
