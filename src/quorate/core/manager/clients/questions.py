"""What only a person can decide, and what can be said to it: for a status.

Decided here: when something is a question. The takeover of a lost node is one while it waits for a word. Whether a node is certainly off
is asked only where the cluster has waited for that long enough to tell people of it: as a rule a device settles it before. An answer that
would be refused, because the node is alive, or that would change nothing, because this side has too few votes, is not offered.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.core.arbitration.lost_node_waits import NEVER
from quorate.core.arbitration.machine import Arbitration, LostNode
from quorate.model.ids import SECOND
from quorate.model.messages.protocol import OpenQuestion
from quorate.model.sentences import say
from quorate.model.words import in_words

from ..cluster import KnownCluster
from ..signs import Signs
from ..waiting_for import CONFIRM, WaitingFor, lacks_votes

# Moments of the monotonic clock as wall seconds.


KEPT_MAX = 256


class WallTimes:
    """Each is counted once: the clocks do not change their seconds at the same instant, and who compares two looks at the cluster would
    take the difference for news."""

    def __init__(self) -> None:
        self._known: dict[int, int] = {}

    def wall_of(self, at: int, now: int, wall: int) -> int:
        if at not in self._known:
            if len(self._known) >= KEPT_MAX:
                del self._known[next(iter(self._known))]
            self._known[at] = wall + (at - now) // SECOND
        return self._known[at]


def open_questions(
    cluster: KnownCluster,
    arbitration: Arbitration,
    waiting_for: WaitingFor,
    signs: Signs,
    wall_times: WallTimes,
    now: int,
) -> Iterator[OpenQuestion]:
    if lacks_votes(cluster.situation):
        return
    postponed = arbitration.postponed(now) if cluster.situation.synced else ()
    for lost in arbitration.facts.lost:
        if lost.name in postponed:
            until = arbitration.postponed_until(lost)
            question = _of_takeover(lost, 0 if until >= NEVER else wall_times.wall_of(until, now, cluster.wall))
            if signs.of(lost.name) is not None:  # a yes would be refused
                question = msgspec.structs.replace(
                    question, words=tuple(word for word in question.words if word != "now")
                )
            if question.words:
                yield question
    for waiting in waiting_for.lasting(now):
        command, _, name = waiting.command.rpartition(" ")
        if command == CONFIRM and name not in postponed:
            record = cluster.state.record(name)
            yield OpenQuestion(
                id=f"off:{name}:{record.boot_id}",
                node=name,
                words=("off",),
                text=in_words(waiting.said),
                boot_id=record.boot_id,
                loss=record.losses,
            )


def _of_takeover(lost: LostNode, until: int) -> OpenQuestion:
    """A no can still become a yes."""
    is_refused = lost.word == "no"
    said = say("manager.takeover-denied" if is_refused else "manager.takeover-open", node=lost.name)
    return OpenQuestion(
        id=f"takeover:{lost.name}:{lost.boot_id}",
        node=lost.name,
        words=("now",) if is_refused else ("now", "no"),
        text=in_words(said),
        boot_id=lost.boot_id,
        loss=lost.loss,
        until=until,
    )
