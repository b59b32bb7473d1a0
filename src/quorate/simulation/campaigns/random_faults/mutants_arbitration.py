"""Mutants (deliberate bugs) of arbitration. Each breaks one rule about arbiters, leases, postponed failover or lease
expiry.

An arbiter is a third party that decides a split: it either grants its vote to one partition for the time of a lease, or
vetoes a failover. A view is an agreed membership, and the electorate is the set of voters.

Each function returns the patches of one mutant. Its decorator describes the bug, and names the faults (`kinds`) and the
split-brain defences (`recipes`, see `plan`) that expose it. See `mutants`.
"""

from __future__ import annotations

from typing import Any
from unittest import mock

import msgspec

from quorate.core.arbitration.machine import Arbitration
from quorate.core.manager import situation
from quorate.core.quorum import rights as quorum
from quorate.core.quorum.conditions import Presence
from quorate.model.arbiters import Arbiter, ArbiterAnswer, Verdict

from .mutants import mutant

_VOTING = "lock lock-held disk"  # defences in which an arbiter votes
_VETOING = "reference lock-reference"  # defences in which an arbiter may veto


@mutant(
    "a lease is counted from the reply instead of the request",
    kinds="parted-with-arbiter arbiter-slow",
    recipes="lock-eager",
)
def lease_from_answer() -> list[Any]:
    original = Arbitration._log_answer

    def patched_report(self: Any, arbiter_state: Any, question: Any, answer: ArbiterAnswer, now: int) -> None:
        question.asked_at = now
        original(self, arbiter_state, question, answer, now)

    return [mock.patch.object(Arbitration, "_log_answer", patched_report)]


@mutant("clock drift is not subtracted from a lease", kinds="parted-with-arbiter", recipes="lock-eager")
def drift_ignored() -> list[Any]:
    return [mock.patch.object(Arbiter, "valid_ms", property(lambda self: self.lease_ms))]


@mutant("a grant is kept over a change of the view", kinds="partition", recipes="lock-held")
def grant_kept_over_view() -> list[Any]:
    original = Arbitration.on_view_changed

    def view_changed(self: Any, now: int) -> Any:
        grants = {name: arbiter_state.effective_verdict for name, arbiter_state in self._states.items()}
        effects = original(self, now)
        for name, arbiter_state in self._states.items():
            arbiter_state.effective_verdict = grants[name]
        self._recount(now)
        return effects

    return [mock.patch.object(Arbitration, "on_view_changed", view_changed)]


@mutant("a grant counts for ever", kinds="parted-with-arbiter", recipes=_VOTING)
def lease_never_ends() -> list[Any]:
    original = Arbitration.on_entry_applied

    def patched_apply(self: Any, entry: Any, now: int, *, mine: bool, index: int) -> Any:
        effects = original(self, entry, now, mine=mine, index=index)
        arbiter_state = self._states[entry.arbiter]
        arbiter_state.effective_verdict = msgspec.structs.replace(arbiter_state.effective_verdict, until=1 << 61)
        return effects

    return [mock.patch.object(Arbitration, "on_entry_applied", patched_apply)]


@mutant("a refusal counts as a grant", kinds="partition", recipes=_VOTING)
def refusal_is_grant() -> list[Any]:
    original = Arbitration._process_vote_answer

    def patched_take_vote(
        self: Any, arbiter_state: Any, question: Any, answer: ArbiterAnswer, operation: Any, now: int
    ) -> None:
        if answer.verdict is Verdict.HELD:
            changes = {name: getattr(answer, name) for name in answer.__struct_fields__} | {"verdict": Verdict.GRANTED}
            answer = ArbiterAnswer(**changes)
        original(self, arbiter_state, question, answer, operation, now)

    return [mock.patch.object(Arbitration, "_process_vote_answer", patched_take_vote)]


@mutant("an objection changes nothing", kinds="partition arbiter-lies", recipes=_VETOING)
def objection_ignored() -> list[Any]:
    original = Arbitration.status

    def patched_status(self: Any, now: int, *leaving: Any) -> Any:
        return msgspec.structs.replace(original(self, now, *leaving), objections=(), unheard=())

    return [mock.patch.object(Arbitration, "status", patched_status)]


@mutant(
    "the silence of a vetoing arbiter counts as consent",
    kinds="partition arbiter-down arbiter-cut",
    recipes=_VETOING,
)
def silence_is_consent() -> list[Any]:
    original = Arbitration.status

    def patched_status(self: Any, now: int, *leaving: Any) -> Any:
        status = original(self, now, *leaving)
        explicit = tuple(objection for objection in status.objections if not objection.endswith(":silent"))
        return msgspec.structs.replace(status, objections=explicit, unheard=())

    return [mock.patch.object(Arbitration, "status", patched_status)]


@mutant(
    "the grace period for an arbiter's decision never ends",
    kinds="parted-with-arbiter partition arbiter-down",
    recipes=_VOTING,
)
def thinks_for_ever() -> list[Any]:
    """Never end the grace period in which a node waits for an arbiter's decision."""
    original = Arbitration.status

    def patched_status(self: Any, now: int, *leaving: Any) -> Any:
        status = original(self, now, *leaving)
        return msgspec.structs.replace(status, grace=self._grace_until > 0)

    return [mock.patch.object(Arbitration, "status", patched_status)]


@mutant("a postponed failover is not waited for", kinds="partition power-cut", recipes="delay manual lock-delay")
def postponement_ignored() -> list[Any]:
    return [mock.patch.object(Arbitration, "postponed_nodes", lambda self, now: ())]


@mutant("half of the votes is enough for both partitions", kinds="partition", recipes="tie-breaker")
def tie_to_both() -> list[Any]:
    def breaks_tie(electorate: Any, presences: Any) -> bool:
        return bool(2 * quorum.present_votes(electorate, presences) == electorate.expected)

    return [mock.patch.object(quorum, "breaks_tie", breaks_tie)]


@mutant("arbiters have no votes, and one of two nodes is enough", kinds="partition", recipes=_VOTING)
def arbiters_without_votes() -> list[Any]:
    original = quorum.rights

    def rights(electorate: Any, facts: Any) -> Any:
        return original(
            msgspec.structs.replace(electorate, arbiter_votes=0, two_node=len(electorate.votes) == 2), facts
        )

    return [mock.patch.object(situation, "rights", rights)]


@mutant(
    "a minority changes the electorate and so becomes its majority", kinds="partition", recipes="last-man", sizes=(5,)
)
def minority_shrinks() -> list[Any]:
    original = quorum.is_quorate

    def is_quorate(electorate: Any, facts: Any) -> Any:
        present_nodes = tuple(
            n for n in electorate.votes if facts.presences.get(n) in (Presence.ONLINE, Presence.GRACED)
        )
        return original(msgspec.structs.replace(electorate, voters=present_nodes, former=None), facts)

    return [mock.patch.object(quorum, "is_quorate", is_quorate)]
