"""The authentication requests of the web console and of `quorate console open`.

The console runs unprivileged and cannot authenticate anyone itself. It sends these requests to a privileged local
process (the peer RPC service), together with the credential that it has received. That credential is called the
`proof`. It is either the word `session` and a cookie, or the word `token` and a token.

A request for the manager is wrapped in a `ForwardedRequest`, together with the proof. Without a proof, the console may
send only the few requests that `peer_requests/visitors/console_socket` lists.

There are two kinds of links. A login link has a single-use `code`. The link in an alert lets the person on duty see
that alert's incident.

Frames and replies are as in `model/messages/protocol`. Each request below says what `Reply.data` holds.
"""

from __future__ import annotations

from typing import Final, Literal, Union

import msgspec

from quorate.model.encoding.decoding import decoded
from quorate.model.readiness import ParameterProposal
from quorate.model.state.console import TokenScope

from . import protocol

LOGIN_LINK_SECONDS: Final = 300  # How long a login link is valid.
SESSION_SECONDS: Final = 12 * 3600
SESSION_PROOF_PREFIX: Final = "session"
TOKEN_PROOF_PREFIX: Final = "token"


class AuthenticateRequest(msgspec.Struct, frozen=True, kw_only=True, tag="judge"):
    """Identify the user to whom `proof` belongs. The data is an `AuthenticatedUser`."""

    serial: int = 0
    proof: str


class CheckLoginLinkRequest(msgspec.Struct, frozen=True, kw_only=True, tag="look"):
    """Check whether the login link with this code is valid, without using it up. There is no data."""

    serial: int = 0
    code: str


class LogInRequest(msgspec.Struct, frozen=True, kw_only=True, tag="enter"):
    """Use the login link with this code to open a session. The data is a `NewSession`."""

    serial: int = 0
    code: str


class AlertLinkRequest(msgspec.Struct, frozen=True, kw_only=True, tag="on-duty"):
    """Check whether this is the link of an alert. The data is a `model/state/console.Duty`, which says what the alert
    was about.

    If `incident` names the alert's incident, a session is opened, and the data is a `NewSession`.
    """

    serial: int = 0
    link: str
    incident: str = ""


class RateLimitKeyRequest(msgspec.Struct, frozen=True, kw_only=True, tag="guest"):
    """Identify the sender of a request to a public page, for rate limiting.

    The sender is identified by a session, by the `code` of a login link, or by the `link` of an alert with its `link_signature`.
    The data is the rate-limit key, or "" if the sender is anonymous.
    """

    serial: int = 0
    proofs: tuple[str, ...] = ()
    code: str = ""
    link: str = ""
    link_signature: str = msgspec.field(default="", name="mark")  # A short signature of `link`.


class LogOutRequest(msgspec.Struct, frozen=True, kw_only=True, tag="leave"):
    """End the session, including for anyone who has copied its cookie. There is no data."""

    serial: int = 0
    proof: str


class ForwardedRequest(msgspec.Struct, frozen=True, kw_only=True, tag="for"):
    """Forward a request to the manager on behalf of the user who sent `proof`. The reply is the manager's."""

    serial: int = 0
    proof: str
    request: protocol.Request


DOCTOR_SECONDS_MAX = 300  # How long the doctor may take for a `NodeQuery`.


class NodeQuery(msgspec.Struct, frozen=True, kw_only=True, tag="node-query"):
    """Read something on this node for the user who sent `proof`.

    The data is a list of names for "agents", the XML of `agent` for "metadata", a JSON list of `HistoryChange` for
    "history", a `LogExcerpt` as JSON for "log", and a JSON list of (key, milliseconds) for "durations".
    It is a `DoctorReport` as JSON for "doctor" and "check", and the CIB of the history's entry `number` for "configuration".
    `since` and `until` are wall-clock seconds.
    """

    serial: int = 0
    proof: str
    subject: Literal[
        "agents", "metadata", "history", "log", "durations", "verdicts", "doctor", "check", "configuration", "drbd"
    ]
    agent: str = ""
    number: str = ""
    since: int = 0
    until: int = 0
    proposals: tuple[ParameterProposal, ...] = ()  # For "verdicts", whose data is a list of `AgentVerdict`.
    # For "drbd", whose data is a list of `DrbdReport`: the name and the configuration file of each DRBD resource.
    drbd_resources: tuple[tuple[str, str], ...] = ()


class HistoryChange(msgspec.Struct, frozen=True, kw_only=True):
    """A change of the configuration, with its secrets masked. `number` is the one that `quorate history` shows."""

    number: str
    at: int  # 0 if it is unknown.
    user: str = ""
    node: str = ""
    command: str = ""
    problem: str = ""  # Why the difference is unknown.
    objects: tuple[str, ...] = ()  # The ids of the changed objects.
    difference: tuple[str, ...] = ()
    omitted_lines: int = 0
    is_current: bool = False  # Restoring the configuration after this change would change nothing.


class LogExcerpt(msgspec.Struct, frozen=True, kw_only=True):
    """The lines that a node has logged in a period, with their secrets masked."""

    since: int
    until: int
    lines: tuple[str, ...] = ()
    omitted_lines: int = 0


Request = Union[
    protocol.Request,
    AuthenticateRequest,
    CheckLoginLinkRequest,
    LogInRequest,
    AlertLinkRequest,
    RateLimitKeyRequest,
    LogOutRequest,
    ForwardedRequest,
    NodeQuery,
]


class AuthenticatedUser(msgspec.Struct, frozen=True, kw_only=True):
    """An authenticated user of the console, and that user's permissions."""

    user: str
    groups: tuple[str, ...] = ()
    scope: TokenScope = "read"  # "read", "operate" or "configure".
    # Set for a session that was opened with the link of an alert: the only incident that it may see. Such a session
    # does not belong to a user.
    incident: str = ""
    rate_limit_key: str = msgspec.field(default="", name="client")
    is_restricted: bool = False  # ACLs limit what the user may do.


class NewSession(msgspec.Struct, frozen=True, kw_only=True):
    """A session that was opened with a link. The browser keeps `cookie` for `lifetime_seconds`."""

    cookie: str
    lifetime_seconds: int = msgspec.field(name="seconds")


class CreateLoginLinkRequest(msgspec.Struct, frozen=True, kw_only=True):
    """Create a single-use login link. If `user` is "", it is for the requester."""

    user: str = ""
    scope: TokenScope = "configure"


class LoginLink(msgspec.Struct, frozen=True, kw_only=True):
    """The answer to `CreateLoginLinkRequest`: a login link to the console."""

    rc: int = 0
    problem: str = ""  # Why there is no link.
    url: str = ""
    user: str = ""
    fingerprint: str = ""  # The fingerprint of the certificate that the browser will see; "" for plain HTTP.
    authority: str = ""  # The fingerprint of the authority that signed it; "" if that is not the cluster's.


_request_decoder: msgspec.msgpack.Decoder[Request] = msgspec.msgpack.Decoder(Request)
_encoder = msgspec.msgpack.Encoder()


def encode(request: Request) -> bytes:
    return _encoder.encode(request)


def decode(data: bytes) -> Request:
    """Decode a request of the console. Raises msgspec.ValidationError or msgspec.DecodeError."""
    return decoded(_request_decoder, data)
