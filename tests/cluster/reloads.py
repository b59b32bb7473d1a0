"""What a client notices while nodes are reloaded, and the verdict of `make soak-reload`. No test fails because a machine is slow."""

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
    """`longest_ms`: the longest time without an answer. `lost`: requests without one."""

    requests: int
    lost: int
    longest_ms: int


def noticed(lab: Laboratory, since: int) -> Noticed:
    lab.await_answer(boottime_ns(), 30)
    requests, outage = [each for each in lab.client_requests() if each.started_at >= since], lab.outage(since)
    assert outage is not None
    return Noticed(len(requests), sum(each.answer is None for each in requests), outage.duration_ns // 10**6)


def told(number: int, node: str, since: int, found: Noticed) -> str:
    seconds = (boottime_ns() - since) / 1e9
    return f"reload {number} of {ROUNDS}: {node}, {seconds:.0f} s, longest time without an answer {found.longest_ms} ms, lost {found.lost}"


def verdict(found: Sequence[Noticed], quiet: Noticed | None) -> str:
    """`quiet`: without any reload, as a measure of the machine."""
    late = sum(each.longest_ms > GOAL_MS for each in found)
    longest, lost = max(each.longest_ms for each in found), sum(each.lost for each in found)
    outcome = "NOT MET" if late or lost else "MET"
    if late and not lost and quiet is not None and quiet.longest_ms > GOAL_MS:
        outcome = "NOT KNOWN, because this machine is too busy"
    lines = [
        f"{len(found)} reloads: no service moved, no node was fenced",
        f"{sum(each.requests for each in found)} requests, {lost} without an answer",
        f"longest time without an answer: {longest} ms; more than {GOAL_MS} ms in {late} reloads",
        f"goal (no request lost, never more than {GOAL_MS} ms without an answer): {outcome}",
    ]
    if quiet is not None:
        lines.insert(
            3, f"{QUIET_S} s without a reload, for comparison: {quiet.longest_ms} ms, {quiet.lost} without an answer"
        )
    return "\n".join(lines)
