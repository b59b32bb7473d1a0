"""Decides when a manager exits because of its disk.

A node with a failed or stalled disk normally stays a member, and only stops counting for changes of the configuration.
It cannot while a self-fencing promise is only assumed. Such a promise follows uncommitted options, and only the stored
record of a later view corrects it. Callers ask here only in that case (`Replica.has_assumed_promises`).
"""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.model.ids import SECOND

from .disk_writes import DISK_DEADLINE_NS


class DiskExit(msgspec.Struct, frozen=True, kw_only=True):
    """The steps of such an exit, in order."""

    report: fx.Report
    leave_cause: str
    stop: fx.StopNode


def exit_for_failed_write(error: str) -> DiskExit:
    return DiskExit(
        report=fx.Report(severity="critical", code="storage-failed", fields={"error": error}),
        leave_cause=f"the state cannot be stored: {error}",
        stop=fx.StopNode(mode="exit", cause=f"storage: {error}"),
    )


def exit_for_stall(lag_ns: int) -> DiskExit | None:
    """Return the exit for a disk that has not answered for `lag_ns`, or None while it may still answer."""
    if lag_ns < DISK_DEADLINE_NS:
        return None
    seconds = lag_ns // SECOND
    return DiskExit(
        report=fx.Report(severity="critical", code="storage-hangs", fields={"after_s": str(seconds)}),
        leave_cause=f"the disk has not answered for {seconds} s",
        stop=fx.StopNode(mode="exit", cause=f"storage: no answer for {seconds} s"),
    )
