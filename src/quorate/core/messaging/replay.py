"""Replay protection: checks that authentic packets are also fresh, and admits new incarnations of peers.

The engine is a node's membership and messaging process. An incarnation is one run of a peer's engine, and the seal is a
packet's authenticated encryption. This module decides whether an opened (authenticated and decoded) packet is passed to
the engine, and what is answered without involving the engine. The driver (the I/O loop around the engine) does the
sealing and supplies random nonces; timeouts and membership are in core/membership.

* Each (peer, incarnation, link) has a window of 1,024 sequence numbers. A number that was already seen, or is older
  than the window, is a replay.
* A seal proves that an incarnation of the peer made the packet at some time, but not that this incarnation is still
  alive. A packet from an incarnation that is not admitted yet is therefore answered with a Challenge that has a fresh,
  unpredictable nonce. The incarnation is admitted when it returns that nonce under its own seal. The previous
  incarnation is then retired permanently.
* If a retired incarnation still answers challenges, two nodes have the same ID: "duplicate-id".
* Answers to the engine's MTU probes are passed to the engine. They never admit an incarnation.

Bounds, for each peer: one admitted incarnation, 4 that are being challenged (the oldest is evicted), 8 retired ones,
and one window for each link number.

For each datagram, the driver reads the header, checks that the cluster, the sender and its address are the configured
ones, calls `is_replay`, opens the seal, decodes the packet, and calls `check_packet`.
"""

from __future__ import annotations

import msgspec

from quorate.model.engine import wire
from quorate.model.ids import MILLISECOND, SECOND, NodeId

WINDOW = 1024
CANDIDATES_MAX = 4
RETIRED_MAX = 8
NONCE_LIFE_NS = 2 * SECOND
CHALLENGE_INTERVAL_MIN_NS = 20 * MILLISECOND  # the shortest interval between two challenges to one incarnation


class PacketVerdict(msgspec.Struct, frozen=True):
    """What the driver (the I/O loop around the engine) must do with an opened packet."""

    should_deliver: bool = False  # pass the packet to the engine
    answers: tuple[wire.Packet, ...] = ()  # packets to send back to the peer on the same link
    code: str | None = None  # a Diagnosis code if something was wrong
    is_newly_admitted: bool = False  # the packet has proved a new incarnation to be alive


_DELIVER = PacketVerdict(should_deliver=True)
_DROP = PacketVerdict()


class ReplayWindow:
    """The last WINDOW sequence numbers of one stream. Bit i of `seen` is set if the number `highest - i` was received."""

    __slots__ = ("highest", "seen")

    def __init__(self) -> None:
        self.highest = -1
        self.seen = 0

    def is_replay(self, sequence: int) -> bool:
        distance_behind = self.highest - sequence
        return distance_behind >= 0 and (distance_behind >= WINDOW or bool(self.seen >> distance_behind & 1))

    def accept(self, sequence: int) -> None:
        distance_ahead = sequence - self.highest
        if distance_ahead > 0:
            self.seen = 1 if distance_ahead >= WINDOW else (self.seen << distance_ahead | 1) & _WINDOW_MASK
            self.highest = sequence
        else:
            self.seen |= 1 << -distance_ahead


_WINDOW_MASK = (1 << WINDOW) - 1


class _Candidate(msgspec.Struct):
    """An incarnation that has been challenged: the nonce, when it was made, and when it was last sent."""

    nonce: int
    made_at: int
    sent_at: int = msgspec.field(name="asked_at")


class _Peer(msgspec.Struct):
    admitted_incarnation: int | None = None  # the incarnation whose packets are accepted
    windows: dict[int, ReplayWindow] = msgspec.field(default_factory=dict)  # by link number
    candidates: dict[int, _Candidate] = msgspec.field(default_factory=dict)  # by incarnation, oldest first
    retired_incarnations: list[int] = msgspec.field(default_factory=list)  # earlier incarnations, oldest first


class ReplayGuard:
    """Checks the freshness of the packets from all peers of one node."""

    def __init__(self, peers: tuple[NodeId, ...]) -> None:
        self._peers = {peer: _Peer() for peer in peers}

    def set_peers(self, peers: tuple[NodeId, ...]) -> None:
        """Replace the set of peers. Those that remain keep their state."""
        self._peers = {peer: self._peers.get(peer) or _Peer() for peer in peers}

    def admitted_incarnation(self, peer: NodeId) -> int | None:
        return self._peers[peer].admitted_incarnation

    def is_replay(self, peer: NodeId, link: int, incarnation: int, sequence: int) -> bool:
        """Return whether the sequence number is a known replay. This is a cheap check before the seal is opened, and
        changes nothing.
        """
        state = self._peers[peer]
        if incarnation != state.admitted_incarnation:
            return False
        window = state.windows.get(link)
        return window is not None and window.is_replay(sequence)

    def check_packet(
        self, peer: NodeId, link: int, incarnation: int, sequence: int, packet: wire.Packet, now: int, nonce: int
    ) -> PacketVerdict:
        """Decide whether an authenticated packet is fresh and is passed to the engine.

        `nonce` is 63 fresh random bits, which are used only if a new challenge is needed.
        """
        state = self._peers[peer]
        if incarnation != state.admitted_incarnation:
            return self._on_unadmitted_packet(state, incarnation, packet, now, nonce)
        window = state.windows.get(link)
        if window is None:
            window = state.windows[link] = ReplayWindow()
        if window.is_replay(sequence):
            return PacketVerdict(code="replay")
        window.accept(sequence)
        if isinstance(packet, wire.Challenge):
            return PacketVerdict(answers=(wire.ChallengeAnswer(packet.nonce),))
        if isinstance(packet, wire.ChallengeAnswer):
            return _DELIVER if packet.is_of_mtu_probe else _DROP
        return _DELIVER

    def _on_unadmitted_packet(
        self, state: _Peer, incarnation: int, packet: wire.Packet, now: int, nonce: int
    ) -> PacketVerdict:
        candidate = state.candidates.get(incarnation)
        if isinstance(packet, wire.ChallengeAnswer):
            if packet.is_of_mtu_probe:
                return _DROP  # the peer has restarted during an MTU search
            if candidate is None or packet.nonce != candidate.nonce or now - candidate.made_at > NONCE_LIFE_NS:
                return PacketVerdict(code="replay")
            del state.candidates[incarnation]
            if incarnation in state.retired_incarnations:
                return PacketVerdict(code="duplicate-id")
            self._admit(state, incarnation)
            return PacketVerdict(is_newly_admitted=True)
        answers: list[wire.Packet] = []
        if isinstance(packet, wire.Challenge):
            answers.append(wire.ChallengeAnswer(packet.nonce))
        if candidate is None or now - candidate.made_at > NONCE_LIFE_NS:
            state.candidates.pop(incarnation, None)
            if len(state.candidates) >= CANDIDATES_MAX:
                del state.candidates[next(iter(state.candidates))]
            state.candidates[incarnation] = _Candidate(nonce, now, now)
            answers.append(wire.Challenge(nonce))
        elif now - candidate.sent_at >= CHALLENGE_INTERVAL_MIN_NS:
            candidate.sent_at = now
            answers.append(wire.Challenge(candidate.nonce))
        return PacketVerdict(
            answers=tuple(answers), code="replay" if incarnation in state.retired_incarnations else None
        )

    @staticmethod
    def _admit(state: _Peer, incarnation: int) -> None:
        if state.admitted_incarnation is not None:
            state.retired_incarnations.append(state.admitted_incarnation)
            del state.retired_incarnations[:-RETIRED_MAX]
        state.admitted_incarnation = incarnation
        state.windows = {}
