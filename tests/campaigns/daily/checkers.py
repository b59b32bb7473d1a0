"""The invariants of `python -m tests.campaigns --daily`, checked against what really runs on the simulated machines.

Each checker is an observer of the simulated cluster, and raises `Violation` when its invariant is broken. Runs must be
reproducible, so a comment notes where a set is never iterated and its order cannot matter.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Any

from quorate.core import effects as fx
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.containers import ContainerNode
from quorate.simulation.expected import expected_resources, is_in_standby
from quorate.simulation.observers import Observer
from quorate.simulation.remotes import SimulatedRemote
from quorate.simulation.world import Violation
from tests.campaigns.plan_checker import Cluster
from tests.campaigns.plan_checker.configuration import reachable_ids
from tests.campaigns.shipped import SHORT_TOKEN_MS

if TYPE_CHECKING:
    from quorate.core.manager import Manager
    from quorate.simulation.cluster import SimulatedCluster

DETECTION_MARGIN_NS = 4 * SECOND  # The cluster has noticed a fault this long after the token timeout.
LOOP_WINDOW_NS = 30 * SECOND  # LOOP_TRANSITIONS transitions within this time count as an endless loop.
MUTUAL_FENCING_WINDOW_NS = 8 * SECOND
FENCING_DURATION_MAX_NS = 5 * SECOND  # Longer than a fence device takes.
LOOP_TRANSITIONS = 40
MONITOR_GAP_NS = 25 * SECOND  # More than the longest monitor interval.


def is_anonymous_instance(configuration: Any, resource: str) -> bool:
    """Return whether a resource may be active on several nodes, because it is an anonymous instance of a clone or
    bundle.
    """
    if ":" in resource:
        return False
    for clone in (*configuration.iterfind("resources/clone"), *configuration.iterfind("resources/bundle")):
        if any(member.get("id") == resource for member in clone.iter("primitive")):
            return True
    return False


def _manager(cluster: SimulatedCluster, node: str) -> Manager | None:
    """Return the manager of a node or, for a remote node, of the node that hosts its connection."""
    simulated_node = cluster.all_nodes[node]
    if isinstance(simulated_node, SimulatedRemote) and simulated_node.daemon is not None and simulated_node.daemon.host:
        return cluster.nodes[simulated_node.daemon.host].manager
    return simulated_node.manager


class ExclusiveResourceChecker(Observer):
    """Checks that an exclusive resource is active on only one node, and that a promotable clone has only one promoted
    instance.
    """

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster
        # Resources that were cloned at some time. They are checked only when the cluster is idle. Never iterated.
        self.cloned_resources: set[str] = set()
        self.is_split_brain_accepted = False  # The operator has explicitly accepted the risk of split brain.

    def on_service_started(self, node: str, resource: str) -> None:
        owners = self._cluster.owners(resource)
        if len(owners) < 2 or resource in self.cloned_resources or self.is_split_brain_accepted:
            return
        manager = _manager(self._cluster, node)
        if manager is not None and is_anonymous_instance(manager.state.cib.configuration, resource):
            self.cloned_resources.add(resource)
            return
        raise Violation("two-owners", f"{resource} is active on {' and '.join(owners)}")

    def on_promoted(self, node: str, resource: str) -> None:
        promoted_nodes = [
            name
            for name, simulated_node in self._cluster.all_nodes.items()
            if (service := simulated_node.machine.services.get(resource)) is not None and service.is_promoted
        ]
        if len(promoted_nodes) > 1 and not self.is_split_brain_accepted:
            raise Violation("two-promoted", f"{resource} is promoted on {' and '.join(promoted_nodes)}")


class FencingChecker(Observer):
    """Checks that no healthy node is fenced or self-fences.

    A scenario calls `allow_fencing` for a node that has had a fault for which it may be fenced. Such a node is *excused*.
    """

    def __init__(self, cluster: SimulatedCluster, token_ms: int = SHORT_TOKEN_MS) -> None:
        self._cluster = cluster
        self._excused_nodes: set[str] = set()  # Never iterated.
        self.detection_ns = token_ms * MILLISECOND + DETECTION_MARGIN_NS
        self._last_fault_at = -self.detection_ns
        # Nodes that left cleanly, after which all other nodes left too. Nobody remembers that their exit was clean.
        # Never iterated.
        self._forgotten_nodes: set[str] = set()

    def allow_fencing(self, *nodes: str) -> None:
        """Allow these nodes to be fenced, or all nodes if none is given."""
        self._excused_nodes.update(nodes or self._cluster.nodes)
        self._last_fault_at = self._cluster.world.now

    @property
    def is_last_fault_noticed(self) -> bool:
        """Whether the last fault is long enough ago for the cluster to have noticed it."""
        return self._cluster.world.now - self._last_fault_at >= self.detection_ns

    def forbid_fencing(self) -> None:
        """Allow no node to be fenced any more, because the cluster is healthy again."""
        self._excused_nodes.clear()

    def on_power_lost(self, node: str) -> None:
        """Excuse a node that has lost power.

        An old fencing request may cut a node's power after the cluster has recovered. The other nodes then do not know
        why it is gone.
        """
        if not isinstance(
            self._cluster.all_nodes.get(node), ContainerNode
        ):  # A node that was renamed is not found under this name.
            self.allow_fencing(node)

    def on_report(self, node: str, report: fx.Report) -> None:
        """Record the nodes whose clean departure the cluster has forgotten.

        A cluster that restarts knows nothing of a missing node, and fences it (`startup-fencing`).
        """
        if report.code != "view-changed":
            return
        nodes = self._cluster.nodes
        self._forgotten_nodes.discard(node)
        if not any(
            member.manager is not None and member.manager.situation.synced and not member.has_departed
            for member in nodes.values()
        ):
            self._forgotten_nodes.update(name for name, member in nodes.items() if member.has_departed)

    def on_self_fenced(self, node: str, cause: str) -> None:
        self.on_self_shutdown(node, cause)

    def on_self_shutdown(self, node: str, cause: str) -> None:
        if not self._excused_nodes:
            raise Violation("ended-itself", f"nothing was wrong, and {node} ended itself: {cause}")

    def on_action_finished(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        if (
            effect.operation in ("stop", "demote")
            and rc
            and effect.resource in self._cluster.all_nodes[node].machine.services
        ):
            if self._cluster.agents.is_made_to_fail(node, effect):
                self.allow_fencing(node)

    def on_fence_requested(self, requester: str, effect: fx.RunFenceAgent, target: str) -> None:
        # After a fault, there may be no node left to host a remote node's connection.
        is_hostless_remote = target in self._cluster.remotes and bool(self._excused_nodes)
        # The nodes that saw the target leave may have lost power since. They must then assume that it may be running
        # services.
        has_left = target in self._cluster.nodes and self._cluster.nodes[target].has_departed
        is_unknown = has_left and (bool(self._excused_nodes) or target in self._forgotten_nodes)
        if effect.action != "on" and target not in self._excused_nodes and not is_hostless_remote and not is_unknown:
            manager = self._cluster.nodes[requester].manager
            fences = manager.state.fences.values() if manager is not None else ()
            causes = [fence.request.cause for fence in fences if fence.request.target == target]
            raise Violation(
                "healthy-fenced",
                f"{requester} fences {target}, which has had no trouble: {causes[-1] if causes else '?'}",
            )


class StopChecker(Observer):
    """Checks that no service is stopped by a non-disruptive scenario.

    Examples are a restart of the cluster's own processes, an upgrade, or adding a resource that never runs.
    `active_scenario` is the name of the scenario while the check is active.
    """

    def __init__(self) -> None:
        self.active_scenario = ""

    def on_service_stopped(self, node: str, resource: str) -> None:
        if self.active_scenario:
            raise Violation(
                "stopped-in-vain", f"{resource} is stopped on {node}, and all that happened was: {self.active_scenario}"
            )


class TransitionLoopChecker(Observer):
    """Checks that there is no endless loop of transitions.

    The check is off while split brain is accepted, because two partitions that both continue keep taking a remote node
    from each other.
    """

    def __init__(self, cluster: SimulatedCluster, exclusive_checker: ExclusiveResourceChecker) -> None:
        self._cluster = cluster
        self._exclusive_checker = exclusive_checker
        self._start_times: deque[int] = deque(maxlen=LOOP_TRANSITIONS)

    def on_report(self, node: str, report: fx.Report) -> None:
        if report.code != "transition-begun":
            return
        if self._exclusive_checker.is_split_brain_accepted:
            self._start_times.clear()
            return
        now = self._cluster.world.now
        self._start_times.append(now)
        if len(self._start_times) == LOOP_TRANSITIONS and now - self._start_times[0] < LOOP_WINDOW_NS:
            raise Violation(
                "restless", f"{LOOP_TRANSITIONS} transitions in {(now - self._start_times[0]) / SECOND:.0f} s"
            )


class FenceRaceChecker(Observer):
    """Checks that one of two nodes survives when they lose contact with each other."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster
        self._requests: dict[str, tuple[int, str]] = {}  # Target -> (time of the request, requester).
        self._fenced: dict[str, tuple[int, str]] = {}  # Fenced node -> (time of the power cut, requester).

    def on_fence_requested(self, requester: str, effect: fx.RunFenceAgent, target: str) -> None:
        if effect.action != "on":
            self._requests[target] = (self._cluster.world.now, requester)

    def on_power_lost(self, node: str) -> None:
        """Check that two nodes have not fenced each other.

        Two kinds of request are ignored. One that the device did not execute promptly has failed. One that a node made
        after it was fenced and had booted again has a different cause.
        """
        now = self._cluster.world.now
        requested_at, requester = self._requests.pop(node, (0, ""))
        if len(self._cluster.nodes) != 2 or not requester or now - requested_at > FENCING_DURATION_MAX_NS:
            return
        self._fenced[node] = (now, requester)
        requester_fenced_at, requester_fenced_by = self._fenced.get(requester, (-(10**18), ""))
        if (
            requester_fenced_by == node
            and requested_at <= requester_fenced_at
            and now - requester_fenced_at < MUTUAL_FENCING_WINDOW_NS
        ):
            raise Violation("shot-each-other", f"{requester} and {node} switch each other off")


class FreezePolicyChecker(Observer):
    """Checks no-quorum-policy=freeze, in any letter case: a node without quorum stops nothing that runs as configured.

    A node in standby is still evacuated, because an operator has asked for that. As in Pacemaker, a service also stops
    if it is ordered after one that is not known to run anywhere.
    """

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster

    def on_action_started(self, node: str, effect: fx.RunAgent) -> None:
        manager = self._cluster.all_nodes[node].manager
        if effect.operation != "stop" or manager is None or manager.is_leaving:
            return
        if not manager.situation.synced or manager.situation.rights.quorate:
            return
        configuration = manager.state.cib.configuration
        pair = configuration.find("crm_config//nvpair[@name='no-quorum-policy']")
        policy = "" if pair is None else str(pair.get("value"))
        service = self._cluster.nodes[node].machine.services.get(effect.resource)
        expectation = expected_resources(configuration, len(self._cluster.nodes)).get(effect.resource.partition(":")[0])
        if (
            service is None
            or expectation is None
            or not expectation.active_count
            or not expectation.parameters.items() <= service.parameters.items()
        ):
            return
        if policy.lower() != "freeze" or is_in_standby(configuration, node):
            return
        status = Cluster(manager.state.cib.root, self._cluster.nodes[node].wall_time)
        if not _lacks_provider(status, effect.resource):
            raise Violation("not-frozen", f"{node} has no quorum, and stops {effect.resource} in spite of {policy}")


def _lacks_provider(status: Cluster, resource: str) -> bool:
    """Return whether something that the resource needs, directly or not, is not known to run even on a lost node."""
    needs = status.configuration.needs
    ids = reachable_ids(
        [status.configuration.resource_id(resource)],
        lambda id: (first for need in needs[id] for first in need.providers),
    )
    return not all(map(status.active_nodes, ids[1:]))


class MonitorChecker(Observer):
    """Checks that every running resource is monitored as often as configured."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster
        self._last_monitor_at: dict[tuple[str, str], int] = {}

    def on_action_started(self, node: str, effect: fx.RunAgent) -> None:
        if effect.operation == "monitor":
            self._last_monitor_at[node, effect.resource] = self._cluster.world.now

    def check(self, configuration: Any) -> None:
        """Run the check. The cluster must have been idle for longer than `MONITOR_GAP_NS`."""
        monitored_ids = {
            op.getparent().getparent().get("id")
            for op in configuration.iterfind("resources//operations/op[@name='monitor']")
        }
        for name, node in self._cluster.all_nodes.items():
            for resource in sorted(node.machine.services):
                is_overdue = self._last_monitor_at.get((name, resource), 0) < self._cluster.world.now - MONITOR_GAP_NS
                if is_overdue and resource.partition(":")[0] in monitored_ids:
                    raise Violation(
                        "not-watched",
                        f"{resource} runs on {name}, and no monitor has run for {MONITOR_GAP_NS // SECOND} s",
                    )
