"""Decides which lineage a request to an arbiter carries.

Each request carries two version numbers, and an arbiter rejects requests with older ones than it has recorded. The
*epoch* is the number of the current *view* (agreed membership). The *lineage* is the epoch of the last view that could
change the configuration.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import takewhile

from quorate.model.arbiters import Operation

from .arbiter_set import ArbiterSet
from .arbiter_state import ArbiterState


class RequestLineages:
    """The lineages that this node may present to the arbiters."""

    def __init__(self, arbiter_set: ArbiterSet, epoch_and_lineage: Callable[[], tuple[int, int]]) -> None:
        self._arbiter_set = arbiter_set
        self.epoch_and_lineage = epoch_and_lineage
        self._trusted_lineage: int | None = None  # The newest lineage with which a grant may be acquired.
        self._durable_lineage = 0  # The newest lineage that may be sent with a renewal.

    def update(self, trusted_lineage: int, durable_lineage: int) -> bool:
        """Take in the lineages, and return whether the durable one has grown."""
        self._trusted_lineage = trusted_lineage
        if durable_lineage <= self._durable_lineage:
            return False
        self._durable_lineage = durable_lineage
        return True

    def renew_for_new_lineage(self, now: int) -> None:
        for state in self._arbiter_set.states.values():
            is_own = (
                state.is_holder and state.effective_verdict is not None and state.effective_verdict.is_in_force(now)
            )
            if is_own and state.accepted_lineage < self.lineage_for(state, Operation.RENEW, now):
                state.next_request_at = min(state.next_request_at, now)

    def lineage_for(self, state: ArbiterState, operation: Operation, now: int) -> int:
        """Return the lineage to send in a request.

        A grant is acquired only with a lineage that the arbiter or a majority has confirmed. A newer one is sent with a
        renewal. So only the current holder can raise the lineage that the arbiter has recorded. A partition cannot take
        the grant by presenting a configuration change that the arbiter never saw.

        A new lineage is sent to the arbiters in configuration order, and to each only after the earlier ones have
        recorded it. So two partitions can never each raise the lineage at a different arbiter.
        """
        lineage = self.epoch_and_lineage()[1]
        if self._trusted_lineage is None or operation not in (Operation.ACQUIRE, Operation.RENEW):
            return lineage
        confirmed_lineage = max(self._trusted_lineage, state.accepted_lineage)
        earlier_states = takewhile(lambda other_state: other_state is not state, self._arbiter_set.states.values())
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
