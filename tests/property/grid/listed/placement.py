"""What is listed about colocations and the limits of clones."""

from __future__ import annotations

from collections import Counter

from tests.property.grid.cluster import Fact
from tests.property.grid.listed.terms import ROLES, UNMANAGED, Difference, Policy, Weakness, list_nodes
from tests.property.grid.table import is_replicated


def _is_beside_blocked_instance(difference: Difference, fact: Fact) -> bool:
    is_blocked = (difference.cell.a, difference.cell.state) == ("unique", "blocked")
    is_lacking = (fact.kind, fact.resource) == ("started", "a1") and not difference.is_extra(fact)
    return is_blocked and is_lacking and fact._replace(kind="failed") in difference.ours


def _list_hosts(facts: Counter[Fact], name: str, *roles: str) -> set[str]:
    """Return the cluster nodes on which any primitive of a resource has one of the roles, directly or in a bundle."""
    nodes = {fact.node for fact in facts if fact.kind in roles and fact.resource in (name, f"{name}1", f"{name}2")}
    return {host for node in nodes for host in list_nodes(facts, "started", node) or (node,)}


def _breaks_colocation(facts: Counter[Fact], link: str, primary: str, dependent: str) -> bool:
    if link in ("with-promoted", "on-promoted"):
        return not _list_hosts(facts, dependent, *ROLES) <= _list_hosts(facts, primary, "promoted")
    return link == "apart" and bool(_list_hosts(facts, dependent, *ROLES) & _list_hosts(facts, primary, *ROLES))


def _is_colocation_kept(difference: Difference, fact: Fact) -> bool:
    """Accept that a dependent does less, if only the peer's cluster ends against the colocation."""
    return any(
        fact.resource.startswith(dependent)
        and not difference.is_extra(fact)
        and (difference.cell.kinds[primary] == "promotable-bundle" or difference.cell.state in UNMANAGED)
        and bool(_list_hosts(difference.ours, dependent, *ROLES))
        and _breaks_colocation(difference.theirs, link, primary, dependent)
        and not _breaks_colocation(difference.ours, link, primary, dependent)
        for link, primary, dependent in difference.cell.links
    )


def _is_room_for_stuck_rival(difference: Difference, fact: Fact) -> bool:
    """Accept that z stays, where the peer moves it beside a rival that cannot move."""
    cell = difference.cell
    is_stuck = (cell.link, cell.way) == ("apart-set", "backward") and cell.state == "blocked"
    is_kept = not list_nodes(difference.ours, "stop", "z") and bool(list_nodes(difference.ours, "started", "z"))
    return is_stuck and is_kept and fact.resource == "z" and (fact.kind == "started" or not difference.is_extra(fact))


def _is_second_promotion(difference: Difference, fact: Fact) -> bool:
    is_blocked = difference.cell.matches("a=promotable,state=blocked") and Fact("failed", "a1", "n1") in difference.ours
    is_unpromoted = not list_nodes(difference.ours, "promoted", "a1") and bool(
        list_nodes(difference.theirs, "promoted", "a1")
    )
    is_of_promotion = fact.kind in ("started", "promoted") or fact.detail.endswith("promote")
    return is_blocked and is_unpromoted and fact.resource == "a1" and is_of_promotion


POLICIES = (
    Policy(
        "required-role",
        "The peers break a mandatory colocation with a bundle's role, or with the rest of an unmanaged group.",
        _is_colocation_kept,
    ),
    Policy("blocked-rival", "Nothing makes room for a blocked rival.", _is_room_for_stuck_rival),
    Policy(
        "kept-promotion",
        "Pacemaker promotes another instance while a blocked one may be the primary.",
        _is_second_promotion,
    ),
    Policy(
        "blocked-instance",
        "No instance starts beside a blocked one if that would exceed clone-node-max.",
        _is_beside_blocked_instance,
    ),
)
WEAKNESSES = (
    Weakness(
        "standing-promotion",
        "A promoted instance keeps its role if the clone or bundle with which that role is colocated runs nowhere.",
        r"PROGRESS: [ab]1 on \S+ is promoted against the colocation with [ab]1 \(\S+\)\.",
        lambda cell: (
            cell.link == "promoted-with"
            and "disable" in f"{cell.state} {cell.event}"
            and all(map(is_replicated, cell.kinds.values()))
        ),
    ),
    Weakness(
        "banned-rival",
        "A primary makes room for a rival that is banned from its node, although that is unmanaged and stays there.",
        r"CAUSE: z on n. gives way to z on n. although no score prefers that\.",
        lambda cell: cell.matches("link=apart-set,way=backward,event=ban-a") and cell.state in UNMANAGED,
    ),
    Weakness(
        "unpromoted-replica",
        "The checker does not see that a colocation with a bundle's unpromoted role attracts to the replica's host.",
        r"CAUSE: \S+ on n. gives way to \S+ on n. although no score prefers that\.",
        lambda cell: cell.link == "near-unpromoted" and "promotable-bundle" in cell.kinds.values(),
    ),
    Weakness(
        "colocated-replicas",
        "A mandatory colocation of the promoted role with a clone or bundle confines the unpromoted instances to its nodes too.",
        r"PROGRESS: [ab]1 on \S+ could be started, but is not\.",
        lambda cell: cell.link == "promoted-with" and all(map(is_replicated, cell.kinds.values())),
    ),
)
