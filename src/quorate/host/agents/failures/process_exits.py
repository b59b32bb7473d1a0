"""Describes how a process of a service has exited. It reads only the kernel's memory.

Source: syslog(2); `__oom_kill_process` in mm/oom_kill.c of Linux; org.freedesktop.systemd1(5).
"""

from __future__ import annotations

import ctypes
import os
import signal
from collections.abc import Collection, Mapping

from quorate.host.services.processes import Process
from quorate.model.agents.error_output import replace_unprintable
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.text.patterns import lazy_pattern

_READ_ALL = 3  # SYSLOG_ACTION_READ_ALL returns the end of the kernel's log, and consumes nothing.
_KERNEL_LOG_BYTES = 64 * 1024
_NAME_CHARACTERS = 15
_OOM_KILL = lazy_pattern(r"(?m)^<\d>(?:\[ *(\d+\.\d+)\])?.{0,80}Killed process (\d+) \((.{1,15}?)\) total-vm")
_SIGNAL_NAMES = {number.value: number.name for number in signal.Signals}
_UNIT_RESULTS = {
    "timeout": "{unit} ran into systemd's own timeout for its start, run or stop",
    "watchdog": "{unit} missed its WatchdogSec=",
    "resources": "systemd lacks something that {unit} needs, such as an EnvironmentFile=",
    "protocol": "{unit} did not write its PID file or report its readiness",
    "start-limit-hit": "{unit} has reached its StartLimitBurst=",
}
# systemd exits with these if it cannot apply the setting (systemd.exec(5)). A program may use them too.
_SETTING_BY_STATUS = {200: "WorkingDirectory=", 203: "ExecStart=", 209: "StandardOutput=", 216: "Group=", 217: "User="}
_LIBC = ctypes.CDLL(None)


def fetch_kernel_log() -> str:
    """Return the last messages of the kernel, or "" if this process may not read them."""
    buffer = ctypes.create_string_buffer(_KERNEL_LOG_BYTES)
    length = _LIBC.klogctl(_READ_ALL, buffer, _KERNEL_LOG_BYTES)
    return buffer.raw[: max(0, length)].decode(errors="replace")


def find_oom_kill(kernel_log: str, pids: Collection[int], names: Collection[str], since_s: float) -> Sentence | None:
    """Return the OOM kill of a process of the service. `since_s` is a time of the monotonic clock.

    Two of PID, name and time must fit: a container has other PIDs, a script another name, and the log's clock drifts.
    """
    short_names = {name[:_NAME_CHARACTERS] for name in names}
    for kill in reversed(list(_OOM_KILL.finditer(kernel_log))):
        if (int(kill[2]) in pids) + (kill[3] in short_names) + (float(kill[1] or "-inf") >= since_s) >= 2:
            return say("failures.out-of-memory", process=replace_unprintable(kill[3]))
    return None


def describe_exit(process: Process, wait_status: int | None) -> Sentence:
    name = say("slowness.process", name=replace_unprintable(process.name) or "?", pid=process.pid)
    if wait_status is None:
        return say("failures.gone", process=name)
    if os.WIFSIGNALED(wait_status):
        return _describe_signal(name, os.WTERMSIG(wait_status))
    return say("failures.exited", process=name, status=os.WEXITSTATUS(wait_status))


def describe_unit_exit(unit: str, properties: Mapping[str, object]) -> tuple[Sentence, ...]:
    """Return how the main process of a failed unit has exited, given the properties of its Service interface."""
    match properties.get("Result"), properties.get("ExecMainCode"), properties.get("ExecMainStatus"):
        case "oom-kill", _, _:
            return (say("failures.out-of-memory", process=unit),)
        case "signal" | "core-dump", os.CLD_KILLED | os.CLD_DUMPED, int(number):
            return (_describe_signal(unit, number),)
        case "exit-code", os.CLD_EXITED, int(status) if status:
            return (say("failures.exited", process=unit, status=status),)
        case _:
            return ()


def explain_unit_result(unit: str, properties: Mapping[str, object]) -> str:
    """Return what systemd's result says beyond the exit of a process, or ""."""
    result, status = str(properties.get("Result")), properties.get("ExecMainStatus")
    if result == "exit-code" and isinstance(status, int) and status in _SETTING_BY_STATUS:
        return f"that is systemd's status for an unusable {_SETTING_BY_STATUS[status]} setting"
    return _UNIT_RESULTS.get(result, "").format(unit=unit)


def was_unit_killed(properties: Mapping[str, object]) -> bool:
    """Return whether somebody else than systemd or the OOM killer has ended the unit's main process with a signal."""
    is_signalled = properties.get("Result") in ("signal", "success") and properties.get("ExecMainCode") == os.CLD_KILLED
    return is_signalled and properties.get("ExecMainStatus") in (signal.SIGKILL, signal.SIGTERM)


def _describe_signal(process: LocalizedText, number: int) -> Sentence:
    return say("failures.killed", process=process, number=number, signal=_SIGNAL_NAMES.get(number, "SIGRT"))
