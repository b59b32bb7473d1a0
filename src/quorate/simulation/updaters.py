"""The software updaters of a simulated cluster: `core/update/updater` with simulated tasks, driven as `host/update`
drives it.

This module makes no decisions about a rolling update. A machine's update job is on its disk and survives a power loss.
The updater's memory does not.
"""

from __future__ import annotations

from collections.abc import Callable

from quorate.core.manager import Manager
from quorate.core.update.updater import ClusterWord, Task, TaskResult, UpdateJob, Updater
from quorate.model.cib.private import known_attribute
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.model.update import WORD, Survey, Updates

from .cluster import SimulatedCluster
from .node import SimulatedNode
from .remotes import SimulatedRemote

LOOK_NS = 500 * MILLISECOND
CLIENT = 3


class Doings:
    """The duration and the result of update tasks. By default every task succeeds, with one package and no reboot."""

    def task_begins(self, node: str, task: Task, job: UpdateJob) -> None:
        """Called when a task begins. A subclass that checks rules raises `Violation` here."""

    def takes_ns(self, node: str, task: Task) -> int:
        return 10 * SECOND if task in (Task.INSTALL, Task.REBOOT) else LOOK_NS

    def result(self, node: str, task: Task, job: UpdateJob) -> TaskResult:
        return TaskResult(survey=Survey(manager="simulated", count=1)) if task is Task.SURVEY else TaskResult()


class SimulatedUpdater:
    """The updater of one machine. It runs whenever its machine is on, until `end` is called."""

    def __init__(self, cluster: SimulatedCluster, place: SimulatedNode, doings: Doings) -> None:
        self._cluster, self._place, self._doings = cluster, place, doings
        self.disk = UpdateJob()
        self.updater: Updater | None = None
        self.task: Task | None = None
        self._boot = -1
        self._is_over = False
        self._look()

    def end(self) -> None:
        self._is_over = True

    def kill(self) -> None:
        """Kill the updater with all its children. systemd restarts it."""
        self.updater = None

    def _manager(self) -> tuple[SimulatedNode, Manager] | None:
        """Return the manager that serves this machine, with its node, or None if none responds."""
        place: SimulatedNode | None = self._place
        if isinstance(place, SimulatedRemote):
            place = (
                self._cluster.nodes.get(place.daemon.host) if place.daemon is not None and place.is_plugged else None
            )
        if place is None or place.manager is None or place.manager_process.stopped_until > self._cluster.world.now:
            return None
        return place, place.manager

    def _look(self) -> None:
        if self._is_over:
            return
        self._cluster.world.after(LOOK_NS, self._look)
        machine = self._place.machine
        if not machine.is_on:
            return
        if self.updater is None or self._boot != machine.boot:
            self.updater, self._boot, self.task = Updater(machine.name, machine.boot_id, self.disk), machine.boot, None
        updater, asked = self.updater, self._manager()
        updates = asked[1].updating.updates if asked is not None else None
        seen = (
            ClusterWord(updates=updates, stands=asked[1].updating.stands)
            if asked is not None and updates is not None
            else None
        )
        if updater.wants_reboot and updater.may_reboot(seen):
            updater.wants_reboot = False
            self._doings.task_begins(machine.name, Task.REBOOT, UpdateJob())
            self._leave(lambda: self._reboot(updater))
        if self.task is None:
            self.task = updater.due(seen)
            self.disk = updater.job
            if self.task is not None:
                self._begin(updater, self.task)
        if asked is not None and seen is not None:
            self._tell(*asked, updater, seen)

    def _tell(self, host: SimulatedNode, manager: Manager, updater: Updater, seen: ClusterWord) -> None:
        """Publish the updater's status in a private node attribute, if it has changed."""
        word, name = updater.word(seen), self._place.name
        text = None if word is None else word.text
        if manager.situation.synced and known_attribute(manager.state.cib, name, WORD) != text:
            serial, request = self._cluster.new_request("word")
            host.ask(
                CLIENT,
                protocol.AttributeSet(serial=serial, request=request, name=WORD, value=text, node=name, private=True),
            )

    def _is_alive(self, updater: Updater) -> bool:
        return self.updater is updater and self._place.machine.is_on and self._place.machine.boot == self._boot

    def _begin(self, updater: Updater, task: Task) -> None:
        name, job = self._place.name, updater.job
        self._cluster.world.note(name, f"its updater begins to {task.value}")
        self._doings.task_begins(name, task, job)

        def done() -> None:
            if self._is_alive(updater):
                updater.done(task, self._doings.result(name, task, job))
                self.task, self.disk = None, updater.job

        if task is Task.LEAVE:
            self._leave(done)
        elif task is Task.REBOOT:
            self._reboot(updater)
        else:
            if task is Task.JOIN:
                self._join(updater)
            self._cluster.world.after(self._doings.takes_ns(name, task), done)

    def _leave(self, then: Callable[[], None], boot: int | None = None) -> None:
        """Stop the cluster software as `systemctl stop` does, and call `then` when the node has left."""
        place = self._place
        boot = place.machine.boot if boot is None else boot
        if not place.machine.is_on or boot != place.machine.boot:
            return
        if place.departed or place.gave_up:
            then()
            return
        if isinstance(place, SimulatedRemote):
            place.stop_daemon()
        elif place.manager is not None and not place.manager.leaving:
            place.ask_to_stop()
        self._cluster.world.after(LOOK_NS, lambda: self._leave(then, boot))

    def _join(self, updater: Updater) -> None:
        """Start the cluster software as `systemctl start` does, which waits for a stop that is in progress."""
        place = self._place
        if not self._is_alive(updater):
            return
        if (
            place.is_leaving
            if isinstance(place, SimulatedRemote)
            else place.manager is not None and place.manager.leaving
        ):
            self._cluster.world.after(LOOK_NS, lambda: self._join(updater))
        else:
            place.start_software()

    def _reboot(self, updater: Updater) -> None:
        place = self._place
        if self._is_alive(updater):
            place.power_off()
            self._cluster.world.after(self._doings.takes_ns(place.name, Task.REBOOT), place.boot)


def updates_of(cluster: SimulatedCluster) -> Updates | None:
    """Return the state of the updates from a member that may act on them."""
    managers = (node.manager for node in cluster.nodes.values() if node.manager is not None)
    return next((manager.updating.updates for manager in managers if manager.updating.stands), None)
