"""The rules for a peer that is *silent*: its heartbeats are overdue, but the token has not run out.

With a long token, two members can lose the same dead node seconds apart: one was paused, or has learned from a fence
device that the node is off. Meanwhile the death looks like a broken link, for which a healthy member might have to
leave. So a member gives up a silent node as soon as another member has, and nobody decides on a broken link while some
node is silent.

Source: docs/decisions/0770-patient-with-silence-quick-with-evidence.md.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from quorate.core.membership.links import FailureDetector
from quorate.core.membership.neighbourhood import Neighbourhood
from quorate.model.engine import group, wire
from quorate.model.ids import NodeId

CAUSE_REPORTED_OFF = "silent, and its fence device reports it as off"
CAUSE_LOST_ELSEWHERE = "silent, and another member has lost it"


def is_lost_elsewhere(
    node: NodeId, own_id: NodeId, view: wire.ViewKey, detector: FailureDetector, neighbourhood: Neighbourhood
) -> bool:
    """Return whether a member of the view that is in contact with this node has lost `node`.

    One of those two must then leave the view anyway.
    """
    return any(
        not detector.peers[peer].is_silent
        and not neighbourhood.is_heard_by(node, peer)
        and neighbourhood.is_heard_by(own_id, peer)
        and neighbourhood.view_of(peer) == view
        for peer in detector.heard_peers
    )


def are_reports_in_doubt(detector: FailureDetector, neighbourhood: Neighbourhood) -> bool:
    """Return whether a peer's report of whom it hears may be out of date, or may name a dead node."""
    return any(
        detector.peers[peer].is_silent or neighbourhood.flags_of(peer) & wire.FLAG_HAS_SILENT_PEER
        for peer in detector.heard_peers
    )


def removable_members(
    members: Sequence[NodeId], echoed_at: Mapping[int, int], detector: FailureDetector, neighbourhood: Neighbourhood
) -> tuple[group.SilentPeer, ...]:
    """Return the silent ones among the other members, or none if a member would not follow an early loss."""
    peers = [detector.peers[node] for node in members if detector.hears(node)]
    if not all(neighbourhood.flags_of(peer.node) & wire.FLAG_PATIENT for peer in peers):
        return ()
    return tuple(
        group.SilentPeer(
            peer=peer.node,
            heard_at=peer.heard_at,
            timeout_at=echoed_at.get(peer.node, peer.heard_at) + detector.silence_timeout_ns,
        )
        for peer in peers
        if peer.is_silent
    )
