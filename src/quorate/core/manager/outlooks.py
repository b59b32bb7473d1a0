"""Collects the holds and the proofs of a lost node from the parts that own them (see `lost_nodes/outlook`)."""

from __future__ import annotations

from collections.abc import Iterator

from quorate.core.controller.interface import ControllerView
from quorate.core.fencing.interface import FencerView
from quorate.core.lost_nodes.outlook import Outlook, Proof, ProofKind
from quorate.core.replication.apply import SELF_FENCING_DEVICE

from .arbitration_inputs import ArbitrationInputsView
from .cluster import ClusterView


def outlook_of(
    node: str, cluster: ClusterView, arbitration_inputs: ArbitrationInputsView, controller: ControllerView, now: int
) -> Outlook:
    """Return the outlook of a lost node as this node times it. The DC may have begun a wait at another time."""
    holds = (
        *arbitration_inputs.postponing_holds(now),
        *controller.holds_on(node, now, cluster.state),
        *(controller.fencer.holds_on(node, now, cluster.state) if cluster.options.stonith_enabled else ()),
    )
    return Outlook(
        holds=tuple(hold for hold in holds if hold.node == node),
        proofs=tuple(_find_proofs(node, cluster, controller.fencer)),
    )


def _find_proofs(node: str, cluster: ClusterView, fencer: FencerView) -> Iterator[Proof]:
    situation, is_fencing_enabled = cluster.situation, cluster.options.stonith_enabled
    if not situation.rights.may_fence:
        return
    if is_fencing_enabled and {*fencer.device_ids(cluster.state, node)} - {SELF_FENCING_DEVICE}:
        yield Proof(kind=ProofKind.DEVICE, ready_at=None)
    if (expires_at := dict(situation.self_fence_deadlines).get(node)) is not None:
        yield Proof(kind=ProofKind.PROMISE, ready_at=expires_at)
    elif not is_fencing_enabled and node not in situation.unproven_off_nodes:
        yield Proof(kind=ProofKind.ASSUMPTION, ready_at=0)
