"""The work of one resource on one node: a queue of single actions and its recurring ones.

Decided here: nothing but the order. One action at a time; single ones in the order of the log, recurring ones take
their place in the same queue when they are due.
"""

from __future__ import annotations

from collections import deque

import msgspec

from quorate.model.entries import ActionRequest
from quorate.model.sentences import Said

from .slow import Slow

Name = tuple[str, str]  # target node, resource


class EarlyCheck(msgspec.Struct, kw_only=True):
    """Why a monitor runs before its time (`news`). `at`: ns, not earlier. `is_supervised`: somebody may be starting the service again.
    `answers`: bad ones that did not count."""

    at: int
    is_supervised: bool
    answers: int = 0


class Recurring(msgspec.Struct, kw_only=True):
    """A monitor that comes back. `reported`: what the log has of it. `changed_at`: wall seconds of the last change. `said`: hash of
    what its agent wrote to standard error the last time. `due`: ns, when it runs if no event comes. `late`: an event that came while it
    ran. `told_since`: ns, since when it runs out of time and this is only told; 0: it does not."""

    request: ActionRequest
    call_id: int
    reported: tuple[int, int, Said] | None = None
    last: tuple[int, int] | None = None
    changed_at: int = 0
    waiting: bool = False  # a job of it stands in the queue or runs
    said: int = 0
    due: int = 0
    heard: EarlyCheck | None = None
    late: EarlyCheck | None = None
    told_since: int = 0

    @property
    def slot(self) -> tuple[str, int]:
        return (self.request.operation, self.request.interval_ms)


class AgentJob(msgspec.Struct, kw_only=True):
    """One run. `local`: asked for by this executor itself, not by the log."""

    request: ActionRequest
    call_id: int
    queued_at: int
    run: str = ""  # key of its RunAgent
    not_before: int = 0
    begun_at: int = 0
    recurring: Recurring | None = None
    local: bool = False
    given_up: bool = False  # cancelled while it ran, or told already: its result is of no interest
    survives: bool = False  # it could not be ended: it may do its work yet
    slow: Slow | None = None  # since somebody has looked why it takes so long


class ResourceQueue(msgspec.Struct, kw_only=True):
    name: Name
    jobs: deque[AgentJob] = msgspec.field(default_factory=deque)
    current: AgentJob | None = None
    recurring: dict[tuple[str, int], Recurring] = msgspec.field(default_factory=dict)

    @property
    def is_idle(self) -> bool:
        return self.current is None and not self.jobs and not self.recurring
