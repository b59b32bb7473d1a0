"""Recognises the two steps by which a healthy monitor repeats, which make up nearly all events of an idle node."""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.executor.job_queues import TIMER_PREFIX
from quorate.model.cib.remotes import is_connection
from quorate.model.return_codes import OCF_OK, OCF_PROMOTED


def is_routine_step(event: ev.Outer, only_output: fx.ManagerOutput) -> bool:
    """Return whether a timer has started a recurring monitor, or its success has set the next timer."""
    if isinstance(only_output, fx.RunAgent):
        is_due = isinstance(event, ev.TimerFired) and event.name.startswith(TIMER_PREFIX)
        return is_due and only_output.interval_ms > 0 and not is_connection(only_output)
    return (
        isinstance(event, ev.AgentExited)
        and event.rc in (OCF_OK, OCF_PROMOTED)
        and isinstance(only_output, fx.SetTimer)
        and only_output.name.startswith(TIMER_PREFIX)
    )
