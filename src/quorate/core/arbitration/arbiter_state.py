"""This node's state for each arbiter: its verdicts, the request in flight, and which members may still count its grant.

`core/arbitration/machine` updates this state.

Terms:
- arbiter: a third party that either votes for one partition or may veto. Its answer to a request is a *verdict*.
- grant: a lease on a voting arbiter's votes. The node that has it is the *holder*. A member *counts* a grant when it
  adds those votes to its partition's.
- fencing token: the number of a grant, which grows with each new holder. It is unrelated to the *token timeout*, after
  which a silent node is lost, as in Corosync.
- view: an agreed membership. Its number is the *epoch*.
- lineage: the epoch of the last view that could change the configuration. An arbiter records the lineage and the epoch
  of a request, and rejects requests with older ones.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

import msgspec

from quorate.model.arbiters import COMING, Arbiter, ArbiterAnswer, Nature, Question, Verdict

# a vote is granted, or a vetoing arbiter has no objection
POSITIVE_VERDICTS = (Verdict.GRANTED, Verdict.CLEAR)


class LoggedVerdict(msgspec.Struct, frozen=True, kw_only=True):
    """An arbiter's verdict as it was delivered through the replicated log."""

    verdict: Verdict
    expires_at: int = msgspec.field(default=0, name="until")  # When a positive verdict expires, in BOOTTIME ns.
    token: int = 0  # The fencing token of a grant.
    holder: str = ""
    detail: str = ""
    lineage: int = 0  # The lineage that the arbiter recorded with a grant.

    def is_in_force(self, now: int) -> bool:
        """Return whether the verdict is positive and has not expired."""
        return self.verdict in POSITIVE_VERDICTS and now < self.expires_at


class PendingArbiterRequest(msgspec.Struct):
    """A request to an arbiter that has not been answered yet."""

    request: Question = msgspec.field(name="question")
    asked_at: int
    deadline: int


class ArbiterState(msgspec.Struct):
    """This node's state for one arbiter."""

    arbiter: Arbiter
    # This view's logged verdicts, by holder. For a voting arbiter, only the last one.
    verdicts_by_holder: dict[str, LoggedVerdict] = msgspec.field(name="words", default_factory=dict)
    # The verdict in effect for the partition: the one in `verdicts_by_holder` that expires last.
    effective_verdict: LoggedVerdict | None = msgspec.field(default=None, name="heard")
    next_request_at: int = msgspec.field(default=0, name="next_at")
    pending_request: PendingArbiterRequest | None = msgspec.field(default=None, name="open")  # The request in flight.
    token: int = 0  # The fencing token of this node's grant.
    is_holder: bool = False  # The arbiter may have this node recorded as the holder.
    counting_members: tuple[str, ...] = msgspec.field(
        default=(), name="told"
    )  # The other members of this view that count this node's grant.
    counted_until: int = msgspec.field(
        default=0, name="told_until"
    )  # From this time on, by the local clock, none of them counts it.
    # Until this time, a member that has been lost may still count this node's grant. Such a member notices the loss at
    # most one token timeout later than this node.
    lost_member_counts_until: int = msgspec.field(default=0, name="lost_until")
    withdrawal_index: int = msgspec.field(
        default=0, name="taken_back_at"
    )  # The index in this view's log of the entry that withdrew the grant; 0 if none.
    unreleased_epoch: int = msgspec.field(
        default=-1, name="unreleased"
    )  # The epoch of a release request that was not answered; -1 if none.
    min_epoch: int = msgspec.field(
        default=0, name="floor"
    )  # An epoch of this lineage that the arbiter has recorded. Requests use at least this epoch.
    last_answer: ArbiterAnswer | None = msgspec.field(default=None, name="last")
    last_answer_at: int = msgspec.field(default=0, name="last_at")
    # When each grant expires, by the key of its request. An entry is kept until the log delivers that grant.
    grant_expiry_by_request: dict[int, int] = msgspec.field(name="until", default_factory=dict)
    # The highest lineage that the arbiter is known to have recorded from this partition.
    accepted_lineage: int = 0
    # The fencing token of the last grant to this node that was delivered through the log.
    counted_token: int = 0

    @property
    def is_voter(self) -> bool:
        return self.arbiter.nature is Nature.VOTE


def carry_over_states(arbiters: Collection[Arbiter], states: Mapping[str, ArbiterState]) -> dict[str, ArbiterState]:
    """Return the state for each arbiter by name, reusing the existing `states` after a change of the settings.

    An arbiter's existing state may be under another name: the temporary one from while it was being added, or the one
    before a rename.
    """
    unclaimed = dict(states)
    by_name = {
        # `COMING` is the name suffix of an arbiter that is being added.
        arbiter.name: _claim_state(unclaimed, arbiter, (arbiter.name, arbiter.name + COMING))
        for arbiter in arbiters
    }
    return {
        arbiter.name: by_name[arbiter.name]
        or _claim_state(unclaimed, arbiter, tuple(unclaimed))
        or ArbiterState(arbiter=arbiter)
        for arbiter in arbiters
    }


def _claim_state(unclaimed: dict[str, ArbiterState], arbiter: Arbiter, names: Iterable[str]) -> ArbiterState | None:
    """Remove and return the first state under one of `names` that belongs to the same third party as `arbiter`."""
    name = next((name for name in names if name in unclaimed and unclaimed[name].arbiter.is_same_party(arbiter)), None)
    if name is None:
        return None
    state = unclaimed.pop(name)
    if state.arbiter.name != arbiter.name:
        state.pending_request = None  # The answer would arrive under the old name.
    state.arbiter = arbiter
    return state
