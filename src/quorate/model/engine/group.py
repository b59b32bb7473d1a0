"""The interface between the manager (the resource management daemon) and an engine (membership and ordered messaging).

Every engine (the embedded `heartbeat`, or Corosync) uses exactly these values. The daemon carries them over a local
socket (`encode`, `decode_event`, `decode_request`), and the simulator passes them directly. A *view* is one agreed
membership. The contract, tested by one suite for all engines:

* View IDs grow on each node. Every view contains the node itself, and views with the same ID are equal on all nodes.
  Only an engine that restarts after its disk has stalled or failed may go on with a lower ID, which is new too.
* Messages are delivered in one agreed order, at most once, and first-in first-out for each sender. A message is
  delivered in a view in which its sender is a member. Members that move together from one view to the next
  (`transitional`) have delivered the same messages in the earlier one.
* `members` are the nodes whose manager has joined, and only they receive messages. When a manager joins or leaves, a
  `ViewChanged` is delivered in the agreed order, with the `minor` part of the view ID incremented.
* Each `SubmitRequest` ends in exactly one of: `MessageDelivered` to the submitter (with its token) or `SubmissionLost`.
  Submissions are never refused below the bound given by the last `FlowControl`; above it they are answered by
  `SubmissionLost` with cause "overflow".
* A message is at most `MESSAGE_BYTES_MAX`; a longer one is the submitter's error.
* Each `ReconfigureRequest` ends in a `ReconfigureReply`, unless a newer one supersedes it. It does not end a view by
  itself: only nodes that are added or removed change the view, as if they joined or left. Nodes may be reconfigured at
  different times and in any order.
* A `PeerOffRequest` may be sent only for one of `EngineStatus.silent_peers`. It has no reply.
* A `CancelWaitRequest` has no reply. If it lifts the veto of the engine's quorum service, a new view follows.
"""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.model.encoding.decoding import decoded
from quorate.model.ids import SECOND, NodeId, ViewId
from quorate.model.settings.agreed import AgreedSettings

MESSAGE_BYTES_MAX = 16 * 1024 * 1024
DIAGNOSIS_INTERVAL_NS = 10 * SECOND  # The minimum time between two diagnoses of the same kind.
FORWARDED_LINK = "(forwarded)"  # The name of the link that leads to a peer through another node.
MTU_RESTORED = "mtu-restored"  # The code of the only Diagnosis that reports a recovery.
OUTSIDER_NOTIFIED = "outsider-notified"  # The code of the Diagnosis that a removal notice was sent.


class View(msgspec.Struct, frozen=True, kw_only=True):
    """One membership view as seen by one node. All tuples are sorted by node ID."""

    id: ViewId
    nodes: tuple[NodeId, ...]  # The nodes that are up, meaning that heartbeats are heard in both directions.
    members: tuple[NodeId, ...]  # Those of `nodes` whose manager has joined.
    # Those of `members` that came from this node's previous view and delivered the same messages there.
    transitional: tuple[NodeId, ...]
    # True if the engine's own quorum service (Corosync's) reports no quorum. If it reports quorum, that is ignored.
    is_quorum_vetoed: bool = msgspec.field(default=False, name="vetoed")


class ViewChanged(msgspec.Struct, frozen=True, kw_only=True, tag="view"):
    view: View
    # For each peer outside the view: (peer, when it was last heard, when this node sent the last heartbeat that the
    # peer echoed in a common view), in BOOTTIME ns and 0 for never. None if the engine cannot tell, as with Corosync.
    last_contacts: tuple[tuple[int, int, int], ...] | None = None
    # For each peer outside the view that this node still hears: (peer, the view's nodes to which its path is broken).
    broken_paths: tuple[tuple[int, tuple[int, ...]], ...] = ()


class MessageDelivered(msgspec.Struct, frozen=True, kw_only=True, tag="delivered"):
    """A message in agreed order. `token` is the submitter's own number if this node sent it, else None."""

    view: ViewId
    sender: NodeId
    payload: bytes
    token: int | None = None


class SubmissionLost(msgspec.Struct, frozen=True, kw_only=True, tag="lost"):
    """The outcome of a submission is unknown (after a view change), or it was not accepted (cause "overflow" or
    "left").
    """

    token: int
    cause: str


GOODBYE_CAUSE = "the peer said good-bye"
# The values of `LinkChanged.cause` that mean that the peer's engine exited while its machine stayed up.
PEER_ENGINE_EXIT_CAUSES = frozenset({"the peer restarted", GOODBYE_CAUSE})


class LinkChanged(msgspec.Struct, frozen=True, kw_only=True, tag="link"):
    """A heartbeat path to a peer went up or down. This is a report, not a membership change."""

    peer: NodeId
    link: str
    up: bool
    cause: str


class Diagnosis(msgspec.Struct, frozen=True, kw_only=True, tag="diagnosis"):
    """An observation about the network that explains a problem, as a code with fields. The engine rate-limits these.

    Codes: "wrong-key", "key-epoch", "other-engine", "large-lost" (fields: bytes), "foreign-cluster", "replay",
    "forwarded", "one-way", "version" (fields: theirs, ours, behind), "undecodable", "duplicate-id", "garbage", "address-mismatch",
    "paused" (fields: gap_ms), "send-error", "not-open" (fields: cause), "small-mtu" (fields: limit, or bytes if the
    packets cannot be made small enough). MTU_RESTORED (fields: ended) says that "large-lost" or "small-mtu" no longer
    holds.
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


class SilentPeer(msgspec.Struct, frozen=True, kw_only=True):
    """A node of the view whose heartbeats are overdue. The times are in BOOTTIME ns."""

    peer: NodeId
    heard_at: int  # When its last packet arrived.
    timeout_at: int  # The earliest time at which the token runs out, here or on that node.


class EngineStatus(msgspec.Struct, frozen=True, kw_only=True, tag="status"):
    """The reply to `EngineStatusRequest`, with the facts for crm_mon and for output like that of corosync-cfgtool."""

    engine: str
    node: NodeId
    token_ms: int
    view: View | None
    links: tuple[LinkStatus, ...]
    counters: dict[str, int]
    # The version number of the cluster settings that the engine uses. It is -1 for an old engine that does not support
    # `ReconfigureRequest`.
    epoch: int = -1
    # The nodes that a `PeerOffRequest` can remove early. The engine sends its status unasked when they change.
    silent_peers: tuple[SilentPeer, ...] = ()


class KeyState(msgspec.Struct, frozen=True, kw_only=True, tag="keys"):
    """The state of the engine's keys. It is sent when it changes, and after `EngineStatusRequest`."""

    # The newest key epoch (the generation number of the cluster key) that is accepted.
    newest_epoch: int = msgspec.field(name="newest")
    sending_epoch: int = msgspec.field(name="sends")  # The key epoch that is used for sending.
    # The nodes that are not known to use the newest epoch; empty while there is only one.
    lagging_nodes: tuple[NodeId, ...] = msgspec.field(name="behind")


class ReconfigureReply(msgspec.Struct, frozen=True, kw_only=True, tag="reconfigured"):
    """The reply to `ReconfigureRequest`. It is sent again whenever its `problem` changes."""

    epoch: int  # The epoch of the agreed settings that the engine uses.
    # One sentence on a setting that is not active here and is being retried, such as a port that cannot be bound; "" if
    # all are active.
    problem: str


class NewerSettingsSeen(msgspec.Struct, frozen=True, kw_only=True, tag="settings-heard"):
    """Reports that a peer outside this node's view has newer cluster settings.

    This node may have been offline while nodes were added. The settings tell it which nodes it may talk to, and have no
    other effect.
    """

    settings: AgreedSettings = msgspec.field(name="agreed")  # The settings that all nodes share, as that peer has them.


class RemovalNoticeReceived(msgspec.Struct, frozen=True, kw_only=True, tag="removal-notice"):
    """Reports that a peer does not accept this node as a member. A manager that joins gets it before any view.

    The fields after `peer` are those of `wire.RemovalNotice`.
    """

    peer: NodeId
    cluster_id: str
    epoch: int
    endpoints: tuple[str, ...]


class EngineDied(msgspec.Struct, frozen=True, kw_only=True, tag="gone"):
    """The engine itself has died. The manager's connection to the engine generates this event. Until a new view
    arrives, this node may only stop resources.
    """

    cause: str


EngineEvent = Union[
    ViewChanged,
    MessageDelivered,
    SubmissionLost,
    LinkChanged,
    Diagnosis,
    FlowControl,
    EngineStatus,
    KeyState,
    ReconfigureReply,
    NewerSettingsSeen,
    RemovalNoticeReceived,
    EngineDied,
]


class JoinRequest(msgspec.Struct, frozen=True, kw_only=True, tag="join"):
    """The manager is ready and becomes a member. `incarnation` is the manager's random number for this run."""

    incarnation: int


class LeaveRequest(msgspec.Struct, frozen=True, kw_only=True, tag="leave"):
    """The manager leaves the group, while the node stays up. This alone does not count as a clean shutdown of the
    node.
    """


class SubmitRequest(msgspec.Struct, frozen=True, kw_only=True, tag="submit"):
    """Multicast a message to all members, including the sender. `bulk` traffic has lower priority."""

    token: int
    payload: bytes
    bulk: bool = False


class EngineStatusRequest(msgspec.Struct, frozen=True, kw_only=True, tag="status-asked"):
    """A request for the `EngineStatus`."""

    pass


class ReconfigureRequest(msgspec.Struct, frozen=True, kw_only=True, tag="reconfigure"):
    """Use these settings from now on. Nodes, links and timeouts change in place.

    An epoch older than the current one changes nothing, and is answered with the current one.
    """

    settings: AgreedSettings = msgspec.field(name="agreed")


class PeerOffRequest(msgspec.Struct, frozen=True, kw_only=True, tag="peer-off"):
    """Says that a fence device reports a silent peer as off, so that the engine need not wait for the token.

    It is void if a packet of the peer has arrived after `heard_at`.
    """

    peer: NodeId
    heard_at: int


class CancelWaitRequest(msgspec.Struct, frozen=True, kw_only=True, tag="cancel-wait"):
    """Says that all absent nodes are confirmed off, so that the engine's own quorum service need not wait for them."""


EngineRequest = Union[
    JoinRequest, LeaveRequest, SubmitRequest, EngineStatusRequest, ReconfigureRequest, PeerOffRequest, CancelWaitRequest
]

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
