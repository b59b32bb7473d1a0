"""The DC's runs of the scheduler: when it runs again by itself, and what people are told when it fails again and again.

It runs again at the end of the recheck interval, and at a date that changes the outcome.
Dates are of the wall clock, timers of the one clock that nobody sets. So while a date is awaited the wall clock is looked at now and
then: when somebody has put it forward, the date is over long before its timer.
"""

from __future__ import annotations

import msgspec

from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.private import known_attribute
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.sentences import Sentence, say

LOOK_NS = 30 * SECOND  # between two looks at the wall clock


class Recheck(msgspec.Struct):
    """The time of the DC's next recheck. `date` is a second of the wall clock, or None if no date is awaited. `end` is the end of the
    recheck interval, by the clock that nobody sets, or 0 if there is no interval."""

    date: int | None = None
    end: int = 0

    def begin(self, interval_ms: int, date: int | None, now: int) -> None:
        self.date = date
        self.end = now + interval_ms * MILLISECOND if interval_ms else 0

    def is_due(self, now: int, wall: int) -> bool:
        return (self.date is not None and wall >= self.date) or bool(self.end and now >= self.end)

    def next_look(self, now: int, wall: int) -> int | None:
        """The time for which to set the timer, or None if nothing is awaited. A date that has come meanwhile is looked at in a second, not
        at once again and again."""
        times = [self.end] if self.end else []
        if self.date is not None:
            times.append(now + min(max(1, self.date - wall) * SECOND, LOOK_NS))
        return min(times, default=None)


# A scheduler that fails again and again: nothing is started, moved or recovered then, so every node tells people.
# The DC says it by a private attribute of its own, with what is known: the input, the error, and which changes came since the last run
# that succeeded. The attribute goes with the next run that does.


ATTRIBUTE = "#scheduler-fails"
TIMES = 2  # in a row: what fails once may have come at a bad moment
ERROR_MAX = 300  # characters


class Failing(msgspec.Struct):
    """Counts the failures of the scheduler, and tells all nodes when they repeat. `times` counts the failures in a row. `planned` is the
    epoch of the last configuration for which there was a plan, or -1 if none is known."""

    node: str
    times: int = 0
    planned: int = -1
    number: int = 0

    def failed(self, state: ReplicatedState, error: str, input_name: str) -> entries.Entry | None:
        """What all nodes are to know."""
        self.times += 1
        if self.times < TIMES:
            return None
        return self._say(state, f"{error[:ERROR_MAX].rstrip('.')}. {_input(input_name)}{self._changes(state.cib)}")

    def succeeded(self, state: ReplicatedState) -> entries.Entry | None:
        self.times, self.planned = 0, state.cib.version.epoch
        return self._say(state, None)

    def _say(self, state: ReplicatedState, text: str | None) -> entries.Entry | None:
        if known_attribute(state.cib, self.node, ATTRIBUTE) == text:
            return None
        self.number += 1
        request = f"scheduler:{self.node}:{state.record(self.node).incarnation}:{self.number}"
        return entries.AttributeUpdate(request=request, node=self.node, name=ATTRIBUTE, value=text, private=True)

    def _changes(self, cib: Cib) -> str:
        if cib.version.epoch == self.planned:
            return "The configuration is the one that could be planned before, so look at the status in it and at `quorate history`"
        author = " ".join(
            f"{word} {value}"
            for word, name in (
                ("by", "update-user"),
                ("with", "update-client"),
                ("on", "update-origin"),
                ("at", "cib-last-written"),
            )
            if (value := cib.root.get(name))
        )
        last = f"The configuration was last changed {author}. " if author else ""
        if self.planned < 0:
            return (
                f"{last}Look for what is wrong in `quorate history`, and go back with `quorate history restore NUMBER`"
            )
        return (
            f"{last}Change {self.planned} could still be planned: `quorate history diff {self.planned}` tells what came since, "
            f"`quorate history restore {self.planned}` takes it back"
        )


def _input(name: str) -> str:
    return f"The input is {name}. " if name else ""


def said(cib: Cib, dc: str | None) -> Sentence | None:
    """The sentence that says that the DC's scheduler fails, or None. It is for whoever looks at the cluster, on any node."""
    told = known_attribute(cib, dc, ATTRIBUTE) if dc is not None else None
    return None if dc is None or told is None else say("manager.scheduler-fails", node=dc, error=told)
