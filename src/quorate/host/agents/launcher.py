"""Gives each action of an agent a process, and follows that process until it exits.

The action is first recorded in the ledger. It then runs in a resident that has the agent loaded, or else in a new
process. An action that has had to wait for its process begins only if it still may.
`runner.py` explains these terms, and decides what an exit means for the service.
"""

from __future__ import annotations

import signal
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from quorate.base.shortages import TryAgain
from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.host import clock
from quorate.host.event_loop.timers import Loop
from quorate.host.services.definition import AGENTS_WITHOUT_PROCESSES, ServiceDefinition
from quorate.host.services.lifecycle import SPAWNING_ACTIONS, ServiceTracker
from quorate.model.return_codes import OCF_ERROR

from .agents_log import AgentsLog
from .blocked_recoveries import BlockedRecoveries
from .ledger import ACTION_MARK_VARIABLE, ActionLedger
from .plans import AgentCommand
from .postponed import PostponedActions
from .process import Exit, RunningProcess, SpawnError, format_obstacle
from .residents import ResidentPool
from .results import spawn_failure_event
from .sampling import SampleTarget, SlowActionSampler

StartCheck = Callable[[fx.RunAgent], ev.AgentExited | None]  # It returns the refusal, or None if the action may begin.


class AgentCall(msgspec.Struct, frozen=True, kw_only=True):
    """An action of a resource agent or a fence agent whose command is ready to run."""

    key: str
    command: AgentCommand
    operation: str
    timeout_ms: int
    started_at: int  # In seconds since 1970.
    # The secret values that the agent receives. They are masked in its output, which goes to logs, the status and
    # alerts.
    secrets: Sequence[str]
    definition: ServiceDefinition
    action: fx.RunAgent | None = None  # None for a fence agent.
    log_offset: int = 0  # Where the agents' log ended before a resource agent's action.
    start_by: int = 0  # A fence agent does not begin after this time, if it is set.

    @property
    def service(self) -> str:
        """The resource, or "" for a fence agent."""
        return self.action.resource if self.action is not None else ""

    @property
    def may_start_service(self) -> bool:
        return bool(self.service) and self.operation in SPAWNING_ACTIONS


class _Launch(msgspec.Struct, kw_only=True):
    """A call, with what has been prepared for its process."""

    call: AgentCall
    ledger_entry: str | None
    environment: Mapping[str, str]
    service_cgroup: str
    before_kill: Callable[[int], None] | None
    timeout_s: float  # What is left of the call's timeout.


class AgentLauncher:
    """Starts and kills the processes of agents.

    `on_exit(call, exit, killed_pid)` reports a call that has exited, timed out or been killed. `killed_pid` is 0 unless
    a process had to be killed. `deliver` gets the other results: a refusal, a program that cannot be started, and the
    late exit of a process that had survived its kill.
    """

    def __init__(
        self,
        loop: Loop,
        shared_environment: Mapping[str, str],
        working_directory: Path,
        *,
        ledger: ActionLedger,
        services: ServiceTracker,
        log: AgentsLog,
        postponed: PostponedActions,
        blocked_recoveries: BlockedRecoveries,
        check_start: StartCheck,
        on_exit: Callable[[AgentCall, Exit, int], None],
        deliver: Callable[[ev.AgentExited], None],
        report_slow: Callable[[ev.AgentSlow], None],
    ) -> None:
        self._loop = loop
        self._working_directory = working_directory
        self._ledger = ledger
        self._services = services
        self._log = log
        self._postponed = postponed
        self._blocked_recoveries = blocked_recoveries
        self._check_start = check_start
        self._report_exit = on_exit
        self._deliver = deliver
        self._residents = ResidentPool(loop, shared_environment, working_directory)
        self._samplers = SlowActionSampler(
            loop, shared_environment, lambda key, sample: report_slow(ev.AgentSlow(key=key, sample=sample))
        )
        self._running_processes: dict[str, RunningProcess] = {}

    @property
    def running_count(self) -> int:
        """The number of calls that have a process."""
        return len(self._running_processes)

    def start(self, call: AgentCall) -> None:
        command, service, may_start_service = call.command, call.service, call.may_start_service
        ledger_entry, mark = self._ledger.add_entry(call.key, f"{command.argv[0]} {call.operation}")
        if service and call.operation == "stop":
            self._services.on_stop_started(service)
        environment = self._log.environment_for_agent(command.environment, is_writable=ledger_entry is not None)
        launch = _Launch(
            call=call,
            ledger_entry=ledger_entry,
            environment={**environment, ACTION_MARK_VARIABLE: mark},
            service_cgroup=self._services.on_action_started(service, call.definition) if may_start_service else "",
            before_kill=partial(self._services.before_keeper_kill, service) if may_start_service else None,
            timeout_s=call.timeout_ms / 1000,
        )
        # Without a ledger entry, only a new process can be found again.
        may_stay_loaded = command.may_stay_loaded and self._residents.may_stay_loaded(command.argv[0])
        if not (ledger_entry is not None and may_stay_loaded and self._try_resident(launch)):
            self._start_new_process(launch, is_just_found=True)

    def kill(self, key: str) -> None:
        if (process := self._running_processes.get(key)) is not None:
            process.kill()

    def close(self) -> None:
        self._samplers.close()
        self._residents.close()

    def _try_resident(self, launch: _Launch) -> bool:
        """Run the call in a resident. Return False if none is available."""
        resident = self._residents.run(
            Path(launch.call.command.argv[0]),
            launch.call.operation,
            launch.environment,
            launch.service_cgroup,
            on_spawned=partial(self._ledger.record_pid, launch.ledger_entry),
            **self._process_options(launch),
        )
        if resident is None:
            return False
        self._track(launch, resident)
        self._schedule_samples(launch, is_supervised=False)
        return True

    def _start_new_process(self, launch: _Launch, *, is_just_found: bool = False) -> None:
        call, command = launch.call, launch.call.command
        is_routine = call.action is not None and call.action.interval_ms > 0
        argv, attempted_at = list(command.argv), clock.now()
        keeper_variables: dict[str, str] = {}
        try:
            if call.may_start_service and call.definition.agent not in AGENTS_WITHOUT_PROCESSES:
                argv, keeper_variables = self._services.keeper.wrap_command(call.service, launch.service_cgroup, argv)
            is_supervised = argv != list(command.argv)
            schedule_samples = partial(self._schedule_samples, launch, is_supervised=is_supervised)
            process = RunningProcess(
                self._loop,
                argv,
                {**launch.environment, **keeper_variables},
                directory=self._working_directory,
                stdin=command.stdin,
                on_spawned=partial(self._ledger.record_pid, launch.ledger_entry),
                before_kill=launch.before_kill,
                on_lasting=schedule_samples if is_routine else None,
                is_cached=is_just_found and not is_supervised,
                **self._process_options(launch),
            )
        except TryAgain as cause:
            if call.action is not None and self._blocked_recoveries.record_obstacle(call.action, cause):
                launch.timeout_s = 0
            obstacle = format_obstacle(command.argv[0], cause)
            self._postponed.add(call.key, attempted_at, partial(self._resume, launch, obstacle))
        except SpawnError as error:
            self._ledger.remove_entry(launch.ledger_entry)
            self._loop.call_soon(self._deliver, spawn_failure_event(call.key, error, call.started_at))
        else:
            self._track(launch, process)
            if not is_routine:
                schedule_samples()

    def _resume(self, launch: _Launch, obstacle: str, waited_s: float, is_killed: bool) -> None:
        """Continue a call that has waited for a shortage to end."""
        call = launch.call
        launch.timeout_s -= waited_s
        if is_killed or launch.timeout_s <= 0:
            self._on_exit(
                launch, Exit(code=-signal.SIGKILL, killed=is_killed, timed_out=not is_killed, reason=obstacle)
            )
        elif refusal := self._find_refusal(call):
            self._ledger.remove_entry(launch.ledger_entry)
            if call.may_start_service:
                self._services.on_action_finished(call.service, call.operation)
            self._deliver(refusal)
        else:
            self._start_new_process(launch)

    def _find_refusal(self, call: AgentCall) -> ev.AgentExited | None:
        if call.start_by and clock.now() > call.start_by:
            return ev.AgentExited(key=call.key, rc=OCF_ERROR, is_refused=True)
        return None if call.action is None else self._check_start(call.action)

    def _process_options(self, launch: _Launch) -> dict[str, Any]:
        """Return the arguments that every kind of `RunningProcess` takes."""
        return {
            "timeout_s": launch.timeout_s,
            "on_exit": partial(self._on_exit, launch),
            "on_gone": partial(self._on_gone, launch),
        }

    def _track(self, launch: _Launch, process: RunningProcess) -> None:
        call = launch.call
        self._running_processes[call.key] = process
        if call.action is not None:
            self._blocked_recoveries.on_action_started(call.action)

    def _schedule_samples(self, launch: _Launch, passed_s: float = 0.0, *, is_supervised: bool) -> None:
        call = launch.call
        if call.action is not None:
            pid = self._running_processes[call.key].pid
            target = partial(self._sample_target, pid, call.service, is_supervised=is_supervised)
            self._samplers.on_action_started(call.key, launch.timeout_s, target, passed_s)

    def _sample_target(self, pid: int, service: str, *, is_supervised: bool) -> SampleTarget:
        return SampleTarget(
            pid, is_supervised, str(self._services.groups.of(service) or ""), self._services.main_pids(service)
        )

    def _on_exit(self, launch: _Launch, exit: Exit) -> None:
        key = launch.call.key
        self._samplers.on_action_finished(key)
        if not exit.survives:
            # A surviving process keeps its entry, so that the next manager tries to kill it again.
            self._ledger.remove_entry(launch.ledger_entry)
        process = self._running_processes.pop(key, None)
        killed_pid = process.pid if process is not None and (exit.killed or exit.timed_out) else 0
        self._report_exit(launch.call, exit, killed_pid)

    def _on_gone(self, launch: _Launch) -> None:
        self._ledger.remove_entry(launch.ledger_entry)
        self._deliver(ev.AgentExited(key=launch.call.key, rc=OCF_ERROR, killed=True))
