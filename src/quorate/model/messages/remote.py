"""What a remote node and the manager that serves its connection tell each other (docs/decisions/0190).

The remote node speaks first (`Here`), the manager begins the session (`Begin`), and the remote node takes it (`Ready`) or not
(`CallerRefused`). Then entries of the log go there, results come back, and so do the questions of commands that are called there.
"""

from __future__ import annotations

import enum
from typing import Union

import msgspec

from quorate.model.decoding import decoded
from quorate.model.entries import ActionCancel, ActionRequest, ActionResult, HistoryCleared
from quorate.model.secrets import Secret
from quorate.model.untrusted import decode_bounded

from . import protocol

VERSION = 1  # both sides speak the lower of theirs
PORT = 3121  # Pacemaker Remote's
FIRST_CLIENT = 1 << 40  # numbers of the manager's clients on remote nodes; those of its own socket have lower ones

Given = Union[ActionRequest, ActionCancel, HistoryCleared]


class Here(msgspec.Struct, frozen=True, kw_only=True, tag="here"):
    """The remote node's first message. `run`: of this run of `quorate remote`; another one knows nothing of what the former was doing.
    `is_new`: no cluster node has served it yet."""

    version: int
    node: str
    boot_id: str
    run: str
    release: str = ""
    is_new: bool = False


class How(enum.Enum):
    """Why a session begins."""

    START = "start"  # the cluster looks for everything anew, so that monitors of before end
    MOVE = "move"  # from another host, while all runs on
    RESUME = "resume"  # after an interruption, unless another host has come meanwhile


class Begin(msgspec.Struct, frozen=True, kw_only=True, tag="begin"):
    """The manager begins a session. `host`: the cluster node. `token`: the epoch of its log; a session with an older one is not taken."""

    version: int
    host: str
    token: int
    how: How


class Ready(msgspec.Struct, frozen=True, kw_only=True, tag="ready"):
    """The session stands. What the log has not taken yet follows."""


class CallerRefused(msgspec.Struct, frozen=True, kw_only=True, tag="refused"):
    """The remote node refuses a caller, or the former host when another one has come. `why`: a sentence. The connection ends."""

    why: str


class Allowed(msgspec.Struct, frozen=True, kw_only=True, tag="allowed"):
    """What the host has the right to now: asked at the moment in which an action begins. `token`: the present one, as in `Begin`."""

    token: int
    keep: bool
    take_over: bool
    why: str = ""


class Committed(msgspec.Struct, frozen=True, kw_only=True, tag="committed"):
    """An entry of the log that concerns this node. The same may come again after an interruption; it is done once."""

    entry: Given


class ActionOutcome(msgspec.Struct, frozen=True, kw_only=True, tag="outcome"):
    """The result of an action, told until it is `Recorded`."""

    entry: ActionResult


class Recorded(msgspec.Struct, frozen=True, kw_only=True, tag="recorded"):
    """The log has this result."""

    entry: ActionResult


class Secrets(msgspec.Struct, frozen=True, kw_only=True, tag="secrets"):
    """Values that the entries after it name as `lrm://`."""

    secrets: tuple[Secret, ...]


class Keys(msgspec.Struct, frozen=True, kw_only=True, tag="keys"):
    """The key file that this remote node is to have from now on: the cluster's key is being changed."""

    text: str


class Question(msgspec.Struct, frozen=True, kw_only=True, tag="question"):
    """A command on the remote node asks the cluster. `client`: the remote node's number for it."""

    client: int
    uid: int
    user: str
    groups: tuple[str, ...]
    request: protocol.Request


class Gone(msgspec.Struct, frozen=True, kw_only=True, tag="gone"):
    """Nobody waits for an answer any more."""

    client: int


class Answered(msgspec.Struct, frozen=True, kw_only=True, tag="answered"):
    client: int
    answer: protocol.Answer


class Leaving(msgspec.Struct, frozen=True, kw_only=True, tag="leaving"):
    """`quorate remote` was told to stop: the cluster is to move what runs here."""


class End(msgspec.Struct, frozen=True, kw_only=True, tag="end"):
    """The cluster has stopped the connection."""


class Poke(msgspec.Struct, frozen=True, kw_only=True, tag="poke"):
    """A sign of life, from either side."""


ToRemote = Union[Begin, Allowed, Committed, Recorded, Secrets, Keys, Answered, End, Poke]
FromRemote = Union[Here, Ready, CallerRefused, ActionOutcome, Question, Gone, Leaving, Poke]

_encoder = msgspec.msgpack.Encoder()
_to_remote: msgspec.msgpack.Decoder[ToRemote] = msgspec.msgpack.Decoder(ToRemote)
_from_remote: msgspec.msgpack.Decoder[FromRemote] = msgspec.msgpack.Decoder(FromRemote)


def encode(message: ToRemote | FromRemote) -> bytes:
    return _encoder.encode(message)


def decode_to_remote(data: bytes) -> ToRemote:
    """Decode a message to a remote node. Raises msgspec.MsgspecError."""
    return decoded(_to_remote, data)


def decode_from_remote(data: bytes) -> FromRemote:
    """Decode a message from a remote node. Raises msgspec.MsgspecError."""
    return decode_bounded(_from_remote, data)
