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
from quorate.model.messages.protocol import OpenQuestion
from quorate.model.sentences import say
from quorate.model.words import in_words

from ..cluster import Cluster
from ..signs import Signs
from ..standstill import Standstill, lacks_votes
from ..unfenced import CONFIRM
from .moments import Moments


def open_questions(
    cluster: Cluster, arbitration: Arbitration, standstill: Standstill, signs: Signs, moments: Moments, now: int
) -> Iterator[OpenQuestion]:
    if lacks_votes(cluster.situation):
        return
    postponed = arbitration.postponed(now) if cluster.situation.synced else ()
    for lost in arbitration.facts.lost:
        if lost.name in postponed:
            until = arbitration.postponed_until(lost)
            question = _of_takeover(lost, 0 if until >= NEVER else moments.wall_of(until, now, cluster.wall))
            if signs.of(lost.name) is not None:  # a yes would be refused
                question = msgspec.structs.replace(question, words=tuple(word for word in question.words if word != "now"))
            if question.words:
                yield question
    for waiting in standstill.lasting(now):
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
