"""The message that each node writes to its own log about the result of a fencing."""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries


def report_result(
    result: entries.FenceResult, device_ms: int | None, state: ReplicatedState, *, is_repeat: bool
) -> fx.Report:
    """Return the message. `device_ms` is how long the devices took, if this node has run them."""
    severity, code = ("notice", "fenced") if result.confirmed else ("error", "fencing-failed")
    if result.is_obsolete:
        severity, code = "notice", "fencing-void"
    fence = state.fences.get(result.id)
    if is_repeat:
        severity = "debug"  # The request already had a result, and only that one counts.
    took_s = _duration_s(fence.request, result) if fence is not None else 0
    if device_ms is not None and result.confirmed and not result.by_hand:
        took_s = round(device_ms / 1000)
    elif isinstance(result.took_ms, int):  # The wall clocks of the requester and the executor can differ.
        took_s = round(result.took_ms / 1000)
    fields = {
        "target": result.target,
        "action": result.action,
        "executor": result.executor,
        "device": result.device,
        "reason": result.reason,
        "by_hand": str(result.by_hand).lower(),
        "took_s": str(took_s),
        "request": result.id,
    }
    return fx.Report(severity=severity, code=code, fields=fields)


def _duration_s(request: entries.FenceRequest, result: entries.FenceResult) -> int:
    """Return how long a fencing took, without its delay. Use this if its executor has not measured it.

    The delay is skipped if the target is already off. The log does not say when, so all the time counts.
    """
    elapsed_s, delay_s = max(0, result.at - request.at), max(0, request.delay_ms) // 1000
    is_delay_skipped = result.confirmed and not result.by_hand and elapsed_s < delay_s
    return elapsed_s if is_delay_skipped else max(0, elapsed_s - delay_s)
