"""Lets the scheduler work on a copy of the CIB until it has nothing left to do, and records what was interrupted.

One transition is not enough. A failed stop leads to fencing, a node that is gone may take quorum or a leader key with
it, and each of these changes the next transition. Every action succeeds, except the stop that the event names, the
starts that are known to fail, and the fencing of a node that nothing can fence.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import TYPE_CHECKING

from quorate.core.scheduler import Cluster, schedule
from quorate.core.scheduler.execution import Outcome, walk_graph, write_outcome
from quorate.model.cib import Cib, options_at, status
from quorate.model.cib.clearing import clear_history
from quorate.model.cib.remotes import remote_names
from quorate.model.cib.shutdown_locks import update_lock
from quorate.model.cib.status_marks import SHUTDOWN_LOCK_META
from quorate.model.entries import HistoryCleared
from quorate.model.fencing.advice import ways_to_fence
from quorate.model.fencing.configuration import read_devices
from quorate.model.graph import Action, ActionKind
from quorate.model.return_codes import OCF_ERROR
from quorate.model.store import won

from .injection import mark_down
from .leaders import LeaderKey
from .quorum import quorum_after
from .state import LiveState

if TYPE_CHECKING:
    from quorate.core.scheduler.pipeline import Schedule

TRANSITIONS_MAX = 12  # A cluster that still acts after so many transitions is reported as not settling.
# The operations whose results can lead to another transition.
_STATE_CHANGES = frozenset(("start", "stop", "promote", "demote", "migrate_to", "migrate_from"))
_CLEANUPS = ("clear_failcount", "delete", "lrm_delete")


class Rehearsal:
    """The course of one event on a private copy of the CIB. `initial_cluster` is the unpacked CIB of the live state."""

    def __init__(self, state: LiveState, initial_cluster: Cluster, cib: Cib, keys: Collection[LeaderKey]) -> None:
        self.state, self.initial_cluster, self.cib = state, initial_cluster, cib
        self.transitions: list[Schedule] = []
        self.failing_primitive = ""  # the primitive whose next stop fails
        self.has_stop_failed = False
        self.failed_starts: dict[tuple[str, str], None] = {}  # (primitive, node), in the order of the attempts
        self.leaving_nodes: set[str] = set()  # nodes that are asked to shut down
        self.lost_nodes: set[str] = set()  # nodes that are lost, whether or not they are fenced since
        self.down_nodes: set[str] = set()  # nodes that have left or are known to be off
        self.fenced_nodes: list[str] = []
        self.unfenceable_nodes: list[str] = []
        # (operation, history ID, node) of each executed action that changes the state of a resource
        self.operations: set[tuple[str, str, str]] = set()
        self.holders = {key: key.node for key in keys}  # "" once no node holds the key
        self.has_quorum = initial_cluster.has_quorum
        self.needed_arbiters: tuple[str, ...] = ()
        self.is_settled = False

    @property
    def final_cluster(self) -> Cluster:
        """The cluster of the last scheduler run."""
        return self.transitions[-1].cluster

    def run(self) -> None:
        """Execute transitions until one changes nothing."""
        self._apply_departures()
        while not self.is_settled and len(self.transitions) < TRANSITIONS_MAX:
            self.transitions.append(schedule(self.cib.copy().root, self.state.now))
            executor = _Executor(self.cib, self.final_cluster, self._may_succeed)
            walk_graph(self.transitions[-1].graph, executor.attempt)
            has_changed = any([self._record(action) for action in executor.completed_actions])
            has_changed |= self._complete_shutdowns() if not has_changed and not executor.has_failure else False
            self.is_settled = not has_changed and not executor.has_failure
            self._apply_departures()

    def mark_off(self, name: str) -> None:
        """Record that the node is known to be off, with everything that ran on it."""
        node = self.initial_cluster.node_by_name.get(name)
        self.lost_nodes.add(name)
        status.erase_node_history_and_attributes(self.cib, name)
        if node is not None and not node.is_guest:  # a guest returns with its container
            self.down_nodes.add(name)
            mark_down(self.cib, node)

    def can_fence(self, node: str) -> bool:
        """Return whether a device that another node may run, or the node's own watchdog, can fence the node."""
        options = options_at(self.cib, self.state.now)
        has_watchdog = options.watchdog_wait_ms > 0 or (options.have_watchdog and not read_devices(self.cib))
        is_member = node not in remote_names(self.cib)
        if (has_watchdog and is_member and self.state.status is None) or self.will_self_fence(node):
            return True
        executors = {
            member.name for member in self.initial_cluster.nodes if member.online and not member.is_remote_or_guest
        } - {*self.lost_nodes, *self.down_nodes}
        return any(
            way and all(executors - device.banned_nodes for device in way)
            for way in ways_to_fence(self.cib, node, read_devices(self.cib))
        )

    def will_self_fence(self, node: str) -> bool:
        """Return whether the node has promised to be off within a known time after it is lost."""
        promises = self.state.status.promises if self.state.status is not None else ()
        return any(entry.node == node and entry.failover_ms for entry in promises)

    def _may_succeed(self, action: Action) -> bool:
        if action.kind is ActionKind.PSEUDO or action.node is None:
            return True
        if _is_fencing(action) and not self.can_fence(action.node):
            if action.node not in self.unfenceable_nodes:
                self.unfenceable_nodes.append(action.node)
            return False
        if action.operation == "start" and (_primitive_of(action), action.node) in self.state.failing_starts:
            self.failed_starts[_primitive_of(action), action.node] = None
            return False
        is_failing_stop = action.operation == "stop" and _primitive_of(action) == self.failing_primitive
        if is_failing_stop and not self.has_stop_failed:
            self.has_stop_failed = True
            self.operations.add(("stop", action.resource or "", action.node))
            return False
        return True

    def _record(self, action: Action) -> bool:
        """Record a completed action, and return whether its result can lead to another transition."""
        if action.node is None:
            return False
        if _is_fencing(action):
            if action.kind is not ActionKind.PSEUDO and action.node not in self.fenced_nodes:
                self.fenced_nodes.append(action.node)
            for node_id in action.downed_nodes or (action.node,):
                node = self.final_cluster.node_by_id.get(node_id)
                self.mark_off(node.name if node is not None else node_id)
            return True
        if action.operation in _CLEANUPS:
            return True
        if action.kind is not ActionKind.RESOURCE or action.resource is None:
            return False
        if action.operation not in _STATE_CHANGES:
            return action.key.endswith("_monitor_0")  # a start may have waited for this probe
        self.operations.add((action.operation, action.resource, action.node))
        return True

    def _complete_shutdowns(self) -> bool:
        """Let the leaving nodes go on which nothing is left to stop. Return whether that can change anything."""
        assignments = self.transitions[-1].placement.assignments
        gone_nodes = [
            node
            for node in self.final_cluster.nodes
            if node.name in self.leaving_nodes - self.down_nodes
            and not any(
                assignments[rsc].managed or assignments[rsc].blocked
                for rsc in node.running_resources
                if not rsc.is_fencing_device
            )
        ]
        self.down_nodes.update(node.name for node in gone_nodes)
        for node in gone_nodes:
            if not node.running_resources and not node.is_remote_or_guest:
                mark_down(self.cib, node)
        return self._apply_departures()

    def _apply_departures(self) -> bool:
        """Update quorum and the leader keys for the nodes that are gone. Return whether either has changed."""
        gone_nodes = self.lost_nodes | self.down_nodes
        before = (self.has_quorum, dict(self.holders))
        if any(
            node.name in gone_nodes and node.online and not node.is_remote_or_guest
            for node in self.initial_cluster.nodes
        ):
            self.has_quorum, self.needed_arbiters = quorum_after(self.state, self.initial_cluster, gone_nodes)
            self.cib.root.set("have-quorum", "1" if self.has_quorum else "0")
        for key, holder in self.holders.items():
            if key.node not in gone_nodes:
                continue
            # The store goes on alone only when it knows that the holder's node is off.
            can_take_over = (
                key.node in self.down_nodes and self.has_quorum and key.successor not in gone_nodes | self.leaving_nodes
            )
            self.holders[key] = key.successor if can_take_over and not self.keeps_primary(key) else ""
            if key.attribute and holder != self.holders[key]:
                if holder:
                    status.set_attribute(self.cib, holder, key.attribute, None)
                if self.holders[key]:
                    status.set_attribute(self.cib, self.holders[key], key.attribute, won.PUBLISHED_VALUE)
        return before != (self.has_quorum, self.holders)

    def keeps_primary(self, key: LeaderKey) -> bool:
        """Return whether the key's primary goes on running outside the cluster, so that no other is elected."""
        return key.outlasts_store and key.node in self.leaving_nodes and key.node not in self.fenced_nodes


class _Executor:
    """Executes one transition on the CIB. An action fails if `may_succeed` says so."""

    def __init__(self, cib: Cib, cluster: Cluster, may_succeed: Callable[[Action], bool]) -> None:
        self._cib, self._cluster, self._may_succeed = cib, cluster, may_succeed
        self.completed_actions: list[Action] = []
        self.has_failure = self._is_aborted = False

    def attempt(self, action: Action) -> bool:
        if self._is_aborted:
            return False
        if self._may_succeed(action):
            if action.operation in _CLEANUPS:
                if clear_history(self._cib, _cleanup_of(action)):
                    self.completed_actions.append(action)
                return True
            self.completed_actions.append(action)
            write_outcome(self._cib, self._cluster, Outcome(action))
            if action.kind is ActionKind.RESOURCE and action.node is not None and action.resource is not None:
                lock_time = action.attributes.get(f"CRM_meta_{SHUTDOWN_LOCK_META}", "")
                update_lock(self._cib, action.node, action.resource, {SHUTDOWN_LOCK_META: lock_time})
            return True
        if action.operation in ("start", "stop") and action.node is not None:
            write_outcome(self._cib, self._cluster, Outcome(action, OCF_ERROR))
            self.has_failure = True
            # Independent starts run in parallel. One transition for each that fails would exceed TRANSITIONS_MAX.
            self._is_aborted = action.operation == "stop"
        return False


def _cleanup_of(action: Action) -> HistoryCleared:
    is_deletion = action.operation != "clear_failcount"
    return HistoryCleared(
        request_id="",
        node=action.node,
        resource=action.resource,
        failcounts=not is_deletion,
        history=is_deletion,
        exact=True,
    )


def _is_fencing(action: Action) -> bool:
    return action.operation == "stonith" and action.attributes.get("CRM_meta_stonith_action") != "on"


def _primitive_of(action: Action) -> str:
    return (action.resource or "").partition(":")[0]
