"""The messages of named application groups (like Corosync's CPG), on the engine's local socket and between the nodes.

The engine is the membership and messaging layer, and the manager is the resource management daemon on top of it. A
*view* is one agreed membership, of the engine or of a group. This module defines only the messages and their encoding.
`core/groups` decides who is in a group and what is delivered when, and `quorate.group` is the public interface for
programs.

Application messages share the agreed order with the manager's messages. To tell them apart, they begin with two bytes
(`ENVELOPE_PREFIX`). The manager's messages do not normally begin with those, because 0xC1 is unused in msgpack. If one
does anyway, it is sent as a `WrappedManagerMessage`.
"""

from __future__ import annotations

from typing import Final, Union

import msgspec

from quorate.model.encoding.decoding import decoded

MESSAGE_BYTES_MAX: Final = 64 * 1024
NAME_CHARACTERS_MAX: Final = 64
RESERVED_PREFIX: Final = "quorate."  # The prefix of quorate's own groups, which only root may join.
ENVELOPE_PREFIX: Final = b"\xc1G"

# The three parts of the engine's `ViewId` (counter, coordinator, minor), and a count of the group's changes within that
# view.
GroupViewId = tuple[int, int, int, int]


def is_reserved_group_name(name: str) -> bool:
    return name.startswith(RESERVED_PREFIX)


class GroupJoinRequest(msgspec.Struct, frozen=True, kw_only=True, tag="group-join"):
    """A program's first request, which joins a group. A connection is one member of one group, and a group has one
    member per node.
    """

    name: str


class GroupSendRequest(msgspec.Struct, frozen=True, kw_only=True, tag="group-send"):
    """A request to send a message to all members, including the sender."""

    token: int  # Returned with the delivery or the loss of the message.
    payload: bytes  # At most MESSAGE_BYTES_MAX.


GroupRequest = Union[GroupJoinRequest, GroupSendRequest]


class GroupView(msgspec.Struct, frozen=True, kw_only=True, tag="group-view"):
    """The membership of a group."""

    id: GroupViewId
    node: str  # The local node.
    members: tuple[str, ...]  # The sorted names of the member nodes.
    # The members that came from this node's previous view and received the same messages there. On joining, it is this
    # node alone.
    transitional_members: tuple[str, ...] = msgspec.field(name="together")


class GroupMessage(msgspec.Struct, frozen=True, kw_only=True, tag="group-message"):
    """A message that is delivered to a member."""

    sender: str
    payload: bytes
    token: int | None = None  # The token of the `GroupSendRequest` on the sender's own node, else None.


class GroupMessageLost(msgspec.Struct, frozen=True, kw_only=True, tag="group-lost"):
    """Reports that a sent message was lost. It is unknown whether the other members received it."""

    token: int
    cause: str


class GroupMembershipEnded(msgspec.Struct, frozen=True, kw_only=True, tag="group-ended"):
    """The last event, which says why this program is no longer a member, or never became one. The connection then
    closes.
    """

    cause: str


GroupEvent = Union[GroupView, GroupMessage, GroupMessageLost, GroupMembershipEnded]


class _InterEngineMessage(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The base class of the messages between engines, which are sent with the prefix `ENVELOPE_PREFIX`."""

    pass


# At the start of each view, every node sends a *roster*: the list of its local group members. This is that view's ID.
RosterViewId = tuple[int, int, int]


class Roster(_InterEngineMessage, frozen=True, array_like=True, gc=False, tag=1):
    """All (group, member) pairs on the sender's node. It is sent at the beginning of the engine's view `roster_view`."""

    roster_view: RosterViewId = msgspec.field(name="settlement")
    members: tuple[tuple[str, int], ...]


class MemberJoined(_InterEngineMessage, frozen=True, array_like=True, gc=False, tag=2):
    """A member has joined a group. Like the two messages below, it is ignored in any view other than `roster_view`."""

    roster_view: RosterViewId = msgspec.field(name="settlement")
    group: str
    member: int


class MemberLeft(_InterEngineMessage, frozen=True, array_like=True, gc=False, tag=3):
    """A member has left a group."""

    roster_view: RosterViewId = msgspec.field(name="settlement")
    group: str
    member: int


class MemberMessage(_InterEngineMessage, frozen=True, array_like=True, gc=False, tag=4):
    """A message that a member has sent to its group."""

    roster_view: RosterViewId = msgspec.field(name="settlement")
    group: str
    member: int
    payload: bytes


class WrappedManagerMessage(_InterEngineMessage, frozen=True, array_like=True, gc=False, tag=5):
    """A message of the manager that happens to begin with `ENVELOPE_PREFIX`."""

    payload: bytes


EnvelopedMessage = Union[Roster, MemberJoined, MemberLeft, MemberMessage, WrappedManagerMessage]

_encoder = msgspec.msgpack.Encoder()
_envelope_decoder: msgspec.msgpack.Decoder[EnvelopedMessage] = msgspec.msgpack.Decoder(EnvelopedMessage)
_request_decoder: msgspec.msgpack.Decoder[GroupRequest] = msgspec.msgpack.Decoder(GroupRequest)
_event_decoder: msgspec.msgpack.Decoder[GroupEvent] = msgspec.msgpack.Decoder(GroupEvent)


def encode(value: GroupRequest | GroupEvent) -> bytes:
    return _encoder.encode(value)


def decode_request(data: bytes) -> GroupRequest:
    """Decode a program's request. Raises msgspec.ValidationError or msgspec.DecodeError (both are ValueError)."""
    return decoded(_request_decoder, data)


def decode_event(data: bytes) -> GroupEvent:
    """Decode an event for a program. Raises msgspec.ValidationError or msgspec.DecodeError (both are ValueError)."""
    return decoded(_event_decoder, data)


def encode_enveloped(value: EnvelopedMessage) -> bytes:
    return ENVELOPE_PREFIX + _encoder.encode(value)


def decode_enveloped(payload: bytes) -> EnvelopedMessage:
    """Decode a payload that begins with ENVELOPE_PREFIX. Raises ValueError."""
    return decoded(_envelope_decoder, memoryview(payload)[len(ENVELOPE_PREFIX) :])
