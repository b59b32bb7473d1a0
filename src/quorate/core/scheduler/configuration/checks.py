"""Reports values that the schema accepts, but that are invalid. Their fallbacks are applied where they are read."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from quorate.model.dates.time import parse_interval_ms
from quorate.model.options import check_resource_option
from quorate.model.sentences import say

from ..cluster import Message

if TYPE_CHECKING:
    from lxml import etree

_FALLBACK_MESSAGE_BY_TIME_ATTRIBUTE = {
    "interval": "warnings.interval-counts",
    "timeout": "warnings.timeout-counts",
    "start-delay": "warnings.delay-counts",
}
_TIME_META_ATTRIBUTES = ("failure-timeout",)
_CHECKED_ELSEWHERE = ("target-role", "requires")


def find_invalid_values(cib: etree._Element) -> list[Message]:
    """Report invalid times, meta attributes, utilization amounts and numbers in rules."""
    return [*_check_operations(cib), *_check_meta(cib), *_check_numbers(cib)]


def _check_operations(cib: etree._Element) -> Iterator[Message]:
    for op in cib.iterfind("configuration/resources//op"):
        for name, effect in _FALLBACK_MESSAGE_BY_TIME_ATTRIBUTE.items():
            value = op.get(name)
            if value is not None and not _is_time(value):
                owner, task = _owner_id(op), str(op.get("name"))
                text = say(
                    "warnings.operation-time", operation=task, owner=owner, name=name, value=value, effect=say(effect)
                )
                yield Message("time", text, owner, "error")


def _check_meta(cib: etree._Element) -> Iterator[Message]:
    for pair in cib.iterfind("configuration/resources//meta_attributes/nvpair[@value]"):
        name, value, owner = pair.get("name", ""), pair.get("value", ""), _owner_id(pair)
        if name not in _CHECKED_ELSEWHERE and (report := check_resource_option(name, value, owner)) is not None:
            yield Message(report.code, report.problem, owner)
        if name in _TIME_META_ATTRIBUTES and not _is_time(value):
            yield Message("time", say("warnings.span", name=name, owner=owner, value=value), owner, "error")


def _check_numbers(cib: etree._Element) -> Iterator[Message]:
    for pair in cib.iterfind("configuration//utilization/nvpair"):
        if not _is_number(value := pair.get("value", "")):
            owner = _owner_id(pair)
            text = say("warnings.amount", name=str(pair.get("name")), owner=owner, value=value)
            yield Message("amount", text, owner, "error")
    for expression in cib.iterfind("configuration//expression[@value]"):
        name, kind, value = expression.get("id"), expression.get("type", ""), expression.get("value", "")
        is_literal = expression.get("value-source") in (None, "literal")
        if kind in ("integer", "number") and is_literal and not _is_number(value, kind):
            text = say("warnings.expression", name=str(name), value=value, type=kind)
            yield Message("expression", text, name, "error")


def _is_time(text: str) -> bool:
    return parse_interval_ms(text) is not None


def _is_number(text: str, kind: str | None = "integer") -> bool:
    try:
        float(text) if kind == "number" else int(text)
    except ValueError:
        return False
    return True


def _owner_id(element: etree._Element) -> str:
    """Return the id of the resource or node that contains the element."""
    parent = element.getparent()
    while parent is not None and parent.tag in ("operations", "meta_attributes", "utilization", "op"):
        parent = parent.getparent()
    return "?" if parent is None else parent.get("id") or parent.tag
