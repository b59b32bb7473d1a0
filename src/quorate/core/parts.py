"""The interface of the manager's parts: events come in through `handle(event, moment)`.

A part names the events that it hears and the timers that it sets. `manager/router` has the parts in the order in which they hear an event.
Besides events, a part may answer questions of other parts and take their orders, such as `Executor.stop_all`: those are plain methods.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from typing import ClassVar

import msgspec

from quorate.core import events as ev
from quorate.core.effects import Output
from quorate.core.replication.state import ReplicatedState
from quorate.model.state.optional_parts import OptionalPart


class Moment(msgspec.Struct, frozen=True):
    """The time of an event, in BOOTTIME ns. It is all that the executor needs, which also runs on remote nodes."""

    now: int


class ClusterMoment(Moment, frozen=True):
    """The time of an event, and the cluster as it is then. `wall`: the time of day in seconds, as the driver said it last. `state` has
    the event's entry applied already. `name_of` gives the name of the node with an id."""

    wall: int
    state: ReplicatedState
    name_of: Callable[[int], str]


class ManagerPart(ABC):
    """A part of the manager. `EVENTS`: the classes of the events that it hears. `TIMERS`: how the names of its timers begin; it hears
    `TimerFired` for these, and no other part does. With `OPTIONAL`, an exception disables that optional part and not the manager."""

    EVENTS: ClassVar[tuple[type[ev.Routed], ...]] = ()
    TIMERS: ClassVar[tuple[str, ...]] = ()
    OPTIONAL: ClassVar[OptionalPart | None] = None

    @abstractmethod
    def handle(self, event: ev.Routed, moment: ClusterMoment) -> Sequence[Output]:
        """Take in one event. What is returned joins the manager's inner queue."""
