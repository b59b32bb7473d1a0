"""Extracts what a node's status says about a lost node. Nothing else of the manager's waits is read."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from quorate.core.manager.cluster_wait import ClusterWait
from quorate.model.ids import SECOND

HOLD_CODES = ("engine", "hold", "takeover")
PROMISE_CODE = "lapse"
DEVICE_CODE = "device"
PLANNING_CODE = "planning"


class Statement(msgspec.Struct, frozen=True, kw_only=True):
    """What the status says about one lost node at one moment."""

    at: int  # This is the node's BOOTTIME in ns.
    code: str = ""  # It is empty if no wait names the node.
    seconds: int | None = None  # This is the time in the message, if it has one.
    least_s: int | None = None  # This is the time in a message that names only a lower bound.
    holds: dict[str, int | None] = {}  # The seconds that are left, by reason. None never times out.
    offers_only_confirmation: bool = False

    @property
    def end_times(self) -> dict[str, int]:
        """The announced ends in ns: those of the holds by reason, and that of the message by its code."""
        countdowns = {**self.holds, self.code: self.seconds}
        return {name: self.at + left_s * SECOND for name, left_s in countdowns.items() if left_s is not None}


def find_statement(waits: Iterable[ClusterWait], node: str, now: int) -> Statement:
    """Return the statement of the first wait that names the node."""
    for wait in waits:
        fields = wait.localized_message.fields
        if node == (wait.node or fields.get("node")) and wait.code != "nodes":
            seconds, least_s = fields.get("seconds"), fields.get("least_s")
            return Statement(
                at=now,
                code=wait.code,
                seconds=None if seconds is None else int(str(seconds)),
                least_s=None if least_s is None else int(str(least_s)),
                holds={hold.reason: hold.left_s for hold in wait.holds},
                # The field `look` says what is wrong with the fencing.
                offers_only_confirmation=wait.code in ("fencing", "unproven")
                and "--confirm" in wait.command
                and not fields.get("look"),
            )
    return Statement(at=now)
