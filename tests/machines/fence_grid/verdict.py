"""Compare what happened in quorate's cells with Pacemaker's."""

from __future__ import annotations

import msgspec

from .cells import Cell

# Pacemaker has these faults too, but quorate promises to be better.
_NEVER_ACCEPTED = {"cables": {"no-failover"}, "switch": {"both-were-off", "both-stay-off"}}


class Call(msgspec.Struct, frozen=True, array_like=True):
    """A call of the fence agent that can change the power."""

    at_s: float
    caller: str
    action: str
    target: str


class Outcome(msgspec.Struct, frozen=True, kw_only=True):
    """What was seen from outside. Times count from the fault."""

    overlap_s: float = 0  # The service was active on two running nodes for this long.
    has_second_copy: bool = False  # A guest ran on both hosts.
    were_both_off: bool = False  # Each node has lost its power, not necessarily at the same time.
    nodes_on: tuple[str, ...]  # at the end
    owners: tuple[str, ...]  # at the end
    failover_s: float | None = None  # when the service first ran on the standby
    calls: tuple[Call, ...] = ()
    is_status_true: bool | None = None  # None if no node had a status
    timeline: tuple[str, ...] = ()

    @property
    def actions(self) -> list[str]:
        """The kinds of calls, in the order of their first use, without retries and without a node's own unfencing."""
        calls = (call for call in self.calls if (call.action, call.caller) != ("on", call.target))
        return list(dict.fromkeys(call.action for call in calls))

    @property
    def faults(self) -> list[str]:
        faults = {
            "two-owners": self.overlap_s > 0,
            "two-owners-stay": len(self.owners) > 1,
            "second-copy": self.has_second_copy,
            "both-were-off": self.were_both_off,
            "both-stay-off": not self.nodes_on,
            "no-service": not self.owners,
            "no-failover": self.owners == ("n1",) and self.failover_s is None,
            "false-status": self.is_status_true is False,
        }
        return [name for name, is_present in faults.items() if is_present]


def list_failures(cell: Cell, ours: Outcome | None, theirs: Outcome | None) -> list[str]:
    """Return the ways in which quorate is worse than Pacemaker, or than it promises. A cell without both outcomes fails too."""
    if ours is None or theirs is None:
        return ["not-run"]
    accepted = set(theirs.faults)
    if cell.fault in ("split", "switch") or cell.state == "saved" or not theirs.owners:
        accepted.add("no-failover")  # A healthy node may keep its service, and a restored guest is healthy again.
    accepted.difference_update(_NEVER_ACCEPTED.get(cell.fault, ()))
    failures = [fault for fault in ours.faults if fault not in accepted]
    if not cell.device.is_power_switch and ours.actions != theirs.actions:
        failures.append("other-calls")
    return failures


def format_outcome(outcome: Outcome) -> str:
    words = ["+".join(outcome.actions) or "no call"]
    words += [f"{outcome.failover_s:.0f} s"] if outcome.failover_s is not None else []
    words += [f"{fault} {outcome.overlap_s:.1f} s" if fault == "two-owners" else fault for fault in outcome.faults]
    return ", ".join(words)
