"""Reads the constraints on placement and order: the configured ones, and the colocations that resources imply."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TypeVar

from ..cluster import Cluster, Resource
from .colocations import list_implied_colocations, read_colocations
from .defence import find_refused
from .health import list_health_locations
from .inheritance import index_colocations
from .locations import list_implied_locations, read_locations
from .loops import find_loops, list_entangled
from .orders import Order, read_orders
from .references import ConstraintReader
from .service_files import list_file_bans
from .tickets import list_ticket_losses, read_tickets
from .values import Colocation, Constraints, End, Location, TicketConstraint

__all__ = [
    "Colocation",
    "Constraints",
    "Location",
    "Order",
    "TicketConstraint",
    "list_entangled",
    "list_ticket_losses",
    "read_constraints",
]

_ConstraintT = TypeVar("_ConstraintT", Location, TicketConstraint)


def read_constraints(cluster: Cluster) -> Constraints:
    """Return the constraints. An invalid one is reported in the messages, and left out."""
    reader = ConstraintReader(cluster)
    locations: list[Location] = []
    colocations: list[Colocation] = []
    orders: list[Order] = []
    tickets: list[TicketConstraint] = []
    for element in cluster.cib.iterfind("configuration/constraints/*"):
        match element.tag:
            case "rsc_location":
                locations += read_locations(reader, element)
            case "rsc_colocation":
                colocations += read_colocations(reader, element)
            case "rsc_order":
                orders += read_orders(reader, element)
            case "rsc_ticket":
                tickets += read_tickets(reader, element)
    locations += list_implied_locations(cluster)
    locations += list_file_bans(cluster)
    colocations += list_implied_colocations(cluster)
    locations += list(list_health_locations(cluster, locations, colocations))
    by_dependent, followed = index_colocations(colocations, End.DEPENDENT)
    by_primary, led = index_colocations(colocations, End.PRIMARY)
    return Constraints(
        locations=_index(locations),
        colocations=colocations,
        by_dependent=by_dependent,
        by_primary=by_primary,
        followed=followed,
        led=led,
        orders=orders,
        tickets=_index(tickets),
        refused=find_refused(cluster, orders, colocations),
        messages=[*reader.messages, *find_loops(orders, colocations)],
        recheck_at=reader.recheck_at,
    )


def _index(constraints: Iterable[_ConstraintT]) -> dict[Resource, list[_ConstraintT]]:
    index: dict[Resource, list[_ConstraintT]] = {}
    for constraint in constraints:
        index.setdefault(constraint.rsc, []).append(constraint)
    return index
