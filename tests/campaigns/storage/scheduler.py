"""A model of the cluster's scheduler for the storage simulation, in which two controllers share a RAID set ("the set").

It models the ownership of the set, notifications, promotion and fencing. Each controller has a volume export, which is
the device between the volume and its clients. The export is promoted on the controller that owns the set. makeRAID is
the resource agent of the set, and `DiskShelf` models the shared disks.

The actions run in Pacemaker's order for an ordered, colocated promotable clone with notifications. The scheduler knows
the state of an export from action results and monitors. After an interruption it probes all exports again.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Generator, Mapping

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.reports import ExitCode
from quorate.simulation.world import World
from quorate.storage.core.interface import CloneNotification

from .controller import Controller
from .shelf import DiskShelf

POLL_NS = 50 * MILLISECOND
FENCING_DURATION_NS = SECOND
MONITOR_INTERVAL_NS = 10 * SECOND
ACTION_TIMEOUT_NS = 30 * SECOND
PROMOTED_CODES = (ExitCode.PROMOTED, ExitCode.FAILED_PROMOTED)
DelayOrCondition = int | Callable[[], bool]  # what a step waits for: a time in nanoseconds, or a condition
SchedulerSteps = Generator[DelayOrCondition, None, None]


class Scheduler:
    """A small scheduler that sends actions and notifications in Pacemaker's order.

    If `fences` is set, lost nodes are powered off. Otherwise they only lose their access to the disks.
    """

    def __init__(
        self,
        world: World,
        controllers: Mapping[str, Controller],
        shelf: DiskShelf,
        rng: random.Random,
        token_ns: int,
        *,
        fences: bool,
    ) -> None:
        self.world, self.controllers, self.shelf, self.rng, self.fences = world, controllers, shelf, rng, fences
        self.token_ns = token_ns  # the time until a silent node is declared lost
        self.preferred_node = next(iter(controllers))  # the controller on which the set should run
        self.on_step: Callable[[str], None] = lambda name: None  # called before each step of a transition
        self.down_until = 0  # no scheduler runs until this time
        self.exit_codes: dict[str, int] = {}  # the last reported OCF code of each export
        self._seen_at = dict.fromkeys(controllers, 0)
        self._lost_nodes: set[str] = set()  # silent nodes that are assumed to be off
        self._monitored_at = -MONITOR_INTERVAL_NS
        self._steps = self._run()
        self._wait: DelayOrCondition = 0
        self._wait_deadline = 0

    def poll(self) -> None:
        """Advance the scheduler by one poll, and schedule the next poll."""
        for name, controller in self.controllers.items():
            if controller.is_responsive:
                self._seen_at[name] = self.world.now
                self._lost_nodes.discard(name)
        if self.world.now >= self.down_until and (
            self.world.now >= self._wait_deadline or (callable(self._wait) and self._wait())
        ):
            self._wait = next(self._steps)
            self._wait_deadline = self.world.now + (ACTION_TIMEOUT_NS if callable(self._wait) else self._wait)
        self.world.after(POLL_NS, self.poll)

    def lose_dc(self, duration: int) -> None:
        """Simulate the loss of the DC in the middle of a transition. After `duration`, the next DC probes the current
        state.
        """
        self.down_until = self.world.now + duration
        self._steps = self._run()
        self._wait, self._wait_deadline = 0, 0
        self._monitored_at = -MONITOR_INTERVAL_NS

    def _run(self) -> SchedulerSteps:
        while True:
            yield from self._transition()
            yield 200 * MILLISECOND

    def _transition(self) -> SchedulerSteps:
        yield from self._fence_lost_nodes()
        online_nodes = [
            name for name in self.controllers if name not in self._lost_nodes and self._is_recently_seen(name)
        ]
        if not online_nodes:
            return
        yield from self._monitor(online_nodes)
        owner = next(
            (name for name in online_nodes if name in self.shelf.active_controllers and self.shelf.owner == name), ""
        )
        target_node = self.preferred_node if self.preferred_node in online_nodes else online_nodes[0]
        for name in online_nodes:
            if self.exit_codes.get(name) in PROMOTED_CODES and (
                name != target_node or owner != target_node or self.exit_codes[name] != ExitCode.PROMOTED
            ):
                yield from self._demote(name, online_nodes, target_node)
        if owner and owner != target_node and not (yield from self._stop_set(owner)):
            return
        if owner != target_node and not (yield from self._start_set(target_node)):
            return
        yield from self._start_exports(online_nodes, target_node)
        if self.exit_codes.get(target_node) == ExitCode.OK:
            yield from self._promote(target_node, online_nodes)

    def _fence_lost_nodes(self) -> SchedulerSteps:
        for name, controller in self.controllers.items():
            if not self._is_recently_seen(name) and name not in self._lost_nodes:
                if self.fences:
                    yield FENCING_DURATION_NS
                    controller.power_off()
                self.exit_codes.pop(name, None)
                self._lost_nodes.add(name)
                self.world.note("cluster", f"{name} is {'fenced' if self.fences else 'taken for off'}")

    def _is_recently_seen(self, name: str) -> bool:
        return self.world.now - self._seen_at[name] < self.token_ns

    def _monitor(self, online_nodes: list[str]) -> SchedulerSteps:
        if self.world.now - self._monitored_at < MONITOR_INTERVAL_NS and all(
            name in self.exit_codes for name in online_nodes
        ):
            return
        self._monitored_at = self.world.now
        for name in online_nodes:
            yield from self._run_action(name, "monitor")
        stale_nodes = [
            name for name in self.shelf.active_controllers if name != self.shelf.owner and name in online_nodes
        ]
        for name in sorted(stale_nodes):  # makeRAID's monitor finds that the reservation is lost
            yield from self._demote(name, online_nodes)
            # The set cannot stop while the export's device-mapper table is "real" (it points at the local volume).
            if self.controllers[name].kernel.export_state.table.value != "real":
                self.shelf.stop(name)

    def _start_exports(self, online_nodes: list[str], target_node: str) -> SchedulerSteps:
        for name in online_nodes:
            if self.exit_codes.get(name) == ExitCode.NOT_RUNNING:
                owner = (
                    target_node if name != target_node and self.exit_codes.get(target_node) in PROMOTED_CODES else ""
                )
                yield from self._run_action(name, "start", owner)

    def _demote(self, name: str, online_nodes: list[str], successor: str = "") -> SchedulerSteps:
        self.on_step("pre-demote")
        yield from self._notify(
            online_nodes, CloneNotification(is_before=True, operation="demote", nodes=(name,)), successor
        )
        self.on_step("demote")
        has_failed = self.exit_codes.get(name) == ExitCode.FAILED_PROMOTED
        yield from self._run_action(name, "demote", successor=successor)
        if has_failed:
            yield from self._run_action(name, "stop")

    def _promote(self, name: str, online_nodes: list[str]) -> SchedulerSteps:
        self.on_step("promote")
        yield from self._run_action(name, "promote")
        if self.exit_codes.get(name) == ExitCode.PROMOTED:
            self.on_step("post-promote")
            yield from self._notify(
                online_nodes, CloneNotification(is_before=False, operation="promote", nodes=(name,))
            )

    def _stop_set(self, name: str) -> Generator[DelayOrCondition, None, bool]:
        """Simulate the stop action of makeRAID.

        The volume group cannot be closed while an export has the volume open. In that case the node is fenced.
        """
        self.on_step("stop-set")
        yield self.rng.randint(100, 2_500) * MILLISECOND
        if not self._is_recently_seen(name) or not self.controllers[name].is_responsive:
            return False
        if self.controllers[name].kernel.export_state.table.value == "real":
            self.world.note("cluster", f"the set cannot be stopped on {name}")
            self.controllers[name].power_off()
            return False
        self.shelf.stop(name)
        return True

    def _start_set(self, name: str) -> Generator[DelayOrCondition, None, bool]:
        self.on_step("start-set")
        yield self.rng.randint(100, 2_500) * MILLISECOND
        others_are_off = all(other == name or other in self._lost_nodes for other in self.controllers)
        return self.controllers[name].is_responsive and self.shelf.start(name, others_are_off)

    def _notify(self, online_nodes: list[str], notice: CloneNotification, successor: str = "") -> SchedulerSteps:
        results: list[int] = []
        recipients = [
            name for name in online_nodes if name in self.exit_codes and self.exit_codes[name] != ExitCode.NOT_RUNNING
        ]
        for name in recipients:
            self.controllers[name].run_action("notify", results.append, notice=notice, successor=successor)
        yield lambda: len(results) == len(recipients) or not all(self._is_recently_seen(name) for name in recipients)

    def _run_action(self, name: str, action: str, owner: str = "", successor: str = "") -> SchedulerSteps:
        results: list[int] = []
        self.controllers[name].run_action(action, results.append, owner, successor=successor)
        yield lambda: bool(results) or not self._is_recently_seen(name)
        if not results:
            if self._is_recently_seen(name) and action != "monitor":  # the action has timed out
                self.exit_codes[name] = ExitCode.ERROR
            return
        code = results[0]
        if code == ExitCode.OK and action != "monitor":
            code = {"promote": ExitCode.PROMOTED, "stop": ExitCode.NOT_RUNNING}.get(action, ExitCode.OK)
        elif code == ExitCode.DEGRADED:
            code = ExitCode.OK
        elif code and action != "monitor":
            self.world.note("cluster", f"{action} of {name} failed")
            if action in ("stop", "demote"):
                self.controllers[name].power_off()
                self.exit_codes.pop(name, None)
                return
            self._monitored_at = -MONITOR_INTERVAL_NS  # probe its state again
        self.exit_codes[name] = code
