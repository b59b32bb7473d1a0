"""Attribute sets in the working set: references are looked up and problems told there, and the time of the next change kept."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import TYPE_CHECKING

from quorate.model.rules import RuleInput
from quorate.model.rules.attribute_sets import IdIndex, PairSets
from quorate.model.sentences import Said, say

from ..working_set import WorkingSet

if TYPE_CHECKING:
    from lxml import etree


def resolve(ws: WorkingSet, element: etree._Element) -> etree._Element | None:
    """The element that an id-ref stands for, or the element itself."""
    reference = element.get("id-ref")
    if reference is None:
        return element
    index: IdIndex | None = ws.extra.get("ids")
    if index is None:
        index = ws.extra["ids"] = IdIndex(ws.cib)
    found = index.find(reference, str(element.tag))
    if found is None:
        ws.warn("id-ref", say("warnings.id-ref", reference=reference, element=str(element.tag)), element.get("id"))
    return found


class AttributeSets(PairSets):
    __slots__ = ()

    def __init__(self, ws: WorkingSet, blocks: Iterable[etree._Element], first_id: str | None = None) -> None:
        super().__init__(blocks, partial(resolve, ws), first_id)

    def merge(self, into: dict[str, str], given: RuleInput | None, ws: WorkingSet, overwrite: bool = False) -> None:
        """Put the values into `into`, as `apply` does. What the rules say of time and of themselves is kept in the working set."""
        self.apply(into, given, overwrite)
        if self.has_rules and given is not None:
            ws.recheck(given.next_change)
            tell_problems(ws, given.problems)


def tell_problems(ws: WorkingSet, problems: Iterable[Said]) -> None:
    """Conditions that cannot be understood count as not met; each is told once however often it is asked."""
    told: set[Said] = ws.extra.setdefault("rule_problems", set())
    for problem in problems:
        if problem not in told:
            told.add(problem)
            ws.warn("rule", say("warnings.rule", problem=problem), level="error")


def sets_of(ws: WorkingSet, element: etree._Element, tag: str, first_id: str | None = None) -> AttributeSets:
    return AttributeSets(ws, (child for child in element if child.tag == tag), first_id)
