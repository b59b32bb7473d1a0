"""Mutants (deliberate bugs) of arbitration. Each breaks one rule about arbiters, and the simulation must catch it.

An arbiter is a third party that decides a split: it either grants its vote to one partition for the time of a lease, or
vetoes a failover. A view is an agreed membership, and the electorate is the set of voters.

Each function returns the patches of one mutant. Its decorator describes the bug, and names the faults (`kinds`) and the
split-brain defences (`recipes`, see `plan`) that expose it. See `mutants`.
"""

from __future__ import annotations

from typing import Any
from unittest import mock

import msgspec
from msgspec.structs import replace

from quorate.core.arbitration.answers import AnswerHandler
from quorate.core.arbitration.machine import Arbitration
from quorate.core.lost_nodes.failover_delays import FailoverDelays
from quorate.core.manager import situation
from quorate.core.quorum import rights as quorum
from quorate.core.quorum.conditions import Presence
from quorate.model.arbiters import Arbiter, ArbiterAnswer, Verdict

from .mutants import mutant

_VOTING_RECIPES = "lock lock-held disk"  # defences in which an arbiter votes
_VETOING_RECIPES = "reference lock-reference"  # defences in which an arbiter may veto


@mutant(
    "a lease is counted from the reply instead of the request",
    kinds="parted-with-arbiter arbiter-slow",
    recipes="lock-eager",
)
def lease_from_answer() -> list[Any]:
    original = AnswerHandler._log_answer

    def patched_log_answer(self: Any, arbiter_state: Any, question: Any, answer: ArbiterAnswer, now: int) -> None:
        question.asked_at = now
        original(self, arbiter_state, question, answer, now)

    return [mock.patch.object(AnswerHandler, "_log_answer", patched_log_answer)]


@mutant("clock drift is not subtracted from a lease", kinds="parted-with-arbiter", recipes="lock-eager")
def drift_ignored() -> list[Any]:
    return [mock.patch.object(Arbiter, "grant_validity_ms", property(lambda self: self.lease_ms))]


@mutant("a grant is kept over a change of the view", kinds="partition", recipes="lock-held")
def grant_kept_over_view() -> list[Any]:
    original = Arbitration.on_view_changed

    def view_changed(self: Any, now: int) -> Any:
        grants = {name: arbiter_state.effective_verdict for name, arbiter_state in self._arbiter_set.states.items()}
        effects = original(self, now)
        for name, arbiter_state in self._arbiter_set.states.items():
            arbiter_state.effective_verdict = grants[name]
        self._recount(now)
        return effects

    return [mock.patch.object(Arbitration, "on_view_changed", view_changed)]


@mutant("a grant counts for ever", kinds="parted-with-arbiter", recipes=_VOTING_RECIPES)
def lease_never_ends() -> list[Any]:
    original = Arbitration.on_entry_applied

    def patched_apply(self: Any, entry: Any, now: int, *, is_from_this_node: bool, index: int) -> Any:
        effects = original(self, entry, now, is_from_this_node=is_from_this_node, index=index)
        arbiter_state = self._arbiter_set.states[entry.arbiter]
        arbiter_state.effective_verdict = msgspec.structs.replace(arbiter_state.effective_verdict, expires_at=1 << 61)
        return effects

    return [mock.patch.object(Arbitration, "on_entry_applied", patched_apply)]


@mutant("a refusal counts as a grant", kinds="partition", recipes=_VOTING_RECIPES)
def refusal_is_grant() -> list[Any]:
    original = AnswerHandler._process_vote_answer

    def patched_process_vote_answer(
        self: Any, arbiter_state: Any, question: Any, answer: ArbiterAnswer, operation: Any, now: int
    ) -> None:
        if answer.verdict is Verdict.HELD:
            answer = replace(answer, verdict=Verdict.GRANTED)
        original(self, arbiter_state, question, answer, operation, now)

    return [mock.patch.object(AnswerHandler, "_process_vote_answer", patched_process_vote_answer)]


@mutant("an objection changes nothing", kinds="partition arbiter-lies", recipes=_VETOING_RECIPES)
def objection_ignored() -> list[Any]:
    original = Arbitration.status

    def patched_status(self: Any, *args: Any, **kwargs: Any) -> Any:
        return msgspec.structs.replace(original(self, *args, **kwargs), objections=(), unanswered_vetoers=())

    return [mock.patch.object(Arbitration, "status", patched_status)]


@mutant(
    "the silence of a vetoing arbiter counts as consent",
    kinds="partition arbiter-down arbiter-cut",
    recipes=_VETOING_RECIPES,
)
def silence_is_consent() -> list[Any]:
    original = Arbitration.status

    def patched_status(self: Any, *args: Any, **kwargs: Any) -> Any:
        status = original(self, *args, **kwargs)
        explicit_objections = tuple(objection for objection in status.objections if not objection.endswith(":silent"))
        return msgspec.structs.replace(status, objections=explicit_objections, unanswered_vetoers=())

    return [mock.patch.object(Arbitration, "status", patched_status)]


@mutant(
    "the grace period for an arbiter's decision never ends",
    kinds="parted-with-arbiter partition arbiter-down",
    recipes=_VOTING_RECIPES,
)
def thinks_for_ever() -> list[Any]:
    """Never end the grace period in which a node waits for an arbiter's decision."""
    original = Arbitration.status

    def patched_status(self: Any, *args: Any, **kwargs: Any) -> Any:
        status = original(self, *args, **kwargs)
        return msgspec.structs.replace(status, is_in_grace_period=self._grace_until > 0)

    return [mock.patch.object(Arbitration, "status", patched_status)]


@mutant("a postponed failover is not waited for", kinds="partition power-cut", recipes="delay manual lock-delay")
def postponement_ignored() -> list[Any]:
    return [mock.patch.object(FailoverDelays, "holds", lambda self, lost_nodes, now: [])]


@mutant("half of the votes is enough for both partitions", kinds="partition", recipes="tie-breaker")
def tie_to_both() -> list[Any]:
    def breaks_tie(electorate: Any, presences: Any) -> bool:
        return bool(2 * quorum.present_votes(electorate, presences) == electorate.expected_votes)

    return [mock.patch.object(quorum, "breaks_tie", breaks_tie)]


@mutant("arbiters have no votes, and one of two nodes is enough", kinds="partition", recipes=_VOTING_RECIPES)
def arbiters_without_votes() -> list[Any]:
    original = quorum.compute_rights

    def rights(electorate: Any, facts: Any) -> Any:
        return original(
            msgspec.structs.replace(electorate, arbiter_votes=0, two_node=len(electorate.votes) == 2), facts
        )

    return [mock.patch.object(situation, "compute_rights", rights)]


@mutant(
    "a minority changes the electorate and so becomes its majority", kinds="partition", recipes="last-man", sizes=(5,)
)
def minority_shrinks() -> list[Any]:
    original = quorum.check_quorum

    def is_quorate(electorate: Any, facts: Any) -> Any:
        present_nodes = tuple(
            n for n in electorate.votes if facts.presences.get(n) in (Presence.ONLINE, Presence.IN_GRACE_PERIOD)
        )
        return original(msgspec.structs.replace(electorate, voters=present_nodes, former=None), facts)

    return [mock.patch.object(quorum, "check_quorum", is_quorate)]
