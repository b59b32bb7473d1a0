"""Removes the dependence of a CIB on the current time, so that `quorate prove` can simulate faults on it.

The simulated cluster always runs at the same fixed date. It would therefore misjudge a rule such as "only on weekdays",
and whether a failure has expired. So each date condition is evaluated here at the real time, and replaced with one that
is always true or always false. Expired failures are removed.
"""

from __future__ import annotations

from quorate.core.scheduler import unpack
from quorate.core.scheduler.cluster.queries import fail_count_name
from quorate.core.scheduler.outcome import primitives
from quorate.model.cib import Cib
from quorate.model.cib.document import Element
from quorate.model.rules import RuleInput, evaluate_condition
from quorate.simulation.services import primitive_id

FAIL_COUNT_PREFIX = "fail-count-"
# end dates that make a condition always true or always false in the simulation
_FAR_FUTURE_DATE, _FAR_PAST_DATE = "2999-01-01", "1970-01-02"


def freeze_at(cib: Cib, now: int) -> Cib:
    """Return a copy of the CIB as of `now`.

    `now` is in wall-clock seconds, and should be a `LocalTime` if there are date rules.
    """
    copy = cib.copy()
    for pair in _expired_failures(copy, now):
        remove_element(pair)
    for condition in list(copy.root.iter("date_expression")):
        is_satisfied = evaluate_condition(condition, RuleInput(now=now))
        for child in list(condition):
            condition.remove(child)
        for name in ("start", "end"):
            condition.attrib.pop(name, "")
        condition.attrib.update({"operation": "lt", "end": _FAR_FUTURE_DATE if is_satisfied else _FAR_PAST_DATE})
    copy.invalidate_caches()
    return copy


def remove_element(element: Element) -> None:
    parent = element.getparent()
    assert parent is not None
    parent.remove(element)


def fail_counts(cib: Cib, resource: str = "", node: str = "") -> list[Element]:
    """Return the fail counts in the status: all of them, or those of one resource or node."""
    return [
        pair
        for state in cib.status.iterchildren("node_state")
        if node in ("", state.get("uname"))
        for pair in state.iterfind("transient_attributes/instance_attributes/nvpair")
        if (name := pair.get("name") or "").startswith(FAIL_COUNT_PREFIX)
        and resource in ("", resource_of_fail_count(name))
    ]


def resource_of_fail_count(attribute_name: str) -> str:
    """Return the primitive that a fail count attribute refers to, without its instance number."""
    return primitive_id(attribute_name.removeprefix(FAIL_COUNT_PREFIX).partition("#")[0])


def _expired_failures(cib: Cib, now: int) -> list[Element]:
    if not fail_counts(cib):
        return []
    cluster = unpack(cib.root, now)
    primitives_by_name = {
        primitive_id(fail_count_name(primitive)): primitive
        for resource in cluster.resources
        for primitive in primitives(resource)
    }
    return [
        pair
        for node in cluster.nodes
        for name, rsc in primitives_by_name.items()
        if (own := rsc.fail_counts.get(node.index)) is None or own.is_expired or not own.count
        for pair in fail_counts(cib, name, node.name)
    ]
