"""Runs the actions of resources that are systemd units, each as an asyncio task."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Mapping
from functools import partial

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.host.services.lifecycle import ServiceTracker
from quorate.model.masking.masks import mask_secrets

from . import agents_log
from .failures.process_exits import describe_unit_exit
from .plans import (
    OCF_ERROR,
    OCF_NOT_RUNNING,
    OCF_OK,
)
from .systemd import SystemdClient, UnitOperation
from .systemd_bus import SystemdError


class UnitActions:
    """The actions on systemd units that are in flight.

    `on_result` is called with each action and its result. `on_service_event` is called when a running unit stops.
    """

    def __init__(
        self,
        systemd: SystemdClient,
        services: ServiceTracker,
        shared_environment: Mapping[str, str],
        on_result: Callable[[fx.RunAgent, ev.AgentExited], None],
        on_service_event: Callable[[ev.ServiceStopHint], None],
    ) -> None:
        self._systemd = systemd
        self._services = services
        self._shared_environment = shared_environment
        self._on_result = on_result
        self._on_service_event = on_service_event
        self._tasks: dict[str, asyncio.Task[ev.AgentExited]] = {}

    @property
    def running_count(self) -> int:
        return len(self._tasks)

    def start(self, effect: fx.RunAgent) -> None:
        start_time, started_at = time.clock_gettime(time.CLOCK_BOOTTIME), int(time.time())
        operation = self._systemd.operation(effect.agent, effect.operation)

        def on_task_done(task: asyncio.Task[ev.AgentExited]) -> None:
            """Report the task's result. This also covers a task that was cancelled before `_run` began."""
            self._tasks.pop(effect.key, None)
            exit_event = (
                ev.AgentExited(key=effect.key, rc=OCF_ERROR, killed=True) if task.cancelled() else task.result()
            )
            elapsed_ms = int((time.clock_gettime(time.CLOCK_BOOTTIME) - start_time) * 1000)
            exit_event = msgspec.structs.replace(exit_event, started_at=started_at, execution_ms=elapsed_ms)
            self._on_result(effect, exit_event)

        task = self._tasks[effect.key] = asyncio.ensure_future(self._run(effect, operation, started_at))
        task.add_done_callback(on_task_done)

    def kill(self, key: str) -> None:
        if (task := self._tasks.get(key)) is not None:
            task.cancel()

    def close(self) -> None:
        for task in self._tasks.values():
            task.cancel()

    async def _run(self, effect: fx.RunAgent, operation: UnitOperation, started_at: int) -> ev.AgentExited:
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
            if effect.operation == "start" or not self._services.has_unit(effect.resource):
                self._services.set_unit_cgroup(effect.resource, await operation.cgroup())
        elif effect.operation == "stop" and rc == OCF_OK:
            self._services.set_unit_cgroup(effect.resource, "")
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

    def _on_unit_stopping(self, service: str, state: str) -> None:
        self._on_service_event(
            ev.ServiceStopHint(
                subject_kind="service", name=service, has_crashed=state == "failed", was_stopped=state == "inactive"
            )
        )
