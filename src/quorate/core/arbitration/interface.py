"""The protocols through which other parts of the manager hold arbitration (see `core/parts`)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Protocol

from quorate.core import effects as fx
from quorate.core.lost_nodes.node import LostNode
from quorate.core.lost_nodes.outlook import Hold
from quorate.core.quorum.rights import ArbiterAnswers
from quorate.model.arbiters import Arbiter, ArbiterAnswer

from .arbiter_state import LoggedVerdict
from .facts import ArbitrationFacts


class ArbiterStateView(Protocol):
    """What other parts may read of `ArbiterState`."""

    @property
    def arbiter(self) -> Arbiter: ...
    @property
    def is_voter(self) -> bool: ...
    @property
    def effective_verdict(self) -> LoggedVerdict | None: ...
    @property
    def verdicts_by_holder(self) -> Mapping[str, LoggedVerdict]: ...
    @property
    def last_answer(self) -> ArbiterAnswer | None: ...
    @property
    def last_answer_at(self) -> int: ...


class ArbitrationView(Protocol):
    """What other parts may read of `Arbitration`."""

    @property
    def version(self) -> int: ...
    @property
    def arbiters(self) -> tuple[Arbiter, ...]: ...
    @property
    def states(self) -> Sequence[ArbiterStateView]: ...
    @property
    def facts(self) -> ArbitrationFacts: ...
    @property
    def lost_at(self) -> Mapping[tuple[str, str], int]: ...
    @property
    def granted_at(self) -> int: ...
    @property
    def exclusive_until(self) -> int | None: ...
    @property
    def needed_fencing_token(self) -> int: ...
    @property
    def recorded_epoch(self) -> int: ...
    def status(
        self, now: int, leaving_arbiters: frozenset[str] | None = None, lineage: int | None = None
    ) -> ArbiterAnswers: ...
    def grant_times(self) -> tuple[Sequence[tuple[int, int, str]], Sequence[tuple[int, int, str]]]: ...
    def answering_votes(self, since: int) -> tuple[int, bool]: ...
    def lease_ms(self, arbiter: Arbiter) -> int: ...
    def delay_holds(self, now: int) -> Sequence[Hold]: ...
    def delay_ends_at(self, lost_node: LostNode) -> int: ...


class ArbitrationForConsent(ArbitrationView, Protocol):
    """A member polls the arbiters before it lets another member leave."""

    def poll(self, since: int, now: int) -> list[fx.Effect]: ...


class ArbitrationForRecords(ArbitrationView, Protocol):
    """The promise records say which lineages an arbiter may be told."""

    def set_lineages(self, trusted_lineage: int, durable_lineage: int, now: int) -> list[fx.Effect]: ...


class ArbitrationForOwnPromise(Protocol):
    """A promise that depends on a grant has it renewed more often."""

    def set_renewal_interval(self, interval_ns: int) -> None: ...
