"""Build the time-based location constraint that moves a resource to another node and back.

A drill (a planned failover test) writes this constraint before anything moves. The resource prefers the target node
until a return time, and then its original ("home") node until an end time. After that the constraint has no effect.

The DC enforces the constraint, so the resource returns home even if the node that started the drill fails. A rolling
update uses the constraint for the same reason. Its ID is the one that `crm resource move` uses, so `crm resource clear`
removes it.

Some drills cut the home node's power. The resource must then stay at home until the cut, and must move afterwards even
if the home node reboots quickly. Both nodes therefore get the same score, but the home node gets it only while it has a
transient marker attribute. The power cut erases that attribute.
"""

from __future__ import annotations

from datetime import UTC, datetime

from lxml import etree

PREFER_ID_PREFIX = "cli-prefer-"
RULE_ID_PREFIX = "drill-"  # The ID prefix of the constraint's rules.
# The score that both nodes get in a power-cut drill. With INFINITY, the scores that keep the resource at home would no
# longer count.
EQUAL_SCORE = "500000"


def build_drill_constraint(
    resource: str,
    home: str,
    target: str | None,
    *,
    return_at: int,
    end_at: int,
    promoted: bool = False,
    marker_attribute: str = "",
) -> bytes:
    """Return the constraint that moves a resource to `target` until `return_at`, and then to `home` until `end_at`.

    `return_at` and `end_at` are wall-clock seconds. If `target` is None, there is only the move home. With `promoted`,
    the constraint applies to the promoted instance of a clone. With `marker_attribute`, the resource leaves only when
    its home node has lost the attribute of that name.
    """
    location = etree.Element(
        "rsc_location", id=f"{PREFER_ID_PREFIX}{resource}", rsc=resource, role="Promoted" if promoted else "Started"
    )
    if target is not None:
        # The rule IDs name the phases: "there" (on the target), "stay" (at home until the power cut), "back" (home
        # again).
        target_rule = _add_rule(location, "there", target, operation="lt", end=_format_time(return_at))
        if marker_attribute:
            stay_rule = _add_rule(location, "stay", home, operation="lt", end=_format_time(return_at))
            etree.SubElement(
                stay_rule,
                "expression",
                id=f"{stay_rule.get('id')}-mark",
                attribute=marker_attribute,
                operation="defined",
            )
            for rule in (target_rule, stay_rule):
                rule.set("score", EQUAL_SCORE)
    _add_rule(location, "back", home, operation="in_range", start=_format_time(return_at), end=_format_time(end_at))
    return bytes(etree.tostring(location))


def _add_rule(location: etree._Element, phase: str, node: str, **date: str) -> etree._Element:
    id = f"{RULE_ID_PREFIX}{phase}-{location.get('rsc')}"
    rule = etree.SubElement(location, "rule", {"id": id, "score": "INFINITY", "boolean-op": "and"})
    if location.get("role") == "Promoted":
        rule.set("role", "Promoted")
    etree.SubElement(rule, "expression", id=f"{id}-node", attribute="#uname", operation="eq", value=node, type="string")
    etree.SubElement(rule, "date_expression", {"id": f"{id}-time", **date})
    return rule


def _format_time(epoch_s: int) -> str:
    return f"{datetime.fromtimestamp(epoch_s, UTC):%Y-%m-%d %H:%M:%SZ}"
