"""What is listed about orders, and about the resources that are blocked or unmanaged beneath them."""

from __future__ import annotations

from tests.property.grid.cluster import CYCLE, RESTLESS, Fact
from tests.property.grid.configuration import name_primitive
from tests.property.grid.listed.terms import UNMANAGED, Difference, Policy, Weakness, has_link, list_nodes
from tests.property.grid.table import Cell, is_replicated

_ON_TOP_LINKS = ("order", "on-top", "order-set", "ticket-stop", "ticket-freeze", "ticket-fence")
_ONE_WAY_LINKS = ("stop-stop", "stop-start", "start-stop", "promote-demote")


def _is_after_deadlock(difference: Difference, fact: Fact) -> bool:
    return any(Fact(kind) in difference.theirs - difference.ours for kind in (CYCLE, RESTLESS))


def _is_repeated_stop(difference: Difference, fact: Fact) -> bool:
    return fact.kind in ("stop", "demote") and 0 < difference.ours[fact] < difference.theirs[fact]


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
    nodes = list_nodes(ours, "failed", dependent) & list_nodes(ours, "started", provider)
    is_kept = bool(nodes & list_nodes(difference.theirs, "stop", provider) - list_nodes(ours, "stop", provider))
    return is_kept and (fact.kind == "started" or not difference.is_extra(fact))


def _has_stuck_first(cell: Cell) -> bool:
    """Return whether the first resource of a one-way order may be unable to do its part."""
    is_stuck = cell.state in (*UNMANAGED, "blocked", "failed", "disabled") or cell.event == "node-maintenance"
    return any(
        link in _ONE_WAY_LINKS and ((x == "a" and is_stuck) or cell.event in (f"disable-{x}", "node-maintenance"))
        for link, x, _ in cell.links
    )


POLICIES = (
    Policy(
        "opened-cycle", "The peer is stuck or never settles, so only the checker judges this stage.", _is_after_deadlock
    ),
    Policy("repeated-stop", "The peer stops an instance more often on its way to the same end.", _is_repeated_stop),
    Policy(
        "blocked-dependent", "A resource whose stop has failed may still use what is beneath it.", _is_beneath_blocked
    ),
)
WEAKNESSES = (
    Weakness(
        "one-way-order",
        "A mandatory one-way order forbids the second action while the first is impossible, which the checker ignores.",
        r"PROGRESS: \S+ on \S+ (stays started although (it is disabled|the node is in standby|a location constraint bans it)"
        r"|has failed, and is not recovered|could be started, but is not)\.",
        _has_stuck_first,
    ),
    Weakness(
        "standing-promotion",
        "An order from a start to a promotion demotes nothing when its first resource stops.",
        r"DEPENDENTS: \S+ on \S+ can (stop|start) while [ab]1 on \S+, which needs it, is active\."
        r"|PROGRESS: [ab]1 on \S+ stays promoted although .* is not started \(\S+\)\.",
        lambda cell: has_link(cell, "start-promote"),
    ),
    Weakness(
        "order-with-minimum",
        "An order with `require-all=false` or `clone-min` restarts no dependent.",
        r"DEPENDENTS: \S+ on \S+ can (stop|start) while \S+ on \S+, which needs it, is active\.",
        lambda cell: has_link(cell, "any-of-set") or cell.state == "clone-min",
    ),
    Weakness(
        "frozen-provider",
        "What is ordered after a frozen group, clone or guest stops, because the other site may start its own.",
        r"CAUSE: \S+ on \S+ is stopped without a cause\.|PROGRESS: \S+ on \S+ could be started, but is not\.",
        lambda cell: (cell.link, cell.event) == ("ticket-freeze", "revoke"),
    ),
    Weakness(
        "blocked-clone",
        "A dependent stops once no instance of its provider works, although the blocked ones count as active.",
        r"CAUSE: \S+ on \S+ is stopped without a cause\.",
        lambda cell: cell.state == "blocked" and is_replicated(cell.a) and cell.way == "forward",
    ),
)
