"""Decides whether the nodes that remain after an event have quorum, by the real quorum rules.

An arbiter is a tie-breaker outside the cluster, and may have votes.
"""

from __future__ import annotations

from collections.abc import Collection

import msgspec

from quorate.core.quorum import last_man
from quorate.core.quorum.conditions import Presence
from quorate.core.quorum.rights import ArbiterAnswers, QuorumFacts, compute_rights
from quorate.core.scheduler import Cluster
from quorate.model.arbiters import POWER_BY_KIND, Nature, Verdict
from quorate.model.cib import Cib, options_at
from quorate.model.messages import protocol
from quorate.model.settings import Settings
from quorate.model.settings.agreed import agreed_settings

from .state import LiveState

# the arbiter did not answer, has recorded a newer configuration, or has granted its votes to another node
_REFUSAL_VERDICTS = (Verdict.SILENT.value, Verdict.STALE.value, Verdict.HELD.value)


def quorum_after(state: LiveState, cluster: Cluster, gone_nodes: Collection[str]) -> tuple[bool, tuple[str, ...]]:
    """Return whether the cluster has quorum without `gone_nodes`, and the arbiters whose votes it needs for that.

    Without a status, each node has one vote and either of two nodes has quorum.
    """
    if state.status is not None:
        return quorum_without(state.cib, state.status, state.settings, gone_nodes, state.now, state.silent_arbiters)
    members = [node for node in cluster.nodes if not node.is_remote_or_guest]
    remaining_count = sum(node.online and node.name not in gone_nodes for node in members)
    needed_count = 1 if len(members) == 2 else len(members) // 2 + 1
    return cluster.has_quorum and remaining_count >= needed_count, ()


def quorum_without(
    cib: Cib,
    status: protocol.StatusReply,
    settings: Settings | None,
    leaving: Collection[str],
    now: int,
    silent_arbiters: Collection[str] = (),
) -> tuple[bool, tuple[str, ...]]:
    """Return whether the remaining nodes have quorum, and the arbiters whose votes they need for it."""
    remaining_nodes = [node.name for node in status.nodes if node.has_manager and node.name not in leaving]
    if not status.quorate or not remaining_nodes:
        return False, ()
    if keeps_quorum(cib, status, settings, remaining_nodes, now):
        return True, ()
    arbiter_votes = _available_arbiter_votes(status, settings, silent_arbiters)
    status_with_arbiters = msgspec.structs.replace(status, votes=status.votes + sum(arbiter_votes.values()))
    return (
        (True, tuple(arbiter_votes))
        if arbiter_votes and keeps_quorum(cib, status_with_arbiters, settings, remaining_nodes, now)
        else (False, ())
    )


def _available_arbiter_votes(
    status: protocol.StatusReply, settings: Settings | None, silent_arbiters: Collection[str]
) -> dict[str, int]:
    """Return the votes that the remaining nodes could still get from arbiters, by arbiter name.

    An arbiter is left out if its votes are already counted, or if it refused the last request.
    """
    weights = {arbiter.name: arbiter.quorum_votes for arbiter in settings.arbiters} if settings is not None else {}
    return {
        arbiter.name: weights.get(arbiter.name, 1)
        for arbiter in status.arbiters
        if POWER_BY_KIND.get(arbiter.kind) is Nature.VOTE
        and not arbiter.granted
        and arbiter.last_verdict not in _REFUSAL_VERDICTS
        and arbiter.name not in silent_arbiters
    }


def keeps_quorum(
    cib: Cib, status: protocol.StatusReply, settings: Settings | None, remaining_nodes: Collection[str], now: int
) -> bool:
    """Return whether the `remaining_nodes` have quorum after the others have left."""
    votes = {node.name: node.votes for node in status.nodes}
    arbiter_votes = max(0, status.votes - sum(votes[node.name] for node in status.nodes if node.has_manager))
    cluster_settings = agreed_settings(cib)
    if settings is None:
        is_pair = cluster_settings is not None and cluster_settings.quorum.two_node
        return is_pair or 2 * (sum(votes[name] for name in remaining_nodes) + arbiter_votes) > status.expected_votes
    # imported here because it is a large import that nothing else in this module needs
    from quorate.core.manager.configuration import ManagerConfiguration

    effective_settings = settings if cluster_settings is None else cluster_settings.apply_to(settings)
    electorate = last_man.current_electorate(ManagerConfiguration.from_settings(effective_settings, "").electorate, cib)
    presences = {name: Presence.ONLINE if name in remaining_nodes else Presence.LEFT for name in votes}
    quorum_facts = QuorumFacts(
        presences=presences,
        has_seen_all_nodes=True,
        synced=True,
        writable=True,
        policy=options_at(cib, now).effective_no_quorum_policy,
        arbiter_answers=ArbiterAnswers(granted_votes=arbiter_votes),
    )
    return compute_rights(electorate, quorum_facts).quorate
