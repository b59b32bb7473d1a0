"""What is listed about colocations and the limits of clones."""

from __future__ import annotations

from tests.property.grid.cluster import Fact
from tests.property.grid.listed.terms import Difference, Policy, Weakness
from tests.property.grid.table import is_replicated


def _is_beside_blocked_instance(difference: Difference, fact: Fact) -> bool:
    is_blocked = (difference.cell.a, difference.cell.state) == ("unique", "blocked")
    is_lacking = (fact.kind, fact.resource) == ("started", "a1") and not difference.is_extra(fact)
    return is_blocked and is_lacking and fact._replace(kind="failed") in difference.ours


POLICIES = (
    Policy(
        "blocked-instance",
        "No instance starts beside a blocked one if that would exceed clone-node-max.",
        _is_beside_blocked_instance,
    ),
)
WEAKNESSES = (
    Weakness(
        "unpromoted-replica",
        "The checker does not see that a colocation with a bundle's unpromoted role attracts to the replica's host.",
        r"CAUSE: \S+ on n. gives way to \S+ on n. although no score prefers that\.",
        lambda cell: cell.link == "near-unpromoted" and "promotable-bundle" in cell.kinds.values(),
    ),
    Weakness(
        "colocated-replicas",
        "A mandatory colocation of the promoted role with a clone or bundle also keeps the other instances off its nodes.",
        r"PROGRESS: [ab]1 on \S+ could be started, but is not\.",
        lambda cell: cell.link == "promoted-with" and all(map(is_replicated, cell.kinds.values())),
    ),
)
