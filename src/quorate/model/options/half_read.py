"""Numbers of which only the beginning is read, as in Pacemaker: 1.000 and 1,000 count as 1, and 1.5s is one second."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from lxml import etree

from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Sentence, say

from .lookup import CLUSTER, OPERATION, RESOURCE
from .option import Option, ValueKind

_NUMBER = lazy_pattern(r"\s*([+-]?\d+)(?:\.0{0,2})?\s*(.*?)\s*")  # 5.0 is 5, whoever reads it
_TIME = lazy_pattern(r"\s*(\d+)[.,](?!0{0,2}(?:\D|$))\d+\s*([a-z]*)\s*", re.IGNORECASE)
_NUMBERS = (ValueKind.INTEGER, ValueKind.SCORE, ValueKind.PERCENTAGE)
_PAIRS = {"cluster_property_set": CLUSTER, "meta_attributes": RESOURCE | OPERATION}
_TIMES = ("interval", "timeout", "start-delay")


def half_read(element: etree._Element) -> Iterator[Sentence]:
    """What to say of the half-read numbers in an element and all below it: cluster options, meta attributes, scores, times of
    operations."""
    for each in element.iter("*"):
        parent = each.getparent()
        if each.tag == "nvpair" and parent is not None and parent.tag in _PAIRS:
            said = half_read_value(_PAIRS[str(parent.tag)], each.get("name") or "", each.get("value") or "")
            if said is not None:
                yield said
        for name in _TIMES if each.tag == "op" else ("score",):
            text = each.get(name) or ""
            if counts := (_time if each.tag == "op" else _number)(text):
                yield say("values.half-read", name=name, value=text, counts=counts)


def half_read_value(options: Mapping[str, Option], name: str, text: str) -> Sentence | None:
    """What to say of one pair whose value is only half read, or None. `options`: those that it may be."""
    option = options.get(name)
    counts = _counts_as(option, text) if option is not None else None
    return None if counts is None else say("values.half-read", name=name, value=text, counts=counts)


def _counts_as(option: Option, text: str) -> str | None:
    if option.kind is ValueKind.TIME:
        return _time(text)
    return _number(text.removesuffix("%")) if option.kind in _NUMBERS else None


def _number(text: str) -> str | None:
    found = _NUMBER.fullmatch(text)
    return found[1] if found is not None and found[2] else None


def _time(text: str) -> str | None:
    found = _TIME.fullmatch(text)
    return f"{found[1]}{found[2]}" if found is not None else None
