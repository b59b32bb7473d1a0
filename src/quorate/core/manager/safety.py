"""Nodes without any defence: exclusive services are not started until the operator says so in so many words.

Decided here: whether nothing but fencing keeps two sides apart (`rests_on_fencing`), and that the configuration then carries the
cluster option `two-nodes-without-defence`. A fresh cluster is born with `refused`; no change of the configuration takes that away
but `accepted`, the operator's word, which is never touched (`replication/guard`); the DC adds it where a defence was taken out of
the settings, and removes it when there is one again. What follows from it is the scheduler's (`scheduler/defence`): without
fencing nothing exclusive is started while it says `refused`.
"""

from __future__ import annotations

from lxml import etree

from quorate.core.quorum.conditions import is_bound, is_sound
from quorate.core.quorum.rights import one_may_take_over, sides_may_overlap
from quorate.core.replication.guard import CLIENT, refusal, refusal_element
from quorate.core.replication.output import Output
from quorate.core.scheduler import refused_resources
from quorate.core.scheduler.constraints.defence import ACCEPTED, REFUSED
from quorate.model.sentences import Sentence, say

from .awaited import row
from .cluster import KnownCluster
from .configuration import ManagerConfiguration
from .upkeep import Upkeep

SHOWN_MAX = 5


def rests_on_fencing(configuration: ManagerConfiguration, policy: str) -> bool:
    """Whether two sides that lose sight of each other would run the same things, were it not for fencing: one may take over while the
    other goes on; or, of two nodes, the one that loses need not have stopped by then."""
    electorate = configuration.electorate
    if sides_may_overlap(electorate, policy):
        return True
    if len(configuration.nodes) != 2 or not one_may_take_over(electorate, policy):
        return False
    watchdog_ms = configuration.watchdog_ms
    bound = is_bound(watchdog_ms, configuration.arbiters)
    return not is_sound(bound=bound, policy=policy, shares_quorum=False, watchdog_ms=watchdog_ms, fencing=False)


class Safety(Upkeep):
    name = CLIENT

    def __init__(self, cluster: KnownCluster) -> None:
        super().__init__(cluster)
        self._refused: tuple[object, tuple[str, ...]] = (None, ())

    def _look(self) -> list[Output]:
        cluster = self._cluster
        said = cluster.options.two_nodes_without_defence
        if rests_on_fencing(cluster.configuration, cluster.options.policy):
            return [] if said in (REFUSED, ACCEPTED) else [self._change("modify", "crm_config", refusal())]
        return [self._change("delete", "crm_config", etree.tostring(refusal_element()[0]))] if said == REFUSED else []

    def banner(self, *, fencing: bool) -> Sentence | None:
        """What the status says of it; None when there is nothing to say."""
        cluster = self._cluster
        if fencing or not rests_on_fencing(cluster.configuration, cluster.options.policy):
            return None
        count = len(cluster.configuration.nodes)
        if cluster.options.two_nodes_without_defence == ACCEPTED:
            return say("manager.two-accepted") if count == 2 else say("manager.nodes-accepted", count=count)
        at = cluster.policy_key()
        if self._refused[0] != at:
            self._refused = (at, refused_resources(cluster.state.cib.root, cluster.wall))
        names = self._refused[1]
        if not names:
            return None
        services = row(names, SHOWN_MAX)
        if count == 2:
            return say("manager.two-undefended", services=services)
        return say("manager.nodes-undefended", count=count, services=services)
