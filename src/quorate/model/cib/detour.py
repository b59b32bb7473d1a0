"""A resource's way to another node and back, as one constraint with times: what a drill writes before anything moves.

Until the turn the resource prefers the other node, then its home until the end, then nothing. Whichever node is the DC carries it out. So
the resource comes home whatever becomes of the one who has begun it, and nothing has to be taken back. The id is that of a preference by
`crm resource move`: `crm resource clear` ends it at any time, and there is one at a time for a resource.

Where the power of the home is to be cut, nothing may move before that, and the resource must go to the other node however soon its home has
booted. So both nodes are preferred alike, but the home only while it has a mark: an attribute that it loses with its power.

An update of the nodes can move services in the same way: they come home although the node that leads it is lost.
"""

from __future__ import annotations

from datetime import UTC, datetime

from lxml import etree

PREFERENCE = "cli-prefer-"
RULES = "drill-"  # how the ids of its rules begin
ALIKE = "500000"  # for two nodes: with INFINITY, the scores that keep the resource at home would not count any more


def detour(
    resource: str, home: str, target: str | None, *, turn: int, end: int, promoted: bool = False, mark: str = ""
) -> bytes:
    """The constraint that moves a resource to `target` until `turn`, and home until `end`. `turn`, `end`: wall seconds. `target` None: only
    the way home. `promoted`: it is about the promoted instance of a clone. `mark`: the resource leaves only when its home has lost this
    attribute."""
    location = etree.Element(
        "rsc_location", id=f"{PREFERENCE}{resource}", rsc=resource, role="Promoted" if promoted else "Started"
    )
    if target is not None:
        there = _rule(location, "there", target, operation="lt", end=_text(turn))
        if mark:
            stay = _rule(location, "stay", home, operation="lt", end=_text(turn))
            etree.SubElement(stay, "expression", id=f"{stay.get('id')}-mark", attribute=mark, operation="defined")
            for rule in (there, stay):
                rule.set("score", ALIKE)
    _rule(location, "back", home, operation="in_range", start=_text(turn), end=_text(end))
    return bytes(etree.tostring(location))


def _rule(location: etree._Element, way: str, node: str, **date: str) -> etree._Element:
    id = f"{RULES}{way}-{location.get('rsc')}"
    rule = etree.SubElement(location, "rule", {"id": id, "score": "INFINITY", "boolean-op": "and"})
    if location.get("role") == "Promoted":
        rule.set("role", "Promoted")
    etree.SubElement(rule, "expression", id=f"{id}-node", attribute="#uname", operation="eq", value=node, type="string")
    etree.SubElement(rule, "date_expression", {"id": f"{id}-time", **date})
    return rule


def _text(at: int) -> str:
    return f"{datetime.fromtimestamp(at, UTC):%Y-%m-%d %H:%M:%SZ}"
