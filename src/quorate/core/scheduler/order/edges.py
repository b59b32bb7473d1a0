"""The edges between steps. See "Edges" in docs/dev/scheduler/order.md."""

from __future__ import annotations

import enum
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

import msgspec

from ..cluster import Message
from ..constraints.orders import Order
from ..steps.terms import Step


class EdgeKind(enum.IntEnum):
    """What an edge says. Only `PRECEDES` says anything about time."""

    PRECEDES = enum.auto()  # If both are taken, `then` waits for `first`.
    ENABLES = enum.auto()  # If `first` is impossible, so is `then`.
    BLOCKS = enum.auto()  # If `first` is needed and impossible, `then` is impossible.
    SUPPORTS = enum.auto()  # `then` is impossible unless `then.supporters_min` such steps are possible.
    FORCES = enum.auto()  # If `first` is needed, so is `then`.
    FALLS_BACK_TO = enum.auto()  # If `first` is impossible, `then` is needed.


PRECEDES, ENABLES, BLOCKS, SUPPORTS = EdgeKind.PRECEDES, EdgeKind.ENABLES, EdgeKind.BLOCKS, EdgeKind.SUPPORTS
FORCES, FALLS_BACK_TO = EdgeKind.FORCES, EdgeKind.FALLS_BACK_TO


class Edge(msgspec.Struct, frozen=True, gc=False):
    """One statement about two steps. It reads as a sentence, such as "`first` precedes `then`"."""

    first: Step
    kind: EdgeKind
    then: Step
    optional_order: Order | None = None  # Set if a cycle may cancel this wait, as for `kind=Optional`.


class Addition(NamedTuple):
    """What one rule contributes to a plan."""

    steps: Sequence[Step] = ()
    edges: Sequence[Edge] = ()
    messages: Sequence[Message] = ()
    recheck_at: int | None = None
    marks: Mapping[Step, Mapping[str, str]] = {}  # Further meta attributes of steps.


def link(firsts: Iterable[Step], thens: Sequence[Step], *kinds: EdgeKind) -> list[Edge]:
    """Return an edge of each kind from each of `firsts` to each of `thens`."""
    return [Edge(first, kind, then) for first in firsts for then in thens for kind in kinds]


def require_when_needed(firsts: Iterable[Step], then: Step) -> list[Edge]:
    """Return edges by which `then` is impossible without `firsts`, unless it stays latent."""
    edges: list[Edge] = []
    for first in firsts:
        gate = Step(first.task, first.resource, is_latent=True, is_pseudo=True)
        edges += Edge(first, ENABLES, gate), Edge(then, FORCES, gate), Edge(gate, BLOCKS, then)
    return edges
