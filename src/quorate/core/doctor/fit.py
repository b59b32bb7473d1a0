"""Whether the services of a lost node would find enough memory elsewhere: by what each has needed, and where the scheduler would start it.

Decided here: what a service has needed at most within the last day counts, wherever that was. What nobody has measured counts as nothing,
so a node needs at least what is said here.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from copy import deepcopy
from typing import Any

import msgspec

from quorate.core.scheduler import schedule, unpack
from quorate.core.scheduler.outcome import primitives, will_run
from quorate.core.scheduler.working_set import WorkingSet
from quorate.model.cib import Cib
from quorate.model.sentences import Sentence, say
from quorate.model.state.usage import NodeUsage

from .departure import give, plain_name

LOSSES_MAX = 8  # that are thought through, those that move most first
SMALL_GIB = 10  # below this a tenth counts

Places = Mapping[str, frozenset[str]]
"""node -> services that run there."""


class Crowded(msgspec.Struct, frozen=True, kw_only=True):
    """A node that would run out of memory after the loss of another. If `lost` fails, `node` gets these `services`, and needs more memory
    than it has."""

    lost: str
    node: str
    needs_mib: int
    has_mib: int
    services: tuple[str, ...]

    @property
    def needs(self) -> str:
        """The memory that the node needs, in GiB, rounded up."""
        return _gib(self.needs_mib, math.ceil)

    @property
    def has(self) -> str:
        """The memory that the node has, in GiB, rounded down."""
        return _gib(self.has_mib, math.floor)

    @property
    def said(self) -> Sentence:
        return say("cluster.next-crowded", lost=self.lost, node=self.node, needs=self.needs, has=self.has, names=self.services)

    def plain(self) -> dict[str, Any]:
        """The fields as plain values, for JSON."""
        return {"lost": self.lost, "node": self.node, "needs_mib": self.needs_mib, "has_mib": self.has_mib, "services": [*self.services]}


def crowded(cib: Cib, now: int, usage: Sequence[NodeUsage]) -> Iterator[Crowded]:
    """The nodes that a loss would leave short of memory: for each lost node the fullest of the others, if it is too full."""
    sizes = sizes_of(usage)
    if not sizes:
        return
    present = _running(unpack(cib.root, now))
    weights = {name: sum(sizes.get(each, 0) for each in services) for name, services in present.items()}
    for lost in sorted(present, key=lambda name: (-weights[name], name))[:LOSSES_MAX]:
        others = [node for node in usage if node.node != lost and node.node in present]
        if not any(_needs(node, present[node.node] | present[lost], sizes) > node.total_mib for node in others):
            continue  # wherever they went, there would be room
        then = _places_without(cib, lost, now)
        found = [each for node in others if (each := _judged(node, lost, present, then, sizes)) is not None]
        if found:
            yield max(found, key=lambda each: each.needs_mib / each.has_mib)


def _gib(mib: int, rounded: Callable[[float], int]) -> str:
    gib = mib / 1024
    return str(rounded(gib)) if gib >= SMALL_GIB else f"{rounded(gib * 10) / 10:g}"


def sizes_of(usage: Sequence[NodeUsage]) -> dict[str, int]:
    """The most memory that each service has needed, in MiB."""
    sizes: dict[str, int] = {}
    for node in usage:
        for service in node.services:
            sizes[service.name] = max(service.peak_mib, sizes.get(service.name, 0))
    return {name: size for name, size in sizes.items() if size}


def _judged(node: NodeUsage, lost: str, present: Places, then: Places, sizes: Mapping[str, int]) -> Crowded | None:
    services = then.get(node.node, frozenset())
    moved = tuple(sorted((name for name in services - present[node.node] if sizes.get(name)), key=lambda name: (-sizes[name], name)))
    needs = _needs(node, services, sizes)
    if not moved or needs <= node.total_mib:
        return None
    return Crowded(lost=lost, node=node.node, needs_mib=needs, has_mib=node.total_mib, services=moved)


def _needs(node: NodeUsage, services: frozenset[str], sizes: Mapping[str, int]) -> int:
    return node.others_mib + sum(sizes.get(name, 0) for name in services)


def _running(ws: WorkingSet) -> dict[str, frozenset[str]]:
    return {
        node.name: frozenset(plain_name(part) for part in node.running if not part.is_fencing_device)
        for node in ws.ordered_nodes
        if node.online and not node.is_remote_or_guest
    }


def _places_without(cib: Cib, lost: str, now: int) -> dict[str, frozenset[str]]:
    """Where everything would run without this node."""
    after = deepcopy(cib.root)
    give(after, lost, "standby", "on")
    ws = schedule(after, now).working_set
    assert ws is not None
    found: dict[str, set[str]] = {}
    for top in ws.resources:
        for part in primitives(top):
            if part.assigned is not None and will_run(part):
                found.setdefault(part.assigned.name, set()).add(plain_name(part))
    return {name: frozenset(services) for name, services in found.items()}
