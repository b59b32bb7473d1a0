"""The updater of one node: `due(seen) -> Task` says what to do next, `done(task, result)` takes what came of it, `word` is what to tell.

Decided here: which order is this node's, and how far it has come. The driver stores `job` on the disk before each task, so that nothing is
done twice for one order, whatever ends in between. An order to install holds for one boot: the one that it names.

The node leaves the cluster before its packages change: a package that restarts the network would otherwise get it fenced in the middle.
"""

from __future__ import annotations

import enum

import msgspec
from msgspec.structs import replace

from quorate.model.update import (
    LISTED_MAX,
    OF_ALL,
    TEXT_MAX,
    Options,
    OrderResult,
    Outcome,
    Survey,
    UpdateRun,
    Updates,
    UpdateStep,
)


class Task(enum.Enum):
    SURVEY = "survey"
    FETCH = "fetch"
    CLEAR = "clear"  # can the cluster do without this node?
    LEAVE = "leave"
    INSTALL = "install"
    REBOOT = "reboot"  # a result comes only if there is none
    CONFIRM = "confirm"  # has the reboot ended in the kernel that was expected?
    JOIN = "join"
    CHECK = "check"  # could this node start the services?
    VERIFY = "verify"  # the user's check


FIRST_TASKS = {
    UpdateStep.SURVEYING: Task.SURVEY,
    UpdateStep.FETCHING: Task.FETCH,
    UpdateStep.CLEARING: Task.CLEAR,
    UpdateStep.INSTALLING: Task.LEAVE,
    UpdateStep.CHECKING: Task.CHECK,
    UpdateStep.WATCHING: Task.VERIFY,
}


class TaskResult(msgspec.Struct, frozen=True, kw_only=True):
    """The outcome of one task of the updater. `problem` is "" when all went well. After an installation, `reboot` says why a reboot is
    needed, and `kernel` which kernel is to run after it."""

    problem: str = ""
    survey: Survey | None = None
    reboot: str = ""
    kernel: str = ""
    notes: tuple[str, ...] = ()


class UpdateJob(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The last order, and what is left of it. `task`: the one that is under way or next, in the boot `boot_id`. `survey`: of the run `run`,
    with all its versions."""

    key: str = ""
    run: str = ""
    boot_id: str = ""
    options: Options = msgspec.field(default_factory=Options)
    task: Task | None = None
    outcome: Outcome = ""
    problem: str = ""
    survey: Survey | None = None
    tells_survey: bool = False
    kernel: str = ""
    has_rebooted: bool = False
    notes: tuple[str, ...] = ()


class ClusterWord(msgspec.Struct, frozen=True, kw_only=True):
    """What the cluster says. `stands`: it is committed, and this side has quorum."""

    updates: Updates
    stands: bool


class Updater:
    """Decides the next task of an update on one node. `job` is as the disk has it. `wants_reboot`: the system waits for its turn to
    reboot."""

    def __init__(self, node: str, boot_id: str, job: UpdateJob) -> None:
        self.node, self._boot_id = node, boot_id
        self.job = self._recovered(job)
        self.wants_reboot = False

    def _recovered(self, job: UpdateJob) -> UpdateJob:
        """The machine or this program has ended in the middle of a task."""
        has_booted = job.boot_id != self._boot_id
        job = replace(job, boot_id=self._boot_id)
        if job.task is Task.REBOOT and has_booted:
            return replace(job, task=Task.CONFIRM, has_rebooted=True)
        if job.task in (Task.LEAVE, Task.INSTALL):
            return replace(job, task=Task.JOIN, outcome="interrupted")
        if job.task in (None, Task.REBOOT, Task.CONFIRM, Task.JOIN):
            return job
        return replace(job, key="", task=None)  # it changes nothing, and is done again if it is still wanted

    def due(self, seen: ClusterWord | None) -> Task | None:
        """`seen` None: the cluster does not answer here."""
        if self.job.task is None and seen is not None and seen.stands:
            run = seen.updates.run
            if run is not None and run.key != self.job.key and self._is_meant(run):
                self.job = self._taken(run)
        return self.job.task

    def _is_meant(self, run: UpdateRun) -> bool:
        if run.step in OF_ALL:
            return any(turn.node == self.node for turn in run.left)
        return (
            run.node == self.node
            and run.step in FIRST_TASKS
            and (run.step is not UpdateStep.WATCHING or bool(run.options.check))
        )

    def _taken(self, run: UpdateRun) -> UpdateJob:
        survey = self.job.survey if self.job.run == run.id else None
        job = UpdateJob(
            key=run.key, run=run.id, boot_id=self._boot_id, options=run.options, survey=survey, outcome="working"
        )
        if run.step is UpdateStep.INSTALLING and self._is_void(run):
            return replace(job, outcome="skipped")
        if run.step in (UpdateStep.FETCHING, UpdateStep.INSTALLING) and survey is None:
            return replace(job, outcome="failed", problem="it has lost the list of its packages")
        return replace(job, task=FIRST_TASKS[run.step])

    def _is_void(self, run: UpdateRun) -> bool:
        return run.boots.get(self.node) != self._boot_id or bool(run.doubt) or run.is_ending or self.wants_reboot

    def done(self, task: Task, result: TaskResult) -> None:
        job = replace(self.job, notes=(*self.job.notes, *result.notes))
        if result.problem:
            is_out = task in (Task.LEAVE, Task.INSTALL, Task.REBOOT, Task.CONFIRM)
            self.job = replace(
                job,
                task=Task.JOIN if is_out else None,
                outcome="failed",
                problem=job.problem or result.problem[:TEXT_MAX],
            )
        elif task is Task.LEAVE:
            self.job = replace(job, task=Task.INSTALL)
        elif task is Task.INSTALL:
            self.job = self._installed(job, result)
        elif task is Task.CONFIRM:
            self.job = replace(job, task=Task.JOIN)
        elif task is Task.SURVEY:
            self.job = replace(job, task=None, outcome="done", survey=result.survey, tells_survey=True)
        else:
            self.job = replace(job, task=None, outcome="done" if job.outcome == "working" else job.outcome)

    def _installed(self, job: UpdateJob, result: TaskResult) -> UpdateJob:
        if job.options.reboot == "always" or (job.options.reboot == "when-needed" and result.reboot):
            return replace(job, task=Task.REBOOT, kernel=result.kernel)
        notes = (f"it needs a reboot: {result.reboot}",) if result.reboot else ()
        return replace(job, task=Task.JOIN, notes=(*job.notes, *notes))

    def may_reboot(self, seen: ClusterWord | None) -> bool:
        """Whether the reboot that the system has asked for has its turn."""
        turn = seen.updates.rebooting if seen is not None and seen.stands else None
        return turn is not None and (turn.node, turn.boot_id) == (self.node, self._boot_id)

    def word(self, seen: ClusterWord) -> OrderResult | None:
        """What this node has to tell of its update, or None if there is nothing to tell."""
        job, run = self.job, seen.updates.run
        if run is None or run.id != job.run:
            return OrderResult(boot_id=self._boot_id, wants_reboot=True) if self.wants_reboot else None
        survey = job.survey if job.tells_survey else None
        return OrderResult(
            boot_id=self._boot_id,
            key=job.key,
            outcome="working" if job.task is not None else job.outcome,
            problem=job.problem,
            survey=None if survey is None else replace(survey, packages=survey.packages[:LISTED_MAX]),
            has_rebooted=job.has_rebooted,
            notes=job.notes,
            wants_reboot=self.wants_reboot,
        )
