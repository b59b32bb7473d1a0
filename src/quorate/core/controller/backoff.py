"""What comes again and again at once is slowed down, whatever the reason: by node, resource and operation, so that nothing else waits.

Some things lead to the same plan as before: a service that dies as soon as it runs, an agent that does not do what it says, a node that
refuses. Each is tried a few times at full speed, then with pauses that grow up to a bound. What ends something is never held up.

What runs once is counted over all nodes, too: else it would go from one to the next at full speed. Still its first try on a node waits
for nothing. The number of a clone's instance is dealt anew by each plan, so that an instance wanders without any reason of its own.

A change of the configuration may have mended anything: each is tried once at once, and counted on. An agent that writes to the
configuration while it runs has mended nothing of its own. A cleanup is about what it names: that is tried as if for the first time.

Every node counts what stands in the log, so that a new DC goes on with the pauses, and each can say what is slowed down.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping

import msgspec

from quorate.core.executor.activity import ENDING
from quorate.model.entries import ActionRequest, ActionResult, HistoryCleared
from quorate.model.graph import Action, ActionKind
from quorate.model.ids import SECOND
from quorate.model.sentences import Sentence, say

from .transition import integer

FREE = 4  # so often at full speed on one node; an instance with a number: on all together
FREE_ANYWHERE = 16  # any other that runs once, on all nodes together
PAUSE_NS = SECOND  # the first one; each further try doubles it
PAUSE_NS_MAX = 60 * SECOND
QUIET_NS = 10 * SECOND  # what was not asked for during so long, its pause aside, is new again
HABITS_MAX = 10_000

Place = tuple[str, str, str, int]  # node, resource, operation, interval in ms
ANYWHERE = ""  # in place of the node
_NEVER_HELD = ENDING | {"notify", "cancel"}
_ARRIVES = ("start", "migrate_to")  # with these a resource comes to a node; it is looked for on all of them at once


class Habit(msgspec.Struct):
    """The record of an action that repeats, and of the pause before its next try. `times` counts the tries in a row. `first`, `last` and
    `until` are in ns. `told`: people know of it. `spared`: the next try waits for nothing."""

    times: int = 0
    first: int = 0
    last: int = 0
    until: int = 0
    told: bool = False
    spared: bool = False

    def holds(self, now: int) -> bool:
        return self.until > now and not self.spared


def place_of(action: Action) -> Place:
    interval = integer(action.attributes.get("CRM_meta_interval"), 0) if action.kind is ActionKind.RESOURCE else 0
    return action.node or "", action.resource or "", action.operation, interval


class Backoff:
    """`tell` is called once for each habit that costs a pause."""

    def __init__(self, tell: Callable[[Action, int], None]) -> None:
        self._tell = tell
        self._habits: dict[Place, Habit] = {}
        self._refused: dict[Place, Habit] = {}

    def spare(self, own: Collection[str] = ()) -> None:
        """The configuration has changed: all is tried once at once. `own`: resources whose agents may have done it themselves."""
        for habits in (self._habits, self._refused):
            for place, habit in habits.items():
                habit.spared = habit.spared or place[1] not in own

    def forget(self, cleared: HistoryCleared) -> None:
        """Somebody wants to see it tried."""
        for habits in (self._habits, self._refused):
            for place in list(habits):
                if cleared.concerns(place[1]) and place[0] in (ANYWHERE, cleared.node or place[0]):
                    del habits[place]

    def forget_refusals(self) -> None:
        """Members or rights have changed."""
        self._refused.clear()

    def until(self, action: Action, now: int) -> int:
        """The time at which the action may begin; 0 if it may at once."""
        if (
            action.operation in _NEVER_HELD
            or action.kind is not ActionKind.RESOURCE
            and action.operation != "clear_failcount"
        ):
            return 0
        place = place_of(action)
        refused = self._refused.get(place)
        if refused is not None and refused.holds(now):
            return refused.until
        held = [habit for habit in self._habits_of(place) if habit.holds(now)]
        if not held:
            return 0
        longest = max(held, key=lambda habit: habit.until)
        if not longest.told:
            longest.told = True
            self._tell(action, longest.times)
        return longest.until

    def _habits_of(self, place: Place) -> Iterator[Habit]:
        """What may hold it up there."""
        here, anywhere = self._habits.get(place), self._habits.get((ANYWHERE, *place[1:]))
        if here is not None:
            yield here
            if anywhere is not None and here.last >= anywhere.first:
                yield anywhere

    def asked(self, request: ActionRequest, now: int) -> None:
        place = (request.node, request.resource, request.operation, request.interval_ms)
        self.begins(place, now)
        if request.operation in _ARRIVES and _runs_once(request.meta):
            self.begins((ANYWHERE, *place[1:]), now)

    def begins(self, place: Place, now: int) -> None:
        """Set the pause before the next time."""
        habit = self._habits.get(place)
        if habit is None or now > max(habit.last, habit.until) + QUIET_NS:
            if len(self._habits) >= HABITS_MAX:
                self._habits.clear()
            habit = self._habits[place] = Habit(first=now)
        habit.times += 1
        habit.last = now
        habit.spared = False
        if habit.times >= _free(place):
            habit.until = now + _pause(habit.times - _free(place))

    def slowed_down(self, now: int) -> list[Sentence]:
        """A sentence for each action that is slowed down, for whoever looks at the cluster."""
        slow = {
            place: habit.times
            for place, habit in sorted(self._habits.items())
            if habit.times > _free(place) and not habit.spared and now <= max(habit.last, habit.until) + QUIET_NS
        }
        told = {place[1:] for place in slow if place[0] != ANYWHERE}
        return [
            say(
                "manager.slowed-down",
                operation=place[2],
                resource=place[1],
                place=place[0] or say("manager.node-after-node"),
                times=times,
            )
            for place, times in slow.items()
            if place[2] not in _NEVER_HELD and (place[0] != ANYWHERE or place[1:] not in told)
        ]

    def refuse(self, asked: ActionResult, now: int) -> None:
        """Note that an action was not carried out, for a reason that may last. It is not tried a second time at full speed."""
        place = (asked.node, asked.resource, asked.operation, asked.interval_ms)
        self._habits.pop(place, None)
        if (anywhere := self._habits.get((ANYWHERE, *place[1:]))) is not None:
            anywhere.times, anywhere.until = anywhere.times - 1, 0
        habit = self._refused.setdefault(place, Habit())
        habit.times += 1
        habit.until = now + _pause(habit.times - 1)
        habit.spared = False


def _runs_once(meta: Mapping[str, str]) -> bool:
    """Instances of a clone that are alike run on many nodes by one name."""
    return "clone" not in meta or meta.get("globally_unique") == "true"


def _free(place: Place) -> int:
    return FREE if place[0] != ANYWHERE or ":" in place[1] else FREE_ANYWHERE


def _pause(doublings: int) -> int:
    return min(PAUSE_NS_MAX, PAUSE_NS << min(doublings, 10))
