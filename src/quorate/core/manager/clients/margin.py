"""Whether the cluster can lose one more node and keep its quorum."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.core.arbitration.machine import Arbitration
from quorate.core.quorum.conditions import Presence
from quorate.core.quorum.rights import Electorate, Known, Standing, is_quorate
from quorate.model.arbiters import Verdict
from quorate.model.sentences import Sentence, say

from ..cluster import Cluster

_GO_ON = ("ignore", "freeze")  # policies that stop nothing for want of quorum


def thin_quorum(cluster: Cluster, arbitration: Arbitration, now: int) -> Sentence | None:
    """A warning that the loss of one more node would cost the quorum. None where it would not, and while all nodes are here: how many may
    fail then is a matter of the configuration."""
    rights, presences, electorate = cluster.situation.rights, cluster.state.presences, cluster.electorate
    away = tuple(name for name in electorate.votes if presences.get(name) not in (Presence.ONLINE, Presence.JOINING, Presence.GRACED))
    if not rights.quorate or not away or rights.policy in _GO_ON:
        return None
    standing = arbitration.standing(now)
    if all(line.last is None or line.last.verdict is not Verdict.SILENT for line in arbitration.lines if line.votes):
        standing = msgspec.structs.replace(standing, granted=electorate.arbiter_votes)  # they are asked at once
    here = [name for name in electorate.votes if presences.get(name) is Presence.ONLINE]
    if len(here) < 2 or all(_goes_on(electorate, presences, name, standing) for name in here):
        return None
    return say("manager.thin-quorum", nodes=away)


def _goes_on(electorate: Electorate, presences: Mapping[str, Presence], lost: str, standing: Standing) -> bool:
    known = Known(presences={**presences, lost: Presence.LOST}, seen_all=True, synced=True, writable=True, policy="stop", standing=standing)
    return is_quorate(electorate, known)[0]
