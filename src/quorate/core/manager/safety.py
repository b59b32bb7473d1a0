"""Keeps a cluster that has no protection against split brain from starting services until the operator accepts the
risk.

For example, two nodes with `two_node`, no tie-breaker and `stonith-enabled=false` would both start the same service
when they lose contact. The cluster option `two-nodes-without-defence` guards against that:
- `refused`: while fencing is disabled, no *exclusive* service fails over (`scheduler/constraints/defence`).
- `accepted`: the operator has accepted the risk. The cluster never alters that decision.

The option is present whenever fencing is the only protection against split brain (`relies_on_fencing`). A new cluster
starts with `refused`, and a user cannot delete that value but only change it to `accepted` (`replication/guard`). If
the cluster loses its other protection, such as a tie-breaker, the DC adds `refused`. It deletes that value when the
protection is back.
"""

from __future__ import annotations

from typing import Protocol

from lxml import etree

from quorate.core.effects import ManagerOutput
from quorate.core.manager.upkeep import ConfigurationUpkeep
from quorate.core.quorum.rights import can_any_partition_take_over, partitions_may_overlap
from quorate.core.replication.guard import INTERNAL_CLIENT_NAME, two_node_refusal_element, two_node_refusal_xml
from quorate.core.scheduler.outcome import resources_refused_without_protection
from quorate.model.options import ClusterOptions
from quorate.model.options.cluster import ACCEPTED, REFUSED
from quorate.model.sentences import Sentence, say

from .cluster import ClusterView
from .cluster_wait import format_with_commas
from .configuration import ManagerConfiguration
from .own_options import stack_option_xml, watchdog_option_xml

MAX_SERVICES_SHOWN = 5  # the most service names that the banner lists


def needs_proof_of_stop(cluster: ClusterView) -> bool:
    """Return whether the other nodes take over from this one only after a fencing or the expiry of its promise."""
    record = cluster.promises.records.get(cluster.node)
    has_promise = cluster.configuration.can_self_fence and record is not None and record.promise.off_ms > 0
    return cluster.options.stonith_enabled or has_promise


def relies_on_fencing(configuration: ManagerConfiguration, policy: str) -> bool:
    """Return whether only fencing prevents two partitions that lose contact from running the same services.

    There are two such cases. In the first, one partition may fail services over while the other keeps running them. In
    the second, the cluster has two nodes, and the one that loses quorum is not certain to stop in time.
    """
    electorate = configuration.electorate
    if partitions_may_overlap(electorate, policy):
        return True
    if len(configuration.nodes) != 2 or not can_any_partition_take_over(electorate, policy):
        return False
    return not (configuration.can_self_fence and policy in ("stop", "suicide"))


def is_split_brain_accepted(configuration: ManagerConfiguration, options: ClusterOptions) -> bool:
    """Return whether only fencing could prevent a split brain, and the operator has chosen to run without it."""
    return options.two_nodes_without_defence == ACCEPTED and relies_on_fencing(
        configuration, options.effective_no_quorum_policy
    )


class SplitBrainGuardView(Protocol):
    """What other parts may read of `SplitBrainGuard`."""

    def banner(self, *, is_fencing_enabled: bool) -> Sentence | None: ...


class SplitBrainGuard(ConfigurationUpkeep):
    """Keeps the options that describe the stack and its protection, and builds the banner if it has none."""

    name = INTERNAL_CLIENT_NAME

    def __init__(self, cluster: ClusterView) -> None:
        super().__init__(cluster)
        self._blocked_cache: tuple[object, tuple[str, ...]] = (None, ())  # a cache: its key, and the blocked services

    def _corrections(self) -> list[ManagerOutput]:
        cluster = self._cluster
        updates = (
            watchdog_option_xml(cluster) if cluster.configuration.watchdog_ms else None,
            stack_option_xml(cluster),
        )
        return [*(self._change("modify", "crm_config", xml) for xml in updates if xml), *self._correct_refusal()]

    def _correct_refusal(self) -> list[ManagerOutput]:
        cluster = self._cluster
        value = cluster.options.two_nodes_without_defence
        if relies_on_fencing(cluster.configuration, cluster.options.effective_no_quorum_policy):
            return (
                [] if value in (REFUSED, ACCEPTED) else [self._change("modify", "crm_config", two_node_refusal_xml())]
            )
        return (
            [self._change("delete", "crm_config", etree.tostring(two_node_refusal_element()[0]))]
            if value == REFUSED
            else []
        )

    def banner(self, *, is_fencing_enabled: bool) -> Sentence | None:
        """Return the status banner about the missing protection against split brain, or None if there is nothing to
        report.
        """
        cluster = self._cluster
        if is_fencing_enabled or not relies_on_fencing(
            cluster.configuration, cluster.options.effective_no_quorum_policy
        ):
            return None
        count = len(cluster.configuration.nodes)
        if cluster.options.two_nodes_without_defence == ACCEPTED:
            return say("manager.two-accepted") if count == 2 else say("manager.nodes-accepted", count=count)
        cache_key = cluster.configuration_cache_key()
        if self._blocked_cache[0] != cache_key:
            self._blocked_cache = (
                cache_key,
                resources_refused_without_protection(cluster.state.cib.root, cluster.local_time),
            )
        names = self._blocked_cache[1]
        if not names:
            return None
        services = format_with_commas(names, MAX_SERVICES_SHOWN)
        if count == 2:
            return say("manager.two-undefended", services=services)
        return say("manager.nodes-undefended", count=count, services=services)
