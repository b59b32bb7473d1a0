"""The configuration of the embedded engine (quorate's own membership and messaging layer), validated on construction.

It is derived from the settings that the cluster has agreed on. Every duration in the protocol is derived from one of
two times. `token_ms`, the failure detection timeout, is the *patience*: it sets each wait that can cost a member its
place. The *pace* is the token, but at most a second. It sets heartbeats, retries and probation (decision 0770).

Terms:
- view: an agreed member list. To form one, a node sends a proposal, and then an install packet with the result. Members
  fetch the blocks that they lack.
- block: a numbered unit of the total message order. Messages are split into blocks, whose sizes are the
  `fragment_*_bytes` fields.
- submission: a sender's request to have a block ordered.
- manager: the node's main cluster process, which sends its messages through the engine.
- changeover: the transition from old to new settings while the engine runs (messaging/changeover.py).
"""

from __future__ import annotations

from enum import Enum
from functools import cached_property

import msgspec

from quorate.model import settings
from quorate.model.engine import wire
from quorate.model.ids import MILLISECOND, SECOND, NodeId
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.options import SETTABLE_KEY_NAMES
from quorate.model.settings.token_beyond_pace import pace_limit_ms

TOKEN_MS_MIN = 200
TOKEN_MS_MAX = 30_000
NODES_MAX = 32
LARGE_VIEW_NODES_MIN = 5  # From this size on, the engine combines work to save packets and wake-ups.
LARGE_BLOCK_BYTES = 7800  # the payload of a large block; including headers, it fits into wire.PACKET_BYTES_MAX


class LinkKind(Enum):
    UDP = "udp"
    MULTICAST = "multicast"
    BROADCAST = "broadcast"
    SERIAL = "serial"


class NodeConfiguration(msgspec.Struct, frozen=True, kw_only=True):
    id: NodeId
    name: str


class LinkConfiguration(msgspec.Struct, frozen=True, kw_only=True):
    """One heartbeat link of this node."""

    name: str
    number: int  # 0..255; identifies the link in packet headers and is the same on all its nodes
    kind: LinkKind
    peers: tuple[tuple[NodeId, str], ...]  # the nodes reachable on the link, each with the address to display
    # The size limit of an ordinary datagram after encryption. An occasional packet may be larger, up to
    # wire.PACKET_BYTES_MAX, and the link must still carry it.
    mtu_bytes: int = 1400
    bytes_per_second: int = 0  # the rate limit for sending; 0 means none
    # this node's end of the link (address or device, and parameters) as text; if it changes, the link counts as a
    # different link
    local_endpoint: str = msgspec.field(default="", name="own")
    # a settings change is in progress, and the new settings lack this link (see changeover.py)
    is_leaving: bool = False

    @property
    def kind_wire_code(self) -> int:
        """The number that stands for this link's `kind` in heartbeats. The wire format calls a kind a "method"."""
        return wire.LINK_METHODS.index(self.kind.value) + 1

    @property
    def is_slow(self) -> bool:
        return self.kind is LinkKind.SERIAL

    def recipients(self, peers: tuple[NodeId, ...], packet: wire.Packet) -> tuple[NodeId, ...]:
        """Return the nodes to which a packet meant for `peers` may be sent.

        On a multicast or broadcast link, one datagram reaches all nodes. A packet then goes to all of them if it is
        harmless to those outside `peers`. That is true of a packet that carries the id of the view it belongs to, or
        only the sender's own state. A proposal, in contrast, would be refused by nodes that are not in it.
        """
        is_shared = self.kind in (LinkKind.MULTICAST, LinkKind.BROADCAST)
        if (
            is_shared
            and len(peers) > 1
            and isinstance(packet, (wire.Heartbeat, wire.OrderedBlocks, wire.OrderProgress))
        ):
            return tuple(peer for peer, _ in self.peers)
        return peers


class EngineConfiguration(msgspec.Struct, frozen=True, kw_only=True, dict=True):
    """The engine's configuration: the `agreed` settings, with their `nodes` and `links` as seen from this node.

    All durations are derived in nanoseconds. The defaults were measured with a token of 1000 ms.

    `window_blocks` and `submit_window_blocks` are flow control windows. Both are enforced in bytes, as the number of
    blocks times `fragment_bytes`.

    `fragment_large_bytes` is 0 if the cluster has a serial link, because a large block would hold up the heartbeats on
    that link for too long.

    The engine tells the manager in `FlowControl` events how much of `queue_bytes` is free. The manager may have sent
    more messages before it reads the latest event, and those must not be lost. So the engine accepts twice
    `queue_bytes` before it refuses a submission.

    `pace_ms` and `leaving_nodes` are set only while the settings change or differ between nodes.
    """

    agreed: AgreedSettings
    node: NodeId
    nodes: tuple[NodeConfiguration, ...]
    links: tuple[LinkConfiguration, ...]
    window_blocks: int = 256  # blocks that may be ordered beyond the last one that all members have received
    submit_window_blocks: int = 64  # blocks of one sender that may be in flight
    fragment_bytes: int = 1200  # payload of one block
    # payload of a large message's blocks, if the view's protocol version allows it
    fragment_large_bytes: int = LARGE_BLOCK_BYTES
    fragment_slow_bytes: int = 200  # payload of one block if a member is reachable only over slow links
    queue_bytes: int = 32 * 1024 * 1024  # queue space offered to the manager
    queue_slow_bytes: int = 4096  # the same if a member is reachable only over slow links
    # oldest and newest supported protocol version
    protocol_versions: tuple[int, int] = msgspec.field(
        default=(wire.VERSION_OLDEST, wire.VERSION_NEWEST), name="speaks"
    )
    # The token from which the heartbeat intervals are derived. While nodes have different tokens, this is the shortest
    # of them, so that heartbeats come often enough for every node. 0 means this node's own `shortest_token_ms`.
    pace_ms: int = 0
    leaving_nodes: tuple[NodeId, ...] = msgspec.field(
        default=(), name="leaving"
    )  # the `nodes` that the new settings no longer contain

    def __post_init__(self) -> None:
        if not TOKEN_MS_MIN <= self.token_ms <= TOKEN_MS_MAX:
            raise ValueError(f"token_ms is {self.token_ms}; choose {TOKEN_MS_MIN} to {TOKEN_MS_MAX}")
        if self.token_min_ms and not TOKEN_MS_MIN <= self.token_min_ms <= self.token_ms:
            raise ValueError(f"token_min_ms is {self.token_min_ms}; choose {TOKEN_MS_MIN} to {self.token_ms}, or 0")
        ids = [node.id for node in self.nodes]
        if len(set(ids)) != len(ids):
            raise ValueError("two nodes have the same id; give each node an id of its own")
        if self.node not in ids:
            raise ValueError(f"this node's id {self.node} is not among the configured nodes {ids}")
        if len(ids) - len(self.leaving_nodes) > NODES_MAX:
            raise ValueError(
                f"{len(ids) - len(self.leaving_nodes)} nodes are configured; at most {NODES_MAX} are supported"
            )
        if len({link.name for link in self.links}) != len(self.links):
            raise ValueError("two links have the same name; give each link a name of its own")
        if len({link.number for link in self.links}) != len(self.links):
            raise ValueError("two links have the same number; give each link a number of its own")
        for link in self.links:
            unknown_peers = [peer for peer, _ in link.peers if peer not in ids or peer == self.node]
            if unknown_peers:
                raise ValueError(f"link {link.name} names peers {unknown_peers} that are not other configured nodes")

    @property
    def changeover_settings(self) -> tuple[object, ...]:
        """The settings that all nodes must switch together, as a tuple for comparison. Changing any of them needs a
        changeover.
        """
        return self.nodes, self.links, *(getattr(self.agreed, name) for name in SETTABLE_KEY_NAMES)

    @property
    def cluster(self) -> str:
        return self.agreed.cluster

    @property
    def epoch(self) -> int:
        """The epoch of the agreed settings; 0 if they come from a file."""
        return self.agreed.epoch

    @property
    def token_ms(self) -> int:
        return self.agreed.token_ms

    @property
    def token_min_ms(self) -> int:
        """The lower bound when the token adapts to the links, or 0 if it does not adapt."""
        return self.agreed.token_min_ms

    @property
    def token_ns(self) -> int:
        return self.agreed.token_ms * MILLISECOND

    @property
    def token_min_ns(self) -> int:
        return self.token_min_ms * MILLISECOND

    @property
    def window_bytes(self) -> int:
        return self.window_blocks * self.fragment_bytes

    @property
    def submit_window_bytes(self) -> int:
        return self.submit_window_blocks * self.fragment_bytes

    @property
    def shortest_token_ms(self) -> int:
        """The shortest failure detection timeout: the shortest silence after which a node may be declared lost."""
        return self.token_min_ms or self.token_ms

    @cached_property
    def least_patience_ns(self) -> int:
        """The shortest silence after which any node may declare this one lost (see `pace_ms`)."""
        return (self.pace_ms or self.shortest_token_ms) * MILLISECOND

    @cached_property
    def pace_ns(self) -> int:
        """The time from which the intervals of the protocol are derived. It is the same on all nodes."""
        return min(self.token_ms, pace_limit_ms(self.agreed.links)) * MILLISECOND

    @cached_property
    def is_patient(self) -> bool:
        """Whether the token is longer than the pace, so that a peer can be silent for long without being lost."""
        return self.token_ns > self.pace_ns

    @property
    def heartbeat_interval_ns(self) -> int:
        """The heartbeat interval at the full rate."""
        return min(self.pace_ns, self.least_patience_ns) // 10

    @property
    def calm_heartbeat_interval_ns(self) -> int:
        """The longest heartbeat interval while all is well (pacing.py)."""
        return self.pace_ns // 4

    @property
    def heartbeat_overdue_ns(self) -> int:
        """A node asks a peer for a heartbeat when the last one on a link is this old."""
        return self.calm_heartbeat_interval_ns + self.heartbeat_request_interval_ns

    @property
    def heartbeat_request_interval_ns(self) -> int:
        """The interval of the requests for an overdue heartbeat."""
        return self.pace_ns // 16

    @property
    def last_request_lead_ns(self) -> int:
        """A peer is asked for a heartbeat once more this long before it would be lost."""
        return self.pace_ns // 125

    @cached_property
    def silent_after_ns(self) -> int:
        """A peer counts as silent after this time without a packet. One lost heartbeat is not enough for that."""
        interval_ns = self.calm_heartbeat_interval_ns if len(self.nodes) > 2 else self.heartbeat_interval_ns
        return max(self.pace_ns // 4, interval_ns + 2 * self.heartbeat_request_interval_ns)

    @property
    def allows_calm_heartbeats(self) -> bool:
        """Whether these settings allow fewer heartbeats while all is well.

        Two nodes keep the full rate, because their fence race depends on how far apart they notice a cut. An adaptive
        token is measured from the gaps between heartbeats. On a slow line, an answer may wait behind other packets.
        """
        return (
            len(self.nodes) - len(self.leaving_nodes) > 2
            and not (self.token_min_ms or self.pace_ms or any(link.is_slow for link in self.links))
            and self.heartbeat_interval_ns < self.calm_heartbeat_interval_ns
        )

    @property
    def fast_heartbeat_interval_ns(self) -> int:
        """The heartbeat interval while the engine has had no view since it started."""
        return min(self.pace_ns, self.least_patience_ns) // 40

    @property
    def extra_beat_gap_ns(self) -> int:
        """The minimum delay after a heartbeat before an extra one is sent to announce that a link went up or down."""
        return self.pace_ns // 500

    @property
    def hold_down_ns(self) -> int:
        """The hold-down time: how long a membership change is delayed, so that further changes can be handled with it.
        There is no delay if all remaining nodes already agree.
        """
        return self.pace_ns * 15 // 100

    @property
    def retry_ns(self) -> int:
        """The retransmission interval for the packets that form a view: proposals, installs, and fetches of missing
        blocks.
        """
        return self.pace_ns // 40

    @property
    def resend_ns(self) -> int:
        """The retransmission interval when message ordering makes no progress.

        At this interval, a member sends its submissions again. The node that orders the blocks sends the highest block
        number to members that lag behind, so that they can request what they lack.
        """
        return self.pace_ns // 50

    def gathering_ns(self, view_size: int) -> int:
        """Return how long the coordinator gathers small blocks after it has sent some. It is well below `resend_ns`.

        All members answer an entry of the log at once. Without this, each answer would cost a packet to every member.
        """
        return (view_size - 1) * self.pace_ns // 4000 if view_size >= LARGE_VIEW_NODES_MIN else 0

    @property
    def answer_timeout_ns(self) -> int:
        """A member that does not answer a proposal within this time is left out of the next one."""
        return self.token_ns if self.is_patient else self.token_ns // 2

    @property
    def counter_wait_ns(self) -> int:
        """A round waits this long for the disk to store its counter. That is at most half of `answer_timeout_ns`."""
        return self.pace_ns // 4

    @property
    def install_timeout_ns(self) -> int:
        """A view change is repeated if a member has not installed its view within this time."""
        return self.token_ns // 2

    @property
    def proposer_timeout_ns(self) -> int:
        """How long a node waits for the node that should propose a view. It then ignores that node for the same time."""
        return 2 * self.token_ns

    @property
    def pause_window_ns(self) -> int:
        """How long a node that was paused (such as a suspended VM) waits for its former peers to readmit it.

        Meanwhile, the node forms no view that drops a former member that it still hears. The wait includes the longest
        probation of release 0.3.0.
        """
        return 32 * SECOND + 3 * self.token_ns


def padded_heartbeat_period(pace_ns: int) -> int:
    """Return n if a node with this pace pads every nth heartbeat to a full packet, about one every five seconds.

    At the calm rate, the heartbeat halfway between two of them is padded too.
    """
    return max(4, 50 * SECOND // pace_ns)


# The functions below derive the engine's configuration from the agreed settings. A node identifies itself by its ID. It
# may be renamed while it runs, but neither its ID nor the cluster's name may change, because every packet carries both.

_SERIAL_USABLE_RATE_SHARE = 0.85  # share of the line's byte rate; leaves room for framing and the last stop bits
_SERIAL_MTU = 320


class SettingsNotApplicableError(ValueError):
    """Raised for settings that this node cannot adopt while it is running, because they omit the node or rename the
    cluster. The message is one sentence.
    """


def engine_configuration_for(agreed: AgreedSettings, node: NodeId) -> EngineConfiguration:
    """Return the engine configuration of `node` for the agreed settings.

    Raises SettingsNotApplicableError, or ValueError if the settings are invalid.
    """
    own_name = agreed.name_of(node)
    if own_name is None:
        raise SettingsNotApplicableError(
            f"this node (id {node}) is not in these settings; it goes on with those that it had"
        )
    return EngineConfiguration(
        agreed=agreed,
        node=node,
        nodes=tuple(NodeConfiguration(id=NodeId(member.id), name=member.name) for member in agreed.nodes),
        links=tuple(
            _link_configuration(agreed, link, own_name) for link in agreed.links if _is_attached(link, own_name)
        ),
        fragment_large_bytes=0
        if any(isinstance(link, settings.SerialLink) for link in agreed.links)
        else LARGE_BLOCK_BYTES,
    )


def next_configuration(current: EngineConfiguration, agreed: AgreedSettings) -> EngineConfiguration:
    """Return `current` with the nodes, links and options of the `agreed` settings. Its window and queue sizes are kept.

    Return `current` itself if nothing that matters to the engine differs. Raises as `engine_configuration_for`.
    """
    if agreed.cluster != current.cluster:
        raise SettingsNotApplicableError(
            f"the cluster is {current.cluster} to this node's engine and {agreed.cluster} in these settings; a cluster gets another "
            "name only while all its nodes are stopped"
        )
    derived = engine_configuration_for(agreed, current.node)
    updated = msgspec.structs.replace(
        current,
        nodes=derived.nodes,
        links=derived.links,
        fragment_large_bytes=derived.fragment_large_bytes,
        pace_ms=0,
        leaving_nodes=(),
    )
    is_same = updated == current and (derived.epoch, derived.changeover_settings) == (
        current.epoch,
        current.changeover_settings,
    )
    return current if is_same else msgspec.structs.replace(updated, agreed=agreed)


def _is_attached(link: settings.Link, name: str) -> bool:
    """Return whether the node `name` is on the link. Every node is on a network link; a serial link has only the nodes
    with a device.
    """
    return not isinstance(link, settings.SerialLink) or name in link.devices


def _link_configuration(agreed: AgreedSettings, link: settings.Link, own_name: str) -> LinkConfiguration:
    is_serial = isinstance(link, settings.SerialLink)
    endpoints = link.devices if isinstance(link, settings.SerialLink) else link.addresses
    link_fields = msgspec.structs.astuple(link)[1:]  # all but the name: port, group, speed
    local_endpoint = " ".join(
        [endpoints[own_name], *(str(value) for value in link_fields if isinstance(value, int | str))]
    )
    return LinkConfiguration(
        name=link.name,
        number=link.number,
        kind=LinkKind(link.kind),
        peers=tuple(
            (NodeId(node.id), endpoints[node.name])
            for node in agreed.nodes
            if node.name != own_name and node.name in endpoints
        ),
        local_endpoint=local_endpoint,
        mtu_bytes=_SERIAL_MTU if is_serial else 1400,
        bytes_per_second=int(link.baud / 10 * _SERIAL_USABLE_RATE_SHARE)
        if isinstance(link, settings.SerialLink)
        else 0,
    )
