"""Sends the probes that measure the MTU of the path to a peer.

This module decides when a search begins and what its probes look like. membership/path_mtu.py interprets the replies.

A healthy cluster sends no probes. A search begins when a large packet has to be resent repeatedly, or when large
heartbeats are missing in either direction. A path with a reduced MTU is probed again every few seconds, so that it gets
full packets once it has recovered.

A probe is a `Challenge` packet with padding. Every release answers challenges, so this works with peers that know
nothing about probes.
"""

from __future__ import annotations

from quorate.core.membership.configuration import EngineConfiguration
from quorate.core.membership.links import FailureDetector, PeerLink
from quorate.core.membership.path_mtu import SMALLER_SIZES
from quorate.core.messaging.interface import Priority
from quorate.core.messaging.outbox import Outbox
from quorate.model.engine import wire
from quorate.model.ids import SECOND, NodeId

MTU_PROBE_TIMER = "mtu"
SEARCH_INTERVAL_NS = 5 * SECOND
LARGE_BEATS_TO_SUSPECT = 2  # this many large heartbeats missing in a row make a path suspect
_NONCE_SIZE_RANGE = 1 << 16  # a probe's nonce holds the number of its search and its size


class MtuProber:
    """Searches for the MTU of paths that may lose large packets, sending one round of probes every `retry_ns`."""

    def __init__(self, configuration: EngineConfiguration, detector: FailureDetector, outbox: Outbox) -> None:
        self._configuration = configuration
        self._detector = detector
        self._outbox = outbox

    def apply_configuration(self, configuration: EngineConfiguration) -> None:
        self._configuration = configuration

    def on_large_packet_lost(self, peer: NodeId, now: int) -> None:
        """Begin an MTU search on every path to `peer`, because a large packet for it had to be resent several times."""
        for path in self._detector.peers[peer].links.values() if peer in self._detector.peers else ():
            self._begin_search(path, now)

    def check_path(self, path: PeerLink, now: int) -> None:
        """Begin an MTU search if the path has a reduced MTU or loses large heartbeats.

        This is called with each heartbeat, and does nothing if the last search was recent.
        """
        is_doubtful = (
            path.mtu.limit_bytes or path.peer_loses_large_beats or path.large_beats_lost >= LARGE_BEATS_TO_SUSPECT
        )
        if is_doubtful and (not path.mtu.search_number or now - path.mtu.searched_at >= SEARCH_INTERVAL_NS):
            self._begin_search(path, now)

    def _begin_search(self, path: PeerLink, now: int) -> None:
        if path.up and not (path.is_suspect or path.link.is_slow or path.mtu.rounds_left):
            path.mtu.begin_search(now)
            if self._outbox.timer_deadline(MTU_PROBE_TIMER) is None:
                self._outbox.set_timer(MTU_PROBE_TIMER, now)

    def on_timer(self, now: int) -> None:
        """Send the next round of each search."""
        for node, peer in self._detector.peers.items():
            for name, path in peer.links.items():
                if not path.mtu.rounds_left:
                    continue
                path.mtu.rounds_left -= 1
                for size in (
                    path.link.mtu_bytes,
                    *SMALLER_SIZES,
                ):  # the largest first, because a full queue drops the last
                    self._outbox.send(name, (node,), _build_probe(path.mtu.search_number, size), Priority.CONTROL)
                self._outbox.set_timer(MTU_PROBE_TIMER, now + self._configuration.retry_ns)

    @staticmethod
    def on_answer(path: PeerLink, answer: wire.ChallengeAnswer) -> None:
        search_number, size = divmod(-answer.nonce, _NONCE_SIZE_RANGE)
        if search_number == path.mtu.search_number:
            path.mtu.on_answer(size, path.link.mtu_bytes)


def _build_probe(search_number: int, size: int) -> wire.MtuProbe:
    """Return a probe whose sealed datagram has `size` bytes."""
    nonce = -(search_number * _NONCE_SIZE_RANGE + size)
    excess = wire.datagram_size(wire.MtuProbe(nonce, bytes(size))) - size
    probe = wire.MtuProbe(nonce, bytes(size - excess))
    shortfall = size - wire.datagram_size(probe)  # the length prefix of a short padding takes one byte less
    return wire.MtuProbe(nonce, bytes(size - excess + shortfall))
