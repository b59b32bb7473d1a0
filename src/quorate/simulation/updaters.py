"""Simulates the updater, the process that installs package updates on each machine.

The real state machine (`core/update/updater`) runs here, but its tasks are only simulated.

In a rolling update, each machine's updater works through the tasks of a job, such as listing the available packages
(the survey), leaving the cluster, installing and rebooting. This module makes no decisions about that. A machine's job
is on its disk and survives a power loss. The updater's memory does not.
"""

from __future__ import annotations

from collections.abc import Callable

from quorate.core.manager import Manager
from quorate.core.update.updater import ClusterUpdateState, TaskResult, UpdateJob, Updater, UpdaterTask
from quorate.model.cib.private import get_any_attribute
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.model.update import RESULT_ATTRIBUTE, PackageSurvey, Updates

from .cluster import SimulatedCluster
from .node import SimulatedNode
from .remotes import SimulatedRemote

POLL_NS = 500 * MILLISECOND
CLIENT_ID = 3


class UpdateTaskModel:
    """The duration and the result of update tasks. By default every task succeeds, with one package and no reboot."""

    def on_task_started(self, node: str, task: UpdaterTask, job: UpdateJob) -> None:
        """Called when a task begins. A subclass that checks rules raises `Violation` here."""

    def duration_ns(self, node: str, task: UpdaterTask) -> int:
        return 10 * SECOND if task in (UpdaterTask.INSTALL, UpdaterTask.REBOOT) else POLL_NS

    def result(self, node: str, task: UpdaterTask, job: UpdateJob) -> TaskResult:
        return (
            TaskResult(survey=PackageSurvey(package_manager="simulated", count=1))
            if task is UpdaterTask.SURVEY
            else TaskResult()
        )


class SimulatedUpdater:
    """The updater of one machine. It runs whenever its machine is on, until `stop` is called."""

    def __init__(self, cluster: SimulatedCluster, node: SimulatedNode, task_model: UpdateTaskModel) -> None:
        self._cluster, self._node, self._task_model = cluster, node, task_model
        self.stored_job = UpdateJob()
        self.updater: Updater | None = None
        self.task: UpdaterTask | None = None
        self._boot = -1
        self._is_stopped = False
        self._poll()

    def stop(self) -> None:
        self._is_stopped = True

    def kill(self) -> None:
        """Kill the updater with all its children. systemd restarts it."""
        self.updater = None

    def _find_manager(self) -> tuple[SimulatedNode, Manager] | None:
        """Return the cluster node and the manager (its main cluster process) that this updater talks to.

        For a remote node, that is the node that holds its connection. Return None if no manager responds.
        """
        node: SimulatedNode | None = self._node
        if isinstance(node, SimulatedRemote):
            node = (
                self._cluster.nodes.get(node.daemon.host)
                if node.daemon is not None and node.is_network_connected
                else None
            )
        if node is None or node.manager is None or node.manager_process.stopped_until > self._cluster.world.now:
            return None
        return node, node.manager

    def _poll(self) -> None:
        if self._is_stopped:
            return
        self._cluster.world.after(POLL_NS, self._poll)
        machine = self._node.machine
        if not machine.is_on:
            return
        if self.updater is None or self._boot != machine.boot_count:
            self.updater, self._boot, self.task = (
                Updater(machine.name, machine.boot_id, self.stored_job),
                machine.boot_count,
                None,
            )
        updater, node_and_manager = self.updater, self._find_manager()
        updates = node_and_manager[1].updating.updates if node_and_manager is not None else None
        cluster_status = (
            ClusterUpdateState(updates=updates, is_authoritative=node_and_manager[1].updating.is_actionable)
            if node_and_manager is not None and updates is not None
            else None
        )
        if updater.wants_reboot and updater.may_reboot(cluster_status):
            updater.wants_reboot = False
            self._task_model.on_task_started(machine.name, UpdaterTask.REBOOT, UpdateJob())
            self._leave(lambda: self._reboot(updater))
        if self.task is None:
            self.task = updater.next_task(cluster_status)
            self.stored_job = updater.job
            if self.task is not None:
                self._start_task(updater, self.task)
        if node_and_manager is not None and cluster_status is not None:
            self._publish_status(*node_and_manager, updater, cluster_status)

    def _publish_status(
        self, host: SimulatedNode, manager: Manager, updater: Updater, cluster_status: ClusterUpdateState
    ) -> None:
        """Publish the updater's status in a private node attribute, if it has changed."""
        status, name = updater.order_result(cluster_status), self._node.name  # the node's progress report
        text = None if status is None else status.text
        if manager.situation.synced and get_any_attribute(manager.state.cib, name, RESULT_ATTRIBUTE) != text:
            # "word" is only the prefix of the request id.
            serial, request = self._cluster.new_request("word")
            host.ask(
                CLIENT_ID,
                protocol.AttributeSet(
                    serial=serial, request=request, name=RESULT_ATTRIBUTE, value=text, node=name, private=True
                ),
            )

    def _is_alive(self, updater: Updater) -> bool:
        return self.updater is updater and self._node.machine.is_on and self._node.machine.boot_count == self._boot

    def _start_task(self, updater: Updater, task: UpdaterTask) -> None:
        name, job = self._node.name, updater.job
        self._cluster.world.note(name, f"its updater begins to {task.value}")
        self._task_model.on_task_started(name, task, job)

        def finish() -> None:
            if self._is_alive(updater):
                updater.on_task_done(task, self._task_model.result(name, task, job))
                self.task, self.stored_job = None, updater.job

        if task is UpdaterTask.LEAVE:
            self._leave(finish)
        elif task is UpdaterTask.REBOOT:
            self._reboot(updater)
        else:
            if task is UpdaterTask.JOIN:
                self._join(updater)
            self._cluster.world.after(self._task_model.duration_ns(name, task), finish)

    def _leave(self, on_left: Callable[[], None], boot: int | None = None) -> None:
        """Stop the cluster software as `systemctl stop` does, and call `on_left` when the node has left."""
        node = self._node
        boot = node.machine.boot_count if boot is None else boot
        if not node.machine.is_on or boot != node.machine.boot_count:
            return
        if node.has_departed or node.has_given_up:
            on_left()
            return
        if isinstance(node, SimulatedRemote):
            node.stop_daemon()
        elif node.manager is not None and not node.manager.is_leaving:
            node.ask_to_stop()
        self._cluster.world.after(POLL_NS, lambda: self._leave(on_left, boot))

    def _join(self, updater: Updater) -> None:
        """Start the cluster software as `systemctl start` does, which waits for a stop that is in progress."""
        node = self._node
        if not self._is_alive(updater):
            return
        if (
            node.is_leaving
            if isinstance(node, SimulatedRemote)
            else node.manager is not None and node.manager.is_leaving
        ):
            self._cluster.world.after(POLL_NS, lambda: self._join(updater))
        else:
            node.start_software()

    def _reboot(self, updater: Updater) -> None:
        node = self._node
        if self._is_alive(updater):
            node.power_off()
            self._cluster.world.after(self._task_model.duration_ns(node.name, UpdaterTask.REBOOT), node.boot)


def cluster_updates(cluster: SimulatedCluster) -> Updates | None:
    """Return the state of the rolling update, from any member whose copy of it is committed."""
    managers = (node.manager for node in cluster.nodes.values() if node.manager is not None)
    return next((manager.updating.updates for manager in managers if manager.updating.is_actionable), None)
