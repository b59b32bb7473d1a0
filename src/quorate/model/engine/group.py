"""The interface of an engine: what a group layer tells the manager and what the manager asks of it.

Engines (the embedded `heartbeat`, Corosync later) speak exactly these values; the daemon carries them over a local
socket (`encode`/`decode`), the simulator hands them over directly. The contract, tested by one suite for all engines:

* `ViewChanged` ids grow at each node; every view contains the node itself; one id has one content.
* `Delivered` messages come in one agreed order; a message is delivered in the view in which its sender was a member, at
  most once, first-in first-out for each sender. Members that go together from one view to the next (`transitional`)
  have delivered the same messages in the former.
* `members` are the nodes whose manager has joined; only they receive `Delivered`. A manager's joining and leaving takes
  its place in the agreed order, as a `ViewChanged` with the next `minor`.
* Each `Submit` ends in exactly one of: `Delivered` to the submitter (with its token) or `SubmissionLost`. Submissions
  are never refused below the bound given by the last `FlowControl`; above it they are answered by `SubmissionLost`
  with cause "overflow".
* A message is at most `MESSAGE_BYTES_MAX`; a longer one is the submitter's error.
* Each `Reconfigure` ends in a `Reconfigured`, unless a newer one overtakes it. It ends no view by itself: only nodes that are
  added or removed change it, as if they came or went. Nodes may be told at different moments and in any order.
"""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.model.decoding import decoded
from quorate.model.ids import SECOND, NodeId, ViewId
from quorate.model.settings.agreed import Agreed

MESSAGE_BYTES_MAX = 16 * 1024 * 1024
DIAGNOSIS_GAP_NS = 10 * SECOND  # between two of a kind
MTU_RESTORED = "mtu-restored"  # the code of the one Diagnosis that is good news


class View(msgspec.Struct, frozen=True, kw_only=True):
    """One group view as seen by one node. All tuples are sorted by node id.

    `nodes`: up, by heartbeats heard both ways. `members`: of these, whose manager has joined. `transitional`: of
    `members`, those which came with this node from its previous view and delivered the same messages there. `vetoed`:
    the engine has a quorum of its own (Corosync's) which says no; its yes counts for nothing.
    """

    id: ViewId
    nodes: tuple[NodeId, ...]
    members: tuple[NodeId, ...]
    transitional: tuple[NodeId, ...]
    vetoed: bool = False


class ViewChanged(msgspec.Struct, frozen=True, kw_only=True, tag="view"):
    view: View


class Delivered(msgspec.Struct, frozen=True, kw_only=True, tag="delivered"):
    """A message in agreed order. `token` is the submitter's own number when this node sent it, else None."""

    view: ViewId
    sender: NodeId
    payload: bytes
    token: int | None = None


class SubmissionLost(msgspec.Struct, frozen=True, kw_only=True, tag="lost"):
    """The fate of a submission is unknown (view change) or it was not accepted (cause "overflow", "left")."""

    token: int
    cause: str


ENGINE_ENDED = frozenset(
    {"the peer restarted", "the peer said good-bye"}
)  # causes of a link that is down: the peer's machine lives


class LinkChanged(msgspec.Struct, frozen=True, kw_only=True, tag="link"):
    """A heartbeat path to a peer went up or down: a report, not a membership change."""

    peer: NodeId
    link: str
    up: bool
    cause: str


class Diagnosis(msgspec.Struct, frozen=True, kw_only=True, tag="diagnosis"):
    """Something about the wire that explains trouble: code and fields, rate limited by the engine.

    Codes: "wrong-key", "key-epoch", "other-engine", "large-lost" (fields: bytes),
    "foreign-cluster", "replay", "one-way", "version" (fields: theirs, ours, behind), "undecodable",
    "duplicate-id", "garbage", "address-mismatch", "paused" (fields: gap_ms), "send-error", "not-open" (fields: cause),
    "small-mtu" (fields: limit, or bytes if the packets cannot be made small enough). MTU_RESTORED (fields: ended) says that
    "large-lost" or "small-mtu" no longer holds.
    """

    code: str
    peer: NodeId | None
    link: str | None
    fields: dict[str, str]


class FlowControl(msgspec.Struct, frozen=True, kw_only=True, tag="flow"):
    """The number of bytes the engine will still queue; 0 means TRY_AGAIN until the next report."""

    room_bytes: int


class LinkStatus(msgspec.Struct, frozen=True, kw_only=True):
    peer: NodeId
    link: str
    up: bool
    kind: str  # "udp" | "serial" | "multicast" | ...
    address: str
    received: int  # packets
    lost: int
    rtt_us: int | None


class EngineStatus(msgspec.Struct, frozen=True, kw_only=True, tag="status"):
    """Answer to `StatusAsked`: facts for crm_mon and corosync-cfgtool-like output. `epoch`: as in `Reconfigured`; -1: of a
    release that takes no `Reconfigure` (it would end the connection)."""

    engine: str
    node: NodeId
    token_ms: int
    view: View | None
    links: tuple[LinkStatus, ...]
    counters: dict[str, int]
    epoch: int = -1


class KeyState(msgspec.Struct, frozen=True, kw_only=True, tag="keys"):
    """The state of the engine's key: told when it changes, and after `StatusAsked`. `newest`: the newest epoch that is accepted; `sends`:
    the one that is sent with; `behind`: nodes that are not known to use the newest (none while there is one only)."""

    newest: int
    sends: int
    behind: tuple[NodeId, ...]


class Reconfigured(msgspec.Struct, frozen=True, kw_only=True, tag="reconfigured"):
    """Answer to `Reconfigure`, and again when its `problem` changes. `epoch`: of the agreed settings that the engine works by.
    `problem`: what of them is not active here and is tried again (a port that cannot be bound), one sentence; "": all is."""

    epoch: int
    problem: str


class SettingsHeard(msgspec.Struct, frozen=True, kw_only=True, tag="settings-heard"):
    """A peer that is in no view with this node works by newer settings. Nothing follows from them but whom the engine may talk to."""

    agreed: Agreed


class EngineGone(msgspec.Struct, frozen=True, kw_only=True, tag="gone"):
    """The engine itself died (made by the driver). Until a new view comes this node has no right but to stop."""

    cause: str


EngineEvent = Union[
    ViewChanged,
    Delivered,
    SubmissionLost,
    LinkChanged,
    Diagnosis,
    FlowControl,
    EngineStatus,
    KeyState,
    Reconfigured,
    SettingsHeard,
    EngineGone,
]


class Join(msgspec.Struct, frozen=True, kw_only=True, tag="join"):
    """The manager is ready: become a member. `incarnation` is the manager's random number for this run."""

    incarnation: int


class Leave(msgspec.Struct, frozen=True, kw_only=True, tag="leave"):
    """The manager leaves the group; the node stays up. An engine's goodbye is not a clean departure of the node."""


class Submit(msgspec.Struct, frozen=True, kw_only=True, tag="submit"):
    """Multicast to all members, the sender included. `bulk` traffic yields to the rest."""

    token: int
    payload: bytes
    bulk: bool = False


class StatusAsked(msgspec.Struct, frozen=True, kw_only=True, tag="status-asked"):
    pass


class Reconfigure(msgspec.Struct, frozen=True, kw_only=True, tag="reconfigure"):
    """Work by these settings from now on: nodes, links and times change in place. An older epoch than the present one changes
    nothing and is answered with the present one."""

    agreed: Agreed


EngineRequest = Union[Join, Leave, Submit, StatusAsked, Reconfigure]

_encoder = msgspec.msgpack.Encoder()
_event_decoder: msgspec.msgpack.Decoder[EngineEvent] = msgspec.msgpack.Decoder(EngineEvent)
_request_decoder: msgspec.msgpack.Decoder[EngineRequest] = msgspec.msgpack.Decoder(EngineRequest)


def encode(message: EngineEvent | EngineRequest) -> bytes:
    return _encoder.encode(message)


def decode_event(data: bytes) -> EngineEvent:
    """Decode an event of the engine. Raises msgspec.ValidationError or msgspec.DecodeError."""
    return decoded(_event_decoder, data)


def decode_request(data: bytes) -> EngineRequest:
    """Decode a request to the engine. Raises msgspec.ValidationError or msgspec.DecodeError."""
    return decoded(_request_decoder, data)
