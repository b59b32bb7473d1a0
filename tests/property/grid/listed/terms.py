"""The types with which differences and weaknesses are listed."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable
from typing import NamedTuple

from tests.property.grid.cluster import FAULTS, Fact
from tests.property.grid.table import Cell

ROLES = ("started", "promoted", "failed")
UNMANAGED = ("unmanaged", "maintenance")


class Difference(NamedTuple):
    """One stage of a cell, as quorate and a peer have played it."""

    cell: Cell
    stage: str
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
    """An intended difference from a peer."""

    name: str
    reason: str
    explains: Callable[[Difference, Fact], bool]


class Weakness(NamedTuple):
    """An objection of the plan checker that stands although the peers decide alike."""

    name: str
    reason: str
    objections: str  # A pattern that the whole text of the fact matches.
    applies: Callable[[Cell], bool]

    def explains(self, cell: Cell, objection: str) -> bool:
        return self.applies(cell) and re.fullmatch(self.objections, objection.removeprefix("violation ")) is not None


def has_link(cell: Cell, *names: str) -> bool:
    return any(link in names for link, _, _ in cell.links)


def list_nodes(facts: Counter[Fact], kind: str, resource: str) -> set[str]:
    return {fact.node for fact in facts if (fact.kind, fact.resource) == (kind, resource)}
