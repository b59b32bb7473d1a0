"""Decides when an agent's action is done, and what a monitor says. Codes are those of OCF."""

from __future__ import annotations

import msgspec

from quorate.model.reports import ExitCode

from .facts import Facts, State, Table
from .steps import Goal, Want


class Waiting(msgspec.Struct, frozen=True, kw_only=True):
    """An agent that waits for its answer."""

    number: int
    action: str


def is_reached(action: str, me: str, goal: Goal, facts: Facts) -> bool:
    """Whether the front is so far that the cluster may go on. What else there is to do goes on behind it."""
    if action == "stop":
        return not facts.exists
    if not facts.exists:
        return False
    match goal.want:
        case Want.REAL:
            return facts.state is State.REAL and facts.is_open and facts.best == me and facts.lends
        case Want.REMOTE:
            return facts.state is State.REMOTE and facts.session == goal.owner and facts.is_open
        case Want.HOLD:
            return facts.table in (Table.WAIT, Table.FAIL) and (not facts.lends or goal.owner == me)
    return facts.is_closed


def monitored(facts: Facts, goal: Goal, fault: str, *, is_attached: bool) -> tuple[int, str]:
    """Code and reason. `is_attached` False: the way to the owner could not be made for a while."""
    if not facts.exists:
        return ExitCode.NOT_RUNNING, ""
    if fault:
        return ExitCode.FAILED_PROMOTED, fault
    if facts.state is State.REAL:
        return ExitCode.PROMOTED, ""
    if goal.want is Want.REAL:
        return ExitCode.FAILED_PROMOTED, "the volume is not served"
    if goal.want is Want.REMOTE and not is_attached and facts.state is not State.REMOTE:
        return ExitCode.DEGRADED, f"there is no way to the volume on {goal.owner}: look at the network between the controllers"
    return ExitCode.OK, ""
