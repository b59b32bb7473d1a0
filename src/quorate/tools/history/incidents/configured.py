"""What a configuration wants to run, and what runs: as much of both as an account of incidents needs."""

from __future__ import annotations

import msgspec

from quorate.core.scheduler.outcome import primitives
from quorate.core.scheduler.working_set import ResourceVariant, Role, WorkingSet


def plain(resource: str) -> str:
    """The primitive of an instance."""
    return resource.partition(":")[0]


class Placement(msgspec.Struct, frozen=True, order=True):
    """An instance of a resource on a node. `resource`: as the status section names it."""

    resource: str
    node: str
    is_promoted: bool = False


class Configured(msgspec.Struct, frozen=True, kw_only=True):
    """Primitives by their names. `wanted`: that are to run; `lonely`: that may run once only. `ignored`: operations whose failure changes
    nothing. `runs`: None where it follows from what has happened."""

    wanted: frozenset[str] = frozenset()
    lonely: frozenset[str] = frozenset()
    promotable: frozenset[str] = frozenset()
    ignored: frozenset[tuple[str, str]] = frozenset()
    runs: frozenset[Placement] | None = None


def configured(ws: WorkingSet, *, with_places: bool = True) -> Configured:
    wanted, lonely, promotable, ignored, runs = set(), set(), set(), set(), set()
    for top in ws.resources:
        for each in primitives(top):
            name = plain(each.history_id)
            if each.is_fencing_device or each.removed:
                continue
            if each.target_role is not Role.STOPPED:
                wanted.add(name)
            if top.kind in (ResourceVariant.PRIMITIVE, ResourceVariant.GROUP):
                lonely.add(name)
            if top.promotable:
                promotable.add(name)
            ignored |= {(name, op.name or "") for op in each.configured if op.xml.get("on-fail") == "ignore"}
            runs |= {Placement(each.history_id, node.name, each.role is Role.PROMOTED) for node in each.running_on}
    return Configured(
        wanted=frozenset(wanted), lonely=frozenset(lonely), promotable=frozenset(promotable), ignored=frozenset(ignored),
        runs=frozenset(runs) if with_places else None,
    )  # fmt: skip
