"""The wait of `crm --wait` and `crm_resource --wait`, which tells the user when a crash loop keeps the cluster busy."""

from __future__ import annotations

from quorate.model.cib.crash_loops import CrashLoop, find_crash_loops

from ..backends import Backend
from ..failure import CommandFailed, Exit
from ..invocation import Invocation
from .resources import wait_until_idle

CHECK_INTERVAL_MS = 15_000


def wait_and_report_loops(call: Invocation, backend: Backend, timeout_ms: int) -> None:
    """Wait until the cluster is idle, and warn once of each service that keeps crashing meanwhile.

    A loop does not end the wait, because the user's own change may still be under way. Raises CommandFailed(124) on
    timeout.
    """
    reported_names: set[str] = set()
    while timeout_ms > CHECK_INTERVAL_MS:
        try:
            wait_until_idle(backend, CHECK_INTERVAL_MS)
            return
        except CommandFailed as failure:
            if failure.code != Exit.TIMEOUT:
                raise
        timeout_ms -= CHECK_INTERVAL_MS
        for loop in _read_loops(call, backend):
            if (name := loop.resource.partition(":")[0]) not in reported_names:
                reported_names.add(name)
                call.print_error(
                    f"warning: {name} keeps crashing on {loop.node}, so the cluster may stay busy until you repair or "
                    "stop it. `crm status` shows whether anything else is still under way; Ctrl-C ends only this wait."
                )
    wait_until_idle(backend, timeout_ms)


def _read_loops(call: Invocation, backend: Backend) -> list[CrashLoop]:
    """Return no loops if the CIB cannot be read. The wait needs no CIB, and notices a lost connection by itself."""
    try:
        return find_crash_loops(backend.cib().root, call.now())
    except CommandFailed:
        return []
