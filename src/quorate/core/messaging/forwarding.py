"""Keeps two nodes in contact through a common neighbour while no link works between them in both directions.

Each of the two then has one more link to the other, the *forwarded link*. The failure detector treats it like any link.
The driver seals its packets as usual, and sends each datagram to the neighbour inside a `wire.Envelope`. The neighbour
passes that on over a direct link, and keeps nothing. So it can lose or delay a packet, but cannot speak for a node.

A path counts as broken after a pace of silence. If a node may be lost before the link could then come up, a few missing
heartbeats are enough.

Source: docs/decisions/0990-forward-around-a-broken-path.md.
"""

from __future__ import annotations

from quorate.core.membership.configuration import EngineConfiguration, LinkConfiguration, LinkKind
from quorate.core.membership.links import SUSPECT_BEATS, FailureDetector, LinkChange, Peer, PeerLink
from quorate.core.messaging.interface import Priority, SendPacket
from quorate.model.engine import group, wire
from quorate.model.ids import NodeId

LINK = LinkConfiguration(name=group.FORWARDED_LINK, number=255, kind=LinkKind.UDP, peers=())
# A silence of one pace leaves time for the forwarded link to come up if a node is lost only after this many.
PATIENT_PACES_MIN = 2
LATE_BEATS = 4  # At the calm rate, a link is then late only after two unanswered requests.
CAUSE_NOT_NEEDED = "no longer needed"


class Forwarder:
    """Adds and removes the forwarded links of this node, and addresses envelopes."""

    def __init__(self, configuration: EngineConfiguration, detector: FailureDetector) -> None:
        self._detector = detector
        self.neighbours: dict[NodeId, NodeId] = {}  # the next hop, for each peer that has a forwarded link
        self._last_beats: dict[NodeId, wire.Heartbeat] = {}
        self._wanted_since: dict[NodeId, int] = {}
        self.apply_configuration(configuration)

    def apply_configuration(self, configuration: EngineConfiguration) -> None:
        self._start_delay_ns = SUSPECT_BEATS * configuration.pace_ns // 10
        self._own_id = configuration.node
        self._is_enabled = self._allows_forwarding(configuration)
        is_patient = configuration.least_patience_ns >= PATIENT_PACES_MIN * configuration.pace_ns
        # After this silence a link is late, and is replaced. It is None if there is time to wait until it is quiet.
        self._late_after_ns = (
            None if is_patient or not self._is_enabled else LATE_BEATS * configuration.heartbeat_interval_ns
        )
        peers = self._detector.peers
        self._last_beats = {node: beat for node, beat in self._last_beats.items() if node in peers}
        self.neighbours = {
            node: neighbour
            for node, neighbour in self.neighbours.items()
            if node in peers and LINK.name in peers[node].links
        }

    @staticmethod
    def _allows_forwarding(configuration: EngineConfiguration) -> bool:
        return (
            len(configuration.nodes) > 2
            and configuration.protocol_versions[1] >= wire.LARGE_BLOCKS_MIN_VERSION  # An envelope may need parts.
            and all(link.number != LINK.number for link in configuration.links)
        )

    def on_beat(self, peer: NodeId, beat: wire.Heartbeat) -> None:
        self._last_beats[peer] = beat

    def is_late(self, link: PeerLink, now: int) -> bool:
        """Return whether the link must be replaced now, because the token is too short to wait until it is quiet."""
        return self._late_after_ns is not None and now - link.heard_at > self._late_after_ns

    def is_missed_by(self, beat: wire.Heartbeat) -> bool:
        """Return whether this node's links are late at the beat's sender. That reveals a loss in one direction."""
        return self._late_after_ns is not None and self._own_id in (beat.unreachable_peers or ())

    def list_unreachable_peers(self, do_all_links_work: bool, now: int) -> tuple[NodeId, ...] | None:
        """Return the heard peers to which this node cannot forward, or None if it forwards nothing."""
        if not self._is_enabled:
            return None
        if do_all_links_work:  # An idle cluster need not examine them for each beat.
            return tuple(node for node, beat in self._last_beats.items() if beat.unreachable_peers is None)
        return tuple(node for node in self._detector.heard_peers if not self._takes_envelopes(node, now))

    def update_links(self, now: int) -> list[LinkChange]:
        """Give a forwarded link to each peer that needs one and can have one, and take it from the others."""
        changes = []
        for node, peer in self._detector.peers.items():
            is_needed = self._is_enabled and now >= peer.barred_until and self._is_path_broken(peer, now)
            if is_needed and (neighbour := self._choose_neighbour(node, now)) is not None:
                # A node that starts or returns is heard by one peer a moment before the other.
                if peer.is_heard or now >= self._wanted_since.setdefault(node, now) + self._start_delay_ns:
                    self.neighbours[node] = neighbour
                    peer.links.setdefault(LINK.name, PeerLink(LINK, "", probation_since=-1))
                continue
            self._wanted_since.pop(node, None)
            # A link that is up keeps its neighbour, which may only be pausing or restarting.
            if node in self.neighbours and not (is_needed and peer.links[LINK.name].up):
                del self.neighbours[node]
                changes += self._detector.remove_link(node, LINK.name, CAUSE_NOT_NEEDED)
        return changes

    def wrap(self, peer: NodeId, datagram: bytes) -> list[SendPacket]:
        """Return the effects that send a sealed datagram of the forwarded link to a peer."""
        neighbour = self.neighbours.get(peer)
        return [] if neighbour is None else self.address_envelope(neighbour, wire.Envelope(peer, datagram))

    def address_envelope(self, node: NodeId, envelope: wire.Envelope) -> list[SendPacket]:
        """Return the effect that sends an envelope over a direct link, or nothing if the node cannot take it."""
        link = self._find_link(node)
        if link is None:
            return []
        version = max(wire.LARGE_BLOCKS_MIN_VERSION, self._detector.protocol_version_for(node))
        name = link.link.name
        return [
            SendPacket(name, (node,), envelope, Priority.NORMAL, version, self._detector.datagram_bytes(node, name))
        ]

    def _is_path_broken(self, peer: Peer, now: int) -> bool:
        """Return whether the peer has links, and none of them works. A peer that is being removed has none."""
        if not peer.links:
            return False
        beat = self._last_beats.get(peer.node)
        if beat is not None and self.is_missed_by(beat):
            return True
        return not any(
            _is_direct_and_two_way(link) and not link.is_quiet and not self.is_late(link, now)
            for link in peer.links.values()
        )

    def _choose_neighbour(self, target: NodeId, now: int) -> NodeId | None:
        for node in self._detector.heard_peers:
            beat = self._last_beats.get(node)
            if beat is None or target not in beat.heard_peers:  # After a split, this is true of every pair.
                continue
            if target not in (beat.unreachable_peers or ()) and self._takes_envelopes(node, now):
                return node
        return None

    def _takes_envelopes(self, node: NodeId, now: int) -> bool:
        link = self._find_link(node)
        return link is not None and not link.is_suspect and not self.is_late(link, now)

    def _find_link(self, node: NodeId) -> PeerLink | None:
        """Return the best fast, direct link to a node, if that node and this one both know envelopes."""
        peer, beat = self._detector.peers.get(node), self._last_beats.get(node)
        if not self._is_enabled or peer is None or beat is None or beat.unreachable_peers is None:
            return None
        links = (link for link in peer.links.values() if _is_direct_and_two_way(link) and not link.link.is_slow)
        if self._late_after_ns is not None:  # A link can be late before it is suspect.
            return max(links, key=lambda link: link.heard_at, default=None)
        return min(links, key=lambda link: link.is_suspect, default=None)


def _is_direct_and_two_way(link: PeerLink) -> bool:
    return link.link is not LINK and link.up and link.is_heard_by_peer
