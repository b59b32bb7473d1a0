"""Actions that take long: what this node keeps and tells of a look at their processes.

What they wait for is judged in `core/slowness`. `AgentSlow` says when a look comes.
"""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.core.slowness import cause, is_alive
from quorate.model.agents.waits import WaitSample
from quorate.model.entries import ActionRequest
from quorate.model.ids import SECOND
from quorate.model.sentences import Said, Sentence, say
from quorate.model.words import in_words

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
        return msgspec.structs.replace(before, is_alive=False) if before is not None else Slow(None, (), after_ns, is_alive=False)
    return Slow(found.said, found.subject, after_ns, is_alive(look, found))


def takes_long(request: ActionRequest, slow: Slow) -> Sentence:
    return say("slowness.takes-long", resource=request.resource, operation=request.operation, time=f"{slow.after_ns / SECOND:.0f}s",
               limit=f"{request.timeout_ms / 1000:g}s", why=slow.said)  # fmt: skip


def reports(request: ActionRequest, slow: Slow, look: WaitSample) -> list[fx.Report]:
    """The report of a slow action for this node's log: the sentence, or the bare facts."""
    fields = {"resource": request.resource, "operation": request.operation, "time": f"{slow.after_ns / SECOND:.0f}s"}
    if slow.cause is not None:
        return [fx.Report(severity="notice", code="agent-slow", fields={**fields, "why": in_words(slow.cause)})]
    seen = [each for each in look.processes if each.part == "operation" and "-" not in each.states][-_NAMED_MAX:]
    doing = ", ".join(f"{each.name} (PID {each.pid}): {each.call or each.states}" for each in seen)
    return [fx.Report(severity="info", code="agent-slow-unexplained", fields={**fields, "processes": doing or "?"})]
