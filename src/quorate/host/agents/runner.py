"""Runs resource agents and fence agents for the cluster manager, on the daemon's event loop.

The manager's state machine (the core) requests work with *effects* (`fx`), and gets the results as *events* (`ev`).
This module executes the effects `RunAgent`, `RunFenceAgent`, `KillAgent` and `LoadMetadata`. Each agent run is answered
by one `AgentExited`. If the process could not be killed, that event has `is_still_alive` set, and a second one follows
when the process finally exits. Every `LoadMetadata` is answered by one `MetadataLoaded`. No answer is delivered from
inside the call.

For example, `RunAgent` for the start of a web server is first recorded in the *ledger*, an on-disk list of running
actions that a restarted manager reads. The agent then runs under a *keeper*, a supervisor process that follows whatever
the agent leaves running. Those processes are the resource's *service*. If the kernel or systemd later hints that the
service has stopped (a *service event*), the core is notified. An agent that supports it may instead run in a
*resident*, a process that keeps the agent loaded between actions.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

import msgspec

from quorate.base import directories
from quorate.base.shortages import TryAgain, require_descriptors
from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.host import clock
from quorate.host.event_loop.disk_threads import read_in_thread
from quorate.host.event_loop.optional_parts import OptionalPartGuard
from quorate.host.event_loop.timers import Loop
from quorate.host.secrets import SecretError, with_secrets
from quorate.host.services.clearing import CleanupResult, format_processes
from quorate.host.services.definition import ServiceDefinition
from quorate.host.services.lifecycle import SPAWNING_ACTIONS, ServiceTracker
from quorate.host.state.secret_exchange import SecretExchange
from quorate.model.agents import AgentError, parse_metadata
from quorate.model.agents.programs import NoSuchAgent, is_script_path, is_valid_name
from quorate.model.masking.masks import mask_known_values, mask_secrets
from quorate.model.sentences import Sentence, say
from quorate.model.words import LocalizedError

from . import agents_log, bundle_keys
from .agents_log import AgentsLog
from .blocked_recoveries import BlockedRecoveries
from .environment import shared_environment
from .failures.collector import FailureFactCollector
from .failures.inspections import Inspections
from .failures.process_exits import describe_unit_exit
from .fence_sessions import FenceSessions
from .ledger import ACTION_MARK_VARIABLE, ActionLedger, OrphanedAction
from .loaded_keeper import ForkedKeeper, ForkedKeeperRun, LoadedKeeper
from .metadata import MetadataCache
from .plans import (
    OCF_ERROR,
    OCF_NOT_INSTALLED,
    OCF_NOT_RUNNING,
    OCF_OK,
    OCF_PERMISSION,
    OCF_PROMOTED,
    OCF_UNIMPLEMENTED,
    AgentCommand,
    UnknownAction,
    fence_agent_command,
    find,
    lsb_command,
    ocf_command,
)
from .postponed import PostponedActions
from .process import Exit, RunningProcess, SpawnError, format_obstacle, keep_descriptors_private, spawn_error
from .residents import ResidentPool
from .sampling import SampleTarget, SlowActionSampler
from .secret_values import SecretValues, ThreadedSecretStore
from .settings import AgentSettings
from .shutdown import SystemShutdownDetector
from .systemd import SystemdClient, has_systemd, unit_exists
from .systemd_bus import SystemdError

AGENT_STATE_DIRECTORY = Path("/run/resource-agents")  # where stock agents keep their state files (HA_RSCTMP)

RELOAD_ACTIONS = ("reload-agent", "reload")
_STARTS = ("start", "migrate_from")
_SUCCESS_CODES = (OCF_OK, OCF_PROMOTED)
_DESCRIPTORS_PER_ACTION = 8  # Three pipes, and the files that are opened beside them.
_CODES_BY_ERROR: dict[type[Exception], int] = {
    NoSuchAgent: OCF_NOT_INSTALLED,
    UnknownAction: OCF_UNIMPLEMENTED,
    # This code bans the resource from this node only, and a probe that has it does not count as "stopped".
    SecretError: OCF_PERMISSION,
    bundle_keys.NoBundleKey: OCF_ERROR,
}
_PREPARATION_ERRORS: tuple[type[Exception], ...] = (TryAgain, *_CODES_BY_ERROR)
_Action = TypeVar("_Action", fx.RunAgent, fx.RunFenceAgent)

EventCallback = Callable[[ev.AgentExited | ev.MetadataLoaded | ev.ServiceStopHint | ev.AgentSlow], None]
StartCheck = Callable[[fx.RunAgent], ev.AgentExited | None]  # It returns the refusal, or None if the action may begin.


class AgentRunner:
    """Runs the actions of resource and fence agents for the manager.

    `deliver` is called on the loop with each answer.
    """

    def __init__(
        self,
        loop: Loop,
        deliver: EventCallback,
        settings: AgentSettings,
        service_event_guard: OptionalPartGuard | None = None,
        check_start: StartCheck = lambda _: None,
        failure_fact_guard: OptionalPartGuard | None = None,
    ) -> None:
        """Set up the runner. Each guard disables its feature, and only that, if its code has an internal error.

        `check_start` is called right before an action that has waited for its keeper begins, because the node may have
        lost its right to start services in that time.
        """
        self._check_start = check_start
        self.settings = msgspec.structs.replace(settings, searches_in_thread=True)
        self._postponed = PostponedActions(loop)
        self.ledger = ActionLedger(settings.run_directory / "ledger")
        guard = service_event_guard or OptionalPartGuard("events")
        self.services = ServiceTracker(loop, settings.run_directory, self._on_service_event, guard)
        self._blocked_recoveries = BlockedRecoveries(
            self.services.has_died, settings.can_fail_over, self._is_recovery_pointless
        )
        self._shutdown_detector = SystemShutdownDetector(loop)
        self._loop = loop
        self._deliver_to_core = deliver
        self._fence_sessions = FenceSessions(loop, self._run_fence_agent, self._kill, deliver)
        self._shared_environment = shared_environment(settings, os.environ)
        self._residents = ResidentPool(loop, self._shared_environment, settings.working_directory)
        self._loaded_keeper = LoadedKeeper(
            loop, self.services.keeper, self._shared_environment, settings.working_directory
        )
        # The actions that wait for the loaded keeper to fork, and whether they have been killed meanwhile.
        self._is_killed_by_forking_key: dict[str, bool] = {}
        self._samplers = SlowActionSampler(
            loop, self._shared_environment, lambda key, sample: deliver(ev.AgentSlow(key=key, sample=sample))
        )
        self._systemd = SystemdClient(settings)
        self._metadata = MetadataCache(
            loop, self.settings, self._shared_environment, self._systemd, self._resolve_class, deliver
        )
        self._failure_facts = FailureFactCollector(
            loop,
            self.services,
            Inspections(loop, self._shared_environment),
            failure_fact_guard or OptionalPartGuard("incidents"),
            find_defaults=self._metadata.find_defaults,
            find_directories=settings.needed_directories,
            deliver=self._fence_sessions.on_exit,
            report_slow=deliver,
        )
        self._running_processes: dict[str, RunningProcess] = {}
        self._unit_tasks: dict[str, asyncio.Task[ev.AgentExited]] = {}
        self._pending_reload_keys: set[str] = set()  # keys of reloads that wait for their agent's metadata
        self._log = AgentsLog(settings.agents_log)
        self._secrets = ThreadedSecretStore(settings.secrets) if settings.secrets is not None else None
        self._secret_values = SecretValues(
            loop, self._secrets, SecretExchange(settings.run_directory, settings.peers, settings.dc)
        )
        self._number = 0

    def prepare(self) -> list[OrphanedAction]:
        """Prepare for the first action: create the directories that agents expect, and kill the actions that a previous
        manager left.
        """
        keep_descriptors_private()
        with contextlib.suppress(OSError):  # actions then run without entries
            directories.own(self.ledger.directory, 0o700)
        self.services.prepare()
        self._loaded_keeper.load()
        self._log.prepare()
        if os.geteuid() == 0 and not AGENT_STATE_DIRECTORY.exists():
            with contextlib.suppress(OSError):  # An agent that needs it will report the error.
                directories.own(AGENT_STATE_DIRECTORY, 0o1755)
        return self.ledger.kill_orphans()

    def perform(self, effect: fx.RunAgent | fx.RunFenceAgent | fx.KillAgent | fx.LoadMetadata) -> None:
        if not isinstance(effect, (fx.RunAgent, fx.RunFenceAgent)):
            self._perform_now(effect)
        elif self._secret_values.needs_exchange(effect):
            self._secret_values.wait_for_exchange(
                effect.key, partial(self._perform_now, effect), partial(self._postpone, effect)
            )
        elif self._secret_values.may_be_outdated(effect):
            self._secret_values.wait_for_current_values(effect, partial(self._perform_late, self._perform_now, effect))
        else:
            self._perform_now(effect)

    def _perform_late(self, run: Callable[..., None], effect: fx.RunAgent | fx.RunFenceAgent, timeout_ms: int) -> None:
        """Run an action with the rest of its timeout, unless the node has lost its right to start services."""
        if isinstance(effect, fx.RunAgent) and (refusal := self._check_start(effect)):
            self._deliver(refusal)
        else:
            run(msgspec.structs.replace(effect, timeout_ms=timeout_ms))

    def _postpone(self, effect: fx.RunAgent | fx.RunFenceAgent) -> None:
        """Refuse an action whose secrets have not arrived. That is no failure, and the DC requests it again.

        A stop is run all the same, because this node may have promised to stop its services in time.
        """
        if isinstance(effect, fx.RunAgent) and effect.operation == "stop":
            self._run_agent(effect)
        else:
            self._deliver(
                ev.AgentExited(key=effect.key, rc=OCF_ERROR, is_refused=True, localized_reason=say("secrets.awaited"))
            )

    def _perform_now(self, effect: fx.RunAgent | fx.RunFenceAgent | fx.KillAgent | fx.LoadMetadata) -> None:
        match effect:
            case fx.RunAgent():
                self._run_agent(effect)
            case fx.RunFenceAgent():
                self._fence_sessions.run(effect)
            case fx.KillAgent():
                self._fence_sessions.cancel(effect.key)
                self._kill(effect.key)
            case fx.LoadMetadata():
                self._metadata.load(effect.agent, self._deliver_to_core)

    @property
    def running_count(self) -> int:
        """The number of actions in flight."""
        waiting_count = len(self._pending_reload_keys) + len(self._is_killed_by_forking_key)
        waiting_count += self._fence_sessions.waiting_count + len(self._postponed) + self._failure_facts.held_count
        waiting_count += self._metadata.held_count
        return len(self._running_processes) + len(self._unit_tasks) + waiting_count + self._secret_values.waiting_count

    def _run_agent(self, effect: fx.RunAgent, is_reload_resolved: bool = False, has_waited: bool = False) -> None:
        """Run an action of a resource agent. `is_reload_resolved` means that a reload already has the action name that
        the agent supports. `has_waited` means that the action has already waited for its secrets.
        """
        requested_effect, attempted_at = effect, clock.now()
        try:
            require_descriptors(_DESCRIPTORS_PER_ACTION)
            agent_class = self._resolve_class(effect.agent_class, effect.agent)
            if agent_class == "ocf" and effect.operation in RELOAD_ACTIONS and not is_reload_resolved:
                self._reload(effect)
                return
            configured_parameters = effect.parameters
            effect = msgspec.structs.replace(effect, parameters=self._secret_values.fill_in(effect))
            bundle_keys.update_bundle_key_file(
                effect, self.settings.bundle_key_provider, run_directory=self.settings.run_directory
            )
            if agent_class == "systemd":
                self._failure_facts.on_action_started(requested_effect, ())
                self._run_unit(effect)
                return
            if agent_class == "lsb":
                command = lsb_command(self.settings, self._shared_environment, effect)
            elif agent_class == "ocf":
                command = ocf_command(self.settings, self._shared_environment, effect)
            else:
                raise NoSuchAgent(say("reasons.class-not-run", agent=f"{agent_class}:{effect.agent}"))
        except _PREPARATION_ERRORS as error:
            retry = partial(self._run_agent, is_reload_resolved=is_reload_resolved)
            self._on_preparation_failed(requested_effect, error, attempted_at, has_waited, retry)
            return
        log_reader = partial(self._logged_errors, effect, self._log.end_offset())
        secrets = secret_values(configured_parameters, effect.parameters)
        self._failure_facts.on_action_started(requested_effect, secrets)
        self._start_agent_process(effect.key, command, effect.operation, effect.timeout_ms, secrets, log_reader, effect)
        if effect.operation in _STARTS:
            self._metadata.refresh(f"{agent_class}:{effect.provider}:{effect.agent}", command, effect.key)

    def _on_preparation_failed(
        self, effect: _Action, error: Exception, attempted_at: int, has_waited: bool, run: Callable[..., None]
    ) -> None:
        """Fail an action of a service or a fence device whose command could not be built, or `run` it again later."""
        if isinstance(error, TryAgain):
            self._retry_later(effect, attempted_at, error, partial(run, has_waited=has_waited))
        elif isinstance(error, SecretError) and not has_waited:
            resource = effect.resource if isinstance(effect, fx.RunAgent) else effect.device
            resume = partial(self._perform_late, partial(run, has_waited=True), effect)
            self._secret_values.wait(effect.key, resource, effect.parameters, effect.timeout_ms, resume)
        else:
            assert isinstance(error, LocalizedError)
            rc = next(code for kind, code in _CODES_BY_ERROR.items() if isinstance(error, kind))
            self._deliver_soon(
                ev.AgentExited(key=effect.key, rc=rc, is_not_installed=rc == OCF_NOT_INSTALLED, **reason_fields(error))
            )

    def _is_recovery_pointless(self, service: str) -> bool:
        """Return whether nothing is gained if a service that is not known to be dead fails during a shortage.

        A remote node knows no DC, and too little to decide. A service that is not watched may have died unnoticed.
        """
        settings = self.settings
        may_stay = self.services.is_watched(service) or not settings.peers()
        return may_stay and settings.dc() is not None and not settings.can_fail_over()

    def _retry_later(
        self, effect: _Action, attempted_at: int, cause: TryAgain, retry: Callable[[_Action], None]
    ) -> None:
        """Try an action again with the rest of its timeout. Nothing has been done for it yet."""
        must_fail = isinstance(effect, fx.RunAgent) and self._blocked_recoveries.record_obstacle(effect, cause)

        def resume(waited_s: float, is_killed: bool) -> None:
            timeout_ms = effect.timeout_ms - round(waited_s * 1000)
            if is_killed or must_fail or timeout_ms <= 0:
                reason = format_obstacle(effect.agent, cause)
                self._deliver(
                    ev.AgentExited(
                        key=effect.key, rc=OCF_ERROR, killed=is_killed, timed_out=not is_killed, reason=reason
                    )
                )
            else:
                self._perform_late(retry, effect, timeout_ms)

        self._postponed.add(effect.key, attempted_at, resume)

    def _logged_errors(self, effect: fx.RunAgent, log_offset: int, exit: Exit) -> str:
        """Return what a failed agent wrote to its log, which is often its only error output."""
        is_probe = effect.operation == "monitor" and not effect.interval_ms
        if exit.killed or exit.code in _SUCCESS_CODES or is_probe and exit.code == OCF_NOT_RUNNING:
            return ""
        return self._log.logged_errors(log_offset, effect.resource, timed_out=exit.timed_out)

    def _reload(self, effect: fx.RunAgent) -> None:
        """Pass changed parameters to a running resource, using the reload action that the agent's metadata names."""

        def on_metadata(metadata_event: ev.MetadataLoaded) -> None:
            if effect.key not in self._pending_reload_keys:
                return  # it was killed
            self._pending_reload_keys.remove(effect.key)
            try:
                operation = None if metadata_event.xml is None else parse_metadata(metadata_event.xml).reload_action
            except AgentError:
                operation = None
            if operation is not None:
                self._run_agent(msgspec.structs.replace(effect, operation=operation), is_reload_resolved=True)
                return
            reason = metadata_event.error or "the agent cannot reload its parameters while the resource runs"
            self._deliver_soon(ev.AgentExited(key=effect.key, rc=OCF_UNIMPLEMENTED, reason=reason))

        self._pending_reload_keys.add(effect.key)
        self._metadata.load(f"ocf:{effect.provider}:{effect.agent}", on_metadata)

    def _resolve_class(self, agent_class: str, agent: str) -> str:
        """Return the class with which an agent is run. `service` means an init script if there is one, otherwise a
        systemd unit.

        A unit need not have a file: it may come from a generator, or still run after its file was removed. Raises
        NoSuchAgent.
        """
        if agent_class not in ("service", "systemd"):
            return agent_class
        if is_script_path(agent_class, agent):
            return "lsb"
        if not is_valid_name(agent_class, agent):
            raise NoSuchAgent(say("reasons.no-units-name", unit=agent))
        if agent_class == "systemd":
            return agent_class
        try:
            find(self.settings, "lsb", None, agent)
        except NoSuchAgent:
            return "systemd" if has_systemd() or read_in_thread(unit_exists, agent) else "lsb"
        return "lsb"

    def _run_unit(self, effect: fx.RunAgent) -> None:
        """Run an action on a systemd unit, as an asyncio task."""
        start_time, started_at = time.clock_gettime(time.CLOCK_BOOTTIME), int(time.time())

        operation = self._systemd.operation(effect.agent, effect.operation)

        async def run() -> ev.AgentExited:
            if effect.operation == "monitor":
                await self._systemd.wait_for_reload()
            try:
                async with asyncio.timeout(effect.timeout_ms / 1000):
                    rc, reason, missing = await operation.run()
            except TimeoutError:
                return ev.AgentExited(key=effect.key, rc=OCF_ERROR, timed_out=True, reason=operation.wait_reason)
            except SystemdError as error:
                return ev.AgentExited(key=effect.key, rc=OCF_ERROR, reason=str(error))
            if effect.operation in ("start", "monitor") and rc == OCF_OK:
                self._systemd.bus.watch(operation.path, partial(self._on_unit_stopping, effect.resource))
                if effect.operation == "start" or not self.services.has_unit(effect.resource):
                    self.services.set_unit_cgroup(effect.resource, await operation.cgroup())
            elif effect.operation == "stop" and rc == OCF_OK:
                self.services.set_unit_cgroup(effect.resource, "")
            is_failed_start = effect.operation == "start" and rc != OCF_OK and not missing
            journal_text = (
                await agents_log.journal_lines(self._shared_environment, operation.unit, started_at)
                if is_failed_start
                else ""
            )
            if is_failed_start and not journal_text:
                reason = f"{reason}: see `journalctl -u {operation.unit}`"
            has_failed = is_failed_start or (effect.interval_ms and rc == OCF_NOT_RUNNING and reason)
            facts = describe_unit_exit(operation.unit, await operation.query_service_properties()) if has_failed else ()
            return ev.AgentExited(
                key=effect.key,
                rc=rc,
                is_not_installed=missing,
                reason=reason,
                errors=mask_secrets(journal_text),
                facts=facts,
            )

        def on_task_done(task: asyncio.Task[ev.AgentExited]) -> None:
            """Report the task's result. This also covers a task that was cancelled before `run` began."""
            self._unit_tasks.pop(effect.key, None)
            exit_event = (
                ev.AgentExited(key=effect.key, rc=OCF_ERROR, killed=True) if task.cancelled() else task.result()
            )
            elapsed_ms = int((time.clock_gettime(time.CLOCK_BOOTTIME) - start_time) * 1000)
            exit_event = msgspec.structs.replace(exit_event, started_at=started_at, execution_ms=elapsed_ms)
            if effect.operation == "monitor":
                self._deliver_monitor_result(effect.resource, exit_event, None)
            else:
                self._deliver(exit_event)

        task = self._unit_tasks[effect.key] = asyncio.ensure_future(run())
        task.add_done_callback(on_task_done)

    def _run_fence_agent(self, effect: fx.RunFenceAgent, has_waited: bool = False) -> None:
        attempted_at = clock.now()
        try:
            require_descriptors(_DESCRIPTORS_PER_ACTION)
            parameters = with_secrets(self._secrets, effect.device, effect.parameters)
            command = fence_agent_command(
                self.settings, self._shared_environment, effect.agent, effect.action, parameters
            )
        except _PREPARATION_ERRORS as error:
            # A fencing does not wait for a secret, because another node can do it.
            has_waited = has_waited or not effect.monitor_tries
            self._on_preparation_failed(effect, error, attempted_at, has_waited, self._run_fence_agent)
            return
        if effect.start_by and clock.now() > effect.start_by:  # The other node of a pair may be fencing by now.
            self._deliver_soon(ev.AgentExited(key=effect.key, rc=OCF_ERROR, is_refused=True))
            return
        self._start_agent_process(
            effect.key,
            command,
            effect.action,
            effect.timeout_ms,
            secret_values(effect.parameters, parameters),
            start_by=effect.start_by,
        )
        self._metadata.refresh(f"stonith:{effect.agent}", command)

    def _start_agent_process(
        self,
        key: str,
        command: AgentCommand,
        operation: str,
        timeout_ms: int,
        secrets: Sequence[str],
        log_reader: Callable[[Exit], str] | None = None,
        action: fx.RunAgent | None = None,
        start_by: int = 0,
    ) -> None:
        """Start an agent's process, and deliver its result when it exits.

        - `secrets` are the secret values that the agent receives. They are masked in its output, which goes to logs,
          the status and alerts.
        - `log_reader` returns the errors that the agent wrote somewhere other than standard error.
        - `action` is None for fence agents, which do not begin after `start_by` if that is set.
        """
        service = action.resource if action is not None else ""
        definition = (
            ServiceDefinition.from_parameters(action.agent, action.parameters, action.meta)
            if action is not None
            else ServiceDefinition.from_parameters("", {}, {})
        )
        started_at = int(time.time())
        ledger_entry, mark = self.ledger.add_entry(key, f"{command.argv[0]} {operation}")

        if service and operation == "stop":
            self.services.on_stop_started(service)

        def on_exit(exit: Exit) -> None:
            self._samplers.on_action_finished(key)
            if not exit.survives:
                # A surviving process keeps its entry, so that the next manager tries to kill it again.
                self.ledger.remove_entry(ledger_entry)
            process = self._running_processes.pop(key, None)
            exit_event = _exit_event(
                key, command, exit, started_at, secrets, log_reader(exit) if log_reader is not None else ""
            )
            if service and operation == "stop" and exit_event.rc == OCF_OK and not (exit.timed_out or exit.killed):
                remaining_s = max(0.0, (timeout_ms - exit.execution_ms) / 1000)
                self.services.on_stop_succeeded(
                    service,
                    definition,
                    remaining_s,
                    lambda cleanup_result: self._deliver(_with_leftover_processes(exit_event, cleanup_result)),
                )
                return
            if action is not None and operation == "monitor":
                if exit_event.rc == OCF_NOT_RUNNING and not (action.interval_ms or exit.timed_out or exit.killed):
                    exit_event = _fail_if_running(
                        exit_event, format_processes(self.services.on_probed_as_stopped(service, definition))
                    )
                    if exit_event.rc == OCF_NOT_RUNNING:
                        self._secret_values.forget(service)
                parameter_values = [
                    value for name, value in command.environment.items() if name.startswith("OCF_RESKEY_")
                ]
                self._deliver_monitor_result(service, exit_event, parameter_values)
                return
            killed_pid = process.pid if process is not None and (exit.killed or exit.timed_out) else 0
            spawn_errno = (
                self.services.on_action_finished(service, operation, killed_pid)
                if service and operation in SPAWNING_ACTIONS
                else 0
            )
            self._deliver(
                exit_event
                if not spawn_errno
                else _spawn_failure_event(key, spawn_error(command.argv[0], spawn_errno), started_at)
            )

        def on_gone() -> None:
            self.ledger.remove_entry(ledger_entry)
            self._deliver(ev.AgentExited(key=key, rc=OCF_ERROR, killed=True))

        environment = {**self._log.environment_for_agent(command.environment), ACTION_MARK_VARIABLE: mark}
        process_options: dict[str, Any] = {"timeout_s": timeout_ms / 1000, "on_exit": on_exit, "on_gone": on_gone}
        record_pid = partial(self.ledger.record_pid, ledger_entry)
        may_start_service = bool(service) and operation in SPAWNING_ACTIONS
        service_cgroup = self.services.on_action_started(service, definition) if may_start_service else ""
        before_kill = partial(self.services.before_keeper_kill, service) if may_start_service else None

        def track(process: RunningProcess, *, is_supervised: bool) -> None:
            self._running_processes[key] = process
            if action is not None:
                self._blocked_recoveries.on_action_started(action)
                target = partial(self._sample_target, process.pid, service, is_supervised=is_supervised)
                self._samplers.on_action_started(key, process_options["timeout_s"], target)

        def start_new_process() -> None:
            argv, attempted_at = list(command.argv), clock.now()
            try:
                if may_start_service:
                    argv = self.services.keeper.wrap_command(service, service_cgroup, argv)
                process = RunningProcess(
                    self._loop,
                    argv,
                    environment,
                    directory=self.settings.working_directory,
                    stdin=command.stdin,
                    on_spawned=record_pid,
                    before_kill=before_kill,
                    **process_options,
                )
            except TryAgain as cause:
                if action is not None and self._blocked_recoveries.record_obstacle(action, cause):
                    process_options["timeout_s"] = 0
                obstacle = format_obstacle(command.argv[0], cause)
                self._postponed.add(key, attempted_at, partial(resume, None, obstacle=obstacle))
            except SpawnError as error:
                self.ledger.remove_entry(ledger_entry)
                self._deliver_soon(_spawn_failure_event(key, error, started_at))
            else:
                track(process, is_supervised=argv != list(command.argv))

        def find_refusal() -> ev.AgentExited | None:
            if start_by and clock.now() > start_by:
                return ev.AgentExited(key=key, rc=OCF_ERROR, is_refused=True)
            return None if action is None else self._check_start(action)

        def on_forked(keeper: ForkedKeeper | None, waited_s: float) -> None:
            resume(keeper, waited_s, self._is_killed_by_forking_key.pop(key))

        def resume(keeper: ForkedKeeper | None, waited_s: float, is_killed: bool, obstacle: str = "") -> None:
            process_options["timeout_s"] -= waited_s
            is_over = is_killed or process_options["timeout_s"] <= 0  # This process may have been paused meanwhile.
            # The next manager could not find a forked keeper by its mark, so its PID must be in the ledger first.
            if keeper is not None and not is_over and record_pid(keeper.pid) and not find_refusal() and keeper.begin():
                run = ForkedKeeperRun(self._loop, keeper, before_kill=before_kill, **process_options)
                track(run, is_supervised=True)
                return
            if keeper is not None:
                keeper.discard()
                self.ledger.forget_pid(ledger_entry)
            if is_over:
                on_exit(Exit(code=-signal.SIGKILL, killed=is_killed, timed_out=not is_killed, reason=obstacle))
            elif refusal := find_refusal():
                self.ledger.remove_entry(ledger_entry)
                if may_start_service:
                    self.services.on_action_finished(service, operation)
                self._deliver(refusal)
            else:
                start_new_process()

        if ledger_entry is not None:  # Without a ledger entry, only a new process can be found again.
            if command.may_stay_loaded and (
                resident := self._residents.run(
                    Path(command.argv[0]),
                    operation,
                    environment,
                    service_cgroup,
                    on_spawned=record_pid,
                    **process_options,
                )
            ):
                track(resident, is_supervised=False)
                return
            if may_start_service and self._loaded_keeper.fork(
                service, service_cgroup, command.argv, environment, timeout_ms / 1000, on_forked
            ):
                self._is_killed_by_forking_key[key] = False
                return
        start_new_process()

    def _sample_target(self, pid: int, service: str, *, is_supervised: bool) -> SampleTarget:
        return SampleTarget(
            pid, is_supervised, str(self.services.groups.of(service) or ""), self.services.main_pids(service)
        )

    def _on_service_event(self, event: ev.ServiceStopHint) -> None:
        self._shutdown_detector.start_check()
        self._deliver(event)

    def _on_unit_stopping(self, service: str, state: str) -> None:
        self._on_service_event(
            ev.ServiceStopHint(
                subject_kind="service", name=service, has_crashed=state == "failed", was_stopped=state == "inactive"
            )
        )

    def _deliver_monitor_result(
        self, service: str, exit_event: ev.AgentExited, parameter_values: Sequence[str] | None
    ) -> None:
        """Deliver the result of a service's monitor.

        For a failure soon after a service event, the core must also know whether the whole machine is shutting down.
        `parameter_values` are the service's parameter values, or None if systemd reports when the service stops.
        """
        if exit_event.rc in _SUCCESS_CODES:
            self.services.on_monitor_success(service, exit_event.execution_ms / 1000)
            # True if no service event would report the service's exit, so that only the next monitor can detect it.
            is_polled = parameter_values is not None and not self.services.is_failure_observable(
                service, parameter_values
            )
            self._deliver(msgspec.structs.replace(exit_event, is_polled=is_polled) if is_polled else exit_event)
        else:
            exit_event = msgspec.structs.replace(exit_event, is_recovering=self.services.is_recovering(service))
            self._shutdown_detector.call_with_result(
                lambda is_system_stopping: self._deliver(
                    msgspec.structs.replace(exit_event, is_system_shutdown=is_system_stopping)
                    if is_system_stopping
                    else exit_event
                )
            )

    def _kill(self, key: str) -> None:
        self._postponed.kill(key)
        self._failure_facts.release(key)
        if key in self._pending_reload_keys or self._secret_values.cancel(key):
            self._pending_reload_keys.discard(key)
            self._deliver_soon(ev.AgentExited(key=key, rc=OCF_ERROR, killed=True))
        if key in self._is_killed_by_forking_key:
            self._is_killed_by_forking_key[key] = True
        process, task = self._running_processes.get(key), self._unit_tasks.get(key)
        if process is not None:
            process.kill()
        if task is not None:
            task.cancel()

    def _deliver(self, event: ev.AgentExited | ev.MetadataLoaded | ev.ServiceStopHint) -> None:
        if isinstance(event, ev.AgentExited):
            event = self._blocked_recoveries.mark_result(event)
            self._metadata.pass_result(event, self._failure_facts.on_exit)
        else:
            self._deliver_to_core(event)

    def _deliver_soon(self, event: ev.AgentExited | ev.MetadataLoaded) -> None:
        self._loop.call_soon(self._deliver, event)

    def close(self) -> None:
        """Shut down with the daemon. Agent processes in flight stay in the ledger for the next manager."""
        for task in self._unit_tasks.values():
            task.cancel()
        self._metadata.close()
        self._fence_sessions.close()
        self._postponed.close()
        self._secret_values.close()
        self._samplers.close()
        self._failure_facts.close()
        self._residents.close()
        self._loaded_keeper.close()
        self._systemd.close()
        self.services.close()


def secret_values(configured_parameters: Mapping[str, str], resolved_parameters: Mapping[str, str]) -> tuple[str, ...]:
    """Return the values of the secret parameters, longest first. They are the values that differ from the CIB's."""
    return tuple(
        sorted(
            {
                value
                for name, value in resolved_parameters.items()
                if value and configured_parameters.get(name) != value
            },
            key=len,
            reverse=True,
        )
    )


def _exit_event(
    key: str, command: AgentCommand, exit: Exit, started_at: int, secrets: Sequence[str], logged_errors: str
) -> ev.AgentExited:
    reason = exit.reason
    if exit.code < 0 and not (exit.timed_out or exit.killed):
        reason = reason or f"the agent was killed by signal {-exit.code}"
    output, errors = exit.output.decode("utf-8", "replace"), exit.errors.decode("utf-8", "replace")
    if logged_errors:
        errors = f"{errors.rstrip()}\n{logged_errors}".lstrip()
    return ev.AgentExited(
        key=key,
        rc=command.ocf_code(exit.code),
        exit_code=exit.code if exit.code >= 0 else None,
        timed_out=exit.timed_out,
        killed=exit.killed,
        is_still_alive=exit.survives,
        reason=mask_secrets(mask_known_values(reason, secrets)),
        output=output
        if command.stdin is not None
        # A fence agent's output is a list that gets parsed, so it is not masked.
        else mask_known_values(output, secrets),
        errors=mask_secrets(mask_known_values(errors, secrets)),
        started_at=started_at,
        execution_ms=exit.execution_ms,
    )


def reason_fields(error: LocalizedError) -> dict[str, Any]:
    """Return the `AgentExited` fields for a reason that comes from quorate rather than from an agent."""
    return {
        "reason": str(error),
        "localized_reason": error.localized_message if isinstance(error.localized_message, Sentence) else None,
    }


def _spawn_failure_event(key: str, error: SpawnError, started_at: int) -> ev.AgentExited:
    rc = OCF_NOT_INSTALLED if error.missing else OCF_PERMISSION if error.forbidden else OCF_ERROR
    return ev.AgentExited(key=key, rc=rc, is_not_installed=error.missing, started_at=started_at, **reason_fields(error))


def _with_leftover_processes(exit_event: ev.AgentExited, cleanup_result: CleanupResult) -> ev.AgentExited:
    """Add the processes that a stop left behind to its result. If any survives, the stop has failed, whatever the agent
    reported.
    """
    exit_event = msgspec.structs.replace(
        exit_event,
        killed_leftovers=format_processes(cleanup_result.killed),
        running_leftovers=format_processes(cleanup_result.left_running),
    )
    if not cleanup_result.surviving:
        return exit_event
    fields = reason_fields(
        LocalizedError(say("reasons.not-stopped", processes=format_processes(cleanup_result.surviving)))
    )
    return msgspec.structs.replace(exit_event, rc=OCF_ERROR, exit_code=None, **fields)


def _fail_if_running(exit_event: ev.AgentExited, processes: tuple[str, ...]) -> ev.AgentExited:
    """Turn a probe's "not running" into a failure if the service still has processes. The cluster then stops it before
    any start.
    """
    if not processes:
        return exit_event
    fields = reason_fields(LocalizedError(say("reasons.still-running", processes=processes)))
    return msgspec.structs.replace(exit_event, rc=OCF_ERROR, exit_code=None, **fields)
