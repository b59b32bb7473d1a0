"""Builders for the facts that incident reports derive from the log. Times are given in seconds."""

from __future__ import annotations

from typing import Any

from quorate.model.ids import SECOND
from quorate.model.incidents import ConfigurationSummary, Fact, FactKind, Placement


def fact(at_s: float, kind: FactKind, **fields: Any) -> Fact:
    return Fact(at=int(at_s * SECOND), kind=kind, **fields)


def begun(at_s: float, operation: str, node: str, resource: str = "web") -> Fact:
    return fact(
        at_s,
        FactKind.ACTION_STARTED,
        operation=operation,
        node=node,
        resource=resource,
        key=f"{operation}-{node}-{at_s}",
    )


def done(at_s: float, operation: str, node: str, resource: str = "web", took_s: float = 1) -> list[Fact]:
    """Return the facts of an action that starts at `at_s` and completes `took_s` later."""
    first = begun(at_s, operation, node, resource)
    took = int(took_s * SECOND)
    return [
        first,
        fact(
            at_s + took_s,
            FactKind.ACTION_COMPLETED,
            operation=operation,
            node=node,
            resource=resource,
            key=first.key,
            duration_ns=took,
        ),
    ]


def dies(at_s: float, node: str, resource: str = "web", interval_s: int = 10) -> Fact:
    """Return the fact that a monitor found the resource not running."""
    interval = interval_s * SECOND
    return fact(
        at_s,
        FactKind.ACTION_FAILED,
        operation="monitor",
        node=node,
        resource=resource,
        interval_ns=interval,
        rc=7,
        reason_text="not running",
        last_healthy_at=int(at_s * SECOND) - interval,
    )


def typed(at_s: float, command: str) -> Fact:
    return fact(at_s, FactKind.COMMAND, actor="root@n1", reason_text=command)


def runs(*places: tuple[str, str], wanted: tuple[str, ...] = (), clones: tuple[str, ...] = ()) -> Fact:
    """Return the initial configuration. `places` holds the running resources as (resource, node) pairs."""
    names = {resource for resource, _ in places} | set(wanted)
    placements = frozenset(Placement(resource, node) for resource, node in places)
    return fact(
        -100,
        FactKind.CONFIGURATION,
        configuration=ConfigurationSummary(
            enabled_primitives=frozenset(names), single_instance=frozenset(names - set(clones)), placements=placements
        ),
    )
