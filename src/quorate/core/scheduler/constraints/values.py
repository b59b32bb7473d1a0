"""The constraints as values, with sets, tags and templates expanded."""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

import msgspec

from quorate.model.values import INFINITY

from ..cluster import Discovery, Message, Node, Resource, Role, Ticket

if TYPE_CHECKING:
    from .orders import Order

NODE_NAME_ATTRIBUTE = "#uname"


class Location(msgspec.Struct, frozen=True, eq=False, kw_only=True):
    """The scores that one constraint, or one of its rules, gives to one resource."""

    id: str
    rsc: Resource
    scores: Mapping[Node, int]
    role: Role = Role.UNKNOWN  # UNKNOWN stands for all roles.
    discovery: Discovery = Discovery.ALWAYS


class End(enum.IntEnum):
    """One side of a colocation."""

    DEPENDENT = 0
    PRIMARY = 1


class Colocation(msgspec.Struct, frozen=True, eq=False):
    """The dependent runs with the primary, or away from it if the score is negative."""

    id: str
    dependent: Resource
    primary: Resource
    score: int
    dependent_role: Role = Role.UNKNOWN
    primary_role: Role = Role.UNKNOWN
    node_attribute: str = NODE_NAME_ATTRIBUTE
    influence: bool = True  # The dependent's preferences may move a primary that runs.
    explicit: bool = True  # False for a colocation that a group, container or bundle implies.

    @property
    def mandatory(self) -> bool:
        return abs(self.score) >= INFINITY

    def seen_from(self, end: End) -> tuple[Resource, Resource]:
        """Return the resource at this end, and the one at the other."""
        return (self.primary, self.dependent) if end else (self.dependent, self.primary)


Relation = Mapping[Resource, Sequence[Colocation]]


class TicketConstraint(msgspec.Struct, frozen=True, eq=False):
    """The resource needs the ticket for a role, or for all roles if that is UNKNOWN."""

    id: str
    ticket: Ticket
    rsc: Resource
    role: Role
    loss_policy: str

    @property
    def is_met(self) -> bool:
        return self.ticket.granted and not self.ticket.standby


class Constraints(msgspec.Struct, frozen=True, eq=False, kw_only=True):
    """All constraints of a cluster. Each mapping has only the resources that some constraint names."""

    locations: Mapping[Resource, Sequence[Location]]  # These include node health and a rolling update's preferences.
    colocations: Sequence[Colocation]  # The configured ones come before the implied ones.
    by_dependent: Relation
    by_primary: Relation
    followed: Relation  # Like `by_dependent`, with the inherited colocations.
    led: Relation  # Like `by_primary`, with the inherited colocations.
    orders: Sequence[Order]
    tickets: Mapping[Resource, Sequence[TicketConstraint]]
    refused: frozenset[Resource]  # These primitives are neither started nor promoted. See `defence`.
    messages: Sequence[Message]
    recheck_at: int | None
