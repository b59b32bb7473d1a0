"""What an updater's tasks are on a real machine (`core/update/updater`)."""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable
from pathlib import Path
from typing import assert_never

import msgspec

from quorate.core.update.updater import Job, Result, Task
from quorate.model import python
from quorate.model.update import Survey

from . import reboots
from .packages import manager_of, require_program
from .programs import Programs, Trouble

MIB = 1024 * 1024
ROOM = {"/": 256 * MIB, "/usr": 256 * MIB, "/var": 256 * MIB}  # that must be free after the download
ROOM_FOR_A_KERNEL = {"/boot": 128 * MIB}
REBOOT_SECONDS = 600  # until systemd ends this program


class Tasks:
    """Carries out the updater's tasks on this machine. `unit`: of the cluster's program on this machine. `before_reboot`: lets go of what
    makes reboots wait."""

    def __init__(self, node: str, unit: str, log: Path, variables: dict[str, str], before_reboot: Callable[[], None]) -> None:
        self._node, self._unit, self._log = node, unit, log
        self._variables = {**variables, "QUORATE_NODE": node}
        self._before_reboot = before_reboot

    def do(self, task: Task, job: Job) -> Result:
        """Carry out a task. It takes long, so it is for a thread."""
        try:
            return self._done(task, job, Programs(self._log, job.options.timeout_s, self._variables)) or Result()
        except Trouble as trouble:
            return Result(problem=str(trouble))
        except OSError as error:
            return Result(problem=f"{error.filename or 'the machine'}: {error.strerror}")

    def _done(self, task: Task, job: Job, programs: Programs) -> Result | None:
        options, packages = job.options, job.survey.packages if job.survey is not None else ()
        match task:
            case Task.SURVEY:
                return Result(survey=self._survey(job, programs))
            case Task.FETCH:
                manager_of(programs, options.program).fetch(packages)
                require_room(has_kernel=bool(reboots.expected(packages)))
            case Task.CLEAR | Task.CHECK:
                ended = programs.run(python.module("quorate.command", "update", "look", task.value, self._node))
                if ended.code:
                    raise Trouble(ended.complaint.removeprefix("quorate: "))
            case Task.LEAVE:
                programs.must("the node cannot leave the cluster", ["systemctl", "stop", self._unit])
            case Task.INSTALL:
                manager = manager_of(programs, options.program)
                notes = manager.install(packages)
                why = reboots.needed(programs) or ("the package manager asks for it" if manager.wants_reboot() else "")
                return Result(notes=notes, reboot=why, kernel=reboots.newer_kernel())
            case Task.REBOOT:
                self._before_reboot()
                programs.must("the machine does not reboot", ["systemctl", "reboot"])
                time.sleep(REBOOT_SECONDS)
                raise Trouble(f"the machine has not rebooted within {REBOOT_SECONDS} s; `systemctl list-jobs` says what it waits for")
            case Task.CONFIRM:
                if job.kernel not in ("", reboots.running_kernel()):
                    raise Trouble(f"it has booted the kernel {reboots.running_kernel()}, not {job.kernel}; look at its boot loader")
            case Task.JOIN:
                programs.must("the node cannot join the cluster", ["systemctl", "start", self._unit])
            case Task.VERIFY:
                programs.must("the check has failed", options.check)
            case _:
                assert_never(task)
        return None

    def _survey(self, job: Job, programs: Programs) -> Survey:
        options = job.options
        if programs.run(["systemctl", "is-active", self._unit]).code:
            raise Trouble(f"{self._unit} was not started by systemd, so the updater cannot stop and start it")
        if options.reboot != "never" and programs.run(["systemctl", "is-enabled", self._unit]).code:
            raise Trouble(f"the node would not come back from a reboot: type `systemctl enable {self._unit}` there, or give --reboot never")
        if options.check:
            require_program(options.check[0])
        manager = manager_of(programs, options.program)
        survey = manager.survey()
        require_room(has_kernel=bool(reboots.expected(survey.packages)))
        why = reboots.expected(survey.packages) or reboots.needed(programs)
        return msgspec.structs.replace(survey, reboot=why or ("the package manager asks for it" if manager.wants_reboot() else ""))


def require_room(*, has_kernel: bool) -> None:
    """Check that the disks have room for an update. Raises Trouble."""
    for place, needed in {**ROOM, **(ROOM_FOR_A_KERNEL if has_kernel else {})}.items():
        if Path(place).is_dir() and (free := shutil.disk_usage(place).free) < needed:
            raise Trouble(f"{place} has only {free // MIB} MiB free, and an update needs {needed // MIB}; free some space")
