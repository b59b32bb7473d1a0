"""Generates the decision table that shows what a partition does after it has lost a node.

This module makes no decisions itself. An *arbiter* is a third party that votes or may veto, and its answer is a
*verdict*. `decision_table` enumerates every combination of members and verdicts, and asks `core/quorum` what such a
partition may do (`PartitionRights`): keep its services, fence, or fail over. An `Electorate` holds the nodes and their
votes. `quorate arbiters --table` prints the table.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterator, Sequence

import msgspec

from quorate.core.events import PartitionRights
from quorate.core.quorum.conditions import Presence
from quorate.core.quorum.rights import ArbiterAnswers, Electorate, QuorumFacts, compute_rights
from quorate.model.arbiters import Arbiter, Nature
from quorate.model.sentences import Sentence, say

VERDICTS = {
    Nature.VOTE: ("granted", "refused", "silent"),
    Nature.VETO: ("clear", "objects", "silent"),
}


class PartitionDecision(msgspec.Struct, frozen=True, kw_only=True):
    """One row of the table."""

    members: tuple[str, ...]  # The members of this partition. All other nodes are lost.
    verdicts: tuple[tuple[str, str], ...]  # (arbiter name, verdict) for each arbiter that votes or may veto.
    in_grace: bool  # The loss is so recent that a silent arbiter is still waited for.
    rights_while_lost: PartitionRights  # The partition's permissions while the other nodes are lost.
    rights_after_fencing: PartitionRights  # Its permissions once they are fenced.

    @property
    def outcome(self) -> Sentence:
        """A message that says what this partition does."""
        if self.rights_while_lost.is_decision_pending:  # The partition still waits for an arbiter's decision.
            return say("decisions.deliberates")
        if self.rights_while_lost.may_fence:
            return say("decisions.takes-over" if self.rights_after_fencing.may_take_over else "decisions.fences")
        return say("decisions.keeps" if self.rights_while_lost.may_keep_services else "decisions.stops")


def arbiter_status(arbiters: Sequence[Arbiter], verdicts: Sequence[str], in_grace: bool) -> ArbiterAnswers:
    """Return the combined status that follows from one verdict per voting or vetoing arbiter, in their order."""
    granted_votes = awaited_votes = 0
    objections: list[str] = []
    unanswered_arbiters: list[str] = []
    for arbiter, verdict in zip(answering_arbiters(arbiters), verdicts, strict=True):
        if arbiter.nature is Nature.VOTE:
            granted_votes += arbiter.quorum_votes if verdict == "granted" else 0
            awaited_votes += arbiter.quorum_votes if verdict == "silent" else 0
        elif verdict == "silent" and in_grace:
            unanswered_arbiters.append(arbiter.name)
        elif verdict != "clear":
            objections.append(f"{arbiter.name}:{verdict}")
    return ArbiterAnswers(
        granted_votes=granted_votes,
        awaited_votes=awaited_votes,
        objections=tuple(objections),
        unanswered_vetoers=tuple(unanswered_arbiters),
        is_in_grace_period=in_grace,
    )


def answering_arbiters(arbiters: Sequence[Arbiter]) -> tuple[Arbiter, ...]:
    """Return the arbiters that vote or may veto, leaving out those that only delay a failover."""
    return tuple(arbiter for arbiter in arbiters if arbiter.nature is not Nature.POSTPONE)


def decide_for_partition(
    electorate: Electorate,
    arbiters: Sequence[Arbiter],
    members: Sequence[str],
    verdicts: Sequence[str],
    *,
    policy: str = "stop",
    in_grace: bool = False,
) -> PartitionDecision:
    """Compute one row. The configuration counts as writable once the absent nodes are fenced, even in a partition
    without a majority of the nodes.
    """
    status = arbiter_status(arbiters, verdicts, in_grace)

    def permissions_with(absent_presence: Presence) -> PartitionRights:
        presences = {name: Presence.ONLINE if name in members else absent_presence for name in electorate.votes}
        facts = QuorumFacts(
            presences=presences,
            has_seen_all_nodes=True,
            synced=True,
            writable=absent_presence is Presence.DOWN or electorate.count_votes(tuple(members)) >= electorate.majority,
            policy=policy,
            arbiter_answers=status,
        )
        return compute_rights(electorate, facts)

    named_verdicts = tuple(
        (arbiter.name, verdict) for arbiter, verdict in zip(answering_arbiters(arbiters), verdicts, strict=True)
    )
    return PartitionDecision(
        members=tuple(members),
        verdicts=named_verdicts,
        in_grace=in_grace,
        rights_while_lost=permissions_with(Presence.LOST),
        rights_after_fencing=permissions_with(Presence.DOWN),
    )


def decision_table(
    electorate: Electorate, arbiters: Sequence[Arbiter], policy: str = "stop"
) -> Iterator[PartitionDecision]:
    """Yield a row for every incomplete partition and every combination of verdicts.

    Partitions with the same number of votes behave alike, so only the first of them gets rows. Whether a partition
    contains the tie-breaker node does matter, so both cases get rows.
    """
    names = list(electorate.votes)
    choices = [VERDICTS[arbiter.nature] for arbiter in answering_arbiters(arbiters)]
    seen_kinds: set[tuple[int, bool]] = set()
    for size in range(1, len(names)):
        for members in itertools.combinations(names, size):
            kind = (electorate.count_votes(members), electorate.tie_breaker in members)
            if kind in seen_kinds:
                continue
            seen_kinds.add(kind)
            for verdicts in itertools.product(*choices):
                for in_grace in (True, False) if "silent" in verdicts else (False,):
                    yield decide_for_partition(
                        electorate, arbiters, members, verdicts, policy=policy, in_grace=in_grace
                    )
