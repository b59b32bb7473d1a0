"""Decides what an arbiter's answer means for this node's grant, and whether it goes into the replicated log.

An answer counts for the partition only when the log has delivered it (`machine`).
"""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.model import entries
from quorate.model.arbiters import ArbiterAnswer, Operation, Question, Verdict
from quorate.model.ids import MILLISECOND

from .arbiter_set import ArbiterSet
from .arbiter_state import POSITIVE_VERDICTS, ArbiterState, PendingArbiterRequest
from .continuity import QuorumContinuity
from .lineages import RequestLineages
from .partition import Partition


class AnswerHandler:
    """Handles the answers to this node's own requests."""

    def __init__(
        self,
        arbiter_set: ArbiterSet,
        partition: Partition,
        lineages: RequestLineages,
        continuity: QuorumContinuity,
        outputs: fx.Effects,
    ) -> None:
        self._arbiter_set = arbiter_set
        self._partition = partition
        self._lineages = lineages
        self._continuity = continuity
        self._outputs = outputs

    def process_answer(
        self, state: ArbiterState, pending: PendingArbiterRequest, answer: ArbiterAnswer, now: int
    ) -> None:
        """Update the arbiter's state from an answer, and log what the other members need to know."""
        is_silent = answer.verdict is Verdict.SILENT
        if state.last_answer is None or (state.last_answer.verdict is Verdict.SILENT) != is_silent:
            code = "arbiter-silent" if is_silent else "arbiter-answers"
            severity = "warning" if is_silent else "info"
            if is_silent or state.last_answer is not None:
                self._outputs.report(severity, code, arbiter=state.arbiter.name, detail=answer.detail)
        if state.is_voter and (state.last_answer is None or state.last_answer.verdict is not answer.verdict):
            for other_state in self._arbiter_set.states.values():
                other_state.next_request_at = (
                    min(other_state.next_request_at, now)
                    if other_state.is_voter and other_state is not state
                    else other_state.next_request_at
                )
        state.last_answer, state.last_answer_at = answer, now
        operation = pending.request.operation
        if state.is_voter:
            self._process_vote_answer(state, pending, answer, operation, now)
        elif self._partition.facts.synced and not is_silent:
            self._log_answer(state, pending, answer, now)
        if is_silent and self._partition.facts.needs_arbiters:
            state.next_request_at = min(state.next_request_at, now + state.arbiter.interval_ms * MILLISECOND // 2)

    def _process_vote_answer(
        self, state: ArbiterState, pending: PendingArbiterRequest, answer: ArbiterAnswer, operation: Operation, now: int
    ) -> None:
        """Update this node's record of the grant from a voting arbiter's answer, and log the answer if it is a verdict
        on the partition.
        """
        if answer.verdict is Verdict.SILENT:
            return
        may_log = self._may_log(state, answer, now)
        if operation is Operation.RELEASE:
            state.unreleased_epoch = -1
            state.is_holder = False
            state.next_request_at = (
                now
                if self._partition.should_hold(state, now) and self._partition.wants_grant(state, now)
                else state.next_request_at
            )
            return
        if operation is Operation.LOOK:
            return
        if answer.verdict is Verdict.STALE and self._is_own_lineage(pending.request, answer):
            state.accepted_lineage, state.next_request_at = answer.lineage, now
            return
        if answer.verdict is Verdict.STALE:
            self._on_stale_answer(state, pending.request, answer, now)
            if may_log:
                self._log_answer(state, pending, answer, now)
            return
        is_own = answer.verdict is Verdict.HELD and answer.holder == self._partition.node
        if operation is Operation.RENEW and is_own and answer.token != pending.request.token:
            # An acquire request was executed late: continue with its token.
            state.token, state.next_request_at = (
                answer.token,
                now,
            )
            return
        if answer.verdict is Verdict.GRANTED:
            state.token, state.accepted_lineage = answer.token, max(state.accepted_lineage, pending.request.lineage)
        elif operation is Operation.RENEW and answer.verdict is Verdict.FREE:
            state.next_request_at = now  # The arbiter has forgotten the grant: acquire it again.
        if answer.verdict is Verdict.HELD:
            state.is_holder = False
            if operation is Operation.ACQUIRE and answer.holder in self._partition.peers:
                # This is no verdict against the partition: the member that holds the grant will log it or release it.
                state.next_request_at = min(state.next_request_at, now + state.arbiter.interval_ms * MILLISECOND // 2)
                return
        if may_log:
            self._log_answer(state, pending, answer, now)

    def _is_own_lineage(self, request: Question, answer: ArbiterAnswer) -> bool:
        """Return whether the newer lineage in a `STALE` answer came from this partition itself.

        That happens if a member sent the lineage in a renewal, and the arbiter's answer was lost.
        """
        return (
            request.lineage < answer.lineage <= self._lineages.epoch_and_lineage()[1]
            and answer.holder in self._partition.facts.members
        )

    def _on_stale_answer(self, state: ArbiterState, request: Question, answer: ArbiterAnswer, now: int) -> None:
        """Handle a request that the arbiter rejected as stale.

        Within the same lineage, an epoch that is too low is raised to the recorded one, which proves that the retry is
        not a delayed request. A newer lineage means that another partition has changed the configuration since, and
        only a node with that configuration may proceed.
        """
        if answer.lineage == request.lineage and answer.epoch > request.epoch:
            state.min_epoch = answer.epoch
            state.next_request_at = now
        state.is_holder = False

    def _may_log(self, state: ArbiterState, answer: ArbiterAnswer, now: int) -> bool:
        """Return whether this node may put the answer into the log.

        Only the node that should hold the grant logs it. That node also logs a refusal, and so does a holder whose
        grant is still being counted. While another member holds a valid grant, no refusal is logged.
        """
        if not self._partition.facts.synced:
            return False
        if answer.verdict is Verdict.GRANTED:
            return self._partition.should_hold(state, now)
        if self._partition.is_held_by_peer(state, now):
            return False
        is_counted = state.effective_verdict is not None and state.effective_verdict.is_in_force(now)
        return is_counted or self._partition.should_hold(state, now)

    def _log_answer(self, state: ArbiterState, pending: PendingArbiterRequest, answer: ArbiterAnswer, now: int) -> None:
        """Put an answer into the log if it is new, or if it renews a verdict that the members rely on."""
        effective_verdict = (
            state.effective_verdict if state.is_voter else state.verdicts_by_holder.get(self._partition.node)
        )
        if effective_verdict is not None and effective_verdict.verdict is answer.verdict:
            if answer.verdict not in POSITIVE_VERDICTS or (
                not state.is_voter and not self._partition.facts.needs_arbiters
            ):
                return
        lease_ms = pending.request.lease_ms
        until = (
            pending.asked_at + msgspec.structs.replace(state.arbiter, lease_ms=lease_ms).grant_validity_ms * MILLISECOND
        )
        if answer.verdict in POSITIVE_VERDICTS:
            if lease_ms < self._arbiter_set.lease_ms(state.arbiter):
                # The token timeout has grown since the request, so this lease is too short. Ask for a longer one.
                state.next_request_at = now
                return
            if until <= now:
                return  # The answer took so long that it has already expired.
            state.grant_expiry_by_request[pending.request.key] = until
            if state.is_voter:
                state.counting_members, state.counted_until = self._partition.peers, until
        may_follow_rival = answer.verdict is Verdict.GRANTED and self._may_follow_rival(state, answer.token, now)
        entry = entries.ArbiterGrant(
            arbiter=state.arbiter.name,
            key=pending.request.key,
            verdict=answer.verdict.value,
            counts_ms=max(0, until - now) // MILLISECOND if answer.verdict in POSITIVE_VERDICTS else 0,
            token=answer.token,
            holder=answer.holder
            or (self._partition.node if answer.verdict is Verdict.GRANTED or not state.is_voter else ""),
            detail=answer.detail[:200],
            lineage=pending.request.lineage if answer.verdict is Verdict.GRANTED else 0,
            no_longer_known_stopped=self._possible_interim_holders(state) if may_follow_rival else (),
            may_follow_rival=may_follow_rival,
        )
        # Older versions of quorate (up to version 7 of the replicated log's rules) treat an arbiter whose votes change
        # as two arbiters. So the entry is logged under both names.
        if alias := self._arbiter_set.aliases.get(entry.arbiter):
            self._outputs.append(fx.SubmitEntry(entry=msgspec.structs.replace(entry, arbiter=alias)))
        self._outputs.append(fx.SubmitEntry(entry=entry))

    def _may_follow_rival(self, state: ArbiterState, token: int, now: int) -> bool:
        """Return whether another partition may have held this grant while this partition did not.

        `token` is the grant's fencing token, which grows with each new holder. If it is at most one higher than this
        node's previous token, no other node has held the grant.
        """
        is_only_voter = sum(other_state.is_voter for other_state in self._arbiter_set.states.values()) == 1
        return self._continuity.may_have_had_rival_quorum(self._arbiter_set.shortest_lease_ns, now) and not (
            is_only_voter and state.counted_token and 0 <= token - state.counted_token <= 1
        )

    def _possible_interim_holders(self, state: ArbiterState) -> tuple[str, ...]:
        """Return the absent nodes that may have come back and formed a rival partition.

        Nodes that left with services running are included only if a previous token is known. After a restart of the
        whole cluster none is known, and such nodes would otherwise be fenced every time.
        """
        return (
            *self._partition.facts.known_stopped,
            *(self._partition.facts.left_with_services if state.counted_token else ()),
        )
