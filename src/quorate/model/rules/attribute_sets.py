"""Sets of name-value pairs: which pairs apply, given rules, scores and references.

Sets with a higher score win, then later listed ones; within a set the first pair of a name wins. Cluster options, meta
attributes, parameters, node attributes and utilization are all read this way. Source: Pacemaker Explained, "Rules".
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from quorate.model.values import parse_score

from . import RuleInput, evaluate_rule

if TYPE_CHECKING:
    from lxml import etree

Resolve = Callable[["etree._Element"], "etree._Element | None"]


class IdIndex:
    """Finds elements by id for id-ref. Built at the first question."""

    def __init__(self, root: etree._Element) -> None:
        self._root = root
        self._index: dict[str, etree._Element] | None = None

    def find(self, identifier: str, tag: str) -> etree._Element | None:
        if self._index is None:
            self._index = {}
            for element in self._root.iter():
                name = element.get("id") if isinstance(element.tag, str) else None
                if name is not None:
                    self._index.setdefault(f"{element.tag}#{name}", element)
        return self._index.get(f"{tag}#{identifier}")

    def resolve(self, element: etree._Element) -> etree._Element | None:
        """The element that an id-ref stands for, or the element itself; None when the reference names nothing."""
        reference = element.get("id-ref")
        return element if reference is None else self.find(reference, str(element.tag))


class PairSets:
    """The sets of one kind under an element, in the order of precedence, parsed once."""

    __slots__ = ("sets", "has_rules")

    def __init__(self, blocks: Iterable[etree._Element], resolve: Resolve, first_id: str | None = None) -> None:
        """Read the sets, and put them in order. `first_id`: the set that wins over all others."""
        self.sets: list[tuple[int, int, str, list[etree._Element], list[tuple[str, str]]]] = []
        self.has_rules = False
        for block in blocks:
            found = resolve(block)
            if found is None:
                continue
            rules, pairs = [], []
            for child in found:
                if child.tag == "nvpair":
                    pairs += _pair(child, resolve)
                elif child.tag == "rule":
                    reference = resolve(child)
                    if reference is not None:
                        rules.append(reference)
                elif child.tag == "attributes":
                    for grandchild in child:
                        pairs += _pair(grandchild, resolve)
            score = parse_score(found.get("score"), 0) or 0
            special = 0 if first_id is not None and found.get("id") == first_id else 1
            self.sets.append((special, -score, found.get("id") or "", rules, pairs))
            self.has_rules = self.has_rules or bool(rules)
        if len(self.sets) > 1:
            self.sets.reverse()
            self.sets.sort(key=lambda entry: entry[:2])

    def apply(self, into: dict[str, str], given: RuleInput | None, overwrite: bool = False) -> None:
        """Add what applies to `into`; what is there already stays unless `overwrite`. Without `given` no rule holds."""
        done: set[str] = set()
        for _, _, _, rules, pairs in self.sets:
            if rules and (given is None or not all(evaluate_rule(rule, given) for rule in rules)):
                continue
            if overwrite:  # within a set the last pair of a name counts then
                for name, value in dict(pairs).items():
                    if name not in done:
                        into[name] = value
                        done.add(name)
                continue
            for name, value in pairs:
                into.setdefault(name, value)


def _pair(element: etree._Element, resolve: Resolve) -> list[tuple[str, str]]:
    name = element.get("name")
    if element.get("id-ref") is not None:
        found = resolve(element)
        if found is None:
            return []
        name = name or found.get("name")
        element = found
    value = element.get("value")
    if name is None or value is None or value == "#default":
        return []
    return [(name, value)]
