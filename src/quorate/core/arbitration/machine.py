"""The state machine that deals with one node's *arbiters*: the third parties, such as a lock service or a quorum disk,
that help to decide which partition continues after a split.

For example, two nodes that lose contact have one vote each, so neither has quorum. Both ask the arbiter for its vote,
only one gets it, and that one continues. There are three kinds of arbiter:
- A voting arbiter gives its votes to one partition at a time.
- A vetoing arbiter may object to a partition.
- A postponing arbiter delays the failover of a lost node.

This module decides when arbiters are asked, what their answers count for and how long, and which failovers are delayed.
It runs in the *manager*, the node's main cluster process. `host/arbiters` talks to the arbiters, and `core/quorum`
derives the partition's permissions to run resources and to fence.

An arbiter's answer is a *verdict*. A voting arbiter answers with a *grant*, a lease on its votes, and the node that
gets it is the *holder*. The members of the holder's partition *count* the grant: they add those votes to their own. The
other verdicts are `CLEAR` (no objection), `HELD` (another node has the grant), `FREE` (no node has it), `STALE` (the
request is outdated) and `SILENT` (no answer came).

Each request carries two version numbers, and an arbiter rejects requests with older ones than it has recorded. The
*epoch* is the number of the current *view* (agreed membership). The *lineage* is the epoch of the last view that could
change the configuration.

Who asks: the DC asks a voting arbiter for its partition, and becomes the holder. Every member asks a vetoing arbiter
for itself, every `interval_ms`. A partition counts as cut off or unfit when none of its members has a `CLEAR` verdict.
Answers go into the replicated log (`ArbiterGrant`), so that all members count the same. A new view starts without any
answers.

When: a grant is requested as soon as the members' own votes are not enough, or would not be after the loss of one more
member. With the arbiter option `hold`, it is kept permanently. A partition that could not reach a majority even with
the grant does not request it. A grant is renewed every `interval_ms`, and released when it is no longer needed or its
holder leaves.

In which order: the partition that runs the services asks first. A quorum disk also answers a node whose cables are
pulled, so such a node asks it after all others. If it holds a permanent grant, it releases that first.

For how long: the holder counts a grant from the moment of its *request*, for the length of the lease minus the allowed
clock drift. The other members count from the moment they apply the log entry, and subtract one token timeout (as in
Corosync) to allow for the entry's delay. The delay cannot be longer, because a member that receives nothing for a token
timeout has lost the view. To make up for that subtraction, a longer lease is requested if the token timeout is long. A
`CLEAR` verdict is valid for as long as a grant. When a grant expires, its votes stop counting, without any log entry.

An unanswered request may still be executed later, so a late release could cancel a grant that was acquired after it.
After an unanswered release, nothing is therefore acquired under the same epoch. Under a newer epoch that is safe,
because the arbiter then rejects the late release.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import takewhile

import msgspec

from quorate.core import effects as fx
from quorate.core.quorum.rights import ArbiterAnswers, Electorate
from quorate.model import entries
from quorate.model.arbiters import Arbiter, ArbiterAnswer, Nature, Operation, Question, Verdict
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.self_fencing.promises import UNPLUGGED_MS
from quorate.model.settings.patience import extra_patience_ms

from . import lost_node_waits as waits
from .arbiter_state import POSITIVE_VERDICTS, ArbiterState, LoggedVerdict, PendingArbiterRequest, carry_over_states
from .continuity import QuorumContinuity
from .lost_node_waits import NEVER

ARBITRATION_TIMER = "arbitration-next"
IDLE_POLL_INTERVALS = 5  # An arbiter whose verdict is not needed now is polled once in this many intervals.
# A partition that does not run most of the services waits this long before it asks for a grant, so that the other
# partition wins. The delay covers how far apart two healthy nodes notice a split.
PASSIVE_DELAY_NS = 500 * MILLISECOND
RETRY_NS = 200 * MILLISECOND  # The delay before a retry, for example of an entry that the log lost.
RENEWAL_INTERVAL_NS_MIN = 500 * MILLISECOND  # A long token timeout makes renewals no more frequent than this.
ANSWER_MARGIN_NS = SECOND  # An arbiter counts as silent when its answer is this much later than its timeout.


class LostNode(msgspec.Struct, frozen=True, kw_only=True):
    """A node that is absent and not known to be stopped."""

    name: str
    boot_id: str
    decision: str = msgspec.field(default="", name="word")  # The operator's failover decision: "now", "no" or "".
    loss_number: int = msgspec.field(default=0, name="loss")  # The sequence number of this loss of the node.

    @property
    def node_and_boot_id(self) -> tuple[str, str]:
        return (self.name, self.boot_id)


class ArbitrationFacts(msgspec.Struct, frozen=True, kw_only=True):
    """What the manager currently knows about the members and the absent nodes. This is the input to arbitration."""

    synced: bool  # The members of this view have synchronized their state.
    is_dc: bool
    votes: int  # The members' own votes, without those of arbiters.
    max_member_votes: int = msgspec.field(name="largest")  # The most votes that any one member has.
    # Every voting node is present with its manager. A node whose manager is restarting does not count as present: it
    # may be lost next, with no grace period.
    has_all_voters: bool = msgspec.field(name="complete")
    members: tuple[str, ...]
    lost_nodes: tuple[LostNode, ...] = msgspec.field(name="lost")
    # The services of the members outweigh those that the absent nodes ran.
    has_most_services: bool = msgspec.field(default=True, name="leads")
    # Nodes that have announced themselves in this view but do not have the state yet.
    joining: tuple[str, ...] = ()
    # Absent nodes that are known to run nothing.
    known_stopped: tuple[str, ...] = msgspec.field(default=(), name="settled")
    # Absent nodes that left with services running.
    left_with_services: tuple[str, ...] = msgspec.field(default=(), name="holding")
    is_unplugged: bool = False  # This node has lost all others, and has no carrier (see `own_carrier`).


NO_FACTS = ArbitrationFacts(
    synced=False, is_dc=False, votes=0, max_member_votes=0, has_all_voters=False, members=(), lost_nodes=()
)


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
        self.node = node
        self.cluster = cluster
        self.arbiters = arbiters
        # The voters, and the votes that quorum needs. During a settings change, the old electorate
        # (`electorate.former`) must give quorum too.
        self.electorate = electorate
        # During a settings change: the arbiters that only the old settings count.
        self.leaving_arbiters: frozenset[str] = frozenset()
        self.incoming_votes: dict[str, int] = {}  # During a settings change: name -> votes under the new settings.
        # Arbiter name -> its second name for members that run an older version of quorate (see `_log_answer`).
        self._aliases: dict[str, str] = {}
        self.version = 0
        self.facts = NO_FACTS
        # (node, boot id) -> when its loss was agreed, in BOOTTIME ns.
        self.lost_at: dict[tuple[str, str], int] = {}
        # Since when this view has had a grant, in BOOTTIME ns. Another partition may have had it before.
        self.granted_at = 0
        self.continuity = QuorumContinuity()
        # A node may be set up to self-fence unless its grant is renewed. This is then the longest allowed interval
        # between renewals; otherwise it is 0.
        self.renewal_interval_ns = 0
        self._trusted_lineage: int | None = None  # The newest lineage with which a grant may be acquired.
        self._durable_lineage = 0  # The newest lineage that may be sent with a renewal.
        self._is_quorate = False
        self._token_ns = token_ms * MILLISECOND
        self._epoch_and_lineage = epoch_and_lineage
        self._is_active_member = is_active_member
        self._all_members_have_entry = all_members_have_entry
        self._wall_clock = wall_clock
        self._initial_arbiters = {arbiter.name: arbiter for arbiter in arbiters}
        # The names of arbiters that were added or replaced since this manager started. Requests to them include the
        # arbiter's settings.
        self._reassigned_names: set[str] = set()
        self._states = {a.name: ArbiterState(arbiter=a) for a in arbiters if a.nature is not Nature.POSTPONE}
        self._postponing = tuple(a for a in arbiters if a.nature is Nature.POSTPONE)
        # The (node, boot id) of the delayed failovers to which operators have been alerted.
        self._alerted_boots: set[tuple[str, str]] = set()
        self._request_key = 0  # The number of the latest request.
        self._has_left = False
        self._is_new_view = False
        # The partition had quorum, so the next loss of a member starts a grace period.
        self._is_grace_available = False
        self._grace_until = 0
        # When the next verdict, grace period or failover delay expires, in BOOTTIME ns.
        self._next_change_at = 0
        self._last_result: tuple[object, ...] = ()
        self._timer_at = 0
        self._effects: list[fx.Effect] = []

    def set_token_timeout(self, token_ms: int) -> None:
        self._token_ns = token_ms * MILLISECOND

    def reconfigure(
        self,
        arbiters: tuple[Arbiter, ...],
        electorate: Electorate,
        now: int,
        leaving_arbiters: frozenset[str] = frozenset(),
        incoming_arbiters: tuple[Arbiter, ...] = (),
    ) -> None:
        """Apply newly agreed settings. The verdicts of an arbiter that stays remain valid, even if its timeouts change.

        While the change is in progress, `leaving_arbiters` names those of `arbiters` that count only under the old
        settings. The arbiters in `incoming_arbiters` are asked too, and count only under the new settings. An arbiter
        appears in both if the change only alters its number of votes. It is then asked once, under its current name.
        """
        self.arbiters, self.electorate, self.leaving_arbiters = arbiters, electorate, leaving_arbiters
        current_names = {
            arbiter.name: next(
                (current_arbiter.name for current_arbiter in arbiters if arbiter.is_same_third_party(current_arbiter)),
                arbiter.name,
            )
            for arbiter in incoming_arbiters
        }
        self.incoming_votes = {current_names[arbiter.name]: arbiter.quorum_votes for arbiter in incoming_arbiters}
        self._aliases = {name: alias for alias, name in current_names.items() if name != alias}
        all_arbiters = (
            *arbiters,
            *(arbiter for arbiter in incoming_arbiters if current_names[arbiter.name] == arbiter.name),
        )
        self._reassigned_names |= {
            arbiter.name
            for arbiter in all_arbiters
            if not (
                arbiter.name in self._initial_arbiters
                and self._initial_arbiters[arbiter.name].is_same_third_party(arbiter)
            )
        }
        self._states = carry_over_states(
            [arbiter for arbiter in all_arbiters if arbiter.nature is not Nature.POSTPONE], self._states
        )
        self._postponing = tuple(arbiter for arbiter in arbiters if arbiter.nature is Nature.POSTPONE)
        self._recount(now)
        self.version += 1

    @property
    def grace_ms(self) -> int:
        """The grace period: how long the partition may keep its resources without the votes after it loses a member.

        It is given once for each loss of quorum.
        """
        return 2 * max((state.arbiter.timeout_ms for state in self._states.values()), default=0)

    @property
    def states(self) -> tuple[ArbiterState, ...]:
        return tuple(self._states.values())

    def status(
        self, now: int, leaving_arbiters: frozenset[str] | None = None, lineage: int | None = None
    ) -> ArbiterAnswers:
        """Return the arbiters' combined verdicts, from which the partition's permissions follow.

        If `leaving_arbiters` is given, compute the result as if these arbiters were about to be removed. If `lineage`
        is given, count a grant only if the arbiter recorded that lineage with it.
        """
        leaving_arbiters = self.leaving_arbiters if leaving_arbiters is None else leaving_arbiters
        in_grace, awaits_handover = now < self._grace_until, False
        granted_votes = awaited_votes = leaving_votes = incoming_votes = 0
        objections: list[str] = []
        unanswered_arbiters: list[str] = []
        for name, state in self._states.items():
            effective_verdict = state.effective_verdict
            if state.is_voter:
                old_votes = state.arbiter.quorum_votes if name in leaving_arbiters else 0
                new_votes = self.incoming_votes.get(name, 0)
                votes = (
                    old_votes + new_votes
                    if name in leaving_arbiters or name in self.incoming_votes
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
                elif effective_verdict.verdict is Verdict.HELD and now < state.handover_until:
                    awaited_votes, awaits_handover = awaited_votes + votes, True
            elif effective_verdict is not None and effective_verdict.is_in_force(now):
                continue
            elif in_grace and len(state.verdicts_by_holder) < len(self.facts.members):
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
            objections=tuple(objections),
            unanswered_vetoers=tuple(unanswered_arbiters),
            is_in_grace_period=in_grace or awaits_handover,
        )

    @property
    def needed_fencing_token(self) -> int:
        """The fencing token of the grant that this partition's quorum depends on, or 0 if it needs none.

        A fencing token is the number of a grant. It grows with each new holder.
        """
        tokens = (
            state.effective_verdict.token
            for state in self._states.values()
            if state.is_voter and state.effective_verdict is not None
        )
        return max(tokens, default=0) if self.facts.votes < self.electorate.needed_votes else 0

    @property
    def recorded_epoch(self) -> int:
        """The highest epoch that this node has learned from an arbiter's `STALE` answer, or 0."""
        return max((state.min_epoch for state in self._states.values()), default=0)

    def grant_times(self) -> tuple[list[tuple[int, int, str]], list[tuple[int, int, str]]]:
        """Return (request time, votes, holder) for each grant of this view: one list under the old settings and one
        under the new.
        """
        old_grants, new_grants = [], []
        for state in self._states.values():
            if (
                state.is_voter
                and state.effective_verdict is not None
                and state.effective_verdict.verdict is Verdict.GRANTED
            ):
                asked_at = state.effective_verdict.expires_at - self._grant_validity_ns(state.arbiter)
                old_grants.append((asked_at, self._votes_under_old_settings(state), state.effective_verdict.holder))
                new_grants.append((asked_at, self._votes_under_new_settings(state), state.effective_verdict.holder))
        return old_grants, new_grants

    def may_have_had_rival_quorum(self, now: int) -> bool:
        """Return whether another partition may have had quorum through an arbiter's grant since this partition last had
        quorum.
        """
        return self._shortest_lease_ns > 0 and not self.continuity.is_unbroken(self._shortest_lease_ns, now)

    def continuity_ms(self, now: int) -> int:
        """Return the time within which this partition must get a grant again to rule out a rival quorum.

        After that time, another partition may have acquired the grant and let it expire unnoticed (see `continuity`).
        """
        return self.continuity.remaining_ns(self._shortest_lease_ns, now) // MILLISECOND

    def adopt_continuity(self, continuity_ms: int) -> None:
        """Adopt the `continuity_ms` of the member from which this node has copied the cluster state.

        One token timeout is subtracted, because that member may have seen the view begin that much earlier.
        """
        self.continuity.adopt_remaining_time(continuity_ms * MILLISECOND - self._token_ns, self._shortest_lease_ns)

    @property
    def _shortest_lease_ns(self) -> int:
        return min(
            (self._grant_validity_ns(state.arbiter) for state in self._states.values() if state.is_voter), default=0
        )

    def _grant_validity_ns(self, arbiter: Arbiter) -> int:
        return msgspec.structs.replace(arbiter, lease_ms=self.lease_ms(arbiter)).grant_validity_ms * MILLISECOND

    def postponed_nodes(self, now: int) -> tuple[str, ...]:
        """Return the lost nodes against which no action may be taken yet, sorted."""
        return tuple(lost_node.name for lost_node in self.facts.lost_nodes if self.postponed_until(lost_node) > now)

    def self_fence_objection(self, status: ArbiterAnswers) -> str:
        """Return the objection that makes this node self-fence at once (arbiter option `reboot`), or "" if there is
        none.
        """
        for objection in status.objections:
            state = self._states[objection.partition(":")[0]]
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
            self._grace_until = now + self.grace_ms * MILLISECOND
        for state in self._states.values():
            state.verdicts_by_holder.clear()
            state.effective_verdict = None
            state.pending_request = None
            state.next_request_at = now
            state.grant_expiry_by_request.clear()
            state.withdrawal_index = state.yields_until = 0
        self.granted_at, self.continuity.view_began_at = 0, now
        self.facts = NO_FACTS
        self._is_new_view = True
        self._recount(now)
        return self._take_effects()

    def _await_handovers(self, now: int) -> None:
        """Extend the grace period for each grant that a member of the last view may hold.

        If that member has died, its survivors get the grant when the lease expires, and need not stop anything.
        """
        for state in self._states.values():
            is_granted = state.effective_verdict is not None and state.effective_verdict.is_in_force(now)
            if state.is_voter and (is_granted or state.arbiter.always_holds_grant):
                state.handover_until = now + self._handover_ms(state) * MILLISECOND

    def _handover_ms(self, state: ArbiterState) -> int:
        handover_ms = state.arbiter.handover_ms(len(self.electorate.names), self._token_ns // MILLISECOND)
        return handover_ms + state.arbiter.timeout_ms if handover_ms and state.is_voter else 0

    @property
    def longest_grace_ms(self) -> int:
        """The grace period if it includes the wait for the lease of a lost holder."""
        return max([self.grace_ms, *map(self._handover_ms, self._states.values())])

    def update_facts(self, facts: ArbitrationFacts, now: int) -> list[fx.Effect]:
        """Take in the current facts, and send the requests that they call for."""
        previous_facts, self.facts = self.facts, facts
        if facts.synced and self._is_new_view:
            self._is_new_view = False
            for state in self._states.values():
                if set(state.counting_members) - _nodes_without_old_grants(facts):
                    state.lost_member_counts_until = min(state.counted_until, now + 2 * self._token_ns)
                state.counting_members = ()
        if facts.synced:
            lost_boots = {lost_node.node_and_boot_id for lost_node in facts.lost_nodes}
            self.lost_at = {boot: at for boot, at in self.lost_at.items() if boot in lost_boots}
        for lost_node in facts.lost_nodes:
            self.lost_at.setdefault(lost_node.node_and_boot_id, now)
        if not self._needs_arbiters(previous_facts) and self._needs_arbiters(facts):
            for state in self._states.values():
                self._schedule_first_request(state, now)
        self._recount(now)
        self._advance(now)
        return self._take_effects()

    def _schedule_first_request(self, state: ArbiterState, now: int) -> None:
        """Give this partition its place in the order in which the partitions ask an arbiter."""
        facts, is_disk = self.facts, state.arbiter.kind == "disk"
        # The lost member may still count a released grant. Only in a pair is there no third node to acquire it then.
        can_hand_over = is_disk and state.arbiter.always_holds_grant and len(self.electorate.names) == 2
        if state.arbiter.always_holds_grant:
            is_passive = can_hand_over and bool(facts.lost_nodes) and not state.is_holder
        else:
            is_passive = state.is_voter and not facts.has_most_services
        state.next_request_at = now + (PASSIVE_DELAY_NS if is_passive else 0)
        if is_disk and facts.is_unplugged and (can_hand_over or not state.is_holder):
            # A node that is really alone must get its answer within the grace period, or it would stop its services.
            spare_ns = self.grace_ms * MILLISECOND - 2 * PASSIVE_DELAY_NS
            state.yields_until = state.next_request_at + min(UNPLUGGED_MS * MILLISECOND, spare_ns)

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
            for state in self._states.values()
            if state.is_voter and state.effective_verdict is not None and state.effective_verdict.is_in_force(now)
        ]
        if self._is_quorate and self.facts.synced and expiries and self.facts.votes < self.electorate.needed_votes:
            self.continuity.note_quorum(now, leases_until=min(expiries))
        else:
            self.continuity.note_quorum(now, has_node_quorum=self._is_quorate and self.facts.synced)

    def set_lineages(self, trusted_lineage: int, durable_lineage: int, now: int) -> list[fx.Effect]:
        """Set the lineages that are sent to arbiters.

        `trusted_lineage` is used to acquire a grant, and `durable_lineage` to renew it (0 leaves it unchanged).

        This node's grant is renewed at once if there is a newer lineage to record.
        """
        self._trusted_lineage = trusted_lineage
        if durable_lineage > self._durable_lineage:
            self._durable_lineage = durable_lineage
            self._renew_for_new_lineage(now)
            self._advance(now)
        return self._take_effects()

    def _renew_for_new_lineage(self, now: int) -> None:
        for state in self._states.values():
            is_own = (
                state.is_holder and state.effective_verdict is not None and state.effective_verdict.is_in_force(now)
            )
            if is_own and state.accepted_lineage < self._lineage_for(state, Operation.RENEW, now):
                state.next_request_at = min(state.next_request_at, now)

    def on_answer(self, answer: ArbiterAnswer, now: int) -> list[fx.Effect]:
        state = self._states.get(answer.arbiter)
        if state is None or state.pending_request is None or state.pending_request.request.key != answer.key:
            return []
        pending_request, state.pending_request = state.pending_request, None
        self._process_answer(state, pending_request, answer, now)
        self._advance(now)
        return self._take_effects()

    def on_entry_applied(
        self, entry: entries.ArbiterGrant, now: int, *, is_from_this_node: bool, index: int
    ) -> list[fx.Effect]:
        """Handle an arbiter's answer that was delivered through the log.

        `is_from_this_node` is true if this node submitted the entry. `index` is its index in the view's log.
        """
        state = self._states.get(entry.arbiter)
        if state is None:
            return []
        try:
            verdict = Verdict(entry.verdict)
        except ValueError:  # In the message code, "word" means verdict.
            return [fx.Report(severity="error", code="arbiter-word-unknown", fields={"arbiter": entry.arbiter})]
        own_expiry = state.grant_expiry_by_request.pop(entry.key, None) if is_from_this_node else None
        until = own_expiry if own_expiry is not None else now + entry.counts_ms * MILLISECOND - self._token_ns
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
            self._renew_for_new_lineage(now)
        # These absent nodes may have held the grant in the meantime, so they count as lost again.
        if entry.no_longer_known_stopped:
            self._report(
                "warning", "settled-no-more", arbiter=entry.arbiter, nodes=" ".join(entry.no_longer_known_stopped)
            )
        if previous_verdict is None or previous_verdict.verdict is not verdict:
            severity = "warning" if verdict in (Verdict.OBJECTS, Verdict.STALE) else "notice"
            code = "arbiter-objects" if verdict is Verdict.OBJECTS else "arbiter-says"
            self._report(
                severity, code, arbiter=entry.arbiter, verdict=entry.verdict, detail=entry.detail, node=entry.holder
            )
        self._recount(now)
        self._advance(now)
        return self._take_effects()

    def on_entry_lost(self, entry: entries.ArbiterGrant, now: int) -> list[fx.Effect]:
        """Ask the arbiter again soon, because the log entry that carried its answer was lost."""
        state = self._states.get(entry.arbiter)
        if state is not None:
            state.grant_expiry_by_request.pop(entry.key, None)
            state.next_request_at = min(state.next_request_at, now + RETRY_NS)
        self._advance(now)
        return self._take_effects()

    def on_timer(self, now: int) -> list[fx.Effect]:
        self._timer_at = 0
        self._recount(now)
        self._advance(now)
        return self._take_effects()

    def poll(self, since: int, now: int) -> list[fx.Effect]:
        """Query each voting arbiter that has not been heard from since that time."""
        for state in self._states.values():
            if state.is_voter and state.pending_request is None and state.last_answer_at < since:
                self._send_request(state, Operation.LOOK, now)
        self._set_timer(now)
        return self._take_effects()

    def answering_votes(self, since: int) -> tuple[int, bool]:
        """Return the votes of the arbiters that have answered since that time, and whether all others were silent."""
        voters = [state for state in self._states.values() if state.is_voter]
        answers = [
            (state, state.last_answer) for state in voters if state.last_answer and state.last_answer_at >= since
        ]
        votes = sum(state.arbiter.quorum_votes for state, answer in answers if answer.verdict is not Verdict.SILENT)
        return votes, len(answers) == len(voters)

    def leave(self, now: int, *, release_grants: bool = True) -> list[fx.Effect]:
        """Release this node's leases on a clean shutdown, so that other nodes need not wait for them to expire. No
        further requests are sent.
        """
        self._has_left = True
        for state in self._states.values():
            if state.is_voter and state.is_holder:
                if release_grants and now >= state.lost_member_counts_until:  # Otherwise the lease is left to expire.
                    self._send_request(state, Operation.RELEASE, now)
                state.is_holder = False
        return self._take_effects()

    def _needs_arbiters(self, facts: ArbitrationFacts) -> bool:
        """Return whether the arbiters' verdicts matter to the members now."""
        return facts.synced and (bool(facts.lost_nodes) or not facts.has_all_voters)

    def _wants_grant(self, state: ArbiterState, now: int) -> bool:
        former = self.electorate.former
        if self._wants_votes(state, self.electorate.needed_votes, self._votes_under_new_settings, now):
            return True
        return former is not None and self._wants_votes(state, former.needed_votes, self._votes_under_old_settings, now)

    def _votes_under_old_settings(self, state: ArbiterState) -> int:
        """Return an arbiter's votes under the old settings."""
        name = state.arbiter.name
        return 0 if name in self.incoming_votes and name not in self.leaving_arbiters else state.arbiter.quorum_votes

    def _votes_under_new_settings(self, state: ArbiterState) -> int:
        """Return an arbiter's votes under the new settings."""
        name = state.arbiter.name
        return self.incoming_votes.get(name, 0 if name in self.leaving_arbiters else state.arbiter.quorum_votes)

    def _wants_votes(
        self, state: ArbiterState, needed_votes: int, votes_of: Callable[[ArbiterState], int], now: int
    ) -> bool:
        """Return whether this partition wants an arbiter's votes under one set of settings. `votes_of` returns an
        arbiter's votes under them.
        """
        facts = self.facts
        if not votes_of(state) or self._reachable_votes(state, votes_of, now) < needed_votes:
            return False  # The votes would not be enough, so leave them to another partition.
        return (
            state.arbiter.always_holds_grant
            or facts.votes < needed_votes
            or (not facts.has_all_voters and facts.votes - facts.max_member_votes < needed_votes)
        )

    def _reachable_votes(self, state: ArbiterState, votes_of: Callable[[ArbiterState], int], now: int) -> int:
        """Return the most votes that this partition can reach with this arbiter's.

        Silent arbiters are left out. So are arbiters that come earlier in the configuration and are held by another
        partition. Example: quorum needs both of two arbiters, and each half of the cluster holds one. The half that
        holds the second arbiter then gives it up, which breaks the deadlock.
        """
        votes, is_earlier_arbiter = self.facts.votes, True
        for other_state in self._states.values():
            effective_verdict, last_answer = other_state.effective_verdict, other_state.last_answer
            is_held = is_earlier_arbiter and effective_verdict is not None and effective_verdict.verdict is Verdict.HELD
            is_unavailable = is_held or (last_answer is not None and last_answer.verdict is Verdict.SILENT)
            if other_state is state:
                is_earlier_arbiter = False
            elif is_unavailable and not (effective_verdict is not None and effective_verdict.is_in_force(now)):
                continue
            votes += votes_of(other_state)
        return votes

    def _should_hold(self, state: ArbiterState, now: int) -> bool:
        """Return whether this node is the one that should hold the grant for its partition.

        Normally that is the DC. A permanent grant (the arbiter option `hold`) is different. While all nodes are
        present, the member that runs the services holds it, so that after a split its partition only has to renew it.
        Once a node is absent, the current holder keeps it, so that no partition loses the votes because a service
        moves. If no member holds it, the DC asks.
        """
        facts = self.facts
        if not state.arbiter.always_holds_grant:
            return facts.is_dc
        if facts.has_all_voters and facts.votes >= self.electorate.needed_votes:
            return self._is_active_member()  # The votes are not needed now, so the holder may change.
        return (facts.is_dc or state.is_holder) and not self._is_held_by_peer(state, now)

    def _is_held_by_peer(self, state: ArbiterState, now: int) -> bool:
        """Return whether another member of this partition holds the grant, and all members count it."""
        effective_verdict = state.effective_verdict
        return (
            effective_verdict is not None
            and effective_verdict.is_in_force(now)
            and effective_verdict.holder in self._peers
        )

    @property
    def _peers(self) -> tuple[str, ...]:
        return tuple(name for name in self.facts.members if name != self.node)

    def _advance(self, now: int) -> None:
        """Time out overdue requests, send those that are due, and set the timer."""
        facts = self.facts
        for state in self._states.values():
            if state.pending_request is not None and now >= state.pending_request.deadline:
                pending_request, state.pending_request = state.pending_request, None
                silent_answer = ArbiterAnswer(
                    arbiter=state.arbiter.name,
                    key=pending_request.request.key,
                    verdict=Verdict.SILENT,
                    detail="no answer in time",
                )
                self._process_answer(state, pending_request, silent_answer, now)
            if state.pending_request is None and now >= state.next_request_at and facts.synced and not self._has_left:
                self._send_next_request(state, now)
        self._alert_operators(now)
        self._set_timer(now)

    def _send_next_request(self, state: ArbiterState, now: int) -> None:
        """Send the next request to this arbiter, if one is needed. `state.next_request_at` is due."""
        interval = state.arbiter.interval_ms * MILLISECOND
        if not state.is_voter:
            self._send_request(state, Operation.LOOK, now)  # Only queries the arbiter.
            state.next_request_at = now + interval * (1 if self._needs_arbiters(self.facts) else IDLE_POLL_INTERVALS)
            return
        if now < state.yields_until:
            if state.is_holder:
                self._send_request(state, Operation.RELEASE, now)
            state.next_request_at = state.yields_until
            return
        epoch, _ = self._epoch_and_lineage()
        is_counted = (
            state.effective_verdict is not None
            and state.effective_verdict.is_in_force(now)
            and not self._is_held_by_peer(state, now)
        )
        if self._should_hold(state, now) and self._wants_grant(state, now):
            if state.unreleased_epoch >= max(epoch, state.min_epoch):
                self._send_request(state, Operation.RELEASE, now)
            elif is_counted:
                self._send_request(state, Operation.RENEW, now)
            elif self._awaits_old_arbiters(state, now):
                state.next_request_at = now + RETRY_NS
                return
            else:
                self._send_request(state, Operation.ACQUIRE, now)
            is_needed = self.facts.votes < self.electorate.needed_votes
            state.next_request_at = now + (self._needed_grant_interval_ns(state.arbiter) if is_needed else interval)
        elif state.is_holder and is_counted:
            # A grant with an alias is left to expire: one of its two withdrawal entries might be lost.
            if state.arbiter.name not in self._aliases:
                self._withdraw(state)  # The members must stop counting it before it is released.
            state.next_request_at = now + RETRY_NS
        elif state.is_holder and not self._is_counted_elsewhere(state, now):
            self._send_request(state, Operation.RELEASE, now)
            state.next_request_at = now + interval
        elif state.is_holder:
            state.next_request_at = now + RETRY_NS
        else:
            idle_interval = interval * IDLE_POLL_INTERVALS
            if self.facts.is_dc and (
                not state.arbiter.always_holds_grant
                or state.last_answer is None
                or now >= state.last_answer_at + idle_interval
            ):
                self._send_request(state, Operation.LOOK, now)  # Only queries the arbiter.
            # With a permanent grant, check again soon: if the services move here, this node must take the grant.
            state.next_request_at = now + (interval if state.arbiter.always_holds_grant else idle_interval)

    def _needed_grant_interval_ns(self, arbiter: Arbiter) -> int:
        """Return how often to ask for a grant without which this partition has no quorum.

        What is left of the lease should always outlast a token timeout of silence and the request that it has swallowed.
        A longer lease would do that too, but would delay a failover.
        """
        interval_ns = min(arbiter.interval_ms * MILLISECOND, self.renewal_interval_ns or NEVER)
        if not extra_patience_ms(self._token_ns // MILLISECOND):
            return interval_ns
        counted_ns = self._grant_validity_ns(arbiter) - (self._token_ns if self._peers else 0)
        spare_ns = counted_ns - self._token_ns - arbiter.timeout_ms * MILLISECOND
        return min(interval_ns, max(RENEWAL_INTERVAL_NS_MIN, spare_ns))

    def _awaits_old_arbiters(self, state: ArbiterState, now: int) -> bool:
        """Return whether the request to a newly added arbiter must wait.

        If the partition needs the old arbiters for quorum, they must record the current lineage first.
        """
        former = self.electorate.former
        if former is None or self._votes_under_old_settings(state) or self.facts.votes >= former.needed_votes:
            return False
        old_states = [
            other_state for other_state in self._states.values() if self._votes_under_old_settings(other_state)
        ]
        lineage = self._lineage_for(state, Operation.ACQUIRE, now)
        accepting_states = (
            other_state
            for other_state in old_states
            if other_state.effective_verdict is not None
            and other_state.effective_verdict.is_in_force(now)
            and other_state.effective_verdict.lineage >= lineage
        )
        return self.facts.votes + sum(map(self._votes_under_old_settings, accepting_states)) < former.needed_votes

    def _send_request(self, state: ArbiterState, operation: Operation, now: int) -> None:
        self._request_key += 1
        epoch, lineage = self._epoch_and_lineage()[0], self._lineage_for(state, operation, now)
        arbiter = state.arbiter
        has_lease = state.is_holder and now < state.counted_until
        request = Question(
            arbiter=arbiter.name,
            key=self._request_key,
            operation=operation,
            cluster=self.cluster,
            holder=self.node,
            epoch=max(epoch, state.min_epoch),
            lineage=lineage,
            lease_ms=self.lease_ms(arbiter),
            token=state.token if has_lease or operation is not Operation.ACQUIRE else 0,
            members=self.facts.members,
            party=arbiter if arbiter.name in self._reassigned_names else None,
        )
        if operation is Operation.ACQUIRE:
            state.is_holder = True  # Assume so from now on, because the answer may be lost.
        elif operation is Operation.RELEASE:
            state.unreleased_epoch = request.epoch
            self.continuity.on_release(now)
        state.pending_request = PendingArbiterRequest(
            request, now, now + arbiter.timeout_ms * MILLISECOND + ANSWER_MARGIN_NS
        )
        self._effects.append(fx.AskArbiter(question=request))

    def _lineage_for(self, state: ArbiterState, operation: Operation, now: int) -> int:
        """Return the lineage to send in a request.

        A grant is acquired only with a lineage that the arbiter or a majority has confirmed. A newer one is sent with a
        renewal. So only the current holder can raise the lineage that the arbiter has recorded. A partition cannot take
        the grant by presenting a configuration change that the arbiter never saw.

        A new lineage is sent to the arbiters in configuration order, and to each only after the earlier ones have
        recorded it. So two partitions can never each raise the lineage at a different arbiter.
        """
        lineage = self._epoch_and_lineage()[1]
        if self._trusted_lineage is None or operation not in (Operation.ACQUIRE, Operation.RENEW):
            return lineage
        confirmed_lineage = max(self._trusted_lineage, state.accepted_lineage)
        earlier_states = takewhile(lambda other_state: other_state is not state, self._states.values())
        verdicts = [
            other_state.effective_verdict
            for other_state in earlier_states
            if other_state.is_voter
            and other_state.effective_verdict is not None
            and other_state.effective_verdict.is_in_force(now)
        ]
        may_raise = operation is Operation.RENEW and all(
            verdict.lineage >= self._durable_lineage for verdict in verdicts
        )
        return min(lineage, max(confirmed_lineage, self._durable_lineage) if may_raise else confirmed_lineage)

    def lease_ms(self, arbiter: Arbiter) -> int:
        """Return the lease duration to request from this arbiter."""
        return arbiter.lease_for_cluster(len(self.electorate.names), self._token_ns // MILLISECOND)

    def _is_counted_elsewhere(self, state: ArbiterState, now: int) -> bool:
        """Return whether the grant would count in two partitions if the arbiter gave it to another one now.

        It may still be counted by a member that has not received the withdrawal yet, or by a lost member that has not
        noticed the loss.
        """
        # All members have the entry that tells them to stop counting the grant, and no other grant is on its way.
        is_withdrawn = (
            bool(state.withdrawal_index)
            and not state.grant_expiry_by_request
            and self._all_members_have_entry(state.withdrawal_index)
        )
        return (
            now < state.lost_member_counts_until
            or bool(state.counting_members)
            and not is_withdrawn
            and now < state.counted_until
        )

    def _withdraw(self, state: ArbiterState) -> None:
        """Log that the members must no longer count this node's grant."""
        entry = entries.ArbiterGrant(arbiter=state.arbiter.name, key=0, verdict=Verdict.FREE.value, detail="not needed")
        self._effects.append(fx.SubmitEntry(entry=entry))

    def _process_answer(
        self, state: ArbiterState, pending: PendingArbiterRequest, answer: ArbiterAnswer, now: int
    ) -> None:
        """Update the arbiter's state from an answer, and log what the other members need to know."""
        is_silent = answer.verdict is Verdict.SILENT
        if state.last_answer is None or (state.last_answer.verdict is Verdict.SILENT) != is_silent:
            code = "arbiter-silent" if is_silent else "arbiter-answers"
            severity = "warning" if is_silent else "info"
            if is_silent or state.last_answer is not None:
                self._report(severity, code, arbiter=state.arbiter.name, detail=answer.detail)
        if state.is_voter and (state.last_answer is None or state.last_answer.verdict is not answer.verdict):
            for other_state in self._states.values():
                other_state.next_request_at = (
                    min(other_state.next_request_at, now)
                    if other_state.is_voter and other_state is not state
                    else other_state.next_request_at
                )
        state.last_answer, state.last_answer_at = answer, now
        operation = pending.request.operation
        if state.is_voter:
            self._process_vote_answer(state, pending, answer, operation, now)
        elif self.facts.synced and not is_silent:
            self._log_answer(state, pending, answer, now)
        if is_silent and self._needs_arbiters(self.facts):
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
                now if self._should_hold(state, now) and self._wants_grant(state, now) else state.next_request_at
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
        is_own = answer.verdict is Verdict.HELD and answer.holder == self.node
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
            if operation is Operation.ACQUIRE and answer.holder in self._peers:
                # This is no verdict against the partition: the member that holds the grant will log it or release it.
                state.next_request_at = min(state.next_request_at, now + state.arbiter.interval_ms * MILLISECOND // 2)
                return
        if may_log:
            self._log_answer(state, pending, answer, now)

    def _is_own_lineage(self, request: Question, answer: ArbiterAnswer) -> bool:
        """Return whether the newer lineage in a `STALE` answer came from this partition itself.

        That happens if a member sent the lineage in a renewal, and the arbiter's answer was lost.
        """
        return request.lineage < answer.lineage <= self._epoch_and_lineage()[1] and answer.holder in self.facts.members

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
        if not self.facts.synced:
            return False
        if answer.verdict is Verdict.GRANTED:
            return self._should_hold(state, now)
        if self._is_held_by_peer(state, now):
            return False
        is_counted = state.effective_verdict is not None and state.effective_verdict.is_in_force(now)
        return is_counted or self._should_hold(state, now)

    def _log_answer(self, state: ArbiterState, pending: PendingArbiterRequest, answer: ArbiterAnswer, now: int) -> None:
        """Put an answer into the log if it is new, or if it renews a verdict that the members rely on."""
        effective_verdict = state.effective_verdict if state.is_voter else state.verdicts_by_holder.get(self.node)
        if effective_verdict is not None and effective_verdict.verdict is answer.verdict:
            if answer.verdict not in POSITIVE_VERDICTS or (not state.is_voter and not self._needs_arbiters(self.facts)):
                return
        lease_ms = pending.request.lease_ms
        until = (
            pending.asked_at + msgspec.structs.replace(state.arbiter, lease_ms=lease_ms).grant_validity_ms * MILLISECOND
        )
        if answer.verdict in POSITIVE_VERDICTS:
            if lease_ms < self.lease_ms(state.arbiter):
                # The token timeout has grown since the request, so this lease is too short. Ask for a longer one.
                state.next_request_at = now
                return
            if until <= now:
                return  # The answer took so long that it has already expired.
            state.grant_expiry_by_request[pending.request.key] = until
            if state.is_voter:
                state.counting_members, state.counted_until = self._peers, until
        may_follow_rival = answer.verdict is Verdict.GRANTED and self._may_follow_rival(state, answer.token, now)
        entry = entries.ArbiterGrant(
            arbiter=state.arbiter.name,
            key=pending.request.key,
            verdict=answer.verdict.value,
            counts_ms=max(0, until - now) // MILLISECOND if answer.verdict in POSITIVE_VERDICTS else 0,
            token=answer.token,
            holder=answer.holder or (self.node if answer.verdict is Verdict.GRANTED or not state.is_voter else ""),
            detail=answer.detail[:200],
            lineage=pending.request.lineage if answer.verdict is Verdict.GRANTED else 0,
            no_longer_known_stopped=self._possible_interim_holders(state) if may_follow_rival else (),
            may_follow_rival=may_follow_rival,
        )
        # Older versions of quorate (up to version 7 of the replicated log's rules) treat an arbiter whose votes change
        # as two arbiters. So the entry is logged under both names.
        if alias := self._aliases.get(entry.arbiter):
            self._effects.append(fx.SubmitEntry(entry=msgspec.structs.replace(entry, arbiter=alias)))
        self._effects.append(fx.SubmitEntry(entry=entry))

    def _may_follow_rival(self, state: ArbiterState, token: int, now: int) -> bool:
        """Return whether another partition may have held this grant while this partition did not.

        `token` is the grant's fencing token, which grows with each new holder. If it is at most one higher than this
        node's previous token, no other node has held the grant.
        """
        is_only_voter = sum(other_state.is_voter for other_state in self._states.values()) == 1
        return self.may_have_had_rival_quorum(now) and not (
            is_only_voter and state.counted_token and 0 <= token - state.counted_token <= 1
        )

    def _possible_interim_holders(self, state: ArbiterState) -> tuple[str, ...]:
        """Return the absent nodes that may have come back and formed a rival partition.

        Nodes that left with services running are included only if a previous token is known. After a restart of the
        whole cluster none is known, and such nodes would otherwise be fenced every time.
        """
        return (*self.facts.known_stopped, *(self.facts.left_with_services if state.counted_token else ()))

    def postponed_until(self, lost_node: LostNode) -> int:
        """Return when the failover delay for a lost node ends, in BOOTTIME ns. `lost_node_waits` defines its length."""
        return waits.failover_delay_until(
            self.lost_at.get(lost_node.node_and_boot_id, 0), lost_node.decision, self._postponing
        )

    def _alert_operators(self, now: int) -> None:
        """On the DC, alert operators once when a delayed failover reaches its alarm time, and again when it is decided."""
        if self.facts.synced and not self.facts.is_dc:
            # Another DC alerts now. If this node becomes DC again, its old alerts no longer apply.
            self._alerted_boots.clear()
            return
        is_delayed_by_boot = {
            lost_node.node_and_boot_id: self.postponed_until(lost_node) > now for lost_node in self.facts.lost_nodes
        }
        for lost_node in self.facts.lost_nodes:
            if lost_node.node_and_boot_id in self._alerted_boots and not is_delayed_by_boot[lost_node.node_and_boot_id]:
                decided_by = "a person's word" if lost_node.decision else "time"
                self._report(
                    "warning", "takeover-decided", target=lost_node.name, boot_id=lost_node.boot_id, by=decided_by
                )
        self._alerted_boots = {
            boot for boot in sorted(self._alerted_boots) if is_delayed_by_boot.get(boot, not self.facts.synced)
        }
        for lost_node in self.facts.lost_nodes:
            for arbiter in self._postponing:
                alarm_at = self.lost_at[lost_node.node_and_boot_id] + arbiter.int_option("alarm_ms") * MILLISECOND
                if (
                    lost_node.node_and_boot_id in self._alerted_boots
                    or lost_node.decision
                    or now < alarm_at
                    or self.postponed_until(lost_node) <= now
                ):
                    continue
                self._alerted_boots.add(lost_node.node_and_boot_id)
                until = self.postponed_until(lost_node)
                self._report(
                    "critical",
                    "takeover-postponed",
                    target=lost_node.name,
                    boot_id=lost_node.boot_id,
                    loss=str(lost_node.loss_number),
                    arbiter=arbiter.name,
                    until="" if until >= NEVER else str(self._wall_clock() + (until - now) // SECOND),
                )

    def _upcoming_changes(self, now: int) -> list[int]:
        """Return the future times at which the partition's permissions may change."""
        times = [
            state.effective_verdict.expires_at
            for state in self._states.values()
            if state.effective_verdict is not None and state.effective_verdict.is_in_force(now)
        ]
        times += [state.handover_until for state in self._states.values() if state.handover_until > now]
        if self._grace_until > now:
            times.append(self._grace_until)
        times += [at for lost_node in self.facts.lost_nodes if now < (at := self.postponed_until(lost_node)) < NEVER]
        return times

    def _recount(self, now: int) -> None:
        """Recompute the status and the postponed nodes, and increment `version` if they have changed."""
        result = (self.status(now), self.postponed_nodes(now))
        if result != self._last_result:
            self._last_result = result
            self.version += 1
        self._next_change_at = min(self._upcoming_changes(now), default=NEVER)

    def _set_timer(self, now: int) -> None:
        self._next_change_at = min(self._upcoming_changes(now), default=NEVER)
        deadlines = [self._next_change_at] if self._next_change_at < NEVER else []
        if self.facts.synced:
            for state in self._states.values():
                deadlines.append(
                    state.pending_request.deadline
                    if state.pending_request is not None
                    else max(state.next_request_at, now + MILLISECOND)
                )
            if self.facts.is_dc:
                for lost_node in self.facts.lost_nodes:
                    for arbiter in self._postponing:
                        alarm_at = (
                            self.lost_at[lost_node.node_and_boot_id] + arbiter.int_option("alarm_ms") * MILLISECOND
                        )
                        deadlines += [alarm_at] if alarm_at > now else []
        earliest = min(deadlines, default=0)
        if earliest and earliest != self._timer_at:
            self._timer_at = earliest
            self._effects.append(fx.SetTimer(name=ARBITRATION_TIMER, at=earliest))

    def _report(self, severity: str, code: str, **fields: str) -> None:
        self._effects.append(fx.Report(severity=severity, code=code, fields=fields))

    def _take_effects(self) -> list[fx.Effect]:
        effects, self._effects = self._effects, []
        return effects


def _nodes_without_old_grants(facts: ArbitrationFacts) -> set[str]:
    """Return the nodes that count no grant of the previous view, because they are in the new one or have stopped."""
    return {*facts.members, *facts.joining, *facts.known_stopped}
