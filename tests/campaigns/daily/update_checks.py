"""Checks that a simulated rolling update (`quorate update`) is safe, judged by the real state of the simulated
machines.

The main rules, with their violation codes, are:
- Only one node is out for an update or a reboot at a time ("two-out").
- A node runs no services when it leaves ("not-empty"), and installs only after it has left ("installs-as-member").
- No service starts on an updated node before that node was checked ("unchecked").
- A node does not leave while it has a primary that is elected through the store ("primary-stopped").
- After a failure, no further node is updated ("goes-on").
- A node leaves only for an order that a majority has stored ("uncommitted"), and leaves or installs only once for each
  order ("twice").

An *order* is the instruction that one step of the update gives the nodes, and `job.order_key` identifies it. On each
node, an updater process executes the order as a series of tasks, such as leaving the cluster and installing packages.
The class in this module also supplies the durations and results of those tasks. A `SimulatedDay` is one simulated run.
"""

from __future__ import annotations

from collections import Counter

from quorate.core import effects as fx
from quorate.core.replication.stored import replay_journal
from quorate.core.update.updater import TaskResult, UpdateJob, UpdaterTask
from quorate.diagnosis.doctor.departure import objection_to_leaving
from quorate.model.cib import Cib
from quorate.model.cib.update_marks import read_update_state
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.model.update import PackageSurvey
from quorate.model.words import in_words
from quorate.simulation.ground_truth import SimulatedDisk
from quorate.simulation.observers import Observer
from quorate.simulation.updaters import UpdateTaskModel
from quorate.simulation.world import Violation

from .run import SimulatedDay

CRASH_DELAY_NS = 2 * SECOND  # How long after its start a service crashes on a node with the bad package.
PRIMARY_RACE_NS = 3 * SECOND  # A primary that has just arrived may have come after the order to leave.


class UpdateTaskSimulator(UpdateTaskModel, Observer):
    """Simulates the tasks of the nodes' updaters, and checks the invariants of an update."""

    def __init__(self, day: SimulatedDay, *, needs_reboot: bool) -> None:
        self._day, self._cluster = day, day.cluster
        self._needs_reboot = needs_reboot
        self.failing_tasks: set[UpdaterTask] = set()  # Tasks that fail on every node.
        self.broken_service = ""  # The service that crashes on a node with the new packages.
        self.install_ns = 0  # If set, how long an installation takes.
        self.install_started_nodes: list[str] = []  # The nodes that have started to install, in order.
        self.installed_nodes: set[str] = set()
        self.unchecked_nodes: set[str] = set()  # Nodes that have started to install and have not been checked since.
        # Nodes that have left and not yet rejoined, with their boot number when they left.
        self.absent_nodes: dict[str, int] = {}
        self.must_stop = False  # Something has failed, so no further node may be updated.
        self.primary_node, self.primary_since = "", 0  # Where the store's primary is, and since when.
        self._task_counts: Counter[tuple[str, str, UpdaterTask]] = Counter()

    def duration_ns(self, node: str, task: UpdaterTask) -> int:
        if task is UpdaterTask.INSTALL and self.install_ns:
            return self.install_ns
        low_ms, high_ms = (3_000, 12_000) if task in (UpdaterTask.INSTALL, UpdaterTask.REBOOT) else (100, 2_000)
        return self._day.rng.randint(low_ms, high_ms) * MILLISECOND

    def result(self, node: str, task: UpdaterTask, job: UpdateJob) -> TaskResult:
        if task is UpdaterTask.JOIN:
            self.absent_nodes.pop(node, None)
        if task in self.failing_tasks:
            self.must_stop = True
            return TaskResult(problem=f"{task.value} fails")
        if task is UpdaterTask.SURVEY:  # find out what would be installed
            return TaskResult(
                survey=PackageSurvey(package_manager="simulated", count=int(node not in self.installed_nodes))
            )
        if task is UpdaterTask.CLEAR:  # ask whether the cluster can do without the node
            return TaskResult(problem=self._reason_not_to_leave(node, job))
        if task is UpdaterTask.CHECK:
            self.unchecked_nodes.discard(node)
        if task is UpdaterTask.INSTALL:
            self.installed_nodes.add(node)
            return TaskResult(reboot_reason="a kernel" if self._needs_reboot else "")
        return TaskResult()

    def _reason_not_to_leave(self, node: str, job: UpdateJob) -> str:
        """Return why the node must not leave the cluster now, or "" if it may."""
        answers: list[protocol.Answer] = []
        if (queried_node := node if node in self._cluster.nodes else self._day.pick_node(joined=True)) is not None:
            self._cluster.ask(
                queried_node, protocol.StatusQuery(serial=self._cluster.new_request("clear")[0]), answers.append
            )
        if not answers or not isinstance(status := answers[0], protocol.StatusReply) or status.cib is None:
            return "the cluster does not answer"
        cib = Cib.parse(status.cib)
        if (
            len(self._cluster.nodes) == 2
        ):  # The simulation has no quorate.toml that says `two_node`, so skip the quorum check.
            status = protocol.StatusReply(serial=0)
        return in_words(objection_to_leaving(cib, status, None, node, self._cluster.all_nodes[node].wall_time, ()))

    def on_task_started(self, node: str, task: UpdaterTask, job: UpdateJob) -> None:
        machine = self._cluster.all_nodes[node].machine
        if task in (UpdaterTask.LEAVE, UpdaterTask.INSTALL):
            self._task_counts[node, job.order_key, task] += 1
            if self._task_counts[node, job.order_key, task] > 1:
                raise Violation("twice", f"{node} begins to {task.value} a second time for one order")
        if task is UpdaterTask.LEAVE:
            self._check_leave(node, job)
        if task is UpdaterTask.INSTALL:
            if machine.services or not self._cluster.all_nodes[node].has_departed:
                raise Violation(
                    "installs-as-member",
                    f"{node} installs, and has not left the cluster or runs {sorted(machine.services)}",
                )
            self.install_started_nodes += [node] if node not in self.install_started_nodes else []
            self.unchecked_nodes.add(node)
        if task is UpdaterTask.REBOOT and not job.order_key:  # a reboot that no update has ordered
            self._mark_absent(node)

    def _check_leave(self, node: str, job: UpdateJob) -> None:
        self._mark_absent(node)
        if node == self.primary_node and self._cluster.world.now > self.primary_since + PRIMARY_RACE_NS:
            raise Violation("primary-stopped", f"{node} leaves for its update, and has the primary")
        if self.must_stop and node not in self.install_started_nodes:
            # the update continued after a failure
            raise Violation(
                "goes-on", f"there was a doubt about {self.install_started_nodes[-1:]}, and {node} is updated"
            )
        machine = self._cluster.all_nodes[node].machine
        if services := [resource for resource in sorted(machine.services) if self._is_service(resource)]:
            raise Violation("not-empty", f"{node} leaves for its update, and runs {' '.join(services)}")
        nodes_with_stored_order = [
            member for member in self._cluster.nodes.values() if _has_order(member.machine.disk, job.order_key)
        ]
        online_nodes = [
            member for member in self._cluster.nodes.values() if member.machine.is_on and not member.has_departed
        ]
        if (
            len(online_nodes) == len(self._cluster.nodes)
            and 2 * len(nodes_with_stored_order) <= len(online_nodes)
            and not self._cluster.network.has_cuts()
        ):
            raise Violation(
                "uncommitted", f"{node} acts on an order that only {len(nodes_with_stored_order)} disks have"
            )

    def _is_service(self, resource: str) -> bool:
        """Return whether a resource is neither the fence device ("power") nor the connection of a remote node."""
        return resource != "power" and resource not in self._cluster.remotes

    def _mark_absent(self, node: str) -> None:
        if other_absent_nodes := [name for name in self.absent_nodes if name != node and not self._has_joined(name)]:
            raise Violation(
                "two-out", f"{node} leaves for an update or a reboot while {other_absent_nodes[0]} is out for one"
            )
        self.absent_nodes = {node: self._cluster.all_nodes[node].machine.boot_count}

    def _has_joined(self, name: str) -> bool:
        node = self._cluster.all_nodes[name]
        manager = node.manager
        is_member = manager is not None and manager.situation.synced and not manager.is_leaving
        return is_member and (node.machine.boot_count != self.absent_nodes[name] or name in self.install_started_nodes)

    def on_action_started(self, node: str, effect: fx.RunAgent) -> None:
        if effect.operation == "start" and node in self.unchecked_nodes and self._is_service(effect.resource):
            raise Violation("unchecked", f"{effect.resource} starts on {node}, which was not checked after its update")

    def on_service_started(self, node: str, resource: str) -> None:
        if resource.partition(":")[0] == self.broken_service and node in self.installed_nodes:
            self._cluster.world.after(CRASH_DELAY_NS, lambda: self._crash_if_broken(node, resource))

    def _crash_if_broken(self, node: str, resource: str) -> None:
        if self.broken_service:
            self._cluster.crash_service(node, resource)


def _has_order(disk: SimulatedDisk, key: str) -> bool:
    """Return whether a disk has this update order, or a later one of the same run."""
    updates = read_update_state(replay_journal(disk.cib, disk.journal).cib) if disk.cib else None
    run_id, _, order = key.partition("/")
    runs = (updates.run, *updates.finished_runs) if updates is not None else ()
    return any(run is not None and run.id == run_id and run.order_number >= int(order) for run in runs)
