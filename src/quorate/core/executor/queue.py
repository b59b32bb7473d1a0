"""The work of one resource on one node: a queue of single actions, its recurring ones, and what is known of one that takes long.

One action runs at a time: single ones in the order of the log. Recurring ones take their place in the same queue when they are due.
"""

from __future__ import annotations

from collections import deque

import msgspec

from quorate.core import effects as fx
from quorate.core.slowness import cause, is_alive
from quorate.model.agents.waits import WaitSample
from quorate.model.entries import ActionRequest
from quorate.model.ids import SECOND
from quorate.model.sentences import Said, Sentence, say
from quorate.model.words import in_words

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
    """One run. `local`: asked for by this executor itself, not by the log. `tries`: how often it has failed before (`gaps`)."""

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
    tries: int = 0
    slow: Slow | None = None  # since somebody has looked why it takes so long

    @property
    def is_own_probe(self) -> bool:
        return self.local and self.request.operation == "monitor"


class ResourceQueue(msgspec.Struct, kw_only=True):
    name: Name
    jobs: deque[AgentJob] = msgspec.field(default_factory=deque)
    current: AgentJob | None = None
    recurring: dict[tuple[str, int], Recurring] = msgspec.field(default_factory=dict)

    @property
    def is_idle(self) -> bool:
        return self.current is None and not self.jobs and not self.recurring


# What this node keeps and tells of a look at their processes. What they wait for is judged in `core/slowness`. `AgentSlow` says when a
# look comes.

TOLD_NS = 3600 * SECOND  # of a monitor that always runs out of time: so long it is only told
_NAMED_MAX = 5


class Slow(msgspec.Struct, frozen=True):
    """What a look at a slow action has found. `cause` is the sentence, or None where no rule fits. `after_ns` is how long the action had
    run. `is_alive` says whether the service is alive."""

    cause: Sentence | None
    subject: tuple[str, ...]
    after_ns: int
    is_alive: bool

    @property
    def said(self) -> Said:
        return self.cause or ""


def judged(look: WaitSample, before: Slow | None, after_ns: int) -> Slow:
    """A look that finds nothing does not contradict the one before it; one that finds something else does."""
    found = cause(look)
    if found is None:
        return (
            msgspec.structs.replace(before, is_alive=False)
            if before is not None
            else Slow(None, (), after_ns, is_alive=False)
        )
    return Slow(found.said, found.subject, after_ns, is_alive(look, found))


def takes_long(request: ActionRequest, slow: Slow) -> Sentence:
    return say(
        "slowness.takes-long",
        resource=request.resource,
        operation=request.operation,
        time=f"{slow.after_ns / SECOND:.0f}s",
        limit=f"{request.timeout_ms / 1000:g}s",
        why=slow.said,
    )


def reports(request: ActionRequest, slow: Slow, look: WaitSample) -> list[fx.Report]:
    """The report of a slow action for this node's log: the sentence, or the bare facts."""
    fields = {"resource": request.resource, "operation": request.operation, "time": f"{slow.after_ns / SECOND:.0f}s"}
    if slow.cause is not None:
        return [fx.Report(severity="notice", code="agent-slow", fields={**fields, "why": in_words(slow.cause)})]
    seen = [each for each in look.processes if each.part == "operation" and "-" not in each.states][-_NAMED_MAX:]
    doing = ", ".join(f"{each.name} (PID {each.pid}): {each.call or each.states}" for each in seen)
    return [fx.Report(severity="info", code="agent-slow-unexplained", fields={**fields, "processes": doing or "?"})]
