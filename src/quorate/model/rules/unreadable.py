"""What of a rule cannot be read, whatever node and moment it is for: told to whoever writes it, before it counts for anything."""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.model.sentences import Said

from . import RuleInput, evaluate_rule

if TYPE_CHECKING:
    from lxml import etree


class _EveryAttribute(dict[str, str]):
    """A node that has all attributes, so that each condition is looked at."""

    def get(self, name: str, default: object = None, /) -> str:
        return "0"


def unreadable(element: etree._Element, now: int) -> list[Said]:
    """What cannot be read in the rules of an element, each problem once."""
    found: list[Said] = []
    for rule in element.iter("rule"):
        holder = rule.getparent()
        if holder is not None and holder.tag == "rule":
            continue  # looked at with the one around it
        given = RuleInput(now=now, node_attributes=_EveryAttribute())
        evaluate_rule(rule, given)
        found += given.problems
    return list(dict.fromkeys(found))
