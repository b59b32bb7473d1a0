"""The state machine that deals with one node's *arbiters*: the third parties, such as a lock service or a quorum disk,
that help to decide which partition continues after a split.

For example, two nodes that lose contact have one vote each, so neither has quorum. Both ask the arbiter for its vote,
only one gets it, and that one continues. There are three kinds of arbiter:
- A voting arbiter gives its votes to one partition at a time.
- A vetoing arbiter may object to a partition.
- A postponing arbiter delays the failover of a lost node.

This module takes the events, counts the logged verdicts until they expire, and keeps the grace period and the timer.
The other jobs have their own modules:
- `arbiter_set`: the configured arbiters, their votes and their leases.
- `partition`: whether the partition wants a grant, and which member holds it.
- `requests`, `lineages`: what an arbiter is asked, and when.
- `answers`: what an answer means, and whether it is logged.
- `tally`: the sum of the verdicts.
- `lost_nodes/failover_delays`: which failovers are delayed.

`host/arbiters` talks to the arbiters, and `core/quorum` derives the partition's permissions to run resources and to
fence.

An arbiter's answer is a *verdict*. A voting arbiter answers with a *grant*, a lease on its votes, and the node that
gets it is the *holder*. The members of the holder's partition *count* the grant: they add those votes to their own. The
other verdicts are `CLEAR` (no objection), `HELD` (another node has the grant), `FREE` (no node has it), `STALE` (the
request is outdated) and `SILENT` (no answer came).

Who asks: the DC asks a voting arbiter for its partition, and becomes the holder. Every member asks a vetoing arbiter
for itself, every `interval_ms`. A partition counts as cut off or unfit when none of its members has a `CLEAR` verdict.
Answers go into the replicated log (`ArbiterGrant`), so that all members count the same. A new view starts without any
answers.

For how long: the holder counts a grant from the moment of its *request*, for the length of the lease minus the allowed
clock drift. The other members count from the moment they apply the log entry, and subtract one token timeout (as in
Corosync) to allow for the entry's delay. The delay cannot be longer, because a member that receives nothing for a token
timeout has lost the view. To make up for that subtraction, a longer lease is requested if the token timeout is long. A
`CLEAR` verdict is valid for as long as a grant. When a grant expires, its votes stop counting, without any log entry.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from quorate.core import effects as fx
from quorate.core.lost_nodes.failover_delays import FailoverDelays
from quorate.core.lost_nodes.node import LostNode
from quorate.core.lost_nodes.outlook import NEVER, Hold
from quorate.core.quorum.rights import ArbiterAnswers, Electorate
from quorate.model import entries
from quorate.model.arbiters import Arbiter, ArbiterAnswer, Operation, Verdict
from quorate.model.ids import MILLISECOND

from . import tally
from .answers import AnswerHandler
from .arbiter_set import ArbiterSet
from .arbiter_state import ArbiterState, LoggedVerdict
from .continuity import QuorumContinuity
from .facts import NO_FACTS, ArbitrationFacts
from .lineages import RequestLineages
from .partition import Partition
from .requests import RETRY_NS, RequestSender

ARBITRATION_TIMER = "arbitration-next"


class Arbitration:
    """The arbitration state machine.

    It does no I/O. Each input method returns *effects* for the caller to execute in order, such as "ask this arbiter"
    or "submit this log entry". `version` is incremented whenever the partition's permissions may have changed.
    """

    def __init__(
        self,
        *,
        node: str,
        cluster: str,
        arbiters: tuple[Arbiter, ...],
        token_ms: int,
        electorate: Electorate,
        epoch_and_lineage: Callable[[], tuple[int, int]],
        is_active_member: Callable[[], bool],
        all_members_have_entry: Callable[[int], bool],
        wall_clock: Callable[[], int] = lambda: 0,
    ) -> None:
        """Set up arbitration with these callbacks:

        * `epoch_and_lineage` returns the version of this node's configuration.
        * `is_active_member` returns whether this is the member that runs the services. That is exactly one member, if
          all have the same state.
        * `all_members_have_entry` returns whether every member has received the entry at an index of the view's log.
        * `wall_clock` returns the time of day in seconds, for display only.
        """
        self.version = 0
        # Since when this view has had a grant, in BOOTTIME ns. Another partition may have had it before.
        self.granted_at = 0
        self.continuity = QuorumContinuity()
        self._outputs = outputs = fx.Effects()
        self._arbiter_set = arbiter_set = ArbiterSet(arbiters, electorate, token_ms)
        self.partition = partition = Partition(node, arbiter_set, is_active_member, all_members_have_entry)
        self._lineages = lineages = RequestLineages(arbiter_set, epoch_and_lineage)
        self._requests = RequestSender(cluster, arbiter_set, partition, lineages, self.continuity, outputs)
        self._answers = AnswerHandler(arbiter_set, partition, lineages, self.continuity, outputs)
        self.delays = FailoverDelays(arbiters, wall_clock, outputs)
        self._is_quorate = False
        self._has_left = False
        self._is_new_view = False
        # The partition had quorum, so the next loss of a member starts a grace period.
        self._is_grace_available = False
        self._grace_until = 0
        # When the next verdict, grace period or failover delay expires, in BOOTTIME ns.
        self._next_change_at = 0
        self._last_result: tuple[object, ...] = ()
        self._timer_at = 0

    def set_token_timeout(self, token_ms: int) -> None:
        self._arbiter_set.token_ns = token_ms * MILLISECOND

    def set_renewal_interval(self, interval_ns: int) -> None:
        """Renew a needed grant at least this often. 0 removes the limit."""
        self._requests.renewal_interval_ns = interval_ns

    def reconfigure(
        self,
        arbiters: tuple[Arbiter, ...],
        electorate: Electorate,
        now: int,
        leaving_arbiters: frozenset[str] = frozenset(),
        incoming_arbiters: tuple[Arbiter, ...] = (),
    ) -> None:
        """Apply newly agreed settings. `ArbiterSet.reconfigure` explains the arguments."""
        self._arbiter_set.reconfigure(arbiters, electorate, leaving_arbiters, incoming_arbiters)
        self.delays.reconfigure(arbiters)
        self._recount(now)
        self.version += 1

    @property
    def arbiters(self) -> tuple[Arbiter, ...]:
        return self._arbiter_set.arbiters

    @property
    def facts(self) -> ArbitrationFacts:
        return self.partition.facts

    @property
    def lost_at(self) -> Mapping[tuple[str, str], int]:
        return self.delays.lost_at

    @property
    def exclusive_until(self) -> int | None:
        return self.continuity.exclusive_until

    @property
    def states(self) -> tuple[ArbiterState, ...]:
        return tuple(self._arbiter_set.states.values())

    def wanted_arbiters(self, now: int) -> list[str]:
        """Return the names of the arbiters whose grant this partition asks for."""
        return [
            state.arbiter.name for state in self._arbiter_set.states.values() if self.partition.wants_grant(state, now)
        ]

    def lease_ms(self, arbiter: Arbiter) -> int:
        return self._arbiter_set.lease_ms(arbiter)

    def status(
        self, now: int, leaving_arbiters: frozenset[str] | None = None, lineage: int | None = None
    ) -> ArbiterAnswers:
        """Return the arbiters' combined verdicts. `tally.combine_verdicts` explains the arguments."""
        return tally.combine_verdicts(
            self._arbiter_set,
            now,
            member_count=len(self.partition.facts.members),
            in_grace=now < self._grace_until,
            leaving_arbiters=leaving_arbiters,
            lineage=lineage,
        )

    @property
    def needed_fencing_token(self) -> int:
        """The fencing token of the grant that this partition's quorum depends on, or 0 if it needs none.

        A fencing token is the number of a grant. It grows with each new holder.
        """
        tokens = (
            state.effective_verdict.token
            for state in self._arbiter_set.states.values()
            if state.is_voter and state.effective_verdict is not None
        )
        return max(tokens, default=0) if self.partition.facts.votes < self._arbiter_set.electorate.needed_votes else 0

    @property
    def recorded_epoch(self) -> int:
        """The highest epoch that this node has learned from an arbiter's `STALE` answer, or 0."""
        return max((state.min_epoch for state in self._arbiter_set.states.values()), default=0)

    def grant_times(self) -> tuple[list[tuple[int, int, str]], list[tuple[int, int, str]]]:
        return tally.grant_times(self._arbiter_set)

    def may_have_had_rival_quorum(self, now: int) -> bool:
        """Return whether another partition may have had quorum through an arbiter's grant since this partition last had
        quorum.
        """
        return self.continuity.may_have_had_rival_quorum(self._arbiter_set.shortest_lease_ns, now)

    def continuity_ms(self, now: int) -> int:
        """Return the time within which this partition must get a grant again to rule out a rival quorum.

        After that time, another partition may have acquired the grant and let it expire unnoticed (see `continuity`).
        """
        return self.continuity.remaining_ns(self._arbiter_set.shortest_lease_ns, now) // MILLISECOND

    def adopt_continuity(self, continuity_ms: int) -> None:
        """Adopt the `continuity_ms` of the member from which this node has copied the cluster state.

        One token timeout is subtracted, because that member may have seen the view begin that much earlier.
        """
        self.continuity.adopt_remaining_time(
            continuity_ms * MILLISECOND - self._arbiter_set.token_ns, self._arbiter_set.shortest_lease_ns
        )

    def delay_holds(self, now: int) -> list[Hold]:
        """Return the running failover delays, sorted by node."""
        return self.delays.holds(self.partition.facts.lost_nodes, now)

    def delay_ends_at(self, lost_node: LostNode) -> int:
        """Return when a lost node's failover delay ends or has ended."""
        return self.delays.ends_at(lost_node)

    def self_fence_objection(self, status: ArbiterAnswers) -> str:
        """Return the objection that makes this node self-fence at once (arbiter option `reboot`), or "" if there is
        none.
        """
        for objection in status.objections:
            state = self._arbiter_set.states[objection.partition(":")[0]]
            if state.arbiter.bool_option("reboot"):
                return objection
        return ""

    def expire(self, now: int) -> None:
        """Stop counting whatever has expired. Call this first for every event."""
        if now >= self._next_change_at:
            self._recount(now)

    def on_view_changed(self, now: int) -> list[fx.Effect]:
        """Discard all verdicts of the previous view. Start the grace period if `note_quorum` reported that the
        partition had quorum.
        """
        if self._is_grace_available:
            self._await_handovers(now)
            self._is_grace_available = False
            self._grace_until = now + self._arbiter_set.grace_ms * MILLISECOND
        for state in self._arbiter_set.states.values():
            state.verdicts_by_holder.clear()
            state.effective_verdict = None
            state.pending_request = None
            state.next_request_at = now
            state.grant_expiry_by_request.clear()
            state.withdrawal_index = state.yields_until = 0
        self.granted_at, self.continuity.view_began_at = 0, now
        self.partition.facts = NO_FACTS
        self._is_new_view = True
        self._recount(now)
        return self._outputs.take()

    def _await_handovers(self, now: int) -> None:
        """Extend the grace period for each grant that a member of the last view may hold.

        If that member has died, its survivors get the grant when the lease expires, and need not stop anything.
        """
        for state in self._arbiter_set.states.values():
            is_granted = state.effective_verdict is not None and state.effective_verdict.is_in_force(now)
            if state.is_voter and (is_granted or state.arbiter.always_holds_grant):
                state.handover_until = now + self._arbiter_set.handover_ms(state) * MILLISECOND

    @property
    def longest_grace_ms(self) -> int:
        """The grace period if it includes the wait for the lease of a lost holder."""
        return max([self._arbiter_set.grace_ms, *map(self._arbiter_set.handover_ms, self._arbiter_set.states.values())])

    def update_facts(self, facts: ArbitrationFacts, now: int) -> list[fx.Effect]:
        """Take in the current facts, and send the requests that they call for."""
        previous_facts, self.partition.facts = self.partition.facts, facts
        if facts.synced and self._is_new_view:
            self._is_new_view = False
            for state in self._arbiter_set.states.values():
                if set(state.counting_members) - _nodes_without_old_grants(facts):
                    state.lost_member_counts_until = min(state.counted_until, now + 2 * self._arbiter_set.token_ns)
                state.counting_members = ()
        self.delays.record_losses(facts.lost_nodes, now, synced=facts.synced)
        if not previous_facts.needs_arbiters and facts.needs_arbiters:
            for state in self._arbiter_set.states.values():
                self._requests.schedule_first_request(state, now)
        elif facts.has_all_voters and previous_facts.recording_member != facts.recording_member:
            for state in self._arbiter_set.states.values():
                state.next_request_at = now
        self._recount(now)
        self._advance(now)
        return self._outputs.take()

    def note_quorum(self, now: int, *, quorate: bool) -> None:
        """Note whether the partition has quorum. One that had quorum gets a grace period at its next loss of a member."""
        self._is_grace_available, self._is_quorate = self._is_grace_available or quorate, quorate
        self._note_continuity(now)

    def restore(self, *, quorate: bool, exclusive_until: int | None) -> None:
        """Restore what the previous manager process of this boot knew."""
        self._is_grace_available, self.continuity.exclusive_until = quorate, exclusive_until

    def _note_continuity(self, now: int) -> None:
        expiries = [
            state.effective_verdict.expires_at
            for state in self._arbiter_set.states.values()
            if state.is_voter and state.effective_verdict is not None and state.effective_verdict.is_in_force(now)
        ]
        if (
            self._is_quorate
            and self.partition.facts.synced
            and expiries
            and self.partition.facts.votes < self._arbiter_set.electorate.needed_votes
        ):
            self.continuity.note_quorum(now, leases_until=min(expiries))
        else:
            self.continuity.note_quorum(now, has_node_quorum=self._is_quorate and self.partition.facts.synced)

    def set_lineages(self, trusted_lineage: int, durable_lineage: int, now: int) -> list[fx.Effect]:
        """Set the lineages that are sent to arbiters.

        `trusted_lineage` is used to acquire a grant, and `durable_lineage` to renew it (0 leaves it unchanged).

        This node's grant is renewed at once if there is a newer lineage to record.
        """
        if self._lineages.update(trusted_lineage, durable_lineage):
            self._lineages.renew_for_new_lineage(now)
            self._advance(now)
        return self._outputs.take()

    def on_answer(self, answer: ArbiterAnswer, now: int) -> list[fx.Effect]:
        state = self._arbiter_set.states.get(answer.arbiter)
        if state is None or state.pending_request is None or state.pending_request.request.key != answer.key:
            return []
        pending_request, state.pending_request = state.pending_request, None
        self._answers.process_answer(state, pending_request, answer, now)
        if answer.verdict is Verdict.SILENT:
            self._recount(now)
        self._advance(now)
        return self._outputs.take()

    def on_entry_applied(
        self, entry: entries.ArbiterGrant, now: int, *, is_from_this_node: bool, index: int
    ) -> list[fx.Effect]:
        """Handle an arbiter's answer that was delivered through the log.

        `is_from_this_node` is true if this node submitted the entry. `index` is its index in the view's log.
        """
        state = self._arbiter_set.states.get(entry.arbiter)
        if state is None:
            return []
        try:
            verdict = Verdict(entry.verdict)
        except ValueError:  # In the message code, "word" means verdict.
            return [fx.Report(severity="error", code="arbiter-word-unknown", fields={"arbiter": entry.arbiter})]
        own_expiry = state.grant_expiry_by_request.pop(entry.key, None) if is_from_this_node else None
        until = (
            own_expiry if own_expiry is not None else now + entry.counts_ms * MILLISECOND - self._arbiter_set.token_ns
        )
        if is_from_this_node:
            state.withdrawal_index = index if entry.is_withdrawal else 0
        previous_verdict = (
            state.verdicts_by_holder.get(entry.holder) if verdict is Verdict.OBJECTS else state.effective_verdict
        )
        if verdict is Verdict.GRANTED and not (previous_verdict is not None and previous_verdict.is_in_force(now)):
            self.granted_at = now
        if verdict is Verdict.GRANTED and is_from_this_node:
            state.counted_token = entry.token
        if state.is_voter:
            state.verdicts_by_holder.clear()
        state.verdicts_by_holder[entry.holder] = LoggedVerdict(
            verdict=verdict,
            expires_at=until,
            token=entry.token,
            holder=entry.holder,
            detail=entry.detail,
            lineage=entry.lineage,
        )
        state.effective_verdict = max(state.verdicts_by_holder.values(), key=lambda logged: logged.expires_at)
        if verdict is Verdict.GRANTED:
            self._note_continuity(now)
            self._lineages.renew_for_new_lineage(now)
        # These absent nodes may have held the grant in the meantime, so they count as lost again.
        if entry.no_longer_known_stopped:
            self._outputs.report(
                "warning", "settled-no-more", arbiter=entry.arbiter, nodes=" ".join(entry.no_longer_known_stopped)
            )
        if previous_verdict is None or previous_verdict.verdict is not verdict:
            severity = "warning" if verdict in (Verdict.OBJECTS, Verdict.STALE) else "notice"
            code = "arbiter-objects" if verdict is Verdict.OBJECTS else "arbiter-says"
            self._outputs.report(
                severity, code, arbiter=entry.arbiter, verdict=entry.verdict, detail=entry.detail, node=entry.holder
            )
        self._recount(now)
        self._advance(now)
        return self._outputs.take()

    def on_entry_lost(self, entry: entries.ArbiterGrant, now: int) -> list[fx.Effect]:
        """Ask the arbiter again soon, because the log entry that carried its answer was lost."""
        state = self._arbiter_set.states.get(entry.arbiter)
        if state is not None:
            state.grant_expiry_by_request.pop(entry.key, None)
            state.next_request_at = min(state.next_request_at, now + RETRY_NS)
        self._advance(now)
        return self._outputs.take()

    def on_timer(self, now: int) -> list[fx.Effect]:
        self._timer_at = 0
        self._recount(now)
        self._advance(now)
        return self._outputs.take()

    def poll(self, since: int, now: int) -> list[fx.Effect]:
        """Query each voting arbiter that has not been heard from since that time."""
        for state in self._arbiter_set.states.values():
            if state.is_voter and state.pending_request is None and state.last_answer_at < since:
                self._requests.send_request(state, Operation.LOOK, now)
        self._set_timer(now)
        return self._outputs.take()

    def answering_votes(self, since: int) -> tuple[int, bool]:
        return tally.answering_votes(self._arbiter_set, since)

    def leave(self, now: int, *, release_grants: bool = True) -> list[fx.Effect]:
        """Release this node's leases on a clean shutdown, so that other nodes need not wait for them to expire. No
        further requests are sent.
        """
        self._has_left = True
        for state in self._arbiter_set.states.values():
            if state.is_voter and state.is_holder:
                if release_grants and now >= state.lost_member_counts_until:  # Otherwise the lease is left to expire.
                    self._requests.send_request(state, Operation.RELEASE, now)
                state.is_holder = False
        return self._outputs.take()

    def _advance(self, now: int) -> None:
        """Time out overdue requests, send those that are due, and set the timer."""
        facts = self.partition.facts
        for state in self._arbiter_set.states.values():
            if state.pending_request is not None and now >= state.pending_request.deadline:
                pending_request, state.pending_request = state.pending_request, None
                silent_answer = ArbiterAnswer(
                    arbiter=state.arbiter.name,
                    key=pending_request.request.key,
                    verdict=Verdict.SILENT,
                    detail="no answer in time",
                )
                self._answers.process_answer(state, pending_request, silent_answer, now)
                self._recount(now)
            if state.pending_request is None and now >= state.next_request_at and facts.synced and not self._has_left:
                self._requests.send_next_request(state, now)
        self.delays.alert_operators(facts.lost_nodes, now, synced=facts.synced, is_dc=facts.is_dc)
        self._set_timer(now)

    def _upcoming_changes(self, now: int) -> list[int]:
        """Return the future times at which the partition's permissions may change."""
        times = [
            state.effective_verdict.expires_at
            for state in self._arbiter_set.states.values()
            if state.effective_verdict is not None and state.effective_verdict.is_in_force(now)
        ]
        times += [state.handover_until for state in self._arbiter_set.states.values() if state.handover_until > now]
        if self._grace_until > now:
            times.append(self._grace_until)
        times += [hold.ends_at for hold in self.delay_holds(now) if hold.ends_at < NEVER]
        return times

    def _delayed_nodes(self, now: int) -> tuple[str, ...]:
        return tuple(hold.node for hold in self.delay_holds(now))

    def _recount(self, now: int) -> None:
        """Recompute the status and the postponed nodes, and increment `version` if they have changed."""
        status = self.status(now)
        self._note_veto(status, now)
        result = (status, self._delayed_nodes(now))
        if result != self._last_result:
            self._last_result = result
            self.version += 1
        self._next_change_at = min(self._upcoming_changes(now), default=NEVER)

    def _note_veto(self, status: ArbiterAnswers, now: int) -> None:
        """Note whether a veto is in effect, and ask for the votes again when it ends."""
        was_vetoed = self.partition.is_vetoed
        self.partition.is_vetoed = bool(self.partition.facts.lost_nodes and status.objections)
        if was_vetoed and not self.partition.is_vetoed:
            for state in self._arbiter_set.states.values():
                self._requests.schedule_first_request(state, now)

    def _set_timer(self, now: int) -> None:
        self._next_change_at = min(self._upcoming_changes(now), default=NEVER)
        deadlines = [self._next_change_at] if self._next_change_at < NEVER else []
        if self.partition.facts.synced:
            for state in self._arbiter_set.states.values():
                deadlines.append(
                    state.pending_request.deadline
                    if state.pending_request is not None
                    else max(state.next_request_at, now + MILLISECOND)
                )
            if self.partition.facts.is_dc:
                deadlines += self.delays.upcoming_alarms(self.partition.facts.lost_nodes, now)
        earliest = min(deadlines, default=0)
        if earliest and earliest != self._timer_at:
            self._timer_at = earliest
            self._outputs.append(fx.SetTimer(name=ARBITRATION_TIMER, at=earliest))


def _nodes_without_old_grants(facts: ArbitrationFacts) -> set[str]:
    """Return the nodes that count no grant of the previous view, because they are in the new one or have stopped."""
    return {*facts.members, *facts.joining, *facts.known_stopped}
