"""Findings about where services go: moves that were never taken back, clones that wait for each other, services that move home.

A value with a rule counts as given: when it holds is not looked at. A move with a lifetime ends by itself and is not told.
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.cib import Cib
from quorate.model.cib.document import Element
from quorate.model.cib.nvpairs import ordered_sets, pair_value
from quorate.model.sentences import say
from quorate.model.values import is_true

from .facts import Facts
from .findings import CONFIGURATION, Finding, Severity, in_configuration

_PREFER, _BAN = "cli-prefer-", "cli-ban-"
_CLONES = ("clone", "master")


def findings(facts: Facts) -> Iterator[Finding]:
    if facts.cib is not None:
        yield from _moves(facts.cib)
        yield from _waiting_clones(facts.cib)
        if len(facts.settings.nodes) > 1:
            yield from _homesick(facts.cib)


# ---- crm resource move, ban -----------------------------------------------------------------------------------------


def _moves(cib: Cib) -> Iterator[Finding]:
    constraints = cib.section("constraints")
    for location in constraints.iterchildren("rsc_location") if constraints is not None else ():
        id, resource = location.get("id", ""), location.get("rsc", "")
        if not id.startswith((_PREFER, _BAN)) or next(location.iter("date_expression"), None) is not None:
            continue
        is_ban = id.startswith(_BAN)
        node = location.get("node") or say("doctor.a-node")
        known = id == f"{_PREFER}{resource}" or id.startswith(f"{_BAN}{resource}-on-")
        yield Finding(
            code="move-left",
            severity=Severity.WARNING if is_ban else Severity.ADVICE,
            what=say("doctor.ban-left" if is_ban else "doctor.move-left", resource=resource, constraint=id, node=node),
            where=in_configuration(id),
            remedy=say("doctor.take-out"),
            lines=(f"crm resource clear {resource}" if known else f"crm configure delete {id}",),
        )


# ---- clones that are ordered ----------------------------------------------------------------------------------------


def _waiting_clones(cib: Cib) -> Iterator[Finding]:
    """The clone that comes later decides, for starts and for stops."""
    names = [name for name in dict.fromkeys(_after_clones(cib)) if not is_true(_given(cib, cib.find_id(name), "interleave"))]
    if names:
        yield Finding(
            code="not-interleaved",
            severity=Severity.WARNING,
            what=say("doctor.not-interleaved", names=tuple(names)),
            where=CONFIGURATION,
            remedy=say("doctor.interleave"),
            lines=tuple(f"crm_resource --resource {name} --meta --set-parameter interleave --parameter-value true" for name in names),
        )


def _after_clones(cib: Cib) -> Iterator[str]:
    constraints = cib.section("constraints")
    for order in constraints.iterchildren("rsc_order") if constraints is not None else ():
        if (order.get("kind") or "Mandatory") != "Mandatory" or order.get("score") == "0":
            continue
        sets = [([order.get("first", ""), order.get("then", "")], True)] if order.get("first") else [
            ([reference.get("id", "") for reference in each.iterchildren("resource_ref")], is_true(each.get("sequential"), True))
            for each in order.iterchildren("resource_set")
        ]
        is_first = True
        for names, is_sequential in sets:
            for name in (clones := [clone for name in names if (clone := _clone(cib, name))]):
                if not is_first:
                    yield name
                is_first = is_first and not is_sequential
            is_first = is_first and not clones


def _clone(cib: Cib, name: str) -> str:
    """The clone that a constraint means: itself, or what the named resource is in."""
    found = cib.find_id(name)
    holders = (found, *found.iterancestors(*_CLONES)) if found is not None else ()
    return next((each.get("id", "") for each in holders if each.tag in _CLONES), "")


# ---- services that move home ----------------------------------------------------------------------------------------


def _homesick(cib: Cib) -> Iterator[Finding]:
    resources = cib.section("resources")
    names = [
        primitive.get("id", "")
        for primitive in (resources.iter("primitive") if resources is not None else ())
        if primitive.get("class") != "stonith"
        and next(primitive.iterancestors(*_CLONES, "bundle"), None) is None  # instances of a clone stay by themselves
        and _given(cib, primitive, "resource-stickiness") is None
    ]
    if names:
        yield Finding(
            code="no-stickiness",
            severity=Severity.ADVICE,
            what=say("doctor.no-stickiness", names=tuple(names)),
            where=CONFIGURATION,
            remedy=say("doctor.let-stay"),
            lines=("crm configure rsc_defaults resource-stickiness=100",),
        )


def _given(cib: Cib, resource: Element | None, name: str) -> str | None:
    """The value of a meta attribute: of the resource, its template, what it is in, or the defaults."""
    if resource is None:
        return None
    template = cib.find_id(resource.get("template") or "")
    defaults = cib.section("rsc_defaults")
    for holder in (resource, template, *resource.iterancestors("group", *_CLONES), defaults):
        value = pair_value(ordered_sets(holder, "meta_attributes"), name) if holder is not None else None
        if value is not None:
            return value
    return None
