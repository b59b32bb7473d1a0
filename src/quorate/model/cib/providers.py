"""Reads from groups and mandatory constraints what a resource cannot start, or be promoted, without."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise, product

from quorate.model.values import INFINITY, is_true, parse_score

from .document import Cib, Element
from .resolved import Resolver

ResourceRole = tuple[str, bool]  # the ID of a resource, and whether its promoted role is meant
_PROMOTED = ("promote", "promoted", "master")
_ACTIVE = ("", "start", "started", "unpromoted", "slave", *_PROMOTED)


def read_providers(cib: Cib, resolver: Resolver) -> dict[ResourceRole, list[ResourceRole]]:
    """Return the direct providers of each resource that has any. Alternatives (`require-all=false`) are left out."""
    pairs: list[tuple[ResourceRole, ResourceRole]] = []
    for element in cib.configuration.iter("group", "rsc_order", "rsc_colocation"):
        if element.tag == "rsc_order":
            pairs += _order_pairs(cib, resolver, element)
        elif element.tag == "rsc_colocation":
            pairs += _colocation_pairs(cib, resolver, element)
        elif any(is_true(resolver.resource(element).meta.get(name), True) for name in ("ordered", "collocated")):
            pairs += pairwise((member.get("id", ""), False) for member in element.iterchildren("primitive"))
    providers: dict[ResourceRole, list[ResourceRole]] = {}
    for provider, dependent in pairs:
        providers.setdefault(dependent, []).append(provider)
    return providers


def _order_pairs(cib: Cib, resolver: Resolver, order: Element) -> Iterator[tuple[ResourceRole, ResourceRole]]:
    if order.get("kind", "Mandatory" if parse_score(order.get("score"), INFINITY) else "Optional") != "Mandatory":
        return
    action = order.get("first-action", "")
    yield from product(
        _expand(cib, order.get("first", ""), action),
        _expand(cib, order.get("then", ""), order.get("then-action", action)),
    )
    earlier: list[ResourceRole] = []
    for resource_set in resolver.children(order, "resource_set"):
        members = _members(cib, resource_set, "action")
        if is_true(resource_set.get("sequential"), True):
            yield from pairwise(members)
        yield from product(earlier, members)
        earlier = members if is_true(resource_set.get("require-all"), True) else []


def _colocation_pairs(cib: Cib, resolver: Resolver, colocation: Element) -> Iterator[tuple[ResourceRole, ResourceRole]]:
    if parse_score(colocation.get("score"), 0) != INFINITY:
        return
    yield from product(
        _expand(cib, colocation.get("with-rsc", ""), colocation.get("with-rsc-role", "")),
        _expand(cib, colocation.get("rsc", ""), colocation.get("rsc-role", "")),
    )
    dependents: list[ResourceRole] = []
    for resource_set in resolver.children(colocation, "resource_set"):
        members, is_sequential = _members(cib, resource_set, "role"), is_true(resource_set.get("sequential"), True)
        if is_sequential and parse_score(resource_set.get("score"), INFINITY) == INFINITY:
            yield from pairwise(members if resource_set.get("ordering", "group") == "group" else members[::-1])
        yield from product(members[-1:] if is_sequential else members, dependents)
        dependents = members[:1] if is_sequential else members


def _members(cib: Cib, resource_set: Element, role_attribute: str) -> list[ResourceRole]:
    return [
        member
        for reference in resource_set.iterchildren("resource_ref")
        for member in _expand(cib, reference.get("id", ""), resource_set.get(role_attribute, ""))
    ]


def _expand(cib: Cib, name: str, role: str) -> list[ResourceRole]:
    """Return the resources that an ID stands for. `role` may also be an action; one that stops gives nothing."""
    element = cib.find_configured(name)
    if element is None or role.lower() not in _ACTIVE:
        return []
    elements = list(element.iterchildren("obj_ref")) if element.tag == "tag" else [element]
    if element.tag == "template":
        elements = [user for user in cib.references().get(name, ()) if user.tag == "primitive"]
    return [(member.get("id", ""), role.lower() in _PROMOTED) for member in elements]
