"""Runs one seed of `python -m tests.campaigns --services` twice, and compares the results.

In one run, kernel events tell the node at once that a service has stopped. The other has only recurring monitors
(polling).

Each run applies one disturbance, such as a manual restart or a crash, to a service. A "gap" is the period in which the
disturbance keeps the service down. Reacting to events must never end worse than polling.
"""

from __future__ import annotations

import enum
from collections import Counter

import msgspec

from quorate.core import effects as fx
from quorate.core.scheduler import unpack
from quorate.model.cib.clearing import find_failcounts
from quorate.model.cib.recovery import MONITOR_ON_EVENT_META
from quorate.model.cib.status import INFINITY
from quorate.model.entries import HistoryCleared
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.values import parse_score
from quorate.simulation import idle
from quorate.simulation.observers import Observer
from quorate.simulation.world import Violation, World, format_violation
from tests.campaigns.daily.configuration import format_nvset

from . import disturbances
from .cluster import ServiceEventCluster
from .plan import GAP_SCENARIOS, GROUP, PREFERRED_NODE, SERVER, Plan

POLL_NS = 500 * MILLISECOND
FORMATION_TIMEOUT_NS = 60 * SECOND
RECOVERY_TIME_NS = 110 * SECOND  # how long a run continues after the gap and one more monitor interval
SHORT_GAP_NS = 18 * SECOND  # an address or a mount that is back by then must stay on its node
SHORT_RESTART_NS = 58 * SECOND  # a server that is back by then must stay on its node
MAX_DUPLICATE_NS = 15 * SECOND  # the time for the cluster to stop a second copy that was started by hand
MAX_CRASH_OUTAGE_NS = 6 * SECOND  # the longest time from a crash until the service is available again
RETURN_TIME_NS = 15 * SECOND  # for the return to a node whose ban yields when no other node remains
EVENT_SLACK_NS = 8 * SECOND  # how much slower than polling the run with events may be


class Damage(enum.IntEnum):
    """The worst damage that is left at the end of a run, in ascending order."""

    NONE = 0
    MOVED = 1
    BANNED = 2
    FENCED = 3
    DOWN = 4
    TWICE = 5  # the service runs on two nodes


class ServicesOutcome(msgspec.Struct):
    """The result of one seed. `scenario_counts` counts the disturbances by name."""

    seed: int
    virtual_s: float = 0.0
    digest: int = 0
    violation: str = ""
    scenario_counts: Counter[str] = msgspec.field(default_factory=Counter)
    trace: tuple[str, ...] = ()


class ServiceRun(Observer):
    """One of the two runs of a seed. `outage_ns` is the time from the disturbance until the service was first available
    again.
    """

    def __init__(self, seed: int, plan: Plan, *, has_events: bool) -> None:
        self.plan, self.has_events = plan, has_events
        self.world = World(seed)
        self.cluster = ServiceEventCluster(self.world, plan)
        self.cluster.observers.append(self)
        self.damage = Damage.NONE
        self.outage_ns: int | None = None
        self._disturbed_at: int | None = None
        self._was_fenced = self._has_failed_back = False
        self._duplicate_since: int | None = None

    def run(self) -> None:
        plan, cluster = self.plan, self.cluster
        node = self._prepare()
        self._disturbed_at = self.world.now
        self.world.note("act", f"{plan.act} on {node}, {'with events' if self.has_events else 'polling only'}: {plan}")
        if plan.disk_full_ns:
            disturbances.fail_writes(cluster, node)
        disturbances.DISTURBANCES[plan.act](cluster, node)
        end_at = self._disturbed_at + max(plan.gap_ns, plan.disk_full_ns) + plan.interval_s * SECOND + RECOVERY_TIME_NS
        while self.world.now < end_at:
            self.world.run_until(self.world.now + POLL_NS)
            self._check_owners()
            if self.outage_ns is None and self._find_serving_node() is not None:
                self.outage_ns = self.world.now - self._disturbed_at
            if plan.act == "crash-and-failed-start" and self.outage_ns:
                serving_node = self._find_serving_node()
                self._has_failed_back |= self._was_fenced and serving_node == PREFERRED_NODE
                if serving_node is None and not self._may_fail_back():
                    raise Violation("second-outage", "the service had recovered, and is down again")
        self.damage = self._assess_damage(node)

    def _may_fail_back(self) -> bool:
        """Return whether the configuration sends the service back: the reboot of its preferred node erases the failure."""
        is_back = self._was_fenced and self.cluster.nodes[PREFERRED_NODE].manager is not None
        return self.plan.on_fail == "fence" and not self.plan.is_sticky and is_back and not self._has_failed_back

    def _prepare(self) -> str:
        """Bring the cluster to the same state in both runs, and return the node that serves then."""
        cluster = self.cluster
        for number, node in enumerate(cluster.nodes.values()):
            self.world.after(number * MILLISECOND, node.boot)
        self._await_service()
        if self.plan.has_failed_before and not self.plan.on_fail:
            disturbances.crash_server(cluster, PREFERRED_NODE)
            self._await_service()
        defaults = format_nvset("rsc", "meta_attributes", {MONITOR_ON_EVENT_META: str(self.has_events).lower()})
        disturbances.change_cib(cluster, PREFERRED_NODE, "rsc_defaults", f"<rsc_defaults>{defaults}</rsc_defaults>")
        self.world.run_until(
            self.world.now + 16 * SECOND + self.plan.disturbance_delay_ns
        )  # late events of the first crash have arrived by then
        return self._await_service()

    def _await_service(self) -> str:
        deadline = self.world.now + FORMATION_TIMEOUT_NS + self.plan.interval_s * SECOND
        while (node := self._find_serving_node()) is None or idle.busy_reason(self.cluster):
            if self.world.now > deadline:
                raise Violation("no-start", "the service does not come up")
            self.world.run_until(self.world.now + POLL_NS)
        return node

    def _list_owners(self, resource: str) -> list[str]:
        nodes = self.cluster.nodes
        owners = self.cluster.owners(resource)
        return [
            name for name in owners if not self.plan.is_promotable or nodes[name].machine.services[resource].is_promoted
        ]

    def _find_serving_node(self) -> str | None:
        """Return the node on which all parts of the service work."""
        for node in self._list_owners(SERVER):
            services, server = self.cluster.nodes[node].machine.services, self.cluster.servers.get(node)
            has_all = self.plan.is_promotable or all(resource in services for resource in GROUP)
            if has_all and server is not None and server.is_visible and services[SERVER].is_fully_started:
                return node
        return None

    def _assess_damage(self, original_node: str) -> Damage:
        node = self._find_serving_node()
        if any(len(self._list_owners(resource)) > 1 for resource in GROUP):
            return Damage.TWICE
        if node is None:
            return Damage.DOWN
        if self._was_fenced:
            return Damage.FENCED
        if self._is_banned(original_node) and not self._returns_when_needed(original_node):
            return Damage.BANNED
        return Damage.NONE if node == original_node else Damage.MOVED

    def _returns_when_needed(self, node: str) -> bool:
        """Ban the service from all other nodes, and return whether it then runs on this one."""
        for other_node in self.plan.node_names:
            if other_node != node:
                disturbances.move_service(self.cluster, other_node, f"away-from-{other_node}")
        self.world.run_until(self.world.now + RETURN_TIME_NS)
        return self._find_serving_node() == node

    def count_failures(self, resource: str, node: str | None = None) -> int:
        """Return a resource's fail count on one node, or the sum for all nodes."""
        dc = idle.find_dc(self.cluster)
        assert dc is not None
        pairs = find_failcounts(dc.state.cib, HistoryCleared(request_id="", node=node, resource=resource))
        return sum(
            parse_score(pair.get("value")) or 0 for pair in pairs if pair.get("name", "").startswith("fail-count")
        )

    def _is_banned(self, node: str) -> bool:
        dc = idle.find_dc(self.cluster)
        assert dc is not None
        cib = dc.state.cib
        if any(
            self.count_failures(resource, node) >= (self.plan.migration_threshold or INFINITY) for resource in GROUP
        ):
            return True
        return any(
            entry.name == node and entry.standby for entry in unpack(cib.root, self.cluster.nodes[node].wall_time).nodes
        )

    def on_power_lost(self, node: str) -> None:
        self._was_fenced = True

    def on_action_started(self, node: str, effect: fx.RunAgent) -> None:
        if self.plan.act == "failing-writes" and self._disturbed_at is not None and effect.operation != "monitor":
            raise Violation(
                "write-harmed", f"only writes have failed, and {node} runs {effect.operation} of {effect.resource}"
            )

    def _check_owners(self) -> None:
        """Check that a resource runs on two nodes only after a disturbance that starts it outside the cluster.

        A node that gets prompt events must also stop such a duplicate in time.
        """
        duplicate = next((resource for resource in GROUP if len(self._list_owners(resource)) > 1), None)
        if duplicate is None:
            self._duplicate_since = None
            return
        if self.plan.act not in GAP_SCENARIOS:
            raise Violation("two-owners", f"{duplicate} runs on {' and '.join(self._list_owners(duplicate))}")
        self._duplicate_since = self._duplicate_since or self.world.now
        uses_events = self.has_events and self.plan.on_fail != "standby"  # That monitor is only polled (decision 0301).
        must_detect = (
            uses_events and self.plan.has_prompt_events and self.plan.has_reserve and self.plan.on_fail != "block"
        )
        if must_detect and self.world.now - self._duplicate_since > MAX_DUPLICATE_NS:
            raise Violation(
                "twice-unnoticed", f"{duplicate} keeps running on {' and '.join(self._list_owners(duplicate))}"
            )


def compare_runs(plan: Plan, event_run: ServiceRun, polling_run: ServiceRun) -> None:
    """Raise `Violation` if the run with events has ended worse than the run without them."""
    if plan.act == "crash-burst" and plan.has_reserve and not plan.on_fail:
        event_count, polling_count = event_run.count_failures(SERVER), polling_run.count_failures(SERVER)
        if event_count > polling_count:
            raise Violation("counted-more", f"{event_count} failures count with events, {polling_count} with polling")
    short_gap_ns = SHORT_RESTART_NS if plan.act in ("restart", "upgrade") else SHORT_GAP_NS
    is_known_stop = plan.act in ("restart", "upgrade") and plan.knows_exits
    may_move = (
        plan.gap_ns > short_gap_ns and not (plan.is_promotable or is_known_stop) or plan.act == "crash-and-failed-start"
    )
    allowed_damage = Damage.MOVED if may_move else Damage.NONE
    if event_run.damage > max(polling_run.damage, allowed_damage):
        raise Violation(
            "worse-than-polling",
            f"with events the result is {event_run.damage.name}, with polling {polling_run.damage.name}",
        )
    if plan.act == "failing-writes" and event_run.damage:
        raise Violation("write-harmed", f"only writes have failed, and the result is {event_run.damage.name}")
    if not plan.has_reserve or event_run.outage_ns is None:
        return
    if (
        polling_run.outage_ns is not None
        and polling_run.damage <= event_run.damage
        and event_run.outage_ns > polling_run.outage_ns + EVENT_SLACK_NS
    ):
        raise Violation(
            "later-than-polling",
            f"served after {event_run.outage_ns / SECOND} s, with polling {polling_run.outage_ns / SECOND} s",
        )
    is_plain_crash = plan.act.startswith("crash") and plan.knows_exits and plan.has_prompt_events and not plan.on_fail
    if is_plain_crash and event_run.outage_ns > MAX_CRASH_OUTAGE_NS:
        raise Violation(
            "crash-awaited", f"the server has crashed, and is served again only after {event_run.outage_ns / SECOND} s"
        )


def run_with_and_without_events(seed: int, plan: Plan) -> ServicesOutcome:
    outcome = ServicesOutcome(
        seed=seed, scenario_counts=Counter([plan.act, *(["with failing writes"] if plan.disk_full_ns else [])])
    )
    polling_run, event_run = ServiceRun(seed, plan, has_events=False), ServiceRun(seed, plan, has_events=True)
    traced_run = polling_run
    try:
        polling_run.run()
        traced_run = event_run
        event_run.run()
        compare_runs(plan, event_run, polling_run)
        outcome.scenario_counts["better than polling"] += event_run.damage < polling_run.damage
    except Exception as error:
        outcome.violation, outcome.trace = format_violation(error), tuple(traced_run.world.trace)
    outcome.virtual_s = (polling_run.world.now + event_run.world.now) / SECOND
    outcome.digest = polling_run.world.digest ^ event_run.world.digest
    return outcome
