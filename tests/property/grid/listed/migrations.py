"""What is listed about live migrations."""

from __future__ import annotations

from tests.property.grid.cluster import Fact
from tests.property.grid.listed.terms import ROLES, Difference, Policy, Weakness, list_nodes


def _is_finished_migration(difference: Difference, fact: Fact) -> bool:
    """Accept that the guest stays on its target, and that the restart which Pacemaker causes is missing."""
    if difference.peer != "pacemaker" or not difference.cell.event.endswith(":unban"):
        return False
    sources, hosts = (list_nodes(difference.ours, kind, "a") for kind in ("migrate_to", "started"))
    is_taken_back = len(hosts) == 1 and hosts != sources == list_nodes(difference.theirs, "started", "a")
    return is_taken_back and (fact.resource == "a" if fact.kind in ROLES else not difference.is_extra(fact))


def _is_stop_of_possible_arrival(difference: Difference, fact: Fact) -> bool:
    """Accept one stop on the target, if the source is lost before the migration has ended."""
    is_source_lost = difference.peer == "pacemaker" and difference.cell.event == "migrate_from:source-loss"
    sources = list_nodes(difference.ours, "migrate_to", fact.resource)
    is_single_stop = fact.kind == "stop" and difference.is_extra(fact) and difference.ours[fact] == 1
    return is_source_lost and is_single_stop and bool(sources) and fact.node not in sources


POLICIES = (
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
)
WEAKNESSES = (
    Weakness(
        "last-stop",
        "A migration that has arrived ends with a stop on its source, even in maintenance. Without it, the guest would "
        "count as active there once the target's history is gone.",
        r"NEEDS: a on n. gets a stop although it is not managed\.",
        lambda cell: cell.event == "migrate_from:source-maintenance",
    ),
)
