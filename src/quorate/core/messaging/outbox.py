"""Collects the output of the engine, the node's messaging layer.

The engine does no I/O itself. It returns *effects*: packets to send, timers to set, and events for its client, the
manager.

The outbox chooses links for packets, paces slow links, and tracks timers. Control packets are sent on every link to a
peer, except that large ones avoid slow links if there is a fast one. Other packets use the best link.

A link with `bytes_per_second` is paced here. Packets wait in order of priority, and only the newest heartbeat is kept.
Packets beyond the limit are dropped, which is safe because receivers request missing data again.

A peer behind a path with a small MTU gets its packets in smaller parts. A large packet that is resent repeatedly
indicates such a path, and `take_lossy_peers` returns its receiver.
"""

from __future__ import annotations

import zlib
from collections import deque
from collections.abc import Hashable

from msgspec.structs import replace

from quorate.core.membership.configuration import EngineConfiguration, LinkConfiguration
from quorate.core.membership.links import FailureDetector
from quorate.core.membership.path_mtu import DATAGRAM_BYTES_MIN
from quorate.core.messaging.interface import (
    CancelTimer,
    Effect,
    EngineReport,
    Priority,
    SendPacket,
    SetTimer,
    StoreViewCounter,
    ToManager,
)
from quorate.model.engine import group, wire
from quorate.model.ids import SECOND, NodeId

PACED_PACKETS_MAX = 64  # for each priority and slow link
BURST_BYTES = 512
SLOW_CONTROL_BYTES = 512  # a larger control packet avoids slow links
REPEATS_TO_SUSPECT = 4  # after this many repeats of a large packet, its receiver is reported as lossy
REPEATS_KEPT_MAX = 4096  # the most packets whose repeats are counted; then the counts are reset


class _PacedLink:
    """A token bucket and the packets that wait for it."""

    def __init__(self, link: LinkConfiguration) -> None:
        self.link = link
        self.line_free_at = 0  # when all bytes sent so far will have left the line
        self.waiting: tuple[deque[SendPacket], ...] = tuple(deque() for _ in Priority)

    def put(self, effect: SendPacket) -> bool:
        """Queue a packet. Return False if it is dropped because the queue is full or already contains it."""
        queue = self.waiting[effect.priority]
        if effect.priority is Priority.BEAT:
            for older in [queued for queued in queue if queued.peers == effect.peers]:
                queue.remove(older)
        if len(queue) >= PACED_PACKETS_MAX or effect in queue:
            return False
        queue.append(effect)
        return True

    def take(self, now: int) -> list[SendPacket]:
        """Remove and return the packets that may be sent now."""
        ready = []
        burst_ns = BURST_BYTES * SECOND // self.link.bytes_per_second
        while self.line_free_at <= now + burst_ns:
            priority = next((p for p in Priority if self.waiting[p]), None)
            if priority is None:
                break
            effect = self.waiting[priority].popleft()
            cost = wire.datagram_size(effect.packet) * len(effect.peers) * SECOND // self.link.bytes_per_second
            self.line_free_at = max(self.line_free_at, now) + cost
            ready.append(effect)
        return ready

    @property
    def is_waiting(self) -> bool:
        return any(self.waiting)

    def next_send_at(self) -> int:
        return self.line_free_at - BURST_BYTES * SECOND // self.link.bytes_per_second


class Outbox:
    """Collects the effects of one call of the engine's `handle`. The engine empties it with `take_effects`."""

    def __init__(self, configuration: EngineConfiguration, detector: FailureDetector) -> None:
        self._detector = detector
        self._effects: list[Effect] = []
        self._timers: dict[str, int] = {}
        self._paced_links: dict[str, _PacedLink] = {}
        self._repeats: dict[tuple[NodeId, Hashable], int] = {}  # by receiver and packet
        self._lossy_peers: list[NodeId] = []
        self.dropped_packets = 0
        self.apply_configuration(configuration)

    def apply_configuration(self, configuration: EngineConfiguration) -> None:
        """Switch to a new configuration. Links that remain keep their queued packets."""
        previous_paced = self._paced_links
        self._paced_links = {}
        for link in configuration.links:
            if link.bytes_per_second > 0:
                paced = self._paced_links[link.name] = previous_paced.get(link.name) or _PacedLink(link)
                paced.link = link

    def take_effects(self, now: int) -> list[Effect]:
        """Return and clear the collected effects, including the paced packets that may be sent now."""
        for paced in self._paced_links.values():
            if paced.is_waiting:
                self._effects += paced.take(now)
                if paced.is_waiting:
                    self.set_timer("pace:" + paced.link.name, max(paced.next_send_at(), now + 1))
        effects, self._effects = self._effects, []
        return effects

    def send(
        self, link: str, peers: tuple[NodeId, ...], packet: wire.Packet, priority: Priority, version: int | None = None
    ) -> None:
        """Send a packet on one link in protocol `version`.

        Each membership agrees on a version. A packet outside any membership has none, and is sent to each peer in the
        oldest version that both nodes support.
        """
        if version is not None:
            self._send(SendPacket(link, peers, packet, priority, version))
            return
        by_version: dict[int, list[NodeId]] = {}
        for peer in peers:
            by_version.setdefault(self._detector.protocol_version_for(peer), []).append(peer)
        for peer_version, recipients in by_version.items():
            self._send(SendPacket(link, tuple(recipients), packet, priority, peer_version))

    def send_addressed(self, effects: list[SendPacket]) -> None:
        """Send packets whose fast link and size of parts are chosen already."""
        self._effects += effects

    def _send(self, effect: SendPacket) -> None:
        paced = self._paced_links.get(effect.link)
        if paced is None:
            self._effects += self._fit_to_paths(effect)
        elif not paced.put(effect):
            self.dropped_packets += 1

    def _fit_to_paths(self, effect: SendPacket) -> list[SendPacket]:
        """Give each peer behind a small MTU a separate copy of the effect, with the size of its parts."""
        sizes = {peer: size for peer in effect.peers if (size := self._detector.datagram_bytes(peer, effect.link))}
        if not sizes or wire.is_mtu_test(effect.packet):
            return [effect]
        packet_bytes = wire.datagram_size(effect.packet)
        copies = [
            replace(effect, peers=(peer,), datagram_bytes=size) for peer, size in sizes.items() if size < packet_bytes
        ]
        full_size_peers = tuple(peer for peer in effect.peers if sizes.get(peer, packet_bytes) >= packet_bytes)
        return [replace(effect, peers=full_size_peers), *copies] if full_size_peers else copies

    def _count_repeat(self, peer: NodeId, identity: Hashable) -> None:
        if len(self._repeats) >= REPEATS_KEPT_MAX:
            self._repeats.clear()
        count = self._repeats[peer, identity] = self._repeats.get((peer, identity), 0) + 1
        if count % REPEATS_TO_SUSPECT == 0 and peer not in self._lossy_peers:
            self._lossy_peers.append(peer)

    def take_lossy_peers(self) -> list[NodeId]:
        """Return the peers to which one large packet has been sent several times, and forget them."""
        peers, self._lossy_peers = self._lossy_peers, []
        return peers

    def send_control(self, peers: tuple[NodeId, ...], packet: wire.Packet, version: int | None = None) -> None:
        """Send a control packet on every link to each peer. A large packet uses a slow link only if there is no better
        one.
        """
        by_link: dict[str, list[NodeId]] = {}
        packet_bytes = wire.datagram_size(packet)
        for peer in peers:
            if packet_bytes > DATAGRAM_BYTES_MIN:
                self._count_repeat(peer, zlib.crc32(wire.encode(packet)))
            skip_slow = packet_bytes > SLOW_CONTROL_BYTES and not self._detector.is_slow(peer)
            for name, peer_link in self._detector.peers[peer].links.items():
                if not (skip_slow and peer_link.link.is_slow):
                    by_link.setdefault(name, []).append(peer)
        for link, recipients in by_link.items():
            self.send(link, tuple(recipients), packet, Priority.CONTROL, version)

    def send_data(
        self,
        peers: tuple[NodeId, ...],
        packet: wire.Packet,
        priority: Priority = Priority.NORMAL,
        version: int | None = None,
    ) -> None:
        """Send a packet on the best link to each peer, or on several if none is known to work in both directions."""
        by_link: dict[str, list[NodeId]] = {}
        for peer in peers:
            for link in self._detector.send_links(peer):
                by_link.setdefault(link, []).append(peer)
        for link, recipients in by_link.items():
            self.send(link, tuple(recipients), packet, priority, version)

    def resend(
        self,
        peer: NodeId,
        packet: wire.SubmittedBlocks | wire.OrderedBlocks | wire.FetchReply,
        priority: Priority = Priority.NORMAL,
        version: int | None = None,
    ) -> None:
        """Resend a lost packet on every fast link, or on the best link if all are slow.

        The best link alone is not enough, because it may pass heartbeats and still lose large packets.
        """
        if wire.datagram_size(packet) > DATAGRAM_BYTES_MIN:
            self._count_repeat(peer, (packet.view, packet.first_number))
        if self._detector.is_slow(peer):
            self.send_data((peer,), packet, priority, version)
            return
        for name, peer_link in self._detector.peers[peer].links.items():
            if not peer_link.link.is_slow:
                self.send(name, (peer,), packet, priority, version)

    def to_manager(self, event: group.EngineEvent) -> None:
        self._effects.append(ToManager(event))

    def report(self, code: str, **fields: object) -> None:
        self._effects.append(EngineReport(code, tuple((name, str(value)) for name, value in fields.items())))

    def store_view_counter(self, value: int) -> None:
        self._effects.append(StoreViewCounter(value))

    def set_timer(self, name: str, at: int) -> None:
        if self._timers.get(name) != at:
            self._timers[name] = at
            self._effects.append(SetTimer(name, at))

    def cancel_timer(self, name: str) -> None:
        if self._timers.pop(name, None) is not None:
            self._effects.append(CancelTimer(name))

    def on_timer_fired(self, name: str) -> None:
        self._timers.pop(name, None)

    def timer_deadline(self, name: str) -> int | None:
        """Return the time for which a timer is set, or None."""
        return self._timers.get(name)
