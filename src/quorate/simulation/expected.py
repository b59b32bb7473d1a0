"""Computes what should run in a healthy cluster from the configuration alone, independently of the scheduler.

It deliberately understands little: primitives, groups, clones and bundles, target roles, and bans from a node. It makes
no prediction about anything else, such as rules, remote nodes or agents that always fail. A resource that needs a
ticket is expected to run only if the ticket is granted.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from quorate.model.cib.bundles import nodes_of
from quorate.simulation.services import agent_kind_of, primitive_id

MAX_FAST_START_MS = 10_000  # A start that takes longer counts as slow.
TRUE_VALUES = frozenset({"true", "on", "yes", "y", "1"})
STOPPED, UNPROMOTED_ROLES = "stopped", ("unpromoted", "slave")


class ExpectedResource(msgspec.Struct, frozen=True, kw_only=True):
    """What the configuration requires of one primitive."""

    active_count: int  # The number of nodes that it should be active on.
    min_active_count: int  # The minimum number, which is lower than `active_count` if it is colocated with others.
    promoted_count: int  # The number of promoted instances.
    parameters: Mapping[str, str]
    is_unique: bool = False  # The clone is globally-unique.
    has_notifications: bool = False


def meta_attributes(element: Any) -> dict[str, str]:
    meta: dict[str, str] = {}
    for pair in element.iterfind("meta_attributes/nvpair"):
        meta.setdefault(pair.get("name", ""), pair.get("value", ""))
    return meta


def always_fails(agent: str) -> bool:
    """Return whether an agent's service never runs for long, wherever it is started."""
    kind = agent_kind_of(agent)
    return bool(kind.always_failing_actions) or kind.is_flaky


def recovers_quickly(configuration: Any, resource: str) -> bool:
    """Return whether a resource recovers quickly by itself after a crash.

    It does not if its failures wait for an operator or its start is slow. This is read from the configuration, so it
    holds under any resource name.
    """
    primitive = next(
        (
            candidate
            for candidate in configuration.iterfind("resources//primitive")
            if candidate.get("id") == primitive_id(resource)
        ),
        None,
    )
    if primitive is None or agent_kind_of(primitive.get("type")).duration_ms.get("start", 0) > MAX_FAST_START_MS:
        return False
    return all(operation.get("on-fail") != "block" for operation in primitive.iterfind("operations/op"))


def has_unmanaged(configuration: Any) -> bool:
    """Return whether anything is in maintenance mode or unmanaged."""
    pairs = configuration.iter("nvpair")
    flags = {(pair.get("name"), (pair.get("value") or "").lower() in TRUE_VALUES) for pair in pairs}
    return bool(flags & {("maintenance", True), ("maintenance-mode", True), ("is-managed", False)})


def is_in_standby(configuration: Any, node: str) -> bool:
    values = configuration.xpath(
        "nodes/node[@uname=$node]/instance_attributes/nvpair[@name='standby']/@value", node=node
    )
    return any(value.lower() in TRUE_VALUES for value in values)


def is_ticket_granted(configuration: Any, ticket: str) -> bool:
    """Return whether a ticket is granted, according to the status section of the same CIB."""
    states = configuration.getparent().iterfind("status/tickets/ticket_state")
    return any(
        state.get("id") == ticket and state.get("granted") == "true" and state.get("standby") != "true"
        for state in states
    )


def expected_resources(configuration: Any, node_count: int) -> dict[str, ExpectedResource]:
    """Return what is expected of each primitive, by id."""
    tickets = {rule.get("rsc"): rule.get("ticket") for rule in configuration.iterfind("constraints/rsc_ticket")}
    bans: dict[str, set[str]] = {}
    for rule in configuration.iterfind("constraints/rsc_location"):
        if rule.get("score") == "-INFINITY" and rule.get("rsc") and rule.get("node"):
            bans.setdefault(rule.get("rsc"), set()).add(rule.get("node"))
    colocated_ids = {rule.get("rsc") for rule in configuration.iterfind("constraints/rsc_colocation")}
    expected_by_id: dict[str, ExpectedResource] = {}
    for resource in configuration.find("resources"):
        if not isinstance(resource.tag, str) or resource.tag not in ("primitive", "group", "clone", "master", "bundle"):
            continue
        if resource.get("id") in tickets and not is_ticket_granted(configuration, tickets[resource.get("id")]):
            continue
        meta = meta_attributes(resource)
        members = [resource] if resource.tag == "primitive" else list(resource.iter("primitive"))
        group = next(resource.iter("group"), None)  # The element itself, or a group within a clone.
        group_meta = meta_attributes(group) if group is not None else {}
        allowed_node_count = node_count - len(bans.get(resource.get("id"), ()))
        if resource.tag in ("clone", "master"):
            clone_max = meta.get("clone-max", "")
            instance_count = min(allowed_node_count, int(clone_max)) if clone_max.isdecimal() else allowed_node_count
        else:
            instance_count = min(len(nodes_of(resource)) if resource.tag == "bundle" else 1, allowed_node_count)
        is_promotable = (
            resource.tag == "master"
            or meta.get("promotable", "").lower() in TRUE_VALUES
            or resource.find("*[@promoted-max]") is not None
        )
        for member in members:
            member_meta = meta_attributes(member)
            if member.get("class") != "ocf" or member.get("provider") != "simulated":
                continue
            if always_fails(member.get("type")):
                break  # Also skip the members after it in its group.
            role = (
                member_meta.get("target-role") or group_meta.get("target-role") or meta.get("target-role") or "started"
            ).lower()
            if role == STOPPED:
                if group is not None:
                    break
                continue
            expected_by_id[member.get("id")] = ExpectedResource(
                active_count=instance_count,
                min_active_count=min(1, instance_count)
                if colocated_ids & {resource.get("id"), member.get("id")}
                else instance_count,
                promoted_count=min(1, instance_count) if is_promotable and role not in UNPROMOTED_ROLES else 0,
                parameters={
                    pair.get("name"): pair.get("value") for pair in member.iterfind("instance_attributes/nvpair")
                },
                is_unique=meta.get("globally-unique", "").lower() in TRUE_VALUES,
                has_notifications=meta.get("notify", "").lower() in TRUE_VALUES,
            )
    return expected_by_id
