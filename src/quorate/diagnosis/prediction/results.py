"""What a prediction says: which services are interrupted, where they go, and for how long."""

from __future__ import annotations

from enum import Enum
from typing import Protocol

import msgspec

from quorate.model.sentences import LocalizedText, Sentence

from .events import Event
from .state import LiveState


class Fate(Enum):
    """What happens to a service that is affected."""

    MOVES = "moves"  # it stops, or is demoted, and continues on another node
    MIGRATES = "migrates"  # it moves without stopping
    RESTARTS = "restarts"  # it stops and starts again on the same node
    SHRINKS = "shrinks"  # a clone loses instances, and the others keep serving
    STARTS = "starts"  # it does not serve now, and will
    STOPS = "stops"  # it will serve nowhere
    BLOCKED = "blocked"  # it is left in an unknown state, and cannot be recovered until an operator acts


class ServiceImpact(msgspec.Struct, frozen=True, kw_only=True):
    """What happens to one primitive, named by its configured id. All instances of a clone are one service."""

    primitive: str
    resource: str  # the top-level resource that contains it
    fate: Fate
    origin_nodes: tuple[str, ...]  # where it serves now; for a promotable clone, where it is promoted
    target_nodes: tuple[str, ...]  # where it serves afterwards
    # Where it runs afterwards in any role. A promotable clone that no node can promote STOPS, but still has these.
    running_nodes: tuple[str, ...] = ()
    outage_ms: int | None = None  # None if it was not timed or does not end, which is never the same as 0

    @property
    def is_interrupted(self) -> bool:
        return self.fate in (Fate.MOVES, Fate.RESTARTS, Fate.STOPS, Fate.BLOCKED)


class PrimaryImpact(msgspec.Struct, frozen=True, kw_only=True):
    """What happens to a primary that is elected through the store, such as Patroni's."""

    attribute: str  # the node attribute that marks the holder of the leader key; "" if the key has none
    node: str  # the present holder
    # The node that can take the key over. It is "" if there is none, and `node` if the primary stays where it is while
    # the services that follow it must leave.
    successor: str
    outage_ms: int | None = None


class OrderLoop(msgspec.Struct, frozen=True, kw_only=True):
    """Steps of a plan that wait for one another, so that none of them is taken."""

    services: tuple[str, ...]  # top-level resources
    constraints: tuple[str, ...]
    description: Sentence  # It names the services, and what each constraint demands.


class Prediction(msgspec.Struct, frozen=True, kw_only=True):
    """The consequences of one event. Services that it does not affect are left out."""

    services: tuple[ServiceImpact, ...] = ()
    pending: tuple[ServiceImpact, ...] = ()  # what happens in the same way without the event, and is not in `services`
    primaries: tuple[PrimaryImpact, ...] = ()
    fenced_nodes: tuple[str, ...] = ()
    failed_starts: tuple[tuple[str, str], ...] = ()  # those of `LiveState.failing_starts` that the event leads to
    loops: tuple[OrderLoop, ...] = ()  # They keep their services where they are, or down.
    loses_quorum: bool = False
    # Quorum is kept only with the votes of these arbiters, which the remaining nodes will request.
    needed_arbiters: tuple[str, ...] = ()
    unknowns: tuple[LocalizedText, ...] = ()  # what could not be predicted or was assumed, and why

    @property
    def interrupted(self) -> tuple[ServiceImpact, ...]:
        return tuple(service for service in self.services if service.is_interrupted)


class OutageTimer(Protocol):
    """Fills in the durations of a prediction."""

    def __call__(self, state: LiveState, event: Event, prediction: Prediction, /) -> Prediction:
        """Return `prediction` with each `outage_ms` that can be timed."""
