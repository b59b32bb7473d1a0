"""Decides which request an arbiter gets next, and when.

The partition that runs the services asks first. An unplugged node (`own_carrier`) may still reach an arbiter, so it
asks after all others. If it holds the permanent grant of a quorum disk, it releases that first.

An unanswered request may still be executed later, so a late release could cancel a grant that was acquired after it.
After an unanswered release, nothing is therefore acquired under the same epoch. Under a newer epoch that is safe,
because the arbiter then rejects the late release.
"""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core.lost_nodes.outlook import NEVER
from quorate.model import entries
from quorate.model.arbiters import RENEWAL_INTERVAL_MS_MIN, Arbiter, Operation, Question, Verdict
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.self_fencing.promises import UNPLUGGED_MS
from quorate.model.settings.token_beyond_pace import token_beyond_pace_ms

from .arbiter_set import ArbiterSet
from .arbiter_state import ArbiterState, PendingArbiterRequest
from .continuity import QuorumContinuity
from .lineages import RequestLineages
from .partition import Partition

IDLE_POLL_INTERVALS = 5  # An arbiter whose verdict is not needed now is polled once in this many intervals.
# A partition that does not run most of the services waits this long before it asks for a grant, so that the other
# partition wins. The delay covers how far apart two healthy nodes notice a split.
PASSIVE_DELAY_NS = 500 * MILLISECOND
RETRY_NS = 200 * MILLISECOND  # The delay before a retry, for example of an entry that the log lost.
ANSWER_MARGIN_NS = SECOND  # An arbiter counts as silent when its answer is this much later than its timeout.


class RequestSender:
    """Acquires, renews and releases this node's grants, and polls the arbiters."""

    def __init__(
        self,
        cluster: str,
        arbiter_set: ArbiterSet,
        partition: Partition,
        lineages: RequestLineages,
        continuity: QuorumContinuity,
        outputs: fx.Effects,
    ) -> None:
        self.cluster = cluster
        self._arbiter_set = arbiter_set
        self._partition = partition
        self._lineages = lineages
        self._continuity = continuity
        self._outputs = outputs
        # A node may be set up to self-fence unless its grant is renewed. This is then the longest allowed interval
        # between renewals; otherwise it is 0.
        self.renewal_interval_ns = 0
        self._request_key = 0  # The number of the latest request.

    def schedule_first_request(self, state: ArbiterState, now: int) -> None:
        """Give this partition its place in the order in which the partitions ask an arbiter."""
        facts, is_disk = self._partition.facts, state.arbiter.kind == "disk"
        # The lost member may still count a released grant. Only in a pair is there no third node to acquire it then.
        can_hand_over = is_disk and state.arbiter.always_holds_grant and len(self._arbiter_set.electorate.names) == 2
        if state.arbiter.always_holds_grant:
            is_passive = can_hand_over and bool(facts.lost_nodes) and not state.is_holder
        else:
            is_passive = state.is_voter and not facts.has_most_services
        state.next_request_at = now + (PASSIVE_DELAY_NS if is_passive else 0)
        if state.is_voter and facts.is_unplugged and (can_hand_over or not state.is_holder):
            # A node that is really alone must get its answer within the grace period, or it would stop its services.
            spare_ns = self._arbiter_set.grace_ms * MILLISECOND - 2 * PASSIVE_DELAY_NS
            state.yields_until = state.next_request_at + min(UNPLUGGED_MS * MILLISECOND, spare_ns)

    def send_next_request(self, state: ArbiterState, now: int) -> None:
        """Send the next request to this arbiter, if one is needed. `state.next_request_at` is due."""
        interval = state.arbiter.interval_ms * MILLISECOND
        if not state.is_voter:
            self.send_request(state, Operation.LOOK, now)  # Only queries the arbiter.
            state.next_request_at = now + interval * (
                1 if self._partition.facts.needs_arbiters else IDLE_POLL_INTERVALS
            )
            return
        if now < state.yields_until:
            if state.is_holder:
                self.send_request(state, Operation.RELEASE, now)
            state.next_request_at = state.yields_until
            return
        epoch, _ = self._lineages.epoch_and_lineage()
        is_counted = (
            state.effective_verdict is not None
            and state.effective_verdict.is_in_force(now)
            and not self._partition.is_held_by_peer(state, now)
        )
        if self._partition.should_hold(state, now) and self._partition.wants_grant(state, now):
            if state.unreleased_epoch >= max(epoch, state.min_epoch):
                self.send_request(state, Operation.RELEASE, now)
            elif is_counted:
                self.send_request(state, Operation.RENEW, now)
            elif self._awaits_old_arbiters(state, now):
                state.next_request_at = now + RETRY_NS
                return
            else:
                self.send_request(state, Operation.ACQUIRE, now)
            is_needed = self._partition.facts.votes < self._arbiter_set.electorate.needed_votes
            state.next_request_at = now + (self._needed_grant_interval_ns(state.arbiter) if is_needed else interval)
        elif state.is_holder and is_counted:
            # A grant with an alias is left to expire: one of its two withdrawal entries might be lost.
            if state.arbiter.name not in self._arbiter_set.aliases:
                self._withdraw(state)  # The members must stop counting it before it is released.
            state.next_request_at = now + RETRY_NS
        elif state.is_holder and not self._partition.is_counted_elsewhere(state, now):
            self.send_request(state, Operation.RELEASE, now)
            state.next_request_at = now + interval
        elif state.is_holder:
            state.next_request_at = now + RETRY_NS
        else:
            idle_interval = interval * IDLE_POLL_INTERVALS
            # A former DC polls until the arbiter is well again, or its status would show the old failure for ever.
            has_failed = state.last_answer is not None and state.last_answer.verdict in (Verdict.SILENT, Verdict.STALE)
            if (self._partition.facts.is_dc or has_failed) and (
                not state.arbiter.always_holds_grant
                or state.last_answer is None
                or now >= state.last_answer_at + idle_interval
            ):
                self.send_request(state, Operation.LOOK, now)  # Only queries the arbiter.
            # With a permanent grant, check again soon: if the services move here, this node must take the grant.
            state.next_request_at = now + (interval if state.arbiter.always_holds_grant else idle_interval)

    def _needed_grant_interval_ns(self, arbiter: Arbiter) -> int:
        """Return how often to ask for a grant without which this partition has no quorum.

        What is left of the lease should always outlast a token timeout of silence and the request that it has
        swallowed. A longer lease would do that too, but would delay a failover.
        """
        interval_ns = min(arbiter.interval_ms * MILLISECOND, self.renewal_interval_ns or NEVER)
        if not token_beyond_pace_ms(self._arbiter_set.token_ns // MILLISECOND):
            return interval_ns
        counted_ns = self._arbiter_set.grant_validity_ns(arbiter) - (
            self._arbiter_set.token_ns if self._partition.peers else 0
        )
        spare_ns = counted_ns - self._arbiter_set.token_ns - arbiter.timeout_ms * MILLISECOND
        return min(interval_ns, max(RENEWAL_INTERVAL_MS_MIN * MILLISECOND, spare_ns))

    def _awaits_old_arbiters(self, state: ArbiterState, now: int) -> bool:
        """Return whether the request to a newly added arbiter must wait.

        If the partition needs the old arbiters for quorum, they must record the current lineage first.
        """
        former = self._arbiter_set.electorate.former
        if (
            former is None
            or self._arbiter_set.votes_under_old_settings(state)
            or self._partition.facts.votes >= former.needed_votes
        ):
            return False
        old_states = [
            other_state
            for other_state in self._arbiter_set.states.values()
            if self._arbiter_set.votes_under_old_settings(other_state)
        ]
        lineage = self._lineages.lineage_for(state, Operation.ACQUIRE, now)
        accepting_states = (
            other_state
            for other_state in old_states
            if other_state.effective_verdict is not None
            and other_state.effective_verdict.is_in_force(now)
            and other_state.effective_verdict.lineage >= lineage
        )
        return (
            self._partition.facts.votes + sum(map(self._arbiter_set.votes_under_old_settings, accepting_states))
            < former.needed_votes
        )

    def send_request(self, state: ArbiterState, operation: Operation, now: int) -> None:
        self._request_key += 1
        epoch, lineage = self._lineages.epoch_and_lineage()[0], self._lineages.lineage_for(state, operation, now)
        arbiter = state.arbiter
        has_lease = state.is_holder and now < state.counted_until
        request = Question(
            arbiter=arbiter.name,
            key=self._request_key,
            operation=operation,
            cluster=self.cluster,
            holder=self._partition.node,
            epoch=max(epoch, state.min_epoch),
            lineage=lineage,
            lease_ms=self._arbiter_set.lease_ms(arbiter),
            token=state.token if has_lease or operation is not Operation.ACQUIRE else 0,
            members=self._partition.facts.members,
            party=arbiter if arbiter.name in self._arbiter_set.reassigned_names else None,
        )
        if operation is Operation.ACQUIRE:
            state.is_holder = True  # Assume so from now on, because the answer may be lost.
        elif operation is Operation.RELEASE:
            state.unreleased_epoch = request.epoch
            self._continuity.on_release(now)
        state.pending_request = PendingArbiterRequest(
            request, now, now + arbiter.timeout_ms * MILLISECOND + ANSWER_MARGIN_NS
        )
        self._outputs.append(fx.AskArbiter(question=request))

    def _withdraw(self, state: ArbiterState) -> None:
        """Log that the members must no longer count this node's grant."""
        entry = entries.ArbiterGrant(arbiter=state.arbiter.name, key=0, verdict=Verdict.FREE.value, detail="not needed")
        self._outputs.append(fx.SubmitEntry(entry=entry))
