"""The wait of `crm --wait` and `crm_resource --wait`, which tells the user when a crash loop keeps the cluster busy."""

from __future__ import annotations

import time

from quorate.model.cib.crash_loops import CrashLoop, find_crash_loops
from quorate.model.ids import MILLISECOND

from ..backends import Backend
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from .resources import wait_until_idle

CHECK_INTERVAL_MS = 15_000
_LATE_REPLY_MS = 2_000  # A manager that answers later than this may hang, so it is not also asked for the CIB.


def wait_and_report_loops(call: Invocation, backend: Backend, timeout_ms: int) -> None:
    """Wait until the cluster is idle, and warn once if services keep crashing meanwhile.

    A loop does not end the wait, because the user's own change may still be under way. Raises CommandFailed(124) on
    timeout.
    """
    loops: list[CrashLoop] = []
    while not loops and timeout_ms > CHECK_INTERVAL_MS:
        started_ms = _boottime_ms()
        try:
            wait_until_idle(backend, CHECK_INTERVAL_MS)
            return
        except CommandFailed as failure:
            if failure.code != Exit.TIMEOUT:
                raise
        if _boottime_ms() - started_ms < CHECK_INTERVAL_MS + _LATE_REPLY_MS:
            loops = _read_loops(call, backend)
        timeout_ms -= max(CHECK_INTERVAL_MS, _boottime_ms() - started_ms)  # A simulated wait takes no real time.
    for name, node in {loop.resource.partition(":")[0]: loop.node for loop in loops}.items():
        call.print_error(
            f"warning: {name} keeps crashing on {node}, so the cluster may stay busy until you repair or stop it. "
            "`crm status` shows whether anything else is still under way; Ctrl-C ends only this wait."
        )
    wait_until_idle(backend, max(1, timeout_ms))


def _boottime_ms() -> int:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // MILLISECOND


def _read_loops(call: Invocation, backend: Backend) -> list[CrashLoop]:
    """Return no loops if the CIB cannot be read. The wait needs no CIB, and notices a lost connection by itself."""
    try:
        return find_crash_loops(backend.cib().root, call.now())
    except CommandFailed:
        return []
