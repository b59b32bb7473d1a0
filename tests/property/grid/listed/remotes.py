"""What is listed about remote nodes, guest nodes and bundles."""

from __future__ import annotations

from tests.property.grid.cluster import Fact
from tests.property.grid.listed.terms import Difference, Policy, Weakness
from tests.property.grid.table import Cell

_ORDERING_LINKS = ("order", "on-top", "promote-order", "on-promoted")


def _is_device_kept(difference: Difference, fact: Fact) -> bool:
    is_stop = fact.kind == "stop" and not difference.is_extra(fact)
    is_running = fact.kind == "started" and difference.is_extra(fact)
    is_guest_stuck = difference.cell.state in ("blocked", "unmanaged", "maintenance") and (
        difference.cell.a == "guest" or "bundle" in difference.cell.a
    )
    return difference.peer == "pacemaker" and is_guest_stuck and fact.resource == "power" and (is_stop or is_running)


def _has_remote_after_order(cell: Cell) -> bool:
    return any(link in _ORDERING_LINKS and cell.kinds[y] == "remote" for link, _, y in cell.links)


POLICIES = (
    Policy("kept-device", "Pacemaker stops the fence device while a guest node cannot be fenced.", _is_device_kept),
)
WEAKNESSES = (
    Weakness(
        "reconnection",
        "The services on a remote node keep running while its connection restarts.",
        r"DEPENDENTS: ([abc]) on n. can stop while \1-tenant on \1, which needs it, is active\.",
        lambda cell: "remote" in cell.kinds.values(),
    ),
    Weakness(
        "probe-behind-order",
        "A resource cannot be probed on a remote node that is ordered after it. The plan warns, and names the remedy.",
        r"cycle|restless|PROGRESS: \S+ on \S+ has a \w+ that can never begin\.",
        _has_remote_after_order,
    ),
    Weakness(
        "guest-connection",
        "The maintenance of a guest's machine does not extend to the connection.",
        r"\w+: a-(node|tenant) on \S+ .*",
        lambda cell: (cell.a, cell.state) == ("guest", "maintenance"),
    ),
    Weakness(
        "blocked-replica",
        "A bundle's blocked primary keeps the role and its dependents, until it is cleaned up or its host is fenced.",
        r"PROGRESS: a1 on a-. could be promoted, but is not\.|\w+: \S+ on n. is started against the colocation with a1 .*",
        lambda cell: (cell.a, cell.state) == ("promotable-bundle", "blocked"),
    ),
)
