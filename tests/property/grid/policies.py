"""The intended differences between quorate's outcome of a cell and a peer's. Any other is a fault."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import NamedTuple

from tests.property.grid.cluster import CYCLE, FAULTS, RESTLESS, Fact
from tests.property.grid.configuration import name_primitive
from tests.property.grid.table import Cell

ROLES = ("started", "promoted", "failed")
_ON_TOP_LINKS = (
    "order",
    "on-top",
    "order-set",
    "ticket-stop",
    "ticket-freeze",
    "ticket-fence",
)  # with a mandatory order


class Difference(NamedTuple):
    """One stage of a cell, as quorate and a peer have played it."""

    cell: Cell
    stage: str
    peer: str
    ours: Counter[Fact]
    theirs: Counter[Fact]
    pacemakers: Counter[Fact] | None  # It is None if Pacemaker has not played.

    @property
    def facts(self) -> list[Fact]:
        """The facts that one side has more often. quorate's own faults are reported apart from these."""
        extra = (fact for fact in self.ours - self.theirs if fact.kind not in FAULTS)
        return sorted({*extra, *(self.theirs - self.ours)})

    def is_extra(self, fact: Fact) -> bool:
        return self.ours[fact] > self.theirs[fact]


class Policy(NamedTuple):
    name: str
    reason: str
    explains: Callable[[Difference, Fact], bool]


def _is_confirmed_by_pacemaker(difference: Difference, fact: Fact) -> bool:
    return difference.pacemakers is not None and difference.pacemakers[fact] == difference.ours[fact]


def _is_after_deadlock(difference: Difference, fact: Fact) -> bool:
    return any(Fact(kind) in difference.theirs - difference.ours for kind in (CYCLE, RESTLESS))


def _is_repeated_stop(difference: Difference, fact: Fact) -> bool:
    return fact.kind in ("stop", "demote") and 0 < difference.ours[fact] < difference.theirs[fact]


def _is_beside_blocked_instance(difference: Difference, fact: Fact) -> bool:
    is_blocked = (difference.cell.a, difference.cell.state) == ("unique", "blocked")
    is_lacking = (fact.kind, fact.resource) == ("started", "a1") and not difference.is_extra(fact)
    return is_blocked and is_lacking and fact._replace(kind="failed") in difference.ours


def _list_nodes(facts: Counter[Fact], kind: str, resource: str) -> set[str]:
    return {fact.node for fact in facts if (fact.kind, fact.resource) == (kind, resource)}


def _is_finished_migration(difference: Difference, fact: Fact) -> bool:
    """Accept that the guest stays on its target, and that the restart which Pacemaker causes is missing."""
    if difference.peer != "pacemaker" or not difference.cell.event.endswith(":unban"):
        return False
    sources, hosts = (_list_nodes(difference.ours, kind, "a") for kind in ("migrate_to", "started"))
    is_taken_back = len(hosts) == 1 and hosts != sources == _list_nodes(difference.theirs, "started", "a")
    return is_taken_back and (fact.resource == "a" if fact.kind in ROLES else not difference.is_extra(fact))


def _is_stop_of_possible_arrival(difference: Difference, fact: Fact) -> bool:
    """Accept one stop on the target, if the source is lost before the migration has ended."""
    is_source_lost = difference.peer == "pacemaker" and difference.cell.event == "migrate_from:source-loss"
    sources = _list_nodes(difference.ours, "migrate_to", fact.resource)
    is_single_stop = fact.kind == "stop" and difference.is_extra(fact) and difference.ours[fact] == 1
    return is_source_lost and is_single_stop and bool(sources) and fact.node not in sources


def _is_beneath_blocked(difference: Difference, fact: Fact) -> bool:
    """Accept that b stays beneath the blocked a, and that nothing is stopped for its move."""
    cell, ours = difference.cell, difference.ours
    if (difference.peer, cell.state, cell.way) != (
        "pacemaker",
        "blocked",
        "backward",
    ) or cell.link not in _ON_TOP_LINKS:
        return False
    provider, dependent = name_primitive("b", cell.b), name_primitive("a", cell.a)
    nodes = _list_nodes(ours, "failed", dependent) & _list_nodes(ours, "started", provider)
    is_kept = bool(nodes & _list_nodes(difference.theirs, "stop", provider) - _list_nodes(ours, "stop", provider))
    return is_kept and (fact.kind == "started" or not difference.is_extra(fact))


def _is_device_kept(difference: Difference, fact: Fact) -> bool:
    is_stop = fact.kind == "stop" and not difference.is_extra(fact)
    is_running = fact.kind == "started" and difference.is_extra(fact)
    is_guest_stuck = difference.cell.state in ("blocked", "unmanaged", "maintenance") and (
        difference.cell.a == "guest" or "bundle" in difference.cell.a
    )
    return difference.peer == "pacemaker" and is_guest_stuck and fact.resource == "power" and (is_stop or is_running)


POLICIES = (
    Policy(
        "pacemaker", "The previous scheduler differs, and Pacemaker agrees with quorate.", _is_confirmed_by_pacemaker
    ),
    Policy(
        "opened-cycle", "The peer is stuck or never settles, so only the checker judges this stage.", _is_after_deadlock
    ),
    Policy("repeated-stop", "The peer stops an instance more often on its way to the same end.", _is_repeated_stop),
    Policy(
        "blocked-instance",
        "No instance starts beside a blocked one if that would exceed clone-node-max.",
        _is_beside_blocked_instance,
    ),
    Policy(
        "begun-migration",
        "Pacemaker restarts a migrating guest if a new plan prefers its source.",
        _is_finished_migration,
    ),
    Policy(
        "possible-arrival",
        "A guest may have reached the target of a migration whose source is lost.",
        _is_stop_of_possible_arrival,
    ),
    Policy("kept-device", "Pacemaker stops the fence device while a guest node cannot be fenced.", _is_device_kept),
    Policy(
        "blocked-dependent", "A resource whose stop has failed may still use what is beneath it.", _is_beneath_blocked
    ),
)
