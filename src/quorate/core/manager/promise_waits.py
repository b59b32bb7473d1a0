"""Describes the wait until a lost node has certainly self-fenced. It names an end only if nothing can still move it."""

from __future__ import annotations

from collections.abc import Iterator

from quorate.core.arbitration.interface import ArbiterStateView, ArbitrationView
from quorate.core.lost_nodes.outlook import Outlook, ProofKind
from quorate.model.arbiters import Verdict
from quorate.model.ids import SECOND
from quorate.model.sentences import say

from .cluster import ClusterView
from .cluster_wait import ClusterWait
from .fencing_waits import CONFIRM_COMMAND
from .hold_waits import seconds_until
from .signs_of_life import SignOfLife


def promise_wait(
    cluster: ClusterView, arbitration: ArbitrationView, node: str, outlook: Outlook, sign: SignOfLife | None, now: int
) -> ClusterWait | None:
    """Return the wait for a promise, or None if the failover does not depend on one."""
    command = f"{CONFIRM_COMMAND} {node}"
    if outlook.free_at is None or all(proof.kind is not ProofKind.PROMISE for proof in outlook.proofs):
        return None
    if not outlook.awaits_promise(now):
        others = _nodes_with_running_promises(cluster, node, now)
        message = say("manager.lapse-of-others", node=node, others=others)
        return ClusterWait(code="lapse", localized_message=message) if others else None
    seconds = seconds_until(outlook.free_at, now)
    grantor = next(_awaited_grantors(cluster, arbitration, node, now), None)
    if grantor is not None and sign is not None and sign.kind == "holds" and now < grantor.handover_until:
        sign = None  # The lease of a dead node lasts this long too.
    arbiter = "" if grantor is None else grantor.arbiter.name
    if sign is not None:
        text, remedy = sign.description, sign.remedy
        message = (
            say(
                "manager.alive-lapse-after-grant", least_s=seconds, arbiter=arbiter, node=node, sign=text, remedy=remedy
            )
            if arbiter
            else say("manager.alive-lapse", seconds=seconds, node=node, sign=text, remedy=remedy)
        )
        return ClusterWait(code="lapse", localized_message=message)
    if arbiter:
        message = say("manager.lapse-after-grant", node=node, least_s=seconds, arbiter=arbiter, command=command)
    elif others := _nodes_with_running_promises(cluster, node, outlook.free_at + SECOND):
        message = say("manager.lapse-before-others", node=node, seconds=seconds, others=others, command=command)
    else:
        message = say("manager.lapse", node=node, seconds=seconds, command=command)
    return ClusterWait(code="lapse", localized_message=message, command=command)


def _nodes_with_running_promises(cluster: ClusterView, node: str, at: int) -> tuple[str, ...]:
    """Return the other lost nodes for which the node's services wait at that time. Without fencing, they wait for all."""
    deadlines = () if cluster.options.stonith_enabled else cluster.situation.self_fence_deadlines
    return tuple(name for name, expires_at in deadlines if name != node and expires_at > at)


def _awaited_grantors(
    cluster: ClusterView, arbitration: ArbitrationView, node: str, now: int
) -> Iterator[ArbiterStateView]:
    """Yield the arbiters whose grant may still come, and would restart the wait.

    While the lost node's engine is in the view, the partition may not have missed its votes yet.
    """
    view, wanted_names = cluster.situation.view, arbitration.wanted_arbiters(now)
    has_engine = view is not None and any(
        name == node and node_id in view.nodes for name, node_id, _ in cluster.configuration.nodes
    )
    for state in arbitration.states:
        is_wanted = state.arbiter.name in wanted_names or (has_engine and state.is_voter)
        has_granted = state.effective_verdict is not None and state.effective_verdict.is_in_force(now)
        has_failed = state.last_answer is not None and state.last_answer.verdict in (Verdict.SILENT, Verdict.STALE)
        if is_wanted and not has_granted and not has_failed:
            yield state
