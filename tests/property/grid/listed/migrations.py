"""What is listed about live migrations."""

from __future__ import annotations

from tests.property.grid.cluster import Fact
from tests.property.grid.listed.terms import ROLES, Difference, Policy, Weakness, list_nodes
from tests.property.grid.table import LINKS


def _find_ends(difference: Difference) -> tuple[set[str], set[str]]:
    """Return the nodes that the guest `a` has left in quorate's cluster, and those on which it runs in the end."""
    return list_nodes(difference.ours, "migrate_to", "a"), list_nodes(difference.ours, "started", "a")


def _is_moved_role(difference: Difference, fact: Fact) -> bool:
    """Return whether the resource has this role as often as in the peer's cluster, but on other nodes."""
    counts = (len(list_nodes(facts, fact.kind, fact.resource)) for facts in (difference.ours, difference.theirs))
    return fact.kind in ROLES and len(set(counts)) == 1


def _is_finished_migration(difference: Difference, fact: Fact) -> bool:
    """Accept that a guest migrates on where Pacemaker reboots it, and that the others are placed accordingly."""
    if ":" not in difference.cell.event:
        return False
    ours, theirs = difference.ours, difference.theirs
    guests = [name for name, kind in difference.cell.kinds.items() if kind == "migratable"]
    is_rebooted = any(
        len(list_nodes(theirs, "stop", name)) > len(list_nodes(theirs, "migrate_to", name))
        and len(list_nodes(ours, "stop", name)) <= len(list_nodes(ours, "migrate_to", name))
        for name in guests
    )
    if fact.kind in ROLES:
        return is_rebooted and _is_moved_role(difference, fact)
    return is_rebooted and (fact.kind == "migrate_to" or not difference.is_extra(fact))


def _is_stop_on_target(difference: Difference, fact: Fact) -> bool:
    sources = list_nodes(difference.ours, "migrate_to", fact.resource)
    is_single_stop = fact.kind == "stop" and difference.is_extra(fact) and difference.ours[fact] == 1
    return is_single_stop and bool(sources) and fact.node not in sources


def _is_stop_of_possible_arrival(difference: Difference, fact: Fact) -> bool:
    """Accept the restart on the target, and that of what is ordered after the guest, if the source is lost."""
    cell, ours = difference.cell, difference.ours
    if not cell.event.endswith(":source-loss") or not difference.is_extra(fact):
        return False
    if cell.link == "optional-pair":  # The peers' stop lies on a cycle, and their next plan omits it.
        return (fact.kind, fact.resource, ours[fact]) == ("stop", "a", 1) and fact.node in _find_ends(difference)[1]
    if _is_stop_on_target(difference, fact):
        return True
    is_ordered = cell.way == "forward" and "rsc_order" in LINKS[cell.link] and fact.resource in ("b", "b1", "b2", "z")
    is_restart = fact.kind == "stop" and ours[fact] == 1 and fact.node in _list_role_nodes(difference, fact.resource)
    return is_ordered and is_restart


def _list_role_nodes(difference: Difference, resource: str) -> set[str]:
    return list_nodes(difference.ours, "started", resource) | list_nodes(difference.ours, "promoted", resource)


def _is_stop_of_restarting_guest(difference: Difference, fact: Fact) -> bool:
    """Accept one stop on the target, if the guest's provider fails while `migrate_to` is in flight."""
    is_restarted = (difference.cell.event, difference.cell.way) == ("migrate_to:crash-b", "backward")
    return is_restarted and _is_stop_on_target(difference, fact)


def _is_placed_by_target(difference: Difference, fact: Fact) -> bool:
    """Accept that what is colocated with a guest in maintenance gains a role on its target, or keeps away from it."""
    cell = difference.cell
    if not cell.event.endswith("-maintenance") or ":" not in cell.event or "rsc_colocation" not in LINKS[cell.link]:
        return False
    sources, hosts = _find_ends(difference)
    if fact.resource == "a" or not sources or not hosts or hosts == sources:
        return False
    if cell.link == "apart-set":  # Three rivals have two nodes, so the peer's cluster has two on one.
        return not hosts & {*_list_role_nodes(difference, "z"), *_list_role_nodes(difference, "b")}
    if fact.kind == "stop":
        return (
            difference.ours[fact] <= 2
            and fact.node in sources
            and fact.node not in _list_role_nodes(difference, fact.resource)
        )
    return fact.kind in ROLES and fact.node in hosts and fact.node in _list_role_nodes(difference, fact.resource)


def _is_promotion_kept(difference: Difference, fact: Fact) -> bool:
    cell = difference.cell
    is_one_way = ":" in cell.event and cell.link in ("start-stop", "stop-stop") and fact.resource == "b1"
    return (
        is_one_way
        and Fact("demote", "b1", fact.node) in difference.theirs - difference.ours
        and fact.kind in ("promoted", "started", "demote")
        and (difference.is_extra(fact) == (fact.kind == "promoted"))
    )


POLICIES = (
    Policy(
        "begun-migration",
        "Pacemaker reboots a migrating guest if a new plan prefers another node, or finds its provider half migrated.",
        _is_finished_migration,
    ),
    Policy(
        "possible-arrival",
        "A guest may have reached the target of a migration whose source is lost, so it restarts there.",
        _is_stop_of_possible_arrival,
    ),
    Policy(
        "stop-at-both-ends",
        "A migrating guest that must restart is stopped on its target too, where Pacemaker only starts it.",
        _is_stop_of_restarting_guest,
    ),
    Policy(
        "unmanaged-arrival",
        "An unmanaged guest counts on the target once it has left. The peers place the others by the source, "
        "so a rival that shares the target there has no node here.",
        _is_placed_by_target,
    ),
    Policy("kept-role", "The peers demote an instance for a stop that a one-way order forbids.", _is_promotion_kept),
)
WEAKNESSES = (
    Weakness(
        "last-stop",
        "A migration that has arrived ends with a stop on its source, even in maintenance. Without it, the guest would "
        "count as active there once the target's history is gone.",
        r"NEEDS: a on n. gets a stop although it is not managed\.",
        lambda cell: cell.event == "migrate_from:source-maintenance",
    ),
    Weakness(
        "halted-migration",
        "A guest whose target is in maintenance gets no stop on its source, so the checker counts it there too.",
        r"PROGRESS: b\d? on n1 could be started, but is not\.|\w+: b\d? on n1 is started against the colocation with a .*",
        lambda cell: cell.event.endswith(":target-maintenance"),
    ),
    Weakness(
        "early-dependent",
        "While a guest leaves a node in maintenance, it counts there. A dependent that has gone ahead waits for it.",
        r"CAUSE: (b\d?|z) on n2 is (stopped|demoted) without a cause\.",
        lambda cell: cell.event == "migrate_to:source-maintenance",
    ),
    Weakness(
        "optional-order-of-migration",
        "The stop that ends a begun migration does not wait for an optional order, which would close a cycle.",
        r"DEPENDENTS: a on n1 can stop before the stop of b\d? on n1 has ended \(\S+\)\.",
        lambda cell: cell.link == "optional-pair" and ":" in cell.event,
    ),
)
