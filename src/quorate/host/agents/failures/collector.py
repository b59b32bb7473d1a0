"""Adds the node's own facts to the result of a failed operation, and removes the agent's routine output from it.

A stop is never held back, because a fencing or the node's promise to stop in time may depend on it. Nor is the failure
of a process that was killed from outside, which needs no further explanation. Nor is that of an agent that cannot be
killed, because the event of its late exit must not overtake it.
"""

from __future__ import annotations

import contextlib
import signal
import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial

import msgspec

from quorate.base import kernel
from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.executor.results import ACTIVE_CODES
from quorate.host import clock
from quorate.host.event_loop.optional_parts import OptionalPartGuard, guarded
from quorate.host.event_loop.timers import Loop, Timer
from quorate.host.inspector.program import IN_USE
from quorate.host.services.definition import ServiceDefinition
from quorate.host.services.lifecycle import ServiceTracker
from quorate.host.services.processes import boot_ticks_before_now
from quorate.model.agents.waits import WaitSample
from quorate.model.cib.file_systems import FILE_SYSTEM_AGENT
from quorate.model.ids import SECOND
from quorate.model.masking.agent_output import mask_agent_output
from quorate.model.return_codes import OCF_DEGRADED, OCF_ERROR, OCF_NOT_RUNNING
from quorate.model.sentences import Sentence, say
from quorate.model.storage.mounts import disk_mounts

from . import findings, process_exits
from .inspections import Inspections
from .routine_output import PROBE, RoutineOutput
from .targets import InspectionTargets, select_targets

# A start is inspected once after this time, because some agents wait out their whole timeout for a dead service.
SLOW_START_S = 5.0
LOOK_BACK_S = 10.0  # What happened this long before a monitor may have caused the failure.
_FILE_CLOCK_LAG_S = 0.02  # The kernel dates files by a coarse clock.
_INSPECTED_OPERATIONS = ("start", "monitor", "promote")


class _Run(msgspec.Struct):
    action: fx.RunAgent  # Its parameters are as configured, without the values of secrets.
    secrets: Sequence[str]
    began_at: int
    timer: Timer | None = None

    @property
    def age_s(self) -> float:
        return (clock.now() - self.began_at) / SECOND


class FailureFactCollector:
    """Passes the results of agents on to `deliver`. If `guard` is disabled, they pass unchanged."""

    def __init__(
        self,
        loop: Loop,
        services: ServiceTracker,
        inspections: Inspections,
        guard: OptionalPartGuard,
        *,
        find_defaults: Callable[[fx.RunAgent], Mapping[str, str]],
        find_directories: Callable[[str], Sequence[str]],
        deliver: Callable[[ev.AgentExited], None],
        report_slow: Callable[[ev.AgentSlow], None],
    ) -> None:
        self.guard = guard
        self._aborts: dict[str, Callable[[], None]] = {}  # by the key of a result that waits for its inspection
        self._loop, self._services, self._inspections = loop, services, inspections
        self._find_defaults, self._find_directories = find_defaults, find_directories
        self._deliver, self._report_slow = deliver, report_slow
        self._runs: dict[str, _Run] = {}
        self._routine_output = RoutineOutput()
        self._healthy_at: dict[str, int] = {}  # When each running resource was last known to work.

    @property
    def held_count(self) -> int:
        return len(self._aborts)

    def release(self, key: str) -> None:
        """Deliver a result without waiting for its inspection, because another action is waiting for it."""
        if key in self._aborts:
            self._aborts[key]()

    def on_action_started(self, action: fx.RunAgent, secrets: Sequence[str]) -> None:
        run = self._runs[action.key] = _Run(action, secrets, clock.now())
        if action.operation == "start":
            run.timer = self._loop.call_later(SLOW_START_S, self._inspect_slow_start, run)

    def on_exit(self, event: ev.AgentExited) -> None:
        run = self._runs.pop(event.key, None)
        if run is not None and run.timer is not None:
            run.timer.cancel()
        if run is not None and run.secrets and run.action.agent_class in ("systemd", "service"):
            reason, errors = (mask_agent_output(text, run.secrets) for text in (event.reason, event.errors))
            event = msgspec.structs.replace(event, reason=reason, errors=errors)  # They quote the unit's journal.
        targets = None
        if run is not None and not (event.killed or event.is_refused or event.is_not_installed):
            event, targets = self._examine_result(run, event) or (event, None)
        if run is None or targets is None or event.is_still_alive or event.is_system_shutdown:
            self._deliver(event)
        else:
            self._aborts[event.key] = self._inspections.run(targets, partial(self._on_inspected, run, event, targets))

    def close(self) -> None:
        for run in self._runs.values():
            if run.timer is not None:
                run.timer.cancel()
        self._inspections.close()

    @guarded(None)
    def _examine_result(
        self, run: _Run, event: ev.AgentExited
    ) -> tuple[ev.AgentExited, InspectionTargets | None] | None:
        """Return a failure with the facts that need no disk, and what is left to inspect. Return None for a success."""
        action, resource = run.action, run.action.resource
        if action.operation == "stop":
            self._healthy_at.pop(resource, None)
        may_be_stopped = not action.interval_ms or action.meta.get("op_target_rc") == str(OCF_NOT_RUNNING)
        if action.operation == "monitor" and may_be_stopped and event.rc == OCF_NOT_RUNNING:
            self._routine_output.record_success(resource, PROBE, event.errors)
            return None
        if event.rc in ACTIVE_CODES and not event.timed_out:
            if event.rc < OCF_DEGRADED:
                self._routine_output.record_success(resource, action.operation, event.errors)
            if action.operation in _INSPECTED_OPERATIONS:
                self._healthy_at[resource] = run.began_at
            return None
        errors = self._routine_output.filter_failure(resource, action.operation, event.errors)
        event = msgspec.structs.replace(event, errors=errors)
        if action.operation not in _INSPECTED_OPERATIONS or event.localized_reason is not None:
            return event, None
        facts, was_killed = self._describe_exit(run)
        # The inspector would hang on the same mount, right before it is unmounted.
        is_hung_mount = event.timed_out and action.agent == FILE_SYSTEM_AGENT
        targets = None if was_killed or is_hung_mount else self._select_targets(run, f"{errors}\n{event.reason}")
        if targets is not None and event.rc not in (OCF_ERROR, OCF_NOT_RUNNING):
            targets = msgspec.structs.replace(targets, ports=())  # The agent has not tried to start the service.
        return msgspec.structs.replace(event, facts=event.facts or facts), targets

    def _describe_exit(self, run: _Run) -> tuple[tuple[Sentence, ...], bool]:
        """Return how the service's process has exited, and whether it was killed from outside."""
        action = run.action
        exit = self._services.find_fatal_exit(action.resource) if action.operation == "monitor" else None
        if exit is None or exit[1] in (None, signal.SIGKILL):
            processes = self._services.watched_processes(action.resource)
            programs = ServiceDefinition.from_parameters(action.agent, action.parameters, {}).programs
            if oom_kill := process_exits.find_oom_kill(
                process_exits.fetch_kernel_log(),
                {process.pid for process in processes},
                {process.name for process in processes} or programs,
                time.clock_gettime(time.CLOCK_MONOTONIC) - self._look_back_s(run),
            ):
                return (oom_kill,), True
        if exit is None:
            return (), False
        return (process_exits.describe_exit(*exit),), exit[1] in (signal.SIGKILL, signal.SIGTERM)

    def _look_back_s(self, run: _Run) -> float:
        """Return how far back the cause of a failure is looked for."""
        if run.action.operation != "monitor":
            return run.age_s
        return run.age_s + min(LOOK_BACK_S, (run.began_at - self._healthy_at.get(run.action.resource, 0)) / SECOND)

    def _select_targets(self, run: _Run, errors: str) -> InspectionTargets | None:
        since = time.time() - self._look_back_s(run) - _FILE_CLOCK_LAG_S
        directories = self._find_directories(run.action.resource)
        targets = select_targets(run.action, self._find_defaults(run.action), directories, since, errors)
        return targets if targets.paths or targets.ports or IN_USE.search(targets.agent_errors) else None

    def _on_inspected(self, run: _Run, event: ev.AgentExited, targets: InspectionTargets, output: bytes) -> None:
        self._aborts.pop(event.key, None)
        facts = self._select_facts(run, targets, output)
        if output and not facts and event.timed_out and targets.discarding_parameter:
            facts = (say("failures.log-discarded", parameter=targets.discarding_parameter),)
        self._deliver(msgspec.structs.replace(event, facts=(*event.facts, *facts)))

    @guarded(None)
    def _inspect_slow_start(self, run: _Run) -> None:
        if (targets := self._select_targets(run, "")) is None:
            return

        def on_output(output: bytes) -> None:
            if run.action.key in self._runs and (facts := self._select_facts(run, targets, output)):
                self._report_slow(ev.AgentSlow(key=run.action.key, sample=WaitSample(0, 0), facts=facts))

        self._inspections.run(targets, on_output)

    @guarded(())
    def _select_facts(self, run: _Run, targets: InspectionTargets, output: bytes) -> tuple[Sentence, ...]:
        def is_own(listener: findings.Listener) -> bool:
            is_new = listener.start_ticks >= boot_ticks_before_now(run.age_s) - 1
            return is_new or listener.pid in self._services.main_pids(run.action.resource)

        def mask(text: str) -> str:
            return mask_agent_output(text, run.secrets)

        failed_points: list[str] = []
        with contextlib.suppress(OSError):  # The other facts do not depend on this.
            mounts = disk_mounts(kernel.read_text("/proc/self/mountinfo"))
            failed_points = [mount.mount_point for mount in mounts if mount.has_failed]
        return tuple(findings.select_facts(findings.load_findings(output), targets, failed_points, is_own, mask))
