"""Named groups of applications: what travels on the engine's local socket, and inside the agreed order of messages.

Decided here: the values and their form. Who is in a group and what is delivered when decides `core/groups`; the public
interface for programs is `quorate.group`.

An application's messages ride in the same order as the manager's. Theirs begin with two bytes with which no message of
the manager begins (0xC1 is unused in msgpack); should one do so nevertheless it is wrapped.
"""

from __future__ import annotations

from typing import Final, Union

import msgspec

from quorate.model.decoding import decoded

MESSAGE_BYTES_MAX: Final = 64 * 1024
NAME_CHARACTERS_MAX: Final = 64
RESERVED: Final = "quorate."  # groups of the program itself; root's
ENVELOPE: Final = b"\xc1G"

GroupViewId = tuple[int, int, int, int]  # the engine's view (counter, coordinator, minor), and a count of changes in it


def is_reserved(name: str) -> bool:
    return name.startswith(RESERVED)


class GroupJoin(msgspec.Struct, frozen=True, kw_only=True, tag="group-join"):
    """A program's first request: join this group. One connection is one member of one group; one member for each node and group."""

    name: str


class GroupSend(msgspec.Struct, frozen=True, kw_only=True, tag="group-send"):
    """A message to all members, the sender included. `token` comes back with the message's fate; at most MESSAGE_BYTES_MAX."""

    token: int
    payload: bytes


GroupRequest = Union[GroupJoin, GroupSend]


class GroupView(msgspec.Struct, frozen=True, kw_only=True, tag="group-view"):
    """The members of a group. Members are nodes, by name and sorted. `together`: those which came here with this node from its previous
    view and received the same messages there (on joining: this node alone). `node` is this one."""

    id: GroupViewId
    node: str
    members: tuple[str, ...]
    together: tuple[str, ...]


class GroupMessage(msgspec.Struct, frozen=True, kw_only=True, tag="group-message"):
    """A message that is delivered to a member. `token` is that of the sender's own GroupSend on its own node, else None."""

    sender: str
    payload: bytes
    token: int | None = None


class GroupLost(msgspec.Struct, frozen=True, kw_only=True, tag="group-lost"):
    """The fate of a message that was lost. Whether the others received the message is unknown."""

    token: int
    cause: str


class GroupEnded(msgspec.Struct, frozen=True, kw_only=True, tag="group-ended"):
    """The last event: why this program is no member any more (or was never). The connection closes."""

    cause: str


GroupEvent = Union[GroupView, GroupMessage, GroupLost, GroupEnded]


class _Enveloped(msgspec.Struct, frozen=True, array_like=True, gc=False):
    pass


Settlement = tuple[int, int, int]  # the engine's view in which all told all who their members are


class Roster(_Enveloped, frozen=True, array_like=True, gc=False, tag=1):
    """All members on the sender's node, (group, member), told at the beginning of the engine's view `settlement`."""

    settlement: Settlement
    members: tuple[tuple[str, int], ...]


class Joined(_Enveloped, frozen=True, array_like=True, gc=False, tag=2):
    """A member has joined a group. Like all messages below, it is void in another settlement."""

    settlement: Settlement
    group: str
    member: int


class Left(_Enveloped, frozen=True, array_like=True, gc=False, tag=3):
    settlement: Settlement
    group: str
    member: int


class Said(_Enveloped, frozen=True, array_like=True, gc=False, tag=4):
    settlement: Settlement
    group: str
    member: int
    payload: bytes


class Wrapped(_Enveloped, frozen=True, array_like=True, gc=False, tag=5):
    """A message of the manager that begins as an envelope does."""

    payload: bytes


Enveloped = Union[Roster, Joined, Left, Said, Wrapped]

_encoder = msgspec.msgpack.Encoder()
_enveloped: msgspec.msgpack.Decoder[Enveloped] = msgspec.msgpack.Decoder(Enveloped)
_requests: msgspec.msgpack.Decoder[GroupRequest] = msgspec.msgpack.Decoder(GroupRequest)
_events: msgspec.msgpack.Decoder[GroupEvent] = msgspec.msgpack.Decoder(GroupEvent)


def encode(value: GroupRequest | GroupEvent) -> bytes:
    return _encoder.encode(value)


def decode_request(data: bytes) -> GroupRequest:
    """Decode a program's request. Raises msgspec.ValidationError or msgspec.DecodeError (both are ValueError)."""
    return decoded(_requests, data)


def decode_event(data: bytes) -> GroupEvent:
    """Decode an event for a program. Raises msgspec.ValidationError or msgspec.DecodeError (both are ValueError)."""
    return decoded(_events, data)


def seal(value: Enveloped) -> bytes:
    return ENVELOPE + _encoder.encode(value)


def unseal(payload: bytes) -> Enveloped:
    """Decode a payload that begins with ENVELOPE. Raises ValueError."""
    return decoded(_enveloped, memoryview(payload)[len(ENVELOPE) :])
