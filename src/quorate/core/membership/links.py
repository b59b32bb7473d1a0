"""The failure detector, which tracks which peers are heard on which links.

It decides when a link to a peer is up or down, when a peer is lost, and how long a link that was down stays on
probation. The members of the view are chosen elsewhere (neighbourhood.py, messaging/rounds.py). A beat is a heartbeat
packet, the token is the failure detection timeout, and a run is one incarnation of a peer's membership process.

* A link to a peer is up after three beats. It goes down after `token_ns` of silence, on a good-bye packet, or when the
  peer restarts. A peer is heard while any link to it is up.
* After a link was lost, it is on probation: beats must arrive without interruption for one *pace*, which is the token
  but at most a second. Earlier losses do not lengthen that, because the link may soon be the only one that works.
* If the token is longer than the pace, a link without a packet for one pace is *quiet*: it stays up, but both ends
  avoid it. A peer whose beats are overdue on all links is *silent* until it is heard or lost (silence.py).
* A loss counts against the link only if the peer comes back with the same run. A new run means that the peer restarted
  and the link was not at fault. So a restarted peer needs no probation, and all nodes readmit it after three beats.
* When the settings change, links and peers are added and removed in place. Those that remain keep their state.
* After this node has stalled, no timeouts are checked until the queued packets have been processed.
* If `token_min_ms` is set, the timeout adapts: each link learns how long a timeout it needs (steadiness.py), and the
  nodes announce these timeouts in their beats. A peer is lost when all its links have been silent for the longest
  announced timeout, so all nodes lose it at the same moment. Silence from before the end of a local stall is ignored.
* A link may pass packets in one direction only. Packets for a peer are sent on links where the *peer* hears this node.
  A peer that is heard but receives no messages is treated as lost, and is not readmitted for `BARRED_TOKENS`.
"""

from __future__ import annotations

import msgspec

from quorate.core.membership.configuration import EngineConfiguration, LinkConfiguration
from quorate.model.engine import group, wire
from quorate.model.ids import MILLISECOND, NodeId

from .path_mtu import PathMtu
from .steadiness import CALM_AFTER_INSTABILITY_NS, CALM_NS, AdaptiveTimeout

PROBATION_BEATS = 3
SUSPECT_BEATS = 3  # a link that is silent for this many heartbeat intervals is suspect
BARRED_TOKENS = 4  # twice as long as a peer that receives no messages holds up the others each time it is readmitted
CAUSE_REMOVED = "not in the settings any more"
CAUSE_UNRESPONSIVE = "heard, but messages do not get through"
CAUSE_RENAMED = "it has another name"


class LinkChange(msgspec.Struct, frozen=True):
    """A link to a peer went up or down."""

    peer: NodeId
    link: str
    up: bool
    cause: str


class PeerLink(msgspec.Struct):
    """The local state of one link to one peer."""

    link: LinkConfiguration
    address: str
    up: bool = False
    is_suspect: bool = False  # silent for a few beats, so other links are preferred
    is_quiet: bool = False  # silent for a whole pace, so the peer is told to prefer other links too
    heard_at: int = 0
    probation_since: int = msgspec.field(
        default=0, name="proving_since"
    )  # the start of the probation; -1 if the link needs none
    probation_beats: int = msgspec.field(default=0, name="beats")  # the heartbeats counted during the probation
    is_heard_by_peer: bool = msgspec.field(
        default=False, name="heard_there"
    )  # the peer reports that it hears us on this link
    # the start of the period in which the link is suspected of working in one direction only
    one_way_since: int = 0
    packets_received: int = msgspec.field(default=0, name="received")  # packets received
    beats_lost: int = msgspec.field(default=0, name="lost")  # heartbeats that were lost
    beat_number: int = 0  # the sequence number of the peer's last beat on this link
    # Some beats are padded to a full packet. This counts how many of those were lost in a row while small ones arrived.
    large_beats_lost: int = msgspec.field(default=0, name="large_lost")
    # the peer reports that large beats get lost on this link (it does not say whose)
    peer_loses_large_beats: bool = msgspec.field(default=False, name="loses_large_there")
    mtu: PathMtu = msgspec.field(default_factory=PathMtu)  # of the path from here to the peer
    peer_timestamp: int = msgspec.field(
        default=0, name="stamp"
    )  # the peer's timestamp in its last beat, echoed to measure the round-trip time
    peer_timestamp_at: int = msgspec.field(default=0, name="stamp_at")  # when that beat arrived
    rtt_us: int | None = None
    # the link's adaptive timeout; set while the link is up, if the token adapts
    adaptive_timeout: AdaptiveTimeout | None = msgspec.field(default=None, name="steadiness")


class Peer(msgspec.Struct):
    """The local state of one peer."""

    node: NodeId
    links: dict[str, PeerLink]
    run: int = 0
    # oldest and newest protocol version, from the beats of its current run
    protocol_versions: tuple[int, int] | None = None
    epoch: int = 0  # the epoch of the settings that it uses, from the beats of its current run
    token_ms: int = 0  # the silence after which it declares this node lost; 0 if not announced recently
    goodbye_run: int = 0  # the run that sent a good-bye
    is_heard: bool = False
    barred_until: int = 0  # its links stay on probation at least until then
    is_silent: bool = False  # it still counts as heard, but its beats are overdue on all links

    @property
    def heard_at(self) -> int:
        """When its last packet arrived on any link."""
        return max((link.heard_at for link in self.links.values()), default=0)


class FailureDetector:
    """Tracks which peers are heard. `heard_peers` is sorted, and `version` increases whenever it changes."""

    def __init__(self, configuration: EngineConfiguration) -> None:
        self._configuration = configuration
        self.peers: dict[NodeId, Peer] = {}
        self.heard_peers: tuple[NodeId, ...] = ()
        self.version = 0
        self.check_timeouts_after = 0  # no timeout is checked before this time
        self.awake_since = 0  # when this node's last stall ended
        self.apply_configuration(configuration)

    def apply_configuration(self, configuration: EngineConfiguration) -> list[LinkChange]:
        """Switch to a new configuration, and return the resulting link changes.

        A link is identified by its number, regardless of its name, address or kind. To remove a peer that is still
        heard, first apply a configuration that gives it no links, and then one without the peer.
        """
        self._configuration = configuration
        changes: list[LinkChange] = []
        peers: dict[NodeId, Peer] = {}
        for node in sorted(member.id for member in configuration.nodes if member.id != configuration.node):
            peer = peers[node] = self.peers.get(node) or Peer(node, {})
            links = [
                (link, address) for link in configuration.links for peer_id, address in link.peers if peer_id == node
            ]
            changes += self._replace_links(peer, links)
        self.peers = peers
        for peer in peers.values():
            self._update_heard_peers(peer)
            for link in peer.links.values():
                if link.up:
                    self._update_adaptive_timeout(link, link.heard_at)
        self.heard_peers = tuple(node for node, peer in peers.items() if peer.is_heard)
        self.version += 1
        return changes

    @staticmethod
    def _replace_links(peer: Peer, links: list[tuple[LinkConfiguration, str]]) -> list[LinkChange]:
        changes: list[LinkChange] = []
        forwarded_link = peer.links.pop(group.FORWARDED_LINK, None) if links else None
        previous_links = {peer_link.link.number: peer_link for peer_link in peer.links.values()}
        peer.links = {}
        for link, address in links:
            peer_link = previous_links.pop(link.number, None)
            if peer_link is None:
                peer_link = PeerLink(link, address, probation_since=-1)
            elif peer_link.up and peer_link.link.name != link.name:
                changes.append(LinkChange(peer.node, peer_link.link.name, False, CAUSE_RENAMED))
                changes.append(LinkChange(peer.node, link.name, True, CAUSE_RENAMED))
            peer_link.link, peer_link.address = link, address
            peer.links[link.name] = peer_link
        if forwarded_link is not None:
            peer.links[group.FORWARDED_LINK] = forwarded_link
        changes += [
            LinkChange(peer.node, peer_link.link.name, False, CAUSE_REMOVED)
            for peer_link in previous_links.values()
            if peer_link.up
        ]
        return changes

    def remove_link(self, node: NodeId, link_name: str, cause: str) -> list[LinkChange]:
        link = self.peers[node].links.pop(link_name)
        self._update_heard_peers(self.peers[node])
        return [LinkChange(node, link_name, False, cause)] if link.up else []

    def on_packet(self, node: NodeId, link_name: str, run: int, is_beat: bool, now: int) -> list[LinkChange] | None:
        """Record an authenticated packet, and return the resulting link changes.

        Return None if the packet must be ignored, because its run has sent a good-bye or its link is not configured.
        """
        peer = self.peers.get(node)
        if peer is None or link_name not in peer.links or run == peer.goodbye_run:
            return None
        changes: list[LinkChange] = []
        if run != peer.run:
            changes += self.declare_peer_lost(node, "the peer restarted", now)
            peer.run, peer.protocol_versions, peer.epoch, peer.token_ms = run, None, 0, 0
            for peer_link in peer.links.values():
                peer_link.probation_beats, peer_link.beat_number, peer_link.peer_timestamp = 0, 0, 0
                peer_link.probation_since = -1
        link = peer.links[link_name]
        link.packets_received += 1
        if link.adaptive_timeout is not None:
            link.adaptive_timeout.on_packet(
                now - link.heard_at, self._configuration.token_min_ns, self._configuration.token_ns, now
            )
        if not link.up:
            if is_beat and self._count_probation_beat(peer, link, now):
                link.up = True
                self._update_adaptive_timeout(link, now)
                changes.append(LinkChange(node, link_name, True, "beats heard"))
                self._update_heard_peers(peer)
        link.heard_at = now
        link.is_suspect = link.is_quiet = peer.is_silent = False
        return changes

    def _count_probation_beat(self, peer: Peer, link: PeerLink, now: int) -> bool:
        """Count a beat on a link that is down, and return whether the link has passed its probation."""
        if link.probation_beats and now - link.heard_at > self._configuration.pace_ns // 2:
            link.probation_beats = 0
        if link.probation_beats == 0 and link.probation_since != -1:
            link.probation_since = now
        link.probation_beats += 1
        if link.probation_beats < PROBATION_BEATS:
            return False
        return link.probation_since == -1 or now >= max(
            link.probation_since + self._configuration.pace_ns, peer.barred_until
        )

    def on_goodbye(self, node: NodeId, now: int) -> list[LinkChange]:
        peer = self.peers[node]
        peer.goodbye_run = peer.run
        return self.declare_peer_lost(node, "the peer said good-bye", now)

    def check_timeouts(self, now: int) -> list[LinkChange]:
        """Take down the links that have been silent for too long, and return the changes."""
        if now < self.check_timeouts_after:
            return []
        changes: list[LinkChange] = []
        timeout_ns = self.silence_timeout_ns
        pace_ns, silent_after_ns = self._configuration.pace_ns, self._configuration.silent_after_ns
        for peer in self.peers.values():
            peer.is_silent = self._configuration.is_patient
            for link in peer.links.values():
                link.is_suspect = now - link.heard_at > SUSPECT_BEATS * pace_ns // 10
                link.is_quiet = now - link.heard_at >= pace_ns
                peer.is_silent &= now - link.heard_at >= silent_after_ns
                if link.up and now - link.heard_at >= self._configuration.token_ns:
                    changes.append(self._take_down(peer, link, "no heartbeat within the token time-out", now))
            if self._is_silent(peer, timeout_ns, now):
                cause = f"silent for {timeout_ns // MILLISECOND} ms, as are all links to the peer"
                changes += [self._take_down(peer, link, cause, now) for link in peer.links.values() if link.up]
            self._update_heard_peers(peer)
            if peer.token_ms and not peer.is_heard and not self._was_heard_lately(peer, now):
                peer.token_ms = 0
        return changes

    def declare_peer_lost(self, node: NodeId, cause: str, now: int) -> list[LinkChange]:
        """Take down all links to a peer before they time out. They go on probation, as after any loss."""
        peer = self.peers[node]
        peer.barred_until = now + BARRED_TOKENS * self._configuration.token_ns if cause == CAUSE_UNRESPONSIVE else 0
        changes = [self._take_down(peer, link, cause, now) for link in peer.links.values() if link.up]
        self._update_heard_peers(peer)
        return changes

    @property
    def own_silence_timeout_ns(self) -> int:
        """The longest timeout that any of this node's links needs. It is the token if the token does not adapt."""
        if not self._configuration.token_min_ms:
            return self._configuration.token_ns
        links = [link for peer in self.peers.values() for link in peer.links.values()]
        link_timeouts = [link.adaptive_timeout.timeout_ns for link in links if link.adaptive_timeout is not None]
        return max(link_timeouts, default=self._configuration.token_ns)

    @property
    def silence_timeout_ns(self) -> int:
        """How long all links to a peer must be silent before it is lost. A peer that announces no timeout is assumed to
        need the token.
        """
        token = self._configuration.token_ns
        if not self._configuration.token_min_ms:
            return token
        announced_timeouts = [peer.token_ms * MILLISECOND or token for peer in self.peers.values() if peer.is_heard]
        return min(token, max([self.own_silence_timeout_ns, *announced_timeouts]))

    def _update_adaptive_timeout(self, link: PeerLink, now: int) -> None:
        if not self._configuration.token_min_ms:
            link.adaptive_timeout = None
        elif link.adaptive_timeout is None:
            calm_ns = CALM_NS if link.probation_since == -1 else CALM_AFTER_INSTABILITY_NS
            link.adaptive_timeout = AdaptiveTimeout(self._configuration.token_ns, now, calm_ns)

    def _is_silent(self, peer: Peer, timeout_ns: int, now: int) -> bool:
        """Return whether the adaptive timeout has expired, so that the peer is lost before a whole token has passed."""
        if not self._configuration.token_min_ms:
            return False
        deadline = self._silence_deadline(peer, timeout_ns)
        return deadline is not None and now >= deadline

    def _silence_deadline(self, peer: Peer, timeout_ns: int) -> int | None:
        """Return the time at which the peer is lost if nothing more is heard, or None if it is not heard at all."""
        last_heard = [link.heard_at for link in peer.links.values() if link.up]
        return max(self.awake_since, *last_heard) + timeout_ns if last_heard else None

    def _was_heard_lately(self, peer: Peer, now: int) -> bool:
        return any(now - link.heard_at < self._configuration.token_ns for link in peer.links.values())

    def deadline(self) -> int | None:
        """Return the earliest time at which `check_timeouts` may take a link down, or None if no link is up."""
        last_heard_times = [link.heard_at for peer in self.peers.values() for link in peer.links.values() if link.up]
        if not last_heard_times:
            return None
        earliest = min(last_heard_times) + self._configuration.token_ns
        if self._configuration.token_min_ms:
            earliest = min(earliest, self._next_silence_deadline())
        return max(earliest, self.check_timeouts_after)

    def _next_silence_deadline(self) -> int:
        """Return the earliest time at which `_is_silent` may become true. At least one link must be up."""
        timeout_ns = self.silence_timeout_ns
        return min(due for peer in self.peers.values() if (due := self._silence_deadline(peer, timeout_ns)) is not None)

    def restart_timeouts(self, now: int) -> None:
        """Restart the timeouts of all links after this node was paused, because the pause may have caused the silence."""
        for peer in self.peers.values():
            for link in peer.links.values():
                link.one_way_since = now
                if link.up:
                    link.heard_at = now

    def hears(self, node: NodeId) -> bool:
        return self.peers[node].is_heard

    def protocol_version_for(self, node: NodeId) -> int:
        """Return the protocol version for packets to a peer that belong to no view: the oldest version that both nodes
        support.
        """
        peer_versions = self.peers[node].protocol_versions
        oldest = self._configuration.protocol_versions[0]
        return max(oldest, peer_versions[0]) if peer_versions else oldest

    def datagram_bytes(self, node: NodeId, link_name: str) -> int:
        """Return the size of the parts into which packets for a peer must be split on a link.

        Return 0 if the path carries full packets, or if the peer's release cannot reassemble parts.
        """
        peer = self.peers[node]
        path = peer.links.get(link_name)
        if (
            path is None
            or peer.protocol_versions is None
            or min(peer.protocol_versions[1], self._configuration.protocol_versions[1]) < wire.LARGE_BLOCKS_MIN_VERSION
        ):
            return 0
        return path.mtu.datagram_bytes

    def send_links(self, node: NodeId) -> tuple[str, ...]:
        """Return the names of the links on which to send to a peer.

        This is the best link that works in both directions. If there is none, links that are silent here are added,
        because the peer may still hear this node on them.

        Links are ranked as follows: up before down, recently heard in both directions before doubtful, fast before
        slow, full packets before a small MTU, and then in configured order.
        """
        links = self.peers[node].links
        if not links:
            return ()
        best = min(links, key=lambda name: _send_preference_key(links[name]))
        if _send_preference_key(links[best])[:2] == (False, False):
            return (best,)
        if not self.peers[node].is_heard:
            return (best,)
        is_any_link_heard = not all(link.is_quiet for link in links.values())
        unheard_links = (name for name, link in links.items() if not link.up or (link.is_quiet and is_any_link_heard))
        return (best, *(name for name in unheard_links if name != best))

    def is_slow(self, node: NodeId) -> bool:
        """Return whether packets for the peer may have to use a slow link."""
        return any(self.peers[node].links[name].link.is_slow for name in self.send_links(node))

    def peers_heard_on(self, link_name: str) -> tuple[NodeId, ...]:
        return tuple(
            node
            for node, peer in self.peers.items()
            if link_name in peer.links and peer.links[link_name].up and not peer.links[link_name].is_quiet
        )

    @staticmethod
    def _take_down(peer: Peer, link: PeerLink, cause: str, now: int) -> LinkChange:
        link.up = False
        link.adaptive_timeout = None
        link.is_heard_by_peer = False
        link.probation_beats = 0
        link.probation_since = now
        return LinkChange(peer.node, link.link.name, False, cause)

    def _update_heard_peers(self, peer: Peer) -> None:
        is_heard = any(link.up for link in peer.links.values())
        peer.is_silent &= is_heard
        if is_heard != peer.is_heard:
            peer.is_heard = is_heard
            self.version += 1
            self.heard_peers = tuple(node for node, other in self.peers.items() if other.is_heard)


def _send_preference_key(link: PeerLink) -> tuple[bool, bool, bool, bool]:
    """Return a sort key by which the best link for sending comes first."""
    return (not link.up, link.is_suspect or not link.is_heard_by_peer, link.link.is_slow, link.mtu.limit_bytes > 0)
