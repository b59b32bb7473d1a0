"""Find the faults in what was seen, and compare quorate's with Pacemaker's."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from .cells import Cell, Place


class Diagnosis(msgspec.Struct, frozen=True, kw_only=True):
    """What quorate's doctor has said about a service before the event."""

    answer: str  # whether a failover will work; "" from a release that does not say
    findings: tuple[str, ...]


class Outcome(msgspec.Struct, frozen=True, kw_only=True):
    """What was seen from outside."""

    place: Place  # after the event, and before the repair
    is_status_true: bool = True  # The status named the node that answered then, or no node if none did.
    has_settled: bool = True
    is_restarted: bool = False
    has_fenced: bool = False
    pause_s: float = 0  # the longest time without an acknowledged write, up to the repair
    had_two_owners: bool = False  # This and the following include the repair.
    has_recovered: bool = True
    lost_writes: int = 0
    is_ban_left: bool = False
    diagnosis: Diagnosis | None = None

    @property
    def spoils_site(self) -> bool:
        """The next round needs new machines."""
        return not self.has_recovered or self.had_two_owners or self.lost_writes > 0


def list_faults(cell: Cell, outcome: Outcome, round_cells: Sequence[Cell]) -> list[str]:
    """Return what is wrong in a cell. The other cells of its round matter, because fencing hits them all."""
    may_fence = cell.event.fences or any(other.condition.prevents_stop for other in round_cells)
    is_misplaced = outcome.place not in cell.right_places
    faults = {
        "two-owners": outcome.had_two_owners,
        "lost-writes": outcome.lost_writes > 0,
        "down": is_misplaced and outcome.place == "nowhere",
        "wrong-node": is_misplaced and outcome.place != "nowhere",
        "restarted": cell.must_keep_running and outcome.is_restarted,
        "fenced": outcome.has_fenced and not may_fence,
        "restless": not outcome.has_settled,
        "no-recovery": not outcome.has_recovered,
        "ban-left": outcome.is_ban_left,
        "wrong-status": not outcome.is_status_true,
    }
    if diagnosis := outcome.diagnosis:
        condition = cell.condition
        faults |= {
            "doctor-silent": condition.finding not in " ".join(diagnosis.findings),
            "doctor-hopeful": diagnosis.answer in ("ready", "unknown") and condition.prevents_failover,
            "doctor-false-alarm": diagnosis.answer == "not-ready" and not condition.prevents_failover,
        }
    return [name for name, is_present in faults.items() if is_present]


def list_failures(cell: Cell, ours: Outcome | None, theirs: Outcome | None, round_cells: Sequence[Cell]) -> list[str]:
    """Return the faults that quorate has, and that Pacemaker was not seen to have."""
    if ours is None:
        return ["not-run"]
    shared_faults = list_faults(cell, theirs, round_cells) if theirs else ()
    return [fault for fault in list_faults(cell, ours, round_cells) if fault not in shared_faults]


def format_outcome(cell: Cell, outcome: Outcome, round_cells: Sequence[Cell]) -> str:
    return " ".join([f"{outcome.place}, {outcome.pause_s:.0f} s", *list_faults(cell, outcome, round_cells)])
