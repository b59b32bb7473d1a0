"""Compares the accounts that the sides of a lost contact give of it.

Each side records only that it has lost the others, and what it knew about itself. That the others kept running shows
when they meet again, and bring their own account.
"""

from __future__ import annotations

from collections.abc import Iterable

from . import Fact, FactKind, Incident, Side


def list_silences(incident: Incident) -> list[Fact]:
    """Return the first loss of a node that fell silent, and those that were noticed at the same moment."""
    losses = [
        fact for fact in incident.facts if fact.kind is FactKind.NODE_LOST and not (fact.is_alive or fact.has_rebooted)
    ]
    return [loss for loss in losses if loss.at == losses[0].at]


def find_observers(loss: Fact) -> Side:
    """Return the side that has recorded a loss. It is empty in the accounts of 0.5.0."""
    return loss.sides[0] if loss.sides else Side()


def find_lost_side(loss: Fact) -> Side | None:
    """Return the lost node's own side, if it is known to have kept running."""
    return next((side for side in loss.sides[1:] if loss.node in side.nodes), None)


def join_sides(sides: Iterable[Side]) -> tuple[Side, ...]:
    """Return each side once, with all that is known of it. The first one stays the first."""
    joined: list[Side] = []
    for side in sides:
        index = next((index for index, known in enumerate(joined) if _is_same_side(known, side)), len(joined))
        known = joined[index] if index < len(joined) else side
        joined[index : index + 1] = [
            Side(
                nodes=max(known.nodes, side.nodes, key=len),
                epoch=known.epoch or side.epoch,
                dead_ports=known.dead_ports or side.dead_ports,
                is_unplugged=known.is_unplugged or side.is_unplugged,
                paused_ns=known.paused_ns or side.paused_ns,
                has_watchdog=known.has_watchdog or side.has_watchdog,
                was_reset=known.was_reset or side.was_reset,
                started=known.started or side.started,
            )
        ]
    return tuple(joined)


def _is_same_side(first: Side, second: Side) -> bool:
    """Return whether two accounts are of one side. That of 0.5.0 names only one of its nodes."""
    if first.nodes == second.nodes:
        return True
    smaller, larger = sorted((first, second), key=lambda side: len(side.nodes))
    return len(smaller.nodes) == 1 and smaller.nodes[0] in larger.nodes and not smaller.has_own_fault
