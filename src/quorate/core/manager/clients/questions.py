"""Lists the decisions that wait for an operator, with the possible answers, for the cluster status.

There are two kinds of question:

- "May the services of this lost node fail over?" It is asked while the cluster is configured to postpone that failover.
  The answers are "now" and "no".
- "Is this node certainly off?" Fencing usually settles this, so it is asked only once the cluster has waited long
  enough to log a warning.

An answer is not offered if it would be refused because the node is alive, or if it would change nothing because this
partition has too few votes. Nor is one that takes a node for off, while this node is the one that is cut off.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.core.arbitration.interface import ArbitrationView
from quorate.core.lost_nodes.node import LostNode
from quorate.core.lost_nodes.outlook import NEVER
from quorate.core.manager.signs_of_life import SignsOfLife
from quorate.model.ids import SECOND
from quorate.model.messages.protocol import PendingDecision
from quorate.model.sentences import say
from quorate.model.words import in_words

from ..cluster import ClusterView
from ..fencing_waits import CONFIRM_COMMAND
from ..waiting_for import WaitsView, lacks_votes

CACHED_TIMES_MAX = 256  # the number of conversions that `WallTimeConverter` caches


class WallTimeConverter:
    """Converts times of the monotonic clock (ns) to wall-clock seconds.

    Each time is converted once and then cached. The two clocks do not start a new second at the same instant, so
    another conversion could differ, and a client that compares two status replies would mistake that for a change.
    """

    def __init__(self) -> None:
        self._cache: dict[int, int] = {}

    def wall_time_of(self, at: int, now: int, wall: int) -> int:
        """Return the wall-clock time of `at`. `now` and `wall` are the current readings of the two clocks."""
        if at not in self._cache:
            if len(self._cache) >= CACHED_TIMES_MAX:
                del self._cache[next(iter(self._cache))]
            self._cache[at] = wall + (at - now) // SECOND
        return self._cache[at]


def open_questions(
    cluster: ClusterView,
    arbitration: ArbitrationView,
    waiting_for: WaitsView,
    signs: SignsOfLife,
    wall_times: WallTimeConverter,
    now: int,
) -> Iterator[PendingDecision]:
    """Yield the questions that an operator can answer now."""
    if lacks_votes(cluster.situation):
        return
    delay_ends = {hold.node: hold.ends_at for hold in arbitration.delay_holds(now) if cluster.situation.synced}
    for lost_node in arbitration.facts.lost_nodes:
        if (ends_at := delay_ends.get(lost_node.name)) is not None:
            question = _failover_question(
                lost_node,
                0 if ends_at >= NEVER else wall_times.wall_time_of(ends_at, now, cluster.wall_time),
            )
            if cluster.dead_ports or signs.best_sign(lost_node.name) is not None:
                question = msgspec.structs.replace(
                    question, choices=tuple(choice for choice in question.choices if choice != "now")
                )
            if question.choices:
                yield question
    for wait in waiting_for.reported_waits(now):
        command, _, name = wait.command.rpartition(" ")
        if command == CONFIRM_COMMAND and name not in delay_ends:
            record = cluster.state.record(name)
            yield PendingDecision(
                id=f"off:{name}:{record.boot_id}",
                node=name,
                choices=("off",),
                text=in_words(wait.localized_message),
                boot_id=record.boot_id,
                loss_number=record.loss_count,
            )


def _failover_question(lost_node: LostNode, ends_at: int) -> PendingDecision:
    """Return the question whether a lost node's services may fail over. After a "no", the operator can still answer
    "now".

    `ends_at` is the wall-clock time at which the postponement ends by itself, or 0 if it never does.
    """
    is_refused = lost_node.decision == "no"
    message = say("manager.takeover-denied" if is_refused else "manager.takeover-open", node=lost_node.name)
    return PendingDecision(
        id=f"takeover:{lost_node.name}:{lost_node.boot_id}",
        node=lost_node.name,
        choices=("now",) if is_refused else ("now", "no"),
        text=in_words(message),
        boot_id=lost_node.boot_id,
        loss_number=lost_node.loss_number,
        deadline_at=ends_at,
    )
