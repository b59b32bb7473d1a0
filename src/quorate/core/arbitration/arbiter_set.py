"""The arbiters that the settings name, with their votes and the lengths of their leases.

During a change of the settings, the arbiters of both the old and the new settings are in use.
"""

from __future__ import annotations

import msgspec

from quorate.core.quorum.rights import Electorate
from quorate.model.arbiters import Arbiter, Nature
from quorate.model.ids import MILLISECOND

from .arbiter_state import ArbiterState, carry_over_states


class ArbiterSet:
    """The configured arbiters, and this node's state for each one that votes or vetoes."""

    def __init__(self, arbiters: tuple[Arbiter, ...], electorate: Electorate, token_ms: int) -> None:
        self.arbiters = arbiters
        # The voters, and the votes that quorum needs. During a settings change, the old electorate
        # (`electorate.former`) must give quorum too.
        self.electorate = electorate
        # During a settings change: the arbiters that only the old settings count.
        self.leaving_arbiters: frozenset[str] = frozenset()
        self.incoming_votes: dict[str, int] = {}  # During a settings change: name -> votes under the new settings.
        # Arbiter name -> its second name for members that run an older version of quorate (see `answers`).
        self.aliases: dict[str, str] = {}
        self.token_ns = token_ms * MILLISECOND
        self._initial_arbiters = {arbiter.name: arbiter for arbiter in arbiters}
        # The names of arbiters that were added or replaced since this manager started. Requests to them include the
        # arbiter's settings.
        self.reassigned_names: set[str] = set()
        self.states = {a.name: ArbiterState(arbiter=a) for a in arbiters if a.nature is not Nature.POSTPONE}

    def reconfigure(
        self,
        arbiters: tuple[Arbiter, ...],
        electorate: Electorate,
        leaving_arbiters: frozenset[str],
        incoming_arbiters: tuple[Arbiter, ...],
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
        self.aliases = {name: alias for alias, name in current_names.items() if name != alias}
        all_arbiters = (
            *arbiters,
            *(arbiter for arbiter in incoming_arbiters if current_names[arbiter.name] == arbiter.name),
        )
        self.reassigned_names |= {
            arbiter.name
            for arbiter in all_arbiters
            if not (
                arbiter.name in self._initial_arbiters
                and self._initial_arbiters[arbiter.name].is_same_third_party(arbiter)
            )
        }
        self.states = carry_over_states(
            [arbiter for arbiter in all_arbiters if arbiter.nature is not Nature.POSTPONE], self.states
        )

    def votes_under_old_settings(self, state: ArbiterState) -> int:
        """Return an arbiter's votes under the old settings."""
        name = state.arbiter.name
        return 0 if name in self.incoming_votes and name not in self.leaving_arbiters else state.arbiter.quorum_votes

    def votes_under_new_settings(self, state: ArbiterState) -> int:
        """Return an arbiter's votes under the new settings."""
        name = state.arbiter.name
        return self.incoming_votes.get(name, 0 if name in self.leaving_arbiters else state.arbiter.quorum_votes)

    def lease_ms(self, arbiter: Arbiter) -> int:
        """Return the lease duration to request from this arbiter."""
        return arbiter.lease_for_cluster(len(self.electorate.names), self.token_ns // MILLISECOND)

    def grant_validity_ns(self, arbiter: Arbiter) -> int:
        return msgspec.structs.replace(arbiter, lease_ms=self.lease_ms(arbiter)).grant_validity_ms * MILLISECOND

    @property
    def shortest_lease_ns(self) -> int:
        return min(
            (self.grant_validity_ns(state.arbiter) for state in self.states.values() if state.is_voter), default=0
        )

    @property
    def grace_ms(self) -> int:
        """The grace period: how long the partition may keep its resources without the votes after it loses a member.

        It is given once for each loss of quorum.
        """
        token_ms = self.token_ns // MILLISECOND
        return max((state.arbiter.first_answer_wait_ms(token_ms) for state in self.states.values()), default=0)

    def handover_ms(self, state: ArbiterState) -> int:
        handover_ms = state.arbiter.handover_ms(len(self.electorate.names), self.token_ns // MILLISECOND)
        return handover_ms + state.arbiter.timeout_ms if handover_ms and state.is_voter else 0
