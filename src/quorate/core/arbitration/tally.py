"""Adds up the arbiters' verdicts and votes. These functions change nothing."""

from __future__ import annotations

from quorate.core.quorum.rights import ArbiterAnswers
from quorate.model.arbiters import Verdict

from .arbiter_set import ArbiterSet


def combine_verdicts(
    arbiter_set: ArbiterSet,
    now: int,
    *,
    member_count: int,
    in_grace: bool,
    leaving_arbiters: frozenset[str] | None,
    lineage: int | None,
) -> ArbiterAnswers:
    """Return the arbiters' combined verdicts, from which the partition's permissions follow.

    If `leaving_arbiters` is given, compute the result as if these arbiters were about to be removed. If `lineage`
    is given, count a grant only if the arbiter recorded that lineage with it.
    """
    leaving_arbiters = arbiter_set.leaving_arbiters if leaving_arbiters is None else leaving_arbiters
    awaits_handover = False
    granted_votes = awaited_votes = leaving_votes = incoming_votes = silent_votes = 0
    objections: list[str] = []
    unanswered_arbiters: list[str] = []
    for name, state in arbiter_set.states.items():
        effective_verdict = state.effective_verdict
        if state.is_voter:
            old_votes = state.arbiter.quorum_votes if name in leaving_arbiters else 0
            new_votes = arbiter_set.incoming_votes.get(name, 0)
            votes = (
                old_votes + new_votes
                if name in leaving_arbiters or name in arbiter_set.incoming_votes
                else state.arbiter.quorum_votes
            )
            if (
                effective_verdict is not None
                and effective_verdict.is_in_force(now)
                and lineage in (None, effective_verdict.lineage)
            ):
                granted_votes, leaving_votes, incoming_votes = (
                    granted_votes + votes,
                    leaving_votes + old_votes,
                    incoming_votes + new_votes,
                )
            elif effective_verdict is None:
                awaited_votes += votes
                if state.last_answer is not None and state.last_answer.verdict is Verdict.SILENT:
                    silent_votes += votes
            elif effective_verdict.verdict is Verdict.HELD and now < state.handover_until:
                awaited_votes, awaits_handover = awaited_votes + votes, True
        elif effective_verdict is not None and effective_verdict.is_in_force(now):
            continue
        elif in_grace and len(state.verdicts_by_holder) < member_count:
            unanswered_arbiters.append(name)
        else:
            objections.append(
                f"{name}:{'objects' if effective_verdict is not None and effective_verdict.verdict is Verdict.OBJECTS else 'silent'}"
            )
    return ArbiterAnswers(
        granted_votes=granted_votes,
        leaving_votes=leaving_votes,
        incoming_votes=incoming_votes,
        awaited_votes=awaited_votes,
        are_awaited_voters_silent=in_grace and 0 < silent_votes == awaited_votes,
        objections=tuple(objections),
        unanswered_vetoers=tuple(unanswered_arbiters),
        is_in_grace_period=in_grace or awaits_handover,
    )


def grant_times(arbiter_set: ArbiterSet) -> tuple[list[tuple[int, int, str]], list[tuple[int, int, str]]]:
    """Return (request time, votes, holder) for each grant of this view: one list under the old settings and one
    under the new.
    """
    old_grants, new_grants = [], []
    for state in arbiter_set.states.values():
        if (
            state.is_voter
            and state.effective_verdict is not None
            and state.effective_verdict.verdict is Verdict.GRANTED
        ):
            asked_at = state.effective_verdict.expires_at - arbiter_set.grant_validity_ns(state.arbiter)
            old_grants.append((asked_at, arbiter_set.votes_under_old_settings(state), state.effective_verdict.holder))
            new_grants.append((asked_at, arbiter_set.votes_under_new_settings(state), state.effective_verdict.holder))
    return old_grants, new_grants


def answering_votes(arbiter_set: ArbiterSet, since: int) -> tuple[int, bool]:
    """Return the votes of the arbiters that have answered since that time, and whether all others were silent."""
    voters = [state for state in arbiter_set.states.values() if state.is_voter]
    answers = [(state, state.last_answer) for state in voters if state.last_answer and state.last_answer_at >= since]
    votes = sum(state.arbiter.quorum_votes for state, answer in answers if answer.verdict is not Verdict.SILENT)
    return votes, len(answers) == len(voters)
