"""Answers two questions for status reports: whether a resource will run, and whether it is unmanaged.

A resource is unmanaged because of `is-managed`, or because its node or the cluster is in maintenance mode. A "history
ID" is a resource's ID in the CIB's status section, where anonymous clone instances have no `:N` suffix.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from quorate.model.values import is_true

from . import unpack
from .working_set import Resource, ResourceVariant, Role
from .working_set.actions import find_actions, op_key
from .working_set.terms import RUNNABLE

if TYPE_CHECKING:
    from lxml import etree


def primitives(rsc: Resource) -> Iterator[Resource]:
    """Yield the primitives in a resource, including the parts of each bundle replica."""
    if rsc.kind is ResourceVariant.BUNDLE and rsc.bundle is not None:
        for replica in rsc.bundle.replicas:
            for part in (replica.ip, replica.container, replica.remote, replica.child):
                if part is not None:
                    yield from primitives(part)
    elif rsc.children:
        for child in rsc.children:
            yield from primitives(child)
    elif rsc.kind is ResourceVariant.PRIMITIVE:
        yield rsc


def will_run(rsc: Resource) -> bool:
    """Return whether a primitive is assigned to a node and can run there.

    A running resource that is no longer allowed to start, for example without quorum, is stopped. An unmanaged one
    keeps running.
    """
    if rsc.assigned_node is None or rsc.next_role <= Role.STOPPED:
        return False
    starts = find_actions(rsc, op_key(rsc.id, "start"))
    if rsc.assigned_node in rsc.running_on and not (starts and rsc.managed):
        return True
    return any(start.flags & RUNNABLE for start in starts)


def unmanaged_by_node(cib: etree._Element, now: int) -> dict[str, tuple[str, ...]]:
    """Return, by node name, the history IDs of the unmanaged resources that run or may be running there.

    A resource that is blocked by a failure counts as managed.
    """
    by_node: dict[str, list[str]] = {}
    for rsc in unpack(cib, now).all_resources:
        if rsc.kind is ResourceVariant.PRIMITIVE and not rsc.managed and not rsc.blocked and not rsc.is_fencing_device:
            for node in rsc.running_on:
                by_node.setdefault(node.name, []).append(rsc.history_id)
    return {name: tuple(sorted(resources)) for name, resources in by_node.items()}


def filter_unmanaged(cib: etree._Element, now: int, node: str, resources: Iterable[str]) -> tuple[str, ...]:
    """Return those of `resources` (history IDs) that the configuration leaves unmanaged on the node."""
    ws = unpack(cib, now)
    cluster_node = ws.node_by_name.get(node)
    if ws.maintenance_mode or (
        cluster_node is not None and (cluster_node.maintenance or is_true(cluster_node.attributes.get("maintenance")))
    ):
        return tuple(resources)
    unmanaged_ids = {
        name for rsc in ws.all_resources if not rsc.managed and not rsc.blocked for name in (rsc.id, rsc.history_id)
    }
    return tuple(name for name in resources if name in unmanaged_ids)
