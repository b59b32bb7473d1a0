"""A checker for unexplained outages: a service is down for a long time, a node could run it, and the cluster gives no
reason.

Any of these counts as a reason: a cause from `quorate explain`, a failure in the history, an action that the status
shows as pending, or something that the manager says it is waiting for. Without one, the cluster believes that the
service is about to start, but nothing starts it. The checker asks twice before it reports a violation, because a
failure may expire at the very moment of the first query.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from quorate.model.ids import SECOND
from quorate.simulation import idle
from quorate.simulation.expected import expected
from quorate.simulation.world import Violation

if TYPE_CHECKING:
    from quorate.simulation.cluster import SimulatedCluster

LOOK_NS = 5 * SECOND
PLANNED_NS = 2 * LOOK_NS  # The execution of a transition starts well within this time.
LONG_NS = 60 * SECOND  # Longer than the slowest start.
CAUSES = ("not_running", "blocked", "awaited", "failures")

Explain = Callable[[str], str]
"""What `quorate explain RESOURCE --json` says; "" where nobody can be asked."""


class Untold:
    """Checks periodically that every long outage has an explanation. Call `watch` to start it."""

    def __init__(self, cluster: SimulatedCluster, explain: Explain) -> None:
        self._cluster = cluster
        self._explain = explain
        self._planned_at = 0  # When the DC last had nothing to schedule.
        self._down: dict[str, int] = {}  # Primitive -> since when it has run nowhere.
        self._silent: set[str] = set()  # The resources that had no explanation at the last check.

    def watch(self) -> None:
        long_down = self._long_down()
        self._silent &= set(long_down)
        for resource in long_down:
            self._ask_for(resource)
        self._cluster.world.after(LOOK_NS, self.watch)

    def _long_down(self) -> list[str]:
        cluster, now = self._cluster, self._cluster.world.now
        dc = idle.dc_of(cluster)
        if dc is None:
            self._down.clear()
            return []
        active = {
            resource.partition(":")[0] for place in cluster.places.values() for resource in place.machine.services
        }
        wanted = {
            name for name, each in expected(dc.state.cib.configuration, len(cluster.places)).items() if each.least
        }
        self._down = {name: self._down.get(name, now) for name in sorted(wanted - active)}
        is_shown = any(not request.interval_ms for request in dc.state.pending.values())  # A start, a stop or a probe.
        is_planning = not dc.controller.is_idle and now - self._planned_at < PLANNED_NS
        self._planned_at = self._planned_at if is_planning else now
        return [] if is_shown or is_planning else [name for name, since in self._down.items() if now - since > LONG_NS]

    def _ask_for(self, resource: str) -> None:
        since, said = self._down[resource], self._explain(resource)
        if not said:
            return
        told = json.loads(said)
        if told["waiting"] or any(_is_told(each) for each in told["primitives"]):
            self._down[resource] = self._cluster.world.now  # It is checked again later.
        elif resource in self._silent:
            seconds = (self._cluster.world.now - since) // SECOND
            raise Violation("down-untold", f"{resource} has run nowhere for {seconds} s, and nothing says why")
        else:
            self._silent.add(resource)


def _is_told(explanation: dict[str, Any]) -> bool:
    return any(explanation[cause] for cause in CAUSES)
