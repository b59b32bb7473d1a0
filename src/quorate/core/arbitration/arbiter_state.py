"""What this node remembers about each *arbiter*: a third party that votes for one partition, or may veto one.

For example, after a two-node cluster splits, both nodes ask the arbiter for its vote. Its answer is a *verdict*. One
node gets a *grant*, a lease on the vote, and becomes the *holder*. The verdict is written to the replicated log, and
every member of the holder's partition then *counts* the grant towards quorum. `core/arbitration/machine` runs this
protocol, and keeps its state here.

Each request carries two version numbers, and an arbiter rejects requests with older ones than it has recorded. The
*epoch* is the number of the current *view* (agreed membership). The *lineage* is the epoch of the last view that could
change the configuration.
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
    token: int = 0  # The fencing token of a grant: a number that grows with each new holder.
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
    # The other members of this view that count this node's grant.
    counting_members: tuple[str, ...] = msgspec.field(default=(), name="told")
    # The local time at which the grant has expired on all `counting_members`.
    counted_until: int = msgspec.field(default=0, name="told_until")
    # Until this time, a member that has been lost may still count this node's grant. Such a member notices the loss at
    # most one token timeout (as in Corosync) later than this node.
    lost_member_counts_until: int = msgspec.field(default=0, name="lost_until")
    # The index of the log entry that told the members to stop counting the grant; 0 if there is none in this view.
    withdrawal_index: int = msgspec.field(default=0, name="taken_back_at")
    # The epoch of a release request that was not answered; -1 if none.
    unreleased_epoch: int = msgspec.field(default=-1, name="unreleased")
    # The lowest epoch to use in requests. It is raised when the arbiter rejects a request because of its epoch.
    min_epoch: int = msgspec.field(default=0, name="floor")
    last_answer: ArbiterAnswer | None = msgspec.field(default=None, name="last")
    last_answer_at: int = msgspec.field(default=0, name="last_at")
    # When each grant expires, by the key of its request. An entry is kept until the log delivers that grant.
    grant_expiry_by_request: dict[int, int] = msgspec.field(name="until", default_factory=dict)
    # The highest lineage that the arbiter is known to have recorded from this partition.
    accepted_lineage: int = 0
    # The fencing token of the last grant to this node that was delivered through the log.
    counted_token: int = 0
    # Until this time, `HELD` may only mean that the lease of a dead member has not expired yet.
    handover_until: int = 0
    yields_until: int = 0  # Until then this node leaves the grant to a partition that has a network.

    @property
    def is_voter(self) -> bool:
        return self.arbiter.nature is Nature.VOTE


def carry_over_states(arbiters: Collection[Arbiter], states: Mapping[str, ArbiterState]) -> dict[str, ArbiterState]:
    """Return the state for each arbiter by name, reusing the existing `states` after a change of the settings.

    An arbiter keeps its state even if its name has changed. That happens when it is renamed, and when a newly added
    arbiter drops its temporary name.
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
    name = next(
        (name for name in names if name in unclaimed and unclaimed[name].arbiter.is_same_third_party(arbiter)), None
    )
    if name is None:
        return None
    state = unclaimed.pop(name)
    if state.arbiter.name != arbiter.name:
        state.pending_request = None  # The answer would arrive under the old name.
    state.arbiter = arbiter
    return state
