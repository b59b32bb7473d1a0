"""Keeps the events of a run that can cause a wait for a lost node, and says whether a stated reason has one."""

from __future__ import annotations

from collections.abc import Iterator

from quorate.core.manager import Manager
from quorate.model.arbiters import Nature
from quorate.model.cib.handovers import is_reloading
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.cluster import SimulatedCluster

from .statement import DEVICE_CODE, PROMISE_CODE

# An engine's exit explains a loss that is noticed within this time and two token timeouts. This covers an engine change.
ENGINE_EXIT_NS = 20 * SECOND


class WaitCauses:
    """The true causes of waits. Times are those of the simulation, unless a comment says otherwise."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster
        self._engine_down_at: dict[str, int] = {}  # when a running machine last had no engine, or was changing it
        self._longest_token_ms = 0  # A token timeout that was shortened still counts for a while.
        self._stalled_at: dict[str, int] = {}  # when a manager was last stopped
        self._ran_at: dict[str, int] = {}  # when a manager was last seen not to be stopped
        self._stall_began_at: dict[str, int] = {}  # when it was last seen so before its latest stop
        self._nodes_without_right: set[str] = set()  # the nodes that may not fence
        self._right_gained_at: dict[str, int] = {}  # in the node's own BOOTTIME
        self._requests: dict[str, dict[str, str]] = {}  # the boot id of each fencing request, by target and by id

    def record_processes(self) -> None:
        now = self._cluster.world.now
        for name, node in self._cluster.nodes.items():
            if node.machine.is_on and (not node.engine_process.is_alive or node.machine.disk.switching_engines):
                self._engine_down_at[name] = now
            configuration = node.manager.configuration if node.manager else node.manager_configuration
            self._longest_token_ms = max(self._longest_token_ms, configuration.token_ms)
            if node.manager_process.stopped_until > now:
                self._stalled_at[name], self._stall_began_at[name] = now, self._ran_at.get(name, 0)
            else:
                self._ran_at[name] = now

    def record_right(self, node: str, *, may_fence: bool) -> None:
        if not may_fence:
            self._nodes_without_right.add(node)
        elif node in self._nodes_without_right:
            self._nodes_without_right.remove(node)
            self._right_gained_at[node] = self._cluster.nodes[node].now

    def record_request(self, target: str, request_id: str, boot_id: str) -> None:
        self._requests.setdefault(target, {})[request_id] = boot_id

    def knows_request(self, target: str, request_id: str) -> bool:
        return request_id in self._requests.get(target, ())

    def has_cause(self, reason: str, node: str, manager: Manager, target: str, lost_at: int) -> bool:
        """Return whether something has happened that explains a hold's reason, or the code of a wait for a proof.

        `node` runs the `manager` that states the reason. It has counted `target` as lost since `lost_at`.
        """
        configuration = self._cluster.nodes[node].manager_configuration
        token_ns = max(configuration.token_ms, self._longest_token_ms) * MILLISECOND
        since = lost_at - ENGINE_EXIT_NS - 2 * token_ns
        match reason:
            case "engine-restart":
                is_changing = self._engine_down_at.get(node, since) > since  # The target may have missed the change.
                if self._stalled_at.get(node, since) > since:  # It reads the signs of an exit only when it resumes.
                    since = min(since, self._stall_began_at[node])
                return is_changing or self._has_engine_exited(target, manager, since)
            case "rest-of-token":
                # A manager that has stalled joins its engine again, as it does after the engine's restart.
                has_rejoined = self._stalled_at.get(node, since) > since
                return has_rejoined or any(self._has_engine_exited(name, manager, since) for name in (node, target))
            case "failover-delay":
                is_configured = any(arbiter.nature is Nature.POSTPONE for arbiter in configuration.arbiters)
                return is_configured or manager.state.record(target).failover_decision == "no"
            case "quorum-regained":
                gained_at = self._right_gained_at.get(node)
                return gained_at is not None and self._cluster.nodes[node].now <= gained_at + 2 * token_ns
            case "stale-request":
                return any(self._stale_requests_open(target, manager))
            case "second-boot":
                return not all(self._stale_requests_open(target, manager))
            case _ if reason == PROMISE_CODE:
                return configuration.can_self_fence
            case _:
                return reason == DEVICE_CODE and target in self._requests

    def _has_engine_exited(self, name: str, manager: Manager, since: int) -> bool:
        """Return whether a node has been without its engine since a time, or has announced a reload."""
        processes = self._cluster.nodes[name].processes  # A restart can lie between two polls.
        restarts = (processes[kind].started_at for kind in ("engine", "corosync") if kind in processes)
        down_at = max(self._engine_down_at.get(name, 0), *restarts)
        return down_at > max(since, 0) or is_reloading(manager.state.cib, name)

    def _stale_requests_open(self, target: str, manager: Manager) -> Iterator[bool]:
        """Yield for each request against an earlier boot of the target whether it is still open."""
        state = manager.state
        for request_id, boot_id in self._requests.get(target, {}).items():
            if boot_id != state.boot_ids.get(target, ""):
                yield request_id in state.fences and state.fences[request_id].is_open
