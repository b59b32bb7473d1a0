"""The state machine that executes a rolling update's orders on one node. It does no I/O.

An *order* is what the DC's current update step asks of the nodes. `next_task` returns the next task, `on_task_done`
takes its result, and `order_result` returns what to report to the cluster. The host process saves `job` to disk before
each task, so that no task runs twice for one order, whatever crashes in between. An order to install carries the node's
boot ID, and is skipped if the node has rebooted since. A *run* is one rolling update of the whole cluster.

The node leaves the cluster before its packages change. Otherwise a package that restarts the network would get it
fenced in the middle of the installation.
"""

from __future__ import annotations

import enum

import msgspec
from msgspec.structs import replace

from quorate.model.update import (
    ALL_NODE_STEPS,
    LISTED_PACKAGES_MAX,
    TEXT_MAX,
    OrderOutcome,
    OrderResult,
    PackageSurvey,
    UpdateOptions,
    UpdateRun,
    Updates,
    UpdateStep,
)


class UpdaterTask(enum.Enum):
    SURVEY = "survey"  # List the available package updates.
    FETCH = "fetch"  # Download the packages.
    CLEAR = "clear"  # Check that the cluster can do without this node.
    LEAVE = "leave"
    INSTALL = "install"
    REBOOT = "reboot"  # `on_task_done` is called for this task only if the reboot fails.
    CONFIRM = "confirm"  # Check that the node has booted the expected kernel.
    JOIN = "join"
    CHECK = "check"  # Check that this node could start the services.
    VERIFY = "verify"  # Run the user's check command.


FIRST_TASK_BY_STEP = {
    UpdateStep.SURVEYING: UpdaterTask.SURVEY,
    UpdateStep.FETCHING: UpdaterTask.FETCH,
    UpdateStep.AWAITING_CLEARANCE: UpdaterTask.CLEAR,
    UpdateStep.INSTALLING: UpdaterTask.LEAVE,
    UpdateStep.CHECKING: UpdaterTask.CHECK,
    UpdateStep.WATCHING: UpdaterTask.VERIFY,
}


class TaskResult(msgspec.Struct, frozen=True, kw_only=True):
    """The outcome of one task."""

    problem: str = ""  # Empty if the task succeeded.
    survey: PackageSurvey | None = None
    reboot_reason: str = ""  # After an installation: why a reboot is needed.
    expected_kernel: str = ""  # After an installation: the kernel that is expected after the reboot.
    notes: tuple[str, ...] = ()


class UpdateJob(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The last order that this node accepted, and its progress. It is saved to disk."""

    order_key: str = msgspec.field(default="", name="key")
    run_id: str = msgspec.field(default="", name="run")
    boot_id: str = ""  # The boot that `task` belongs to.
    options: UpdateOptions = msgspec.field(default_factory=UpdateOptions)
    task: UpdaterTask | None = None  # The running or next task, or None when the order is finished.
    outcome: OrderOutcome = ""
    problem: str = ""
    survey: PackageSurvey | None = None  # The packages and versions to install in this run.
    reports_survey: bool = msgspec.field(
        default=False, name="tells_survey"
    )  # The report for this order includes the survey.
    expected_kernel: str = msgspec.field(default="", name="kernel")
    has_rebooted: bool = False
    notes: tuple[str, ...] = ()


class ClusterUpdateState(msgspec.Struct, frozen=True, kw_only=True):
    """The update state as read from the cluster."""

    updates: Updates
    is_authoritative: bool  # The state is committed, and this partition has quorum.


class Updater:
    """Decides the next update task on one node."""

    def __init__(self, node: str, boot_id: str, job: UpdateJob) -> None:
        self.node, self._boot_id = node, boot_id
        self.job = self._recover_job(job)
        self.wants_reboot = False  # The operating system has requested a reboot and is waiting for permission.

    def _recover_job(self, job: UpdateJob) -> UpdateJob:
        """Return the saved job, adjusted for a reboot or a restart of this program in the middle of a task."""
        has_booted = job.boot_id != self._boot_id
        job = replace(job, boot_id=self._boot_id)
        if job.task is UpdaterTask.REBOOT and has_booted:
            return replace(job, task=UpdaterTask.CONFIRM, has_rebooted=True)
        if job.task in (UpdaterTask.LEAVE, UpdaterTask.INSTALL):
            return replace(job, task=UpdaterTask.JOIN, outcome="interrupted")
        if job.task in (None, UpdaterTask.REBOOT, UpdaterTask.CONFIRM, UpdaterTask.JOIN):
            return job
        # The task changed nothing, and runs again if it is still ordered.
        return replace(job, order_key="", task=None)

    def next_task(self, state: ClusterUpdateState | None) -> UpdaterTask | None:
        """Accept a new order if there is one, and return the task to run. `state` is None if the cluster cannot be
        reached from this node.
        """
        if self.job.task is None and state is not None and state.is_authoritative:
            run = state.updates.run
            if run is not None and run.order_key != self.job.order_key and self._is_for_this_node(run):
                self.job = self._new_job(run)
        return self.job.task

    def _is_for_this_node(self, run: UpdateRun) -> bool:
        if run.step in ALL_NODE_STEPS:
            return any(turn.node == self.node for turn in run.remaining_turns)
        return (
            run.node == self.node
            and run.step in FIRST_TASK_BY_STEP
            and (run.step is not UpdateStep.WATCHING or bool(run.options.check_command))
        )

    def _new_job(self, run: UpdateRun) -> UpdateJob:
        survey = self.job.survey if self.job.run_id == run.id else None
        job = UpdateJob(
            order_key=run.order_key,
            run_id=run.id,
            boot_id=self._boot_id,
            options=run.options,
            survey=survey,
            outcome="working",
        )
        if run.step is UpdateStep.INSTALLING and self._must_skip_install(run):
            return replace(job, outcome="skipped")
        if run.step in (UpdateStep.FETCHING, UpdateStep.INSTALLING) and survey is None:
            return replace(job, outcome="failed", problem="it has lost the list of its packages")
        return replace(job, task=FIRST_TASK_BY_STEP[run.step])

    def _must_skip_install(self, run: UpdateRun) -> bool:
        return (
            run.boot_ids.get(self.node) != self._boot_id
            or bool(run.pending_stop_reason)
            or run.is_abandon_pending
            or self.wants_reboot
        )

    def on_task_done(self, task: UpdaterTask, result: TaskResult) -> None:
        """Advance the job after a task has finished."""
        job = replace(self.job, notes=(*self.job.notes, *result.notes))
        if result.problem:
            has_left_cluster = task in (UpdaterTask.LEAVE, UpdaterTask.INSTALL, UpdaterTask.REBOOT, UpdaterTask.CONFIRM)
            self.job = replace(
                job,
                task=UpdaterTask.JOIN if has_left_cluster else None,
                outcome="failed",
                problem=job.problem or result.problem[:TEXT_MAX],
            )
        elif task is UpdaterTask.LEAVE:
            self.job = replace(job, task=UpdaterTask.INSTALL)
        elif task is UpdaterTask.INSTALL:
            self.job = self._job_after_install(job, result)
        elif task is UpdaterTask.CONFIRM:
            self.job = replace(job, task=UpdaterTask.JOIN)
        elif task is UpdaterTask.SURVEY:
            self.job = replace(job, task=None, outcome="done", survey=result.survey, reports_survey=True)
        else:
            self.job = replace(job, task=None, outcome="done" if job.outcome == "working" else job.outcome)

    def _job_after_install(self, job: UpdateJob, result: TaskResult) -> UpdateJob:
        if job.options.reboot == "always" or (job.options.reboot == "when-needed" and result.reboot_reason):
            return replace(job, task=UpdaterTask.REBOOT, expected_kernel=result.expected_kernel)
        notes = (f"it needs a reboot: {result.reboot_reason}",) if result.reboot_reason else ()
        return replace(job, task=UpdaterTask.JOIN, notes=(*job.notes, *notes))

    def may_reboot(self, state: ClusterUpdateState | None) -> bool:
        """Return whether the cluster has granted the reboot that the operating system requested."""
        grant = state.updates.reboot_permit if state is not None and state.is_authoritative else None
        return grant is not None and (grant.node, grant.boot_id) == (self.node, self._boot_id)

    def order_result(self, state: ClusterUpdateState) -> OrderResult | None:
        """Return this node's progress report, or None if there is nothing to report."""
        job, run = self.job, state.updates.run
        if run is None or run.id != job.run_id:
            return OrderResult(boot_id=self._boot_id, wants_reboot=True) if self.wants_reboot else None
        survey = job.survey if job.reports_survey else None
        return OrderResult(
            boot_id=self._boot_id,
            order_key=job.order_key,
            outcome="working" if job.task is not None else job.outcome,
            problem=job.problem,
            survey=None if survey is None else replace(survey, packages=survey.packages[:LISTED_PACKAGES_MAX]),
            has_rebooted=job.has_rebooted,
            notes=job.notes,
            wants_reboot=self.wants_reboot,
        )
