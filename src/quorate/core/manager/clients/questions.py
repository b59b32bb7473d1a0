"""Lists the decisions that wait for an operator, with the possible answers, for the cluster status.

There are two kinds of question:

- "May the services of this lost node fail over?" It is open while the failover is postponed.
- "Is this node certainly off?" It is asked only after the cluster has waited long enough to log a warning, because a
  fence device usually answers it before then.

An answer is not offered if it would be refused because the node is alive, or if it would change nothing because this
partition has too few votes.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.core.arbitration.lost_node_waits import NEVER
from quorate.core.arbitration.machine import Arbitration, LostNode
from quorate.core.manager.signs_of_life import Signs
from quorate.model.ids import SECOND
from quorate.model.messages.protocol import OpenQuestion
from quorate.model.sentences import say
from quorate.model.words import in_words

from ..cluster import KnownCluster
from ..waiting_for import CONFIRM_COMMAND, WaitingFor, lacks_votes

KEPT_MAX = 256  # the number of conversions that `WallTimes` caches


class WallTimes:
    """Converts times of the monotonic clock (ns) to wall-clock seconds.

    Each time is converted once and then cached. The two clocks do not start a new second at the same instant, so
    another conversion could differ, and a client that compares two status replies would mistake that for a change.
    """

    def __init__(self) -> None:
        self._known: dict[int, int] = {}

    def wall_of(self, at: int, now: int, wall: int) -> int:
        """Return the wall-clock time of `at`. `now` and `wall` are the current readings of the two clocks."""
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
    """Yield the questions that an operator can answer now."""
    if lacks_votes(cluster.situation):
        return
    postponed = arbitration.postponed_nodes(now) if cluster.situation.synced else ()
    for lost in arbitration.facts.lost:
        if lost.name in postponed:
            until = arbitration.postponed_until(lost)
            question = _failover_question(lost, 0 if until >= NEVER else wall_times.wall_of(until, now, cluster.wall))
            if signs.best_sign(lost.name) is not None:  # a "now" would be refused, because the node is alive
                question = msgspec.structs.replace(
                    question, words=tuple(choice for choice in question.words if choice != "now")
                )
            if question.words:
                yield question
    for waiting in waiting_for.reported_waits(now):
        command, _, name = waiting.command.rpartition(" ")
        if command == CONFIRM_COMMAND and name not in postponed:
            record = cluster.state.record(name)
            yield OpenQuestion(
                id=f"off:{name}:{record.boot_id}",
                node=name,
                words=("off",),
                text=in_words(waiting.said),
                boot_id=record.boot_id,
                loss=record.losses,
            )


def _failover_question(lost: LostNode, until: int) -> OpenQuestion:
    """Return the question whether a lost node's services may fail over. After a "no", the operator can still answer
    "now".

    `until` is the wall-clock time at which the postponement ends by itself, or 0 if it never does.
    """
    is_refused = lost.word == "no"
    message = say("manager.takeover-denied" if is_refused else "manager.takeover-open", node=lost.name)
    return OpenQuestion(
        id=f"takeover:{lost.name}:{lost.boot_id}",
        node=lost.name,
        words=("now",) if is_refused else ("now", "no"),
        text=in_words(message),
        boot_id=lost.boot_id,
        loss=lost.loss,
        until=until,
    )
