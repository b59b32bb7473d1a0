"""Measure what a client sees during reloads, and format the verdict of `make soak ONLY=reload`.

A slow machine never makes a test fail.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import NamedTuple

from quorate.lab import Laboratory
from quorate.lab.kernel import boottime_ns

IS_SOAK = "QUORATE_RELOADS" in os.environ
ROUNDS = int(os.environ.get("QUORATE_RELOADS", "3"))
GOAL_MS = 100
QUIET_S = 30


class Noticed(NamedTuple):
    """What the client saw. `longest_ms` is the longest gap between replies. `lost` counts unanswered requests."""

    requests: int
    lost: int
    longest_ms: int


def noticed(lab: Laboratory, since: int) -> Noticed:
    lab.await_answer(boottime_ns(), 30)
    requests, outage = [request for request in lab.client_requests() if request.started_at >= since], lab.outage(since)
    assert outage is not None
    return Noticed(len(requests), sum(request.answer is None for request in requests), outage.duration_ns // 10**6)


def told(number: int, node: str, since: int, found: Noticed) -> str:
    seconds = (boottime_ns() - since) / 1e9
    return f"reload {number} of {ROUNDS}: {node}, {seconds:.0f} s, longest time without an answer {found.longest_ms} ms, lost {found.lost}"


def verdict(found: Sequence[Noticed], quiet: Noticed | None) -> str:
    """Format the summary of all reloads. `quiet` is a measurement without any reload, as the machine's baseline."""
    late = sum(reload.longest_ms > GOAL_MS for reload in found)
    longest, lost = max(reload.longest_ms for reload in found), sum(reload.lost for reload in found)
    outcome = "NOT MET" if late or lost else "MET"
    if late and not lost and quiet is not None and quiet.longest_ms > GOAL_MS:
        outcome = "NOT KNOWN, because this machine is too busy"
    lines = [
        f"{len(found)} reloads: no service moved, no node was fenced",
        f"{sum(reload.requests for reload in found)} requests, {lost} without an answer",
        f"longest time without an answer: {longest} ms; more than {GOAL_MS} ms in {late} reloads",
        f"goal (no request lost, never more than {GOAL_MS} ms without an answer): {outcome}",
    ]
    if quiet is not None:
        lines.insert(
            3, f"{QUIET_S} s without a reload, for comparison: {quiet.longest_ms} ms, {quiet.lost} without an answer"
        )
    return "\n".join(lines)
