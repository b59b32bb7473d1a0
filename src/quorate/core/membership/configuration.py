"""What an embedded engine must know about itself and its cluster, checked when it is made.

Every duration of the protocol derives from `token_ms`, so that one number moves detection and stability together.
"""

from __future__ import annotations

from enum import Enum

import msgspec

from quorate.model import settings
from quorate.model.engine import wire
from quorate.model.ids import MILLISECOND, SECOND, NodeId
from quorate.model.settings.agreed import Agreed
from quorate.model.settings.options import SETTABLE

TOKEN_MS_MIN = 200
TOKEN_MS_MAX = 30_000
NODES_MAX = 32
LARGE_BYTES = 7800  # with what is around it, no more than wire.PACKET_BYTES_MAX


class LinkKind(Enum):
    UDP = "udp"
    MULTICAST = "multicast"
    BROADCAST = "broadcast"
    SERIAL = "serial"


class NodeConfiguration(msgspec.Struct, frozen=True, kw_only=True):
    id: NodeId
    name: str


class LinkConfiguration(msgspec.Struct, frozen=True, kw_only=True):
    """One heartbeat path of this node. `number` (0..255) names the link in headers and is the same on all its nodes.

    `peers` are those reachable by it, with the address to show. `mtu_bytes` bounds ordinary packets (the sealed
    datagram); adapters must still carry single packets up to wire.PACKET_BYTES_MAX. `bytes_per_second` 0 means: not
    paced. `own` is this node's end, as text of the driver's: another one makes another link of it. `is_leaving`:
    settings are changing, and the next ones do not have it (see changeover.py).
    """

    name: str
    number: int
    kind: LinkKind
    peers: tuple[tuple[NodeId, str], ...]
    mtu_bytes: int = 1400
    bytes_per_second: int = 0
    own: str = ""
    is_leaving: bool = False

    @property
    def method(self) -> int:
        """The number by which beats name the kind of this link."""
        return wire.METHODS.index(self.kind.value) + 1

    @property
    def is_slow(self) -> bool:
        return self.kind is LinkKind.SERIAL

    def widened(self, peers: tuple[NodeId, ...], packet: wire.Packet) -> tuple[NodeId, ...]:
        """Whom a packet for `peers` may go to. Where one datagram reaches all, what does no harm at the others goes to
        all: it names its view or says nothing but the sender's own state. A proposal, for one, would be refused by
        who is not in it."""
        is_shared = self.kind in (LinkKind.MULTICAST, LinkKind.BROADCAST)
        if is_shared and len(peers) > 1 and isinstance(packet, (wire.Beat, wire.Ordered, wire.Top)):
            return tuple(peer for peer, _ in self.peers)
        return peers


class EngineConfiguration(msgspec.Struct, frozen=True, kw_only=True):
    """What an engine works by: the `agreed` settings, and their `nodes` and `links` as this node sees them. All durations are derived
    in nanoseconds; the defaults are those measured for token 1000.

    `fragment_bytes` is the payload of one block, `fragment_slow_bytes` where a member is reached by slow links only. A large message is
    cut into blocks of `fragment_large_bytes`, if the view's version has them; 0 where some nodes have a slow line between them: it would
    be silent for too long while it carries one. `window_blocks` may be ordered beyond stable, and `submit_window_blocks` of one sender be
    under way: as many bytes as so many ordinary blocks have. `queue_bytes` is the room offered to the manager; twice as much is taken
    before a submission is refused, because what the manager sent before it read the last FlowControl must not be lost. `speaks`: oldest
    and newest version of the protocol.

    While settings change (see changeover.py): `pace_ms` is the shortest token that anybody counts by (0: `shortest_ms`), to which
    the heartbeats keep; `leaving` are those of `nodes` that the next settings do not have.
    """

    agreed: Agreed
    node: NodeId
    nodes: tuple[NodeConfiguration, ...]
    links: tuple[LinkConfiguration, ...]
    window_blocks: int = 256
    submit_window_blocks: int = 64
    fragment_bytes: int = 1200
    fragment_large_bytes: int = LARGE_BYTES
    fragment_slow_bytes: int = 200
    queue_bytes: int = 32 * 1024 * 1024
    queue_slow_bytes: int = 4096
    speaks: tuple[int, int] = (wire.VERSION_OLDEST, wire.VERSION_NEWEST)
    pace_ms: int = 0
    leaving: tuple[NodeId, ...] = ()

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
        if len(ids) - len(self.leaving) > NODES_MAX:
            raise ValueError(f"{len(ids) - len(self.leaving)} nodes are configured; at most {NODES_MAX} are supported")
        if len({link.name for link in self.links}) != len(self.links):
            raise ValueError("two links have the same name; give each link a name of its own")
        if len({link.number for link in self.links}) != len(self.links):
            raise ValueError("two links have the same number; give each link a number of its own")
        for link in self.links:
            unknown = [peer for peer, _ in link.peers if peer not in ids or peer == self.node]
            if unknown:
                raise ValueError(f"link {link.name} names peers {unknown} that are not other configured nodes")

    @property
    def essentials(self) -> tuple[object, ...]:
        """What the nodes must take together: a change of it needs a changeover."""
        return self.nodes, self.links, *(getattr(self.agreed, name) for name in SETTABLE)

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
        """The token adapts to the links, down to this; 0: it does not."""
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
    def shortest_ms(self) -> int:
        """The shortest silence by which a node may be lost."""
        return self.token_min_ms or self.token_ms

    @property
    def pace_ns(self) -> int:
        return (self.pace_ms or self.shortest_ms) * MILLISECOND

    @property
    def beat_ns(self) -> int:
        """Interval of heartbeats."""
        return self.pace_ns // 10

    @property
    def large_every(self) -> int:
        """The beats whose numbers are multiples of this are as large as a full packet: about one in five seconds."""
        return max(4, 50 * SECOND // self.token_ns)

    @property
    def beat_fast_ns(self) -> int:
        """Interval of heartbeats while this run has no view yet."""
        return self.pace_ns // 40

    @property
    def news_ns(self) -> int:
        """Beats out of turn, about links that went up or down, keep this distance."""
        return self.token_ns // 500

    @property
    def hold_ns(self) -> int:
        """A change is held so long for others to join it, unless all who remain agree already."""
        return self.token_ns * 15 // 100

    @property
    def retry_ns(self) -> int:
        """Resending of proposals, installs and fetches."""
        return self.token_ns // 40

    @property
    def resend_ns(self) -> int:
        """Resending of submissions and probing of the order's top when nothing moves."""
        return self.token_ns // 50

    @property
    def proving_ns(self) -> int:
        """How long beats must come before a link that was down is up again; doubles for a link that flaps."""
        return self.token_ns

    @property
    def proving_ns_max(self) -> int:
        return max(32 * SECOND, self.token_ns)

    @property
    def answer_ns(self) -> int:
        """A member that does not answer a proposal so long is left out of the next one."""
        return self.token_ns // 2

    @property
    def patience_ns(self) -> int:
        """How long a node waits for the node that should propose; then it does without it for as long."""
        return 2 * self.token_ns

    @property
    def pause_window_ns(self) -> int:
        """How long after its own pause a node forms no view that lacks a former member."""
        return 3 * self.token_ns


# What an embedded engine works by, made of what the cluster agreed on.
# A node knows itself by its id: it may get another name while it runs, but no other id, and its cluster no other name, for every packet
# carries both.

_SERIAL_BYTES_PER_SECOND = 0.85  # of the line's bytes: room for framing and the last stop bits
_SERIAL_MTU = 320


class NotForThisNode(ValueError):
    """Settings that this node cannot work by while it runs; one sentence."""


def configuration_of(agreed: Agreed, node: NodeId) -> EngineConfiguration:
    """The engine's configuration for a node, by the agreed settings. Raises NotForThisNode, or ValueError if the settings are damaged."""
    own_name = agreed.name_of(node)
    if own_name is None:
        raise NotForThisNode(f"this node (id {node}) is not in these settings; it goes on with those that it had")
    return EngineConfiguration(
        agreed=agreed,
        node=node,
        nodes=tuple(NodeConfiguration(id=NodeId(each.id), name=each.name) for each in agreed.nodes),
        links=tuple(_link(agreed, link, own_name) for link in agreed.links if _ends_at(link, own_name)),
        fragment_large_bytes=0 if any(isinstance(link, settings.SerialLink) for link in agreed.links) else LARGE_BYTES,
    )


def changed(present: EngineConfiguration, agreed: Agreed) -> EngineConfiguration:
    """The next after `present`, with its bounds; `present` itself if nothing differs for an engine. Raises as `configuration_of`."""
    if agreed.cluster != present.cluster:
        raise NotForThisNode(
            f"the cluster is {present.cluster} to this node's engine and {agreed.cluster} in these settings; a cluster gets another "
            "name only while all its nodes are stopped"
        )
    made = configuration_of(agreed, present.node)
    here = msgspec.structs.replace(
        present,
        nodes=made.nodes,
        links=made.links,
        fragment_large_bytes=made.fragment_large_bytes,
        pace_ms=0,
        leaving=(),
    )
    is_same = here == present and (made.epoch, made.essentials) == (present.epoch, present.essentials)
    return present if is_same else msgspec.structs.replace(here, agreed=agreed)


def _ends_at(link: settings.Link, name: str) -> bool:
    """Every link over a network ends at every node; a serial one at those with a device."""
    return not isinstance(link, settings.SerialLink) or name in link.devices


def _link(agreed: Agreed, link: settings.Link, own_name: str) -> LinkConfiguration:
    is_serial = isinstance(link, settings.SerialLink)
    ends = link.devices if isinstance(link, settings.SerialLink) else link.addresses
    here = msgspec.structs.astuple(link)[1:]  # all but the name: port, group, speed
    own = " ".join([ends[own_name], *(str(each) for each in here if isinstance(each, int | str))])
    return LinkConfiguration(
        name=link.name,
        number=link.number,
        kind=LinkKind(link.kind),
        peers=tuple(
            (NodeId(node.id), ends[node.name]) for node in agreed.nodes if node.name != own_name and node.name in ends
        ),
        own=own,
        mtu_bytes=_SERIAL_MTU if is_serial else 1400,
        bytes_per_second=int(link.baud / 10 * _SERIAL_BYTES_PER_SECOND) if isinstance(link, settings.SerialLink) else 0,
    )
