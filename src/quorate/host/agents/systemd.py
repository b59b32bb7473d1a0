"""Manages systemd units as resources over D-Bus, so that a monitor needs no systemctl process.

systemd must not restart a cluster-managed unit on its own, and at shutdown the unit must stop before the cluster does.
An override file configures this while the resource is started, and is removed when it is stopped.

An operation's result is the unit's state after its job has finished. The state and the job ID are read in one call,
because a state that is read before the job begins is the old one. A call that gets no reply is repeated until the
operation times out.

A `daemon-reload` takes seconds on a busy machine, so a start or stop waits for one only if the unit's own file has
changed. Removing the override file needs a reload too, during which systemd answers nothing. After a unit has crashed,
the cluster usually stops it and starts it again at once. Its override is therefore kept for a few seconds.

Source: org.freedesktop.systemd1(5); Pacemaker's behaviour as described in Pacemaker Administration.
"""

from __future__ import annotations

import asyncio
import contextlib
from pathlib import Path
from typing import Any

import msgspec

from quorate.base import kernel
from quorate.host.services.groups import CgroupsUnavailable, cgroup_directory
from quorate.model.agents.programs import SERVICE_SUFFIX, UNIT_DIRECTORIES, unit_file_names, unit_name
from quorate.model.return_codes import OCF_ERROR, OCF_NOT_INSTALLED, OCF_NOT_RUNNING, OCF_OK, OCF_UNIMPLEMENTED

from .plans import service_metadata
from .settings import AgentSettings
from .systemd_bus import (
    MANAGER_INTERFACE,
    MANAGER_PATH,
    PROPERTIES_INTERFACE,
    SERVICE_INTERFACE,
    UNIT_INTERFACE,
    NoSystemdReply,
    SystemdBus,
    SystemdError,
)

POLL_S_FIRST, POLL_S_MAX = 0.02, 2.0
RETRY_PAUSE_S_MAX = 1.0  # The longest pause before an unanswered call is repeated.
CALL_TIMEOUT_S = 5.0  # The timeout of a call's first attempt. It doubles with each retry.
RELOAD_TIMEOUT_S = 60.0  # The timeout of a daemon reload, during which systemd answers nothing.
EXIT_QUERY_TIMEOUT_S = 0.2  # The question how a unit has failed delays its recovery.
RESTART_WINDOW_S = 10.0  # A failed unit's start is expected within this time after its stop.
METADATA_TIMEOUT_S = 30.0
CGROUP_TIMEOUT_S = 1.0  # The timeout for reading a unit's cgroup. No decision depends on it.
# The cluster's own unit on a cluster member and on a remote node, respectively.
CLUSTER_UNITS = ("quorate.service", "quorate-remote.service")
OVERRIDE_NAME = "50-quorate.conf"
OVERRIDE_TEMPLATE = """\
# While the cluster runs this unit: only the cluster stops and restarts it. At shutdown, systemd waits for the cluster.
[Unit]
Description=Cluster Controlled {agent}
Before=quorate.service quorate-remote.service
"""
OVERRIDE_SERVICE_SECTION = """
[Service]
Restart=no
"""
# In every other state the unit is running.
_STOPPED_STATES, _TRANSITIONAL_STATES = ("inactive", "failed", "maintenance"), ("activating", "deactivating")
# Errors that mean that systemd has unloaded the unit since `LoadUnit`.
_UNIT_UNLOADED_ERRORS = (".UnknownObject", ".UnknownInterface")
_REQUIREMENTS = ("Requires", "Requisite", "BindsTo")
_ABANDONED_REASON = "systemd has given up stopping {unit}, whose processes still run"

UnitResult = tuple[int, str, bool]  # OCF code, reason, whether the unit is missing


def has_systemd() -> bool:
    """Return whether this machine was booted with systemd."""
    return Path("/run/systemd/system").is_dir()


def unit_exists(agent: str) -> bool:
    """Return whether the unit has a unit file."""
    return any(
        Path(directory, file_name).exists() for directory in UNIT_DIRECTORIES for file_name in unit_file_names(agent)
    )


class UnitState(msgspec.Struct, frozen=True, kw_only=True):
    """The state of a systemd unit, taken from a single reply."""

    load_state: str
    active_state: str
    sub_state: str
    job_id: int  # The ID of the unit's queued or running job, or 0.
    is_outdated: bool  # its file has changed since systemd read it
    description: str
    required_units: tuple[str, ...]
    activated_at: float  # The wall-clock time at which its last start began, or 0.
    deactivated_at: float  # The same for its last stop or crash.
    finished_job_count: int  # The number of finished jobs that were known when the state was requested.

    @property
    def is_stopped(self) -> bool:
        return self.active_state in _STOPPED_STATES

    @property
    def is_absent(self) -> bool:
        """Whether the unit has no file and is not running. A unit keeps running when its file is removed or renamed."""
        return self.load_state == "not-found" and self.is_stopped

    @property
    def is_settled(self) -> bool:
        """Whether the unit has no job and is not changing state."""
        return self.active_state not in _TRANSITIONAL_STATES and not self.job_id

    @property
    def awaits_restart(self) -> bool:
        """Whether the service has exited, and systemd is going to restart it because it has not read the override."""
        return self.sub_state == "auto-restart" and not self.job_id


class SystemdClient:
    """The state that all unit operations share: the D-Bus connection, daemon reloads and override files."""

    def __init__(self, settings: AgentSettings) -> None:
        self.settings = settings
        self.bus = SystemdBus(settings.system_bus)
        # Counts of unit file changes: all of them, and those that systemd has read.
        self._reloads_requested, self._reloads_covered = 0, 0
        self._reload_lock = asyncio.Lock()
        self._reload_tasks: set[asyncio.Task[None]] = set()
        self.unwritten_overrides: set[Path] = set()  # Override files of started units that could not be written.
        self._scheduled_removals: dict[Path, asyncio.TimerHandle] = {}  # Override files whose removal is scheduled.

    def operation(self, agent: str, operation: str) -> UnitOperation:
        return UnitOperation(self, agent, operation)

    async def metadata(self, agent: str) -> bytes:
        """Return agent metadata for a unit. Raises SystemdError."""
        operation = self.operation(agent, "meta-data")
        try:
            async with asyncio.timeout(METADATA_TIMEOUT_S):
                state = await operation.query_state()
        except TimeoutError:
            raise SystemdError(operation.wait_reason or "systemd does not answer") from None
        if state.load_state == "not-found":
            raise SystemdError(f"systemd knows no unit {operation.unit}")
        actions = (("start", "100"), ("stop", "100"), ("status", "100"), ("monitor", "100"), ("meta-data", "5"))
        return service_metadata(agent, f"systemd unit file for {agent}", state.description, actions)

    async def reload_daemon(self, unit_operation: UnitOperation) -> None:
        """Make systemd read the unit files that were written before this call. Concurrent callers share one reload.

        A failed reload is not an error (systemd refuses when /run is nearly full). Units then start and stop with their
        old definitions.
        """
        self._reloads_requested += 1
        request_number = self._reloads_requested
        async with self._reload_lock:
            if self._reloads_covered >= request_number:
                return
            covered_count = self._reloads_requested
            try:
                async with asyncio.timeout(RELOAD_TIMEOUT_S):
                    await unit_operation.call_manager("Reload", timeout_s=RELOAD_TIMEOUT_S)
            except (SystemdError, TimeoutError) as error:
                unit_operation.wait_reason = (
                    str(error) or f"systemd has not read its units within {RELOAD_TIMEOUT_S:g} s"
                )
            else:
                self._reloads_covered = covered_count

    def reload_daemon_later(self, unit_operation: UnitOperation) -> None:
        """Start a daemon reload without waiting for it. That suffices for the override, which also affects a running
        unit.
        """
        task = asyncio.ensure_future(self.reload_daemon(unit_operation))
        self._reload_tasks.add(task)  # The event loop keeps only a weak reference.
        task.add_done_callback(self._reload_tasks.discard)

    async def wait_for_reload(self) -> None:
        """Wait for a daemon reload that this client has started. systemd answers nothing until then, and that must not
        fail a monitor.
        """
        async with self._reload_lock:
            pass

    def remove_override(self, unit_operation: UnitOperation, override: Path) -> None:
        self.cancel_override_removal(override)
        if _remove_override_file(override):
            self.reload_daemon_later(unit_operation)

    def remove_override_later(self, unit_operation: UnitOperation, override: Path) -> None:
        self.cancel_override_removal(override)
        self._scheduled_removals[override] = asyncio.get_running_loop().call_later(
            RESTART_WINDOW_S, self.remove_override, unit_operation, override
        )

    def cancel_override_removal(self, override: Path) -> None:
        """Keep an override file whose removal was scheduled."""
        if (removal := self._scheduled_removals.pop(override, None)) is not None:
            removal.cancel()

    def close(self) -> None:
        for override in list(self._scheduled_removals):
            self.cancel_override_removal(override)
            _remove_override_file(override)
        for task in self._reload_tasks:
            task.cancel()
        self.bus.close()


def _remove_override_file(override: Path) -> bool:
    """Remove an override file. Return False if there was none."""
    try:
        override.unlink()
        override.parent.rmdir()
    except FileNotFoundError:
        return False
    except OSError:
        pass  # The directory has other files.
    return True


class UnitOperation:
    """One operation on one unit. It takes as long as systemd does, so the caller must enforce the timeout."""

    def __init__(self, systemd: SystemdClient, agent: str, operation: str) -> None:
        self.agent, self.unit = agent, unit_name(agent)
        self.wait_reason = ""  # What the operation is waiting for, to be reported at a timeout.
        self.path = ""  # The unit's D-Bus object path, set by `query_state`.
        self.state: UnitState | None = None  # The last result of `query_state`.
        self.failed_unit = self.unit  # The unit whose journal explains a failure.
        self.has_died_after_start = False  # The start job succeeded, but the unit failed before the next query.
        self._systemd, self._operation = systemd, operation
        self._override = systemd.settings.systemd_directory / f"{self.unit}.d" / OVERRIDE_NAME

    async def run(self) -> UnitResult:
        """Execute the operation. Raises SystemdError if systemd refuses."""
        try:
            match self._operation:
                case "monitor" | "status":
                    return await self._monitor()
                case "start":
                    return await self._start()
                case "stop":
                    return await self._stop()
                case "reload" | "restart":
                    await self.call_manager(self._operation.capitalize() + "Unit", self.unit, "replace")
                    return await self._monitor(wait_for_job=True)
                case other:
                    return OCF_UNIMPLEMENTED, f"a systemd unit has no action {other}", False
        except SystemdError as error:
            if not error.name.endswith((".NoSuchUnit", ".LoadFailed")):
                raise
            return OCF_NOT_INSTALLED, f"systemd knows no unit {self.unit}", True

    async def _monitor(self, wait_for_job: bool = False) -> UnitResult:
        """Report whether the unit runs, after waiting for its job or state change to finish.

        A running unit with a queued job is reported at once, unless `wait_for_job` is set.
        """
        state = await self.query_state()
        while not state.is_settled and (wait_for_job or state.is_stopped or state.active_state in _TRANSITIONAL_STATES):
            state = await self._poll_state(state)
        if await self._has_abandoned_processes(state):
            return OCF_ERROR, _ABANDONED_REASON.format(unit=self.unit), False
        if state.is_absent:
            return self._missing_result()
        if self._override in self._systemd.unwritten_overrides and not state.is_stopped and self._write_override():
            self._systemd.reload_daemon_later(self)
        return (OCF_NOT_RUNNING, self._format_stop_reason(state), False) if state.is_stopped else (OCF_OK, "", False)

    async def _start(self) -> UnitResult:
        self._systemd.cancel_override_removal(self._override)
        state = await self.query_state()
        if state.is_outdated or state.load_state == "not-found":
            await self._systemd.reload_daemon(self)
            if (await self.query_state()).load_state == "not-found":
                return self._missing_result()
        is_override_new = self._write_override()
        try:
            # Otherwise systemd's start rate limit may refuse the start.
            await self.call_manager("ResetFailedUnit", self.unit)
        except SystemdError as error:
            # The unit was never started, or this version of systemd does not know it.
            self.wait_reason = str(error)
        job = str(await self.call_manager("StartUnit", self.unit, "replace"))
        state = await self.wait_for_start()
        if is_override_new:
            self._systemd.reload_daemon_later(self)
        if not (state.is_stopped or state.awaits_restart):
            return OCF_OK, "", False
        job_result = self._systemd.bus.job_result(job)
        self.has_died_after_start = job_result == "done" and (state.active_state == "failed" or state.awaits_restart)
        if job_result == "dependency" and (unit := await self._find_stopped_requirement(state)):
            self.failed_unit = unit
            return OCF_ERROR, f"{self.unit} needs {unit}, which did not start", False
        return OCF_ERROR, self._format_start_failure(state, job_result), False

    async def _find_stopped_requirement(self, state: UnitState) -> str:
        """Return a required unit that has failed, or else the only one that is inactive, or "".

        A one-shot service is also inactive after its success.
        """
        states = {unit: await self._systemd.operation(unit, "monitor").query_state() for unit in state.required_units}
        failed_units = [unit for unit in states if states[unit].active_state == "failed"]
        stopped_units = failed_units[:1] or [unit for unit in states if states[unit].is_stopped]
        return stopped_units[0] if len(stopped_units) == 1 else ""

    async def wait_for_start(self) -> UnitState:
        """Return the unit's state once it runs or has exited."""
        state = await self.query_state()
        while not (state.is_settled or state.awaits_restart):
            state = await self._poll_state(state)
        return state

    def _write_override(self) -> bool:
        """Write the unit's override file. Return False if it already exists or cannot be written."""
        text = OVERRIDE_TEMPLATE + (
            OVERRIDE_SERVICE_SECTION if self.unit.endswith(SERVICE_SUFFIX) else ""
        )  # systemd would complain about a [Service] section in a timer.
        data = text.format(agent=self.agent).encode()
        with contextlib.suppress(OSError):
            if self._override.read_bytes() == data:
                return False
        try:
            self._override.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
            self._override.write_bytes(data)
        except OSError:  # the unit runs without it, and each monitor tries again
            self._systemd.unwritten_overrides.add(self._override)
            return False
        self._systemd.unwritten_overrides.discard(self._override)
        return True

    async def _stop(self) -> UnitResult:
        self._systemd.unwritten_overrides.discard(self._override)
        remove_override = (
            self._systemd.remove_override if await self._stop_and_wait() else self._systemd.remove_override_later
        )
        remove_override(self, self._override)
        return OCF_OK, "", False

    async def _stop_and_wait(self) -> bool:
        """Stop the unit and wait until it has stopped. Return False if it was stopped already.

        Try again if something else restarts the unit or replaces the job.
        """
        pause_s, was_running = POLL_S_FIRST, False
        while True:
            try:
                state = await self.query_state()
                self._systemd.bus.unwatch(self.path)
                if state.is_stopped and not state.job_id and not await self._has_abandoned_processes(state):
                    return was_running
                was_running = True
                await self.call_manager("StopUnit", self.unit, "replace")
                if await self._is_cluster_stopping():
                    # Avoid the deadlock: make the queued stop job ignore its ordering.
                    await self.call_manager("StopUnit", self.unit, "ignore-dependencies")
                state = await self._wait_until_settled()
            except SystemdError as error:
                # systemd reports this only for a unit that is not running.
                if error.name.endswith(".NoSuchUnit"):
                    return True
                raise
            if not state.is_stopped:
                self.wait_reason = f"{self.unit} is still {state.active_state}"
            elif await self._has_abandoned_processes(state):
                self.wait_reason = _ABANDONED_REASON.format(unit=self.unit)
            else:
                return True
            await asyncio.sleep(pause_s)
            pause_s = min(pause_s * 2, POLL_S_MAX)

    async def _has_abandoned_processes(self, state: UnitState) -> bool:
        """Return whether processes have outlasted systemd's own stop timeout. It then calls the service "failed".

        They hang in the kernel, or the unit has `SendSIGKILL=no`. Other kill modes leave processes on purpose.
        """
        if state.active_state != "failed" or not self.unit.endswith(SERVICE_SUFFIX):
            return False
        try:
            if await self._query_service_property("Result") != "timeout":
                return False
            kill_mode = await self._query_service_property("KillMode")
            cgroup = await self._query_service_property("ControlGroup")
        except SystemdError as error:
            if error.name.endswith(_UNIT_UNLOADED_ERRORS):
                return False
            raise
        if kill_mode not in ("control-group", "mixed") or not cgroup:
            return False
        try:
            return "populated 1" in kernel.read_lines(str(cgroup_directory(cgroup) / "cgroup.events"))
        except (FileNotFoundError, CgroupsUnavailable):
            return False
        except OSError:
            return True  # systemd removes the cgroup once it is empty.

    async def _query_service_property(self, name: str) -> str:
        """Return one property of the service. `GetAll` would fail if any of the others cannot be read."""
        arguments = (SERVICE_INTERFACE, name)
        reply = await self._call_with_retry(self.path, PROPERTIES_INTERFACE, "Get", arguments, CALL_TIMEOUT_S)
        return str(reply.value)

    async def _is_cluster_stopping(self) -> bool:
        """Return whether systemd is stopping the cluster's own unit.

        That would deadlock a normal stop job. The override's `Before=` makes systemd delay this unit's stop until the
        cluster has exited, and the cluster waits for this unit to stop.
        """
        for unit in CLUSTER_UNITS:
            try:
                path = await self.call_manager("LoadUnit", unit)
                state = await self._call_with_retry(
                    path, PROPERTIES_INTERFACE, "Get", (UNIT_INTERFACE, "ActiveState"), CALL_TIMEOUT_S
                )
            except SystemdError:
                continue  # The cluster is not running as this unit.
            if state.value == "deactivating":
                return True
        return False

    def _missing_result(self) -> UnitResult:
        return OCF_NOT_INSTALLED, f"systemd knows no unit {self.unit}", True

    def _format_stop_reason(self, state: UnitState) -> str:
        if self._systemd.bus.was_stopped_on_request(self.path):
            return f"systemd was asked to stop {self.unit}, by a command or through another unit"
        return f"{self.unit} has failed" if state.active_state == "failed" else ""

    def _format_start_failure(self, state: UnitState, job_result: str) -> str:
        if state.active_state == "failed" or state.awaits_restart:
            return f"{self.unit} has failed"
        if job_result == "dependency":
            return f"another unit that {self.unit} needs did not start"
        if job_result == "canceled":
            return f"the start of {self.unit} was cancelled by another systemd client"
        return (
            f"{self.unit} does not run after its start, without an error: a condition in it is not met, or it has done its work "
            "(Type=oneshot needs RemainAfterExit=yes)"
        )

    async def query_state(self) -> UnitState:
        """Return the unit's current state. Raises SystemdError, including for NoSuchUnit."""
        while True:
            finished_job_count = self._systemd.bus.finished_job_count
            self.path = path = str(await self.call_manager("LoadUnit", self.unit))
            try:
                properties = await self._call_with_retry(
                    path, PROPERTIES_INTERFACE, "GetAll", (UNIT_INTERFACE,), CALL_TIMEOUT_S
                )
            except SystemdError as error:
                if not error.name.endswith(_UNIT_UNLOADED_ERRORS):
                    raise
                self.wait_reason = str(error)
                await asyncio.sleep(POLL_S_FIRST)
                continue
            values = {name: variant.value for name, variant in properties.items()}
            self.state = UnitState(
                load_state=values["LoadState"],
                active_state=values["ActiveState"],
                sub_state=values.get("SubState", ""),
                job_id=values["Job"][0],
                is_outdated=values.get("NeedDaemonReload", False),
                description=values.get("Description", ""),
                required_units=tuple(unit for kind in _REQUIREMENTS for unit in values.get(kind, ())),
                activated_at=values.get("InactiveExitTimestamp", 0) / 1e6,
                deactivated_at=values.get("ActiveExitTimestamp", 0) / 1e6,
                finished_job_count=finished_job_count,
            )
            return self.state

    async def cgroup(self) -> str:
        """Return the service's cgroup, or "" for other unit types or if systemd does not answer promptly. Call
        `query_state` first.
        """
        if not self.unit.endswith(SERVICE_SUFFIX):
            return ""
        try:
            async with asyncio.timeout(CGROUP_TIMEOUT_S):
                reply = await self._systemd.bus.call(
                    self.path, PROPERTIES_INTERFACE, "Get", "ss", [SERVICE_INTERFACE, "ControlGroup"]
                )
        except (SystemdError, TimeoutError):
            return ""
        return str(reply.value)

    async def query_service_properties(self) -> dict[str, object]:
        """Return the properties of a service, or none for other unit types or if systemd does not answer promptly."""
        if not self.unit.endswith(SERVICE_SUFFIX):
            return {}
        try:
            async with asyncio.timeout(EXIT_QUERY_TIMEOUT_S):
                reply = await self._systemd.bus.call(
                    self.path, PROPERTIES_INTERFACE, "GetAll", "s", [SERVICE_INTERFACE]
                )
        except (SystemdError, TimeoutError):
            return {}
        return {name: variant.value for name, variant in reply.items()}

    async def _wait_until_settled(self) -> UnitState:
        state = await self.query_state()
        while not state.is_settled:
            state = await self._poll_state(state)
        return state

    async def _poll_state(self, previous_state: UnitState) -> UnitState:
        """Return the unit's state after a pause, or sooner if a job finishes."""
        self.wait_reason = f"{self.unit} is {previous_state.active_state} ({previous_state.sub_state})" + (
            ", its job has not finished" if previous_state.job_id else ""
        )
        await self._systemd.bus.wait_for_job(previous_state.finished_job_count, self._poll_interval_s)
        self._poll_interval_s = min(self._poll_interval_s * 1.5, POLL_S_MAX)
        return await self.query_state()

    _poll_interval_s = POLL_S_FIRST

    async def call_manager(self, member: str, *arguments: str, timeout_s: float = CALL_TIMEOUT_S) -> Any:
        """Call a method of systemd's Manager interface with string arguments."""
        return await self._call_with_retry(MANAGER_PATH, MANAGER_INTERFACE, member, arguments, timeout_s)

    async def _call_with_retry(
        self, path: str, interface: str, member: str, arguments: tuple[str, ...], timeout_s: float
    ) -> Any:
        """Repeat a D-Bus call until systemd answers. Every call that this class makes is safe to repeat."""
        pause_s = POLL_S_FIRST
        while True:
            try:
                async with asyncio.timeout(timeout_s):
                    return await self._systemd.bus.call(path, interface, member, "s" * len(arguments), list(arguments))
            except TimeoutError:
                self.wait_reason = f"systemd has not answered {member} within {timeout_s:g} s"
                timeout_s *= 2
            except NoSystemdReply as error:
                self.wait_reason = str(error)
            await asyncio.sleep(pause_s)
            pause_s = min(pause_s * 2, RETRY_PAUSE_S_MAX)
