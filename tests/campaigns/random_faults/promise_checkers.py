"""Checks self-fencing in the simulation with random faults: a node resets itself when it must, and no node is reset or
fenced without need.

A lost node's services may fail over without a fence device, because the node has made a *promise*. For example, it
promises to reset itself within 10 s (`off_ms`) after a majority of the votes last answered it. Each such answer
*renews* the promise. The vote (or *grant*) of an arbiter, an external tie-breaker, counts too. The *feeder* is the
process that feeds the watchdog, and so enforces the promise.

A node states its promise to the others, and its `binding_promise` is the one that currently binds it. The feeder's
`terms` are its instructions from the manager. A view is an agreed membership, and the *serving* node is the one that
runs the services.
"""

from __future__ import annotations

from collections.abc import Callable, Collection

import msgspec

from quorate.core import effects as fx
from quorate.core.promises.table import PromiseTable, decode_table
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.ground_truth import DISK_DELAY_RANGE_NS
from quorate.simulation.node import SimulatedNode
from quorate.simulation.observers import Observer
from quorate.simulation.world import Violation

from .plan import SeedPlan

RENEWAL_CONTACT_NS = 3 * SECOND  # a node that is in contact with a majority for this long has been renewed meanwhile
FEEDER_CYCLE_NS = (
    SECOND  # The watchdog may fire one feeder cycle early, and the feeder learns of a stop one cycle late.
)
# Some arbiters always give their grant to one node. After this long without a fault or a service start, that is the
# serving node.
GRANT_SETTLE_NS = 10 * SECOND
# A fence device may fail for this long when it is first used. The serving node retries, and must still win the fence
# race (docs/dev/fencing-times.md).
FENCE_RETRY_WINDOW_NS = 2 * SECOND


def _are_processes_running(node: SimulatedNode, now: int) -> bool:
    return node.manager is not None and all(
        process.is_alive and process.stopped_until <= now for process in node.processes.values()
    )


def _is_same_view(node: SimulatedNode, other_node: SimulatedNode) -> bool:
    view, other_view = (
        member.manager.situation.view if member.manager is not None else None for member in (node, other_node)
    )
    return view is not None and other_view is not None and view.id == other_view.id


class PromiseChecker(Observer):
    """Checks that a node is bound by the promise that it has stated, and starts nothing without the watchdog that it
    has promised.
    """

    def __init__(self, cluster: SimulatedCluster, harmless_resources: Collection[str] = ()) -> None:
        self._cluster = cluster
        self._harmless_resources = harmless_resources  # No promise covers these.
        self._tables: dict[str, PromiseTable] = {}  # the table on each node's disk

    def on_promises_stored(self, node: str) -> None:
        tables = self._tables
        tables[node] = decode_table(self._cluster.nodes[node].machine.disk.self_fencing_promises)
        for name, own_table in tables.items():
            records = [table.records[name] for table in tables.values() if name in table.records]
            latest_record = max(records, key=lambda record: record.version, default=None)
            if (
                latest_record is not None
                and not latest_record.is_assumed
                # the exception: a node that left the cluster with services running
                and own_table.binding_promise.reason != "left-serving"
                and not own_table.binding_promise.covers(latest_record.promise)
            ):
                raise Violation(
                    "promise-not-owed",
                    f"{name} has stated {latest_record.promise}, and its disk has {own_table.binding_promise}",
                )

    def on_service_started(self, node: str, resource: str) -> None:
        starting_node = self._cluster.all_nodes[node]
        terms = starting_node.feeder.terms
        if (
            terms is not None
            and resource not in self._harmless_resources
            and terms.binding_promise.off_ms
            and terms.binding_promise.has_watchdog
            and not starting_node.feeder.is_armed
        ):
            raise Violation("started-unarmed", f"{node} starts {resource} without the watchdog that it has promised")


class ResetChecker(Observer):
    """Checks that a node self-fences only if it may be running a service and was not renewed in time.

    It also checks the opposite case. If a node's service failed over while the node was paused, the node must
    self-fence when it meets the new owner. Call `poll` once a second.
    """

    def __init__(self, cluster: SimulatedCluster, exclusive_resources: frozenset[str]) -> None:
        self._cluster, self._exclusive_resources = cluster, exclusive_resources
        self._started_resources: dict[str, set[str]] = {
            name: set() for name in cluster.nodes
        }  # by node: the resources that were started and not stopped since
        self._last_busy_at = dict.fromkeys(
            cluster.nodes, 0
        )  # when each node last ran a service, or could not know that it ran none
        # node -> since when it has been in contact with a majority
        self._in_contact_since: dict[str, int] = {}
        self._renewed_after: dict[str, int] = {}  # a lower bound on the time of each node's last renewal
        # when each node's feeder last stopped while its watchdog kept running
        self._paused_at: dict[str, int] = {}
        # nodes that were paused in this boot while no watchdog was running
        self._paused_without_watchdog: set[str] = set()
        # a node that was paused without a watchdog -> the node that has started one of its services meanwhile
        self._new_owner_by_paused_node: dict[str, str] = {}

    def on_agent_requested(self, node: str, effect: fx.RunAgent | fx.RunFenceAgent) -> None:
        if isinstance(effect, fx.RunAgent) and effect.operation == "start":
            self._last_busy_at[node] = self._cluster.world.now

    def on_service_started(self, node: str, resource: str) -> None:
        self._started_resources[node].add(resource)
        if resource in self._exclusive_resources:
            self._new_owner_by_paused_node |= {
                owner: node
                for owner in self._cluster.owners(resource)
                if owner != node and owner in self._paused_without_watchdog
            }

    def on_action_finished(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        if effect.operation == "stop" and rc == 0:
            self._started_resources[node].discard(effect.resource)
            self._last_busy_at[node] = self._cluster.world.now
        elif effect.operation != "monitor":
            self._started_resources[node].add(effect.resource)

    def on_paused(self, node: str, *, with_watchdog: bool, with_clock: bool) -> None:
        if with_watchdog or not self._cluster.nodes[node].feeder.is_armed:
            self._paused_without_watchdog.add(node)
        else:
            self._paused_at[node] = self._cluster.world.now

    def on_fault(self, nodes: Collection[str]) -> None:
        self._in_contact_since.clear()
        for name in nodes:
            if not _are_processes_running(self._cluster.nodes[name], self._cluster.world.now):
                self._last_busy_at[name] = max(
                    self._cluster.world.now, self._cluster.nodes[name].manager_process.stopped_until
                )

    def on_power_lost(self, node: str) -> None:
        self._started_resources[node].clear()
        self._paused_without_watchdog.discard(node)
        self._renewed_after.pop(node, None)
        self._new_owner_by_paused_node.pop(node, None)

    def poll(self) -> None:
        now = self._cluster.world.now
        for name, node in self._cluster.nodes.items():
            if node.machine.running_actions or not _are_processes_running(node, now):
                self._last_busy_at[name] = max(self._last_busy_at[name], now + SECOND)
            if not self._has_majority_contact(node, now):
                self._in_contact_since.pop(name, None)
            elif now - self._in_contact_since.setdefault(name, now) >= RENEWAL_CONTACT_NS:
                renewed_after = now - RENEWAL_CONTACT_NS - self._grant_age_ns(node, now)
                self._renewed_after[name] = max(renewed_after, self._renewed_after.get(name, renewed_after))
        for name, new_owner in list(self._new_owner_by_paused_node.items()):
            self._check_no_rejoin_after_failover(name, new_owner)

    def _check_no_rejoin_after_failover(self, name: str, new_owner: str) -> None:
        """Check that a node whose service failed over to `new_owner` during its pause does not rejoin with the service
        still running.
        """
        node = self._cluster.nodes[name]
        if not node.machine.services:
            del self._new_owner_by_paused_node[name]
        elif (
            node.manager is not None
            and node.manager.situation.synced
            and _is_same_view(node, self._cluster.nodes[new_owner])
        ):
            raise Violation(
                "not-self-fenced",
                f"{new_owner} has started a service of {name}, which has joined it and still runs that service",
            )

    def _grant_age_ns(self, node: SimulatedNode, now: int) -> int:
        """Return one token if this node's majority depends on a peer's grant, which may have taken so long to arrive."""
        if node.manager is None or self._has_majority_contact(node, now, with_peer_grants=False):
            return 0
        return node.manager.configuration.token_ms * MILLISECOND

    def _has_majority_contact(self, node: SimulatedNode, now: int, *, with_peer_grants: bool = True) -> bool:
        """Return whether this node is in contact with a majority of the votes.

        The members that answer it count, and so does each arbiter that has given its grant to one of them.
        """
        cluster, manager = self._cluster, node.manager
        if manager is None or not _are_processes_running(node, now) or now - cluster.network.last_fault_at < SECOND:
            return False
        view, electorate = manager.situation.view, manager.electorate
        if view is None or electorate.former is not None or not manager.situation.rights.quorate:
            return False
        members = tuple(
            name
            for name, other_node in cluster.nodes.items()
            if _is_same_view(node, other_node)
            and _are_processes_running(other_node, now)
            and not (cluster.network.has_cuts() and self._are_separated(node, other_node))
        )
        votes = electorate.count_votes(members)
        if votes < electorate.needed_votes and len(members) == len(view.nodes):
            holders = members if with_peer_grants else (node.name,)
            for arbiter_state in manager.arbitration_inputs.arbitration.states:
                model = cluster.arbiters.model_of(arbiter_state.arbiter)
                is_answering = (
                    not model.is_down and not model.extra_latency_ns and model.holder not in model.cut_off_nodes
                )
                votes += arbiter_state.arbiter.quorum_votes * (
                    arbiter_state.is_voter and is_answering and any(model.is_held_by(name, now) for name in holders)
                )
        return votes >= electorate.needed_votes

    def _are_separated(self, node: SimulatedNode, other_node: SimulatedNode) -> bool:
        return any(
            self._cluster.network.unreachable_since(*direction) is not None
            for direction in ((node.id, other_node.id), (other_node.id, node.id))
        )

    def on_self_fenced(self, node: str, cause: str) -> None:
        target, now = self._cluster.nodes[node], self._cluster.world.now
        if target.is_paused or target.has_given_up or target.has_departed or target.feeder.state is None:
            return  # nothing feeds the watchdog
        promise = target.feeder.state.report.enforced
        is_idle = (
            not self._started_resources[node]
            and not target.machine.running_actions
            and now - self._last_busy_at[node] > FEEDER_CYCLE_NS
        )
        if is_idle and not promise.resets_when_idle:
            raise Violation("idle-reset", f"{node} runs no service, and is reset: {cause}")
        renewed_after = self._renewed_after.get(node)
        if renewed_after is None:
            return
        earliest_reset_at = renewed_after + promise.off_ms * MILLISECOND
        # the feeder may have missed its last cycles
        if (paused_at := self._paused_at.get(node, 0)) > renewed_after:
            earliest_reset_at = min(earliest_reset_at, paused_at + target.feeder.state.report.reset_ms * MILLISECOND)
        if now < earliest_reset_at - FEEDER_CYCLE_NS:
            raise Violation(
                "early-reset", f"{node} was renewed within {(now - renewed_after) // SECOND} s, and is reset: {cause}"
            )

    def on_report(self, node: str, report: fx.Report) -> None:
        # the others have assumed that this node is off
        if (
            report.code == "taken-for-off"
            and node not in self._paused_without_watchdog
            and self._started_resources[node]
        ):
            raise Violation(
                "taken-for-off", f"the other nodes assume that {node} is off, but it runs {report.fields['resources']}"
            )


class _ExpectedSurvivor(msgspec.Struct, frozen=True):
    """The node that must survive a cut, with the services that it ran at that moment."""

    node: str
    services: frozenset[str]


class ServingNodeChecker(Observer):
    """Checks that the serving node of a pair survives a loss of heartbeats if nothing else is wrong. Call `poll` once a
    second.
    """

    def __init__(self, cluster: SimulatedCluster, plan: SeedPlan, unsettled_reason: Callable[[], str]) -> None:
        self._cluster, self._unsettled_reason = cluster, unsettled_reason
        self._is_survival_guaranteed = (
            plan.node_count == 2 and not plan.defence.has_tie_breaker and plan.engine != "corosync"
        )
        self._expected_survivor: _ExpectedSurvivor | None = None
        self._last_disturbance_at = 0  # the time of the last fault or service start
        self._first_attempt_at: int | None = None  # the first fencing attempt since the cut
        self._false_off_count = 0  # how often the device has reported the expected survivor as off since the cut
        self._is_device_new = True  # the fence device has not powered off any node yet

    def on_service_started(self, node: str, resource: str) -> None:
        self._last_disturbance_at = self._cluster.world.now

    def on_fault(self, nodes: Collection[str]) -> None:
        now = self._cluster.world.now
        if (
            self._expected_survivor is None
            and self._is_survival_guaranteed
            and now - self._last_disturbance_at >= GRANT_SETTLE_NS
        ):
            self._expected_survivor, self._first_attempt_at = self._serving_node_at_split(now), None
            self._false_off_count = 0
        elif self._expected_survivor is not None and self._expected_survivor.node in nodes:
            self._expected_survivor = None
        self._last_disturbance_at = now

    def _serving_node_at_split(self, now: int) -> _ExpectedSurvivor | None:
        """Return the one node that serves, if a healthy and idle cluster was split at this instant."""
        cluster = self._cluster
        first, second = cluster.nodes.values()
        directions = ((first.id, second.id), (second.id, first.id))
        if (
            any(cluster.network.unreachable_since(*direction) != now for direction in directions)
            or not self._is_healthy(first, second)
            or self._unsettled_reason()
        ):
            return None
        for node, other_node in ((first, second), (second, first)):
            if node.machine.services.keys() > other_node.machine.services.keys():
                return _ExpectedSurvivor(node.name, frozenset(node.machine.services))
        return None

    def _is_healthy(self, *nodes: SimulatedNode) -> bool:
        cluster, now = self._cluster, self._cluster.world.now
        arbiters = cluster.arbiters.models.values()
        if len(arbiters) > 1 or any(
            model.is_down or model.extra_latency_ns or model.cut_off_nodes or model.verdicts for model in arbiters
        ):
            return False
        if (
            any(model.local_time(now) < model.no_grants_until for model in arbiters)
            or cluster.agent_faults.fail_probability
            or cluster.agent_faults.hang_probability
        ):
            return False
        return all(
            _are_processes_running(node, now)
            and not node.machine.disk.is_full
            and node.machine.disk.delay_range_ns == DISK_DELAY_RANGE_NS
            for node in nodes
        )

    def poll(self) -> None:
        if self._expected_survivor is not None and not self._is_healthy(
            self._cluster.nodes[self._expected_survivor.node]
        ):
            self._expected_survivor = None

    def on_fence_requested(self, requester: str, effect: fx.RunFenceAgent, target: str) -> None:
        """Stop expecting the serving node to survive if the fence device is too unreliable.

        Without an arbiter, the serving node wins the fence race only if the device works before its retries end.
        """
        device, now = self._cluster.fence_device, self._cluster.world.now
        if self._first_attempt_at is None:
            self._first_attempt_at = now
        may_refuse = self._is_device_new and now - self._first_attempt_at < FENCE_RETRY_WINDOW_NS
        if device.lie_probability or (
            not self._cluster.arbiters.voting_models
            and (device.hang_probability or (device.fail_probability and not may_refuse))
        ):
            self._expected_survivor = None

    def on_reported_off(self, node: str) -> None:
        """Stop expecting a node to survive if its fence device has falsely reported it as off, which is a second fault.

        Without an arbiter, the fence race must outlast one such answer.
        """
        if self._expected_survivor is not None and self._expected_survivor.node == node:
            self._false_off_count += 1
            if self._cluster.arbiters.voting_models or self._false_off_count > 1:
                self._expected_survivor = None

    def on_fence_power_off(self, requester: str, target: str, requested_at: int) -> None:
        self._is_device_new = False
        self._check_survivor(target, f"is fenced by {requester}")

    def on_self_fenced(self, node: str, cause: str) -> None:
        self._check_survivor(node, f"is reset: {cause}")

    def _check_survivor(self, node: str, event_description: str) -> None:
        self.poll()
        survivor = self._expected_survivor
        if (
            survivor is not None
            and survivor.node == node
            and self._cluster.nodes[node].machine.services.keys() >= survivor.services
        ):
            raise Violation(
                "serving-node-fenced", f"only the heartbeats are cut, and {node}, which serves, {event_description}"
            )
