"""What one run of a scenario looked like from outside."""

from __future__ import annotations

import enum

import msgspec


class Harm(enum.Enum):
    """The ways in which one stack can end worse than another."""

    TWO_OWNERS = "two-owners"  # Two nodes wrote the data of one service at the same time.
    DUPLICATE = "duplicate"  # A service without data ran twice. For a harmless address, only the end counts.
    NODE_LOST = "node-lost"  # A running node was powered off, reset, or cut off from the storage.
    FENCE_UNDONE = "fence-undone"  # A storage fence was opened for a node that had not rebooted.
    LOGIN_REFUSED = "login-refused"  # The stack has used up the logins of a BMC.
    RESTART = "restart"  # A running service was stopped or killed, and the scenario did not kill it.
    STAYS_DOWN = "stays-down"  # The service did not return without a person.
    NOTIFY = "notify"  # A notify script was called, or its last call is untrue.
    STEP_FAILED = "step-failed"  # A command failed, or an awaited condition never held.
    WRONG_STORY = "wrong-story"  # A tool of quorate contradicts what happened, or another node.
    WRONG_DOWNTIME = "wrong-downtime"  # The downtime in an incident is not the client's.
    DOWNTIME = "downtime"


class Outcome(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one run."""

    harms: tuple[tuple[Harm, str], ...] = ()  # Each occurrence, with what it concerned. Downtime is not among them.
    downtime_s: float = 0.0  # The sum of the client's waits.
    is_served: bool = True  # The client was served at the end.
    calls: tuple[str, ...] = ()  # The calls of agents and devices that change something, in order.
