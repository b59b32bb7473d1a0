"""Exponential backoff for actions that repeat in quick succession, whatever the reason.

Some problems lead to the same transition again and again: a service that dies as soon as it starts, an agent that does
not do what it reports, a node that refuses an action. Such an action is tried a few times at full speed, and then with
pauses that grow up to a limit. Attempts are counted by node, resource and operation, so that nothing else has to wait.
Actions that stop something are never delayed.

A resource that runs on only one node is also counted across all nodes, because it would otherwise move from node to
node at full speed. Its first attempt on each node is still not delayed. Each scheduler run assigns the numbers of clone
instances again, so an instance can move for no reason of its own.

A configuration change may have fixed anything, so each action is then tried once immediately, and the count continues.
This does not apply to a resource whose own agent may have written the change while it ran. A cleanup resets the counts
of the resources and nodes that it names.

Every node counts the entries of the replicated log, so that a new DC continues the pauses and any node can show what is
delayed.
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

FREE = 4  # attempts at full speed on one node; for a numbered instance, on all nodes together
FREE_ANYWHERE = 16  # for any other resource that runs on only one node, on all nodes together
PAUSE_NS = SECOND  # the first pause; each further attempt doubles it
PAUSE_NS_MAX = 60 * SECOND
QUIET_NS = 10 * SECOND  # the count restarts if an action is not requested for this long after its pause
HABITS_MAX = 10_000

Place = tuple[str, str, str, int]  # node, resource, operation, interval in ms
ANYWHERE = ""  # the node in a key that counts across all nodes
_NEVER_HELD = ENDING | {"notify", "cancel"}
# these bring a resource to a node; probes, in contrast, run on all nodes at once
_ARRIVES = ("start", "migrate_to")


class Habit(msgspec.Struct):
    """The record of an action that repeats, and of the pause before its next attempt."""

    times: int = 0  # consecutive attempts
    first: int = 0  # time of the first attempt, in ns
    last: int = 0  # time of the last attempt, in ns
    until: int = 0  # end of the pause, in ns
    told: bool = False  # whether the repetition has been reported
    spared: bool = False  # whether the next attempt skips the pause

    def holds(self, now: int) -> bool:
        return self.until > now and not self.spared


def place_of(action: Action) -> Place:
    interval = integer(action.attributes.get("CRM_meta_interval"), 0) if action.kind is ActionKind.RESOURCE else 0
    return action.node or "", action.resource or "", action.operation, interval


class Backoff:
    """The attempt counts and pauses of all actions. `report` is called once for each series of attempts that causes a
    pause.
    """

    def __init__(self, tell: Callable[[Action, int], None]) -> None:
        self._tell = tell
        self._habits: dict[Place, Habit] = {}
        self._refused: dict[Place, Habit] = {}

    def spare(self, own: Collection[str] = ()) -> None:
        """Let each action be tried once immediately, because the configuration has changed.

        The resources in `own` are excepted, because their agents may have made the change themselves.
        """
        for habits in (self._habits, self._refused):
            for place, habit in habits.items():
                habit.spared = habit.spared or place[1] not in own

    def forget(self, cleared: HistoryCleared) -> None:
        """Reset the counts that a cleanup names, because the operator wants those actions tried again."""
        for habits in (self._habits, self._refused):
            for place in list(habits):
                if cleared.concerns(place[1]) and place[0] in (ANYWHERE, cleared.node or place[0]):
                    del habits[place]

    def forget_refusals(self) -> None:
        """Forget the refused actions, because the membership or the partition's permissions have changed."""
        self._refused.clear()

    def until(self, action: Action, now: int) -> int:
        """Return the time at which the action may start, or 0 if it may start now."""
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
        """Yield the records that can delay the action with this key."""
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
        """Count an attempt, and set the pause before the next one."""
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
        """Return a localized message for each delayed action, for the cluster status."""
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
        """Record that an action was refused, for a reason that may last. Even its second attempt is delayed."""
        place = (asked.node, asked.resource, asked.operation, asked.interval_ms)
        self._habits.pop(place, None)
        if (anywhere := self._habits.get((ANYWHERE, *place[1:]))) is not None:
            anywhere.times, anywhere.until = anywhere.times - 1, 0
        habit = self._refused.setdefault(place, Habit())
        habit.times += 1
        habit.until = now + _pause(habit.times - 1)
        habit.spared = False


def _runs_once(meta: Mapping[str, str]) -> bool:
    """Return whether the resource runs on only one node. The instances of an anonymous clone run on many nodes under
    one name.
    """
    return "clone" not in meta or meta.get("globally_unique") == "true"


def _free(place: Place) -> int:
    return FREE if place[0] != ANYWHERE or ":" in place[1] else FREE_ANYWHERE


def _pause(doublings: int) -> int:
    return min(PAUSE_NS_MAX, PAUSE_NS << min(doublings, 10))
