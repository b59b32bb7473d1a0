"""Simulation scenarios (`python -m tests.campaigns --daily`) that restore a complete saved CIB, including its old status, while
the cluster is working.

A `SimulatedDay` is one simulated run with its cluster and helpers. Each scenario returns a description of what it did,
or "" if it could not run.
"""

from __future__ import annotations

import re

from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.simulation import idle
from quorate.simulation.world import Violation

from .run import SimulatedDay
from .scenarios import DailyScenario, move, standby, stop_and_start

ANSWER_TIMEOUT_NS = 30 * SECOND
IDLE_TIMEOUT_NS = 100 * SECOND  # Enough for two slow starts in a row.


def restore_backup_after_change(day: SimulatedDay) -> str:
    """Save the CIB, make a change, and restore the saved CIB. Its admin_epoch is raised, because an older document
    would be refused.
    """
    was_healthy = day.wait_healthy()
    saved_cib = _save_cib(day)
    if saved_cib is None:
        return ""
    change = day.rng.choice((move, standby, stop_and_start))(day)
    day.wait(0, 6_000)
    return _restore_cib(day, saved_cib, was_healthy, f"after {change}")


def restore_backup_immediately(day: SimulatedDay) -> str:
    """Restore a CIB right after saving it. Nothing has changed, so no service may be touched."""
    was_healthy = day.wait_healthy()
    saved_cib = _save_cib(day)
    return "" if saved_cib is None else _restore_cib(day, saved_cib, was_healthy, "at once")


def _save_cib(day: SimulatedDay) -> bytes | None:
    name = day.pick_node(joined=True)
    manager = day.cluster.nodes[name].manager if name is not None else None
    return None if manager is None else manager.state.cib.serialize()


def _restore_cib(day: SimulatedDay, saved_cib: bytes, was_healthy: bool, timing_description: str) -> str:
    name = day.pick_node(joined=True)
    if name is None:
        return ""
    serial, request = day.cluster.new_request("backup")
    newer_cib = re.sub(
        rb'admin_epoch="(\d+)"', lambda match: b'admin_epoch="%d"' % (int(match[1]) + 1), saved_cib, count=1
    )
    answers: list[protocol.Answer] = []
    day.cluster.ask(
        name, protocol.CibChange(serial=serial, request=request, kind="replace", xml=newer_cib), answers.append
    )
    deadline = day.world.now + ANSWER_TIMEOUT_NS
    while not answers and day.world.now < deadline:  # Wait for the answer, as the command does.
        day.wait(10, 10)
    if not day.wait_idle(IDLE_TIMEOUT_NS) and was_healthy:
        raise Violation(
            "late-rest",  # the cluster became idle too late
            f"a backup was brought back {timing_description}, and {IDLE_TIMEOUT_NS // SECOND} s later: {idle.busy_reason(day.cluster)}",
        )
    return f"a backup is brought back {timing_description}: {answers}"


SCENARIOS: dict[str, DailyScenario] = {"backup": restore_backup_after_change, "same-backup": restore_backup_immediately}
NON_DISRUPTIVE_SCENARIOS = {"same-backup"}
