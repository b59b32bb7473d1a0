"""Decides whether this node's partition wants an arbiter's grant, which member holds it, and who still counts it.

A grant is requested as soon as the members' own votes are not enough, or would not be after the loss of one more
member. With the arbiter option `hold`, it is kept permanently. A partition that could not reach a majority even with
the grant does not request it, and nor does a vetoed one. A grant is renewed every `interval_ms`, and released when it is
no longer needed or its holder leaves.
"""

from __future__ import annotations

from collections.abc import Callable

from quorate.model.arbiters import Verdict

from .arbiter_set import ArbiterSet
from .arbiter_state import ArbiterState
from .facts import NO_FACTS


class Partition:
    """The members of this node's partition, and what they need from the voting arbiters."""

    def __init__(
        self,
        node: str,
        arbiter_set: ArbiterSet,
        is_active_member: Callable[[], bool],
        all_members_have_entry: Callable[[int], bool],
    ) -> None:
        self.node = node
        self.facts = NO_FACTS
        self.is_vetoed = False
        self._arbiter_set = arbiter_set
        self._is_active_member = is_active_member
        self._all_members_have_entry = all_members_have_entry

    @property
    def peers(self) -> tuple[str, ...]:
        return tuple(name for name in self.facts.members if name != self.node)

    def wants_grant(self, state: ArbiterState, now: int) -> bool:
        if self.is_vetoed:
            return False  # It may run nothing, so its grant would only keep the other partition from serving.
        former = self._arbiter_set.electorate.former
        if self._wants_votes(
            state, self._arbiter_set.electorate.needed_votes, self._arbiter_set.votes_under_new_settings, now
        ):
            return True
        return former is not None and self._wants_votes(
            state, former.needed_votes, self._arbiter_set.votes_under_old_settings, now
        )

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
            or facts.recording_member is not None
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
        for other_state in self._arbiter_set.states.values():
            effective_verdict, last_answer = other_state.effective_verdict, other_state.last_answer
            is_held = is_earlier_arbiter and effective_verdict is not None and effective_verdict.verdict is Verdict.HELD
            is_unavailable = is_held or (last_answer is not None and last_answer.verdict is Verdict.SILENT)
            if other_state is state:
                is_earlier_arbiter = False
            elif is_unavailable and not (effective_verdict is not None and effective_verdict.is_in_force(now)):
                continue
            votes += votes_of(other_state)
        return votes

    def should_hold(self, state: ArbiterState, now: int) -> bool:
        """Return whether this node is the one that should hold the grant for its partition.

        Normally that is the DC. A permanent grant (the arbiter option `hold`) is different. While all nodes are
        present, the member that runs the services holds it, so that after a split its partition only has to renew it.
        Once a node is absent, the current holder keeps it, so that no partition loses the votes because a service
        moves. If no member holds it, the DC asks.
        """
        facts = self.facts
        if facts.recording_member is not None:
            return facts.recording_member == self.node
        if not state.arbiter.always_holds_grant:
            return facts.is_dc
        if facts.has_all_voters and facts.votes >= self._arbiter_set.electorate.needed_votes:
            return self._is_active_member()  # The votes are not needed now, so the holder may change.
        return (facts.is_dc or state.is_holder) and not self.is_held_by_peer(state, now)

    def is_held_by_peer(self, state: ArbiterState, now: int) -> bool:
        """Return whether another member of this partition holds the grant, and all members count it."""
        effective_verdict = state.effective_verdict
        return (
            effective_verdict is not None
            and effective_verdict.is_in_force(now)
            and effective_verdict.holder in self.peers
        )

    def is_counted_elsewhere(self, state: ArbiterState, now: int) -> bool:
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
