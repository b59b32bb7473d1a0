"""The interface of the state machines (parts) that make up the manager, the node's cluster manager process.

Each part receives events through `handle(event, moment)`, and declares the events that it handles and the timers that
it sets. `moment` holds the time of the event and the cluster's state. `manager/router` lists the parts in the order in
which they receive an event. A part may also offer queries and commands to other parts, such as `Executor.stop_all`.
Those are plain methods.

A part holds another one only through a protocol. One such as `ExecutorView` has queries, which change nothing. One such
as `ExecutorForStops` has the commands for one use. Source: docs/decisions/0910-parts-hold-views.md.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from typing import ClassVar

import msgspec

from quorate.core import events as ev
from quorate.core.effects import ManagerOutput
from quorate.core.replication.state import ReplicatedState
from quorate.model.state.optional_parts import OptionalPart


class EventContext(msgspec.Struct, frozen=True):
    """The time of an event, in BOOTTIME ns.

    The executor needs only this context. It also runs on remote nodes, which have no copy of the cluster's state.
    """

    now: int


class ClusterEventContext(EventContext, frozen=True):
    """The time of an event, and the state of the cluster at that time."""

    wall: int  # the wall-clock time in seconds, as last reported by the manager's I/O loop
    state: ReplicatedState  # with the event's log entry already applied
    name_of: Callable[[int], str]  # returns the name for a node ID


class ManagerPart(ABC):
    """A part of the manager.

    - `EVENTS` are the classes of the events that it receives.
    - `TIMERS` are the prefixes of its timer names. Only this part receives `TimerFired` for those timers.
    - If `OPTIONAL` is set, an exception disables only that optional part instead of the whole manager.
    """

    EVENTS: ClassVar[tuple[type[ev.RoutedEvent], ...]] = ()
    TIMERS: ClassVar[tuple[str, ...]] = ()
    OPTIONAL: ClassVar[OptionalPart | None] = None

    @abstractmethod
    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        """Handle one event. The returned outputs are added to the manager's internal queue."""
