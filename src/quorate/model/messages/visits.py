"""What the console and `quorate console open` ask the courier, which judges who may enter.

The console cannot say who somebody is. It hands on what a browser or a program has sent, the `proof`: `session` and its cookie, or `token`
and the token. A request to the manager goes with it as `For`. Without it the console asks for itself, and gets what
`peer_requests/visitors/console_socket` lists. Frames as in `model/messages/protocol`, whose replies come back; `Reply.data` has what the
requests below name.
"""

from __future__ import annotations

from typing import Final, Union

import msgspec

from quorate.model.decoding import decoded
from quorate.model.state.console import Scope

from . import protocol

CODE_SECONDS: Final = 300  # for so long a link can be opened
SESSION_SECONDS: Final = 12 * 3600
SESSION: Final = "session"
TOKEN: Final = "token"


class Judge(msgspec.Struct, frozen=True, kw_only=True, tag="judge"):
    """Whose `proof` this is. Data: `Judged`."""

    serial: int = 0
    proof: str


class CheckLink(msgspec.Struct, frozen=True, kw_only=True, tag="look"):
    """Whether the link with this code can be opened. It stays as it is. No data."""

    serial: int = 0
    code: str


class Enter(msgspec.Struct, frozen=True, kw_only=True, tag="enter"):
    """Open that link. Data: `Entered`."""

    serial: int = 0
    code: str


class OnDuty(msgspec.Struct, frozen=True, kw_only=True, tag="on-duty"):
    """Whether an alert has this link. Data: `model/state/console.Duty`. With the `incident` that it is about: `Entered`."""

    serial: int = 0
    link: str
    incident: str = ""


class Guest(msgspec.Struct, frozen=True, kw_only=True, tag="guest"):
    """Whose request this is of what is open to everybody: by a session, by the `code` of a link, or by the `link` of an alert, with its
    `mark`. Data: a name under which such requests are counted; "" for a stranger."""

    serial: int = 0
    proofs: tuple[str, ...] = ()
    code: str = ""
    link: str = ""
    mark: str = ""


class Leave(msgspec.Struct, frozen=True, kw_only=True, tag="leave"):
    """End the session, also for who has copied its cookie. No data."""

    serial: int = 0
    proof: str


class For(msgspec.Struct, frozen=True, kw_only=True, tag="for"):
    """A request to the manager, for who has sent `proof`. The answer is the manager's."""

    serial: int = 0
    proof: str
    request: protocol.Request


Request = Union[protocol.Request, Judge, CheckLink, Enter, OnDuty, Guest, Leave, For]


class Judged(msgspec.Struct, frozen=True, kw_only=True):
    """Who a visitor is, and what they may do. `client`: whose requests are counted together. `incident`: the only one that this visitor may
    see, who then is no user. `is_restricted`: access lists narrow what the user may do."""

    user: str
    groups: tuple[str, ...] = ()
    scope: Scope = "read"
    incident: str = ""
    client: str = ""
    is_restricted: bool = False


class Entered(msgspec.Struct, frozen=True, kw_only=True):
    """A session that was opened by a link. `cookie`: what the browser keeps so long."""

    cookie: str
    seconds: int


class Open(msgspec.Struct, frozen=True, kw_only=True):
    """Make a link that works once. `user` "": who asks."""

    user: str = ""
    scope: Scope = "configure"


class Opened(msgspec.Struct, frozen=True, kw_only=True):
    """The answer to `Open`: a link to the console. `problem`: why there is no link. `fingerprint`: of the certificate that the browser will
    see; "" for plain HTTP. `authority`: of the one that signed it; "" where it is not the cluster's."""

    rc: int = 0
    problem: str = ""
    url: str = ""
    user: str = ""
    fingerprint: str = ""
    authority: str = ""


_requests: msgspec.msgpack.Decoder[Request] = msgspec.msgpack.Decoder(Request)
_encoder = msgspec.msgpack.Encoder()


def encode(request: Request) -> bytes:
    return _encoder.encode(request)


def decode(data: bytes) -> Request:
    """Decode a request about a visit. Raises msgspec.ValidationError or msgspec.DecodeError."""
    return decoded(_requests, data)
