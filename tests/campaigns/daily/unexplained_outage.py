"""A simulation checker for unexplained outages: a service is down for a long time, a node could run it, and the cluster
gives no reason.

Any of these counts as a reason: a cause from `quorate explain`, a failure in the history, an action that the status
shows as pending, or something that the cluster says it is waiting for. If there is no reason, the cluster believes that
the service is about to start, but nothing starts it. The checker asks twice before it reports a violation, because a
failure may expire at the very moment of the first query.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from quorate.model.ids import SECOND
from quorate.simulation import idle
from quorate.simulation.expected import expected_resources
from quorate.simulation.world import Violation

if TYPE_CHECKING:
    from quorate.simulation.cluster import SimulatedCluster

POLL_NS = 5 * SECOND
SCHEDULING_GRACE_NS = 2 * POLL_NS  # The execution of a transition starts well within this time.
LONG_OUTAGE_NS = 60 * SECOND  # Longer than the slowest start.
# The keys of `quorate explain --json` that give a reason.
CAUSE_KEYS = ("not_running", "blocked", "awaited", "failures")

ExplainFunction = Callable[[str], str]
"""Returns the output of `quorate explain RESOURCE --json`, or "" if no node can be asked."""


class UnexplainedOutageChecker:
    """Checks periodically that every long outage has an explanation. Call `watch` to start it."""

    def __init__(self, cluster: SimulatedCluster, explain: ExplainFunction) -> None:
        self._cluster = cluster
        self._explain = explain
        self._last_idle_at = 0  # When the DC last had nothing to schedule.
        self._down_since: dict[str, int] = {}  # Primitive -> since when it has run nowhere.
        self._unexplained_resources: set[str] = set()  # The resources that had no explanation at the last check.

    def watch(self) -> None:
        long_outages = self._long_outages()
        self._unexplained_resources &= set(long_outages)
        for resource in long_outages:
            self._check_explanation(resource)
        self._cluster.world.after(POLL_NS, self.watch)

    def _long_outages(self) -> list[str]:
        cluster, now = self._cluster, self._cluster.world.now
        dc = idle.find_dc(cluster)
        if dc is None:
            self._down_since.clear()
            return []
        active_resources = {
            resource.partition(":")[0] for node in cluster.all_nodes.values() for resource in node.machine.services
        }
        expected_active = {
            name
            for name, expectation in expected_resources(dc.state.cib.configuration, len(cluster.all_nodes)).items()
            if expectation.min_active_count
        }
        self._down_since = {
            name: self._down_since.get(name, now) for name in sorted(expected_active - active_resources)
        }
        has_pending_action = any(
            not request.interval_ms for request in dc.state.pending_actions.values()
        )  # A start, a stop or a probe.
        is_planning = not dc.controller.is_idle and now - self._last_idle_at < SCHEDULING_GRACE_NS
        self._last_idle_at = self._last_idle_at if is_planning else now
        return (
            []
            if has_pending_action or is_planning
            else [name for name, since in self._down_since.items() if now - since > LONG_OUTAGE_NS]
        )

    def _check_explanation(self, resource: str) -> None:
        since, output = self._down_since[resource], self._explain(resource)
        if not output:
            return
        report = json.loads(output)
        if report["waiting"] or any(_has_cause(primitive) for primitive in report["primitives"]):
            self._down_since[resource] = self._cluster.world.now  # It is checked again later.
        elif resource in self._unexplained_resources:
            seconds = (self._cluster.world.now - since) // SECOND
            # an unexplained outage
            raise Violation("down-untold", f"{resource} has run nowhere for {seconds} s, and nothing says why")
        else:
            self._unexplained_resources.add(resource)


def _has_cause(explanation: dict[str, Any]) -> bool:
    return any(explanation[cause] for cause in CAUSE_KEYS)
