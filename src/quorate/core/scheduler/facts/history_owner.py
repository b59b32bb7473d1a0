"""Whose history an entry is: the resource by its name, for anonymous clones an instance, else one that is no longer configured."""

from __future__ import annotations

from lxml import etree

from quorate.model.patterns import lazy_pattern
from quorate.model.values import INFINITY

from ..working_set import Node, NodeKind, Requires, Resource, ResourceVariant, WorkingSet
from . import nodes
from .activity import note_sought
from .options import seconds
from .resources import create_instance, unpack_resource

_INSTANCE = lazy_pattern(r":\d+$")


def named(ws: WorkingSet, identifier: str) -> Resource | None:
    """The primitive of this name; of anonymous instances the first, which stands for all."""
    rsc = ws.resource_by_id.get(identifier)
    if rsc is not None:
        return rsc if rsc.kind is ResourceVariant.PRIMITIVE else None
    for base in dict.fromkeys((identifier, _INSTANCE.sub("", identifier))):
        first = ws.resource_by_id.get(f"{base}:0")
        if first is not None and not first.unique and first.kind is ResourceVariant.PRIMITIVE:
            return first
    return None


def find_resource(ws: WorkingSet, node: Node, identifier: str) -> Resource | None:
    rsc = named(ws, identifier)
    parent = rsc.top if rsc is not None else None
    if parent is not None and parent.kind is ResourceVariant.CLONE and not parent.unique:
        assert rsc is not None
        if rsc.is_bundled:
            bundle = rsc.top_with_bundle
            rsc = None
            assert bundle.bundle is not None
            for replica in bundle.bundle.replicas:
                if replica.node is node:
                    rsc = replica.child
        else:
            rsc = _anonymous_instance(ws, node, parent, _INSTANCE.sub("", identifier))
    if rsc is not None and identifier != rsc.id and identifier != rsc.history_id:
        rsc.history_id = identifier
    return rsc


def find_member(instance: Resource, base: str) -> Resource | None:
    """The primitive in `instance` whose configured id is `base`."""
    if instance.kind is ResourceVariant.PRIMITIVE:
        return instance if _INSTANCE.sub("", instance.id) == base else None
    for child in instance.children:
        found = find_member(child, base)
        if found is not None:
            return found
    return None


def _locations(rsc: Resource) -> list[Node]:
    """Where an instance is active or about to be."""
    if rsc.kind is ResourceVariant.PRIMITIVE:
        found = list(rsc.running_on)
        if rsc.pending_node is not None and rsc.pending_node not in found:
            found.append(rsc.pending_node)
        return found
    found = []
    for child in rsc.children:
        for node in _locations(child):
            if node not in found:
                found.append(node)
    return found


def _anonymous_instance(ws: WorkingSet, node: Node, clone: Resource, base: str) -> Resource | None:
    cache: dict[tuple[int, str], int] = ws.extra.setdefault("first_free", {})
    start = cache.get((clone.index, base), 0)
    found: Resource | None = None
    inactive: Resource | None = None
    skip_inactive = False
    still_prefix = True
    children = clone.children
    by_node = ws.extra.setdefault("instance_on", {}).get((clone.index, node.index))
    if by_node is not None:
        member = find_member(by_node, base)
        if member is not None:
            if member.running_on:
                skip_inactive = True
            else:
                found = member
    else:
        for position in range(start, len(children)):
            child = children[position]
            locations = _locations(child)
            if locations:
                if node in locations and locations[0] is node:
                    member = find_member(child, base)
                    if member is not None:
                        if member.running_on:
                            skip_inactive = True
                        else:
                            found = member
                        break
                if still_prefix:
                    cache[(clone.index, base)] = start
            else:
                still_prefix = False
                if not skip_inactive and inactive is None and not child.blocked:
                    candidate = find_member(child, base)
                    if candidate is not None and candidate.pending_node is not None and (
                        candidate.pending_node is not node
                    ):
                        candidate = None
                    inactive = candidate
    if found is None and not skip_inactive and inactive is not None:
        found = inactive
    if (
        found is not None and found.requires < Requires.FENCING and (not node.online or node.unclean)
        and not node.is_guest and not _is_everywhere(ws, clone)
    ):
        found = None
    if found is None:
        instance = create_instance(ws, clone)
        if instance is not None:
            found = find_member(instance, base)
    return found


def _is_everywhere(ws: WorkingSet, clone: Resource) -> bool:
    assert clone.clone is not None
    return not clone.unique and clone.clone.clone_max == len(ws.nodes)


def removed_resource(ws: WorkingSet, node: Node, element: etree._Element) -> Resource | None:
    """A resource that only the history knows."""
    primitive = etree.Element("primitive")
    for name in ("id", "class", "provider", "type"):
        value = element.get(name)
        if value is not None:
            primitive.set(name, value)
    identifier = str(element.get("id"))
    rsc = unpack_resource(ws, primitive, None, None, True)
    if rsc is None:
        return None
    if rsc.is_remote_connection and identifier in ws.node_by_name:
        remote = ws.node_by_name[identifier]
        if remote.remote_resource is None:
            remote.remote_resource = rsc
            rsc.remote_node = remote
    elif rsc.is_remote_connection:
        remote = nodes.add_node(ws, identifier, identifier, NodeKind.REMOTE)
        remote.configured = False
        remote.remote_resource = rsc
        rsc.remote_node = remote
        remote.shutdown = True
        ws.have_remote_nodes = True
    container = element.get("container")
    if container is not None:
        rsc.removed_filler = True
    rsc.removed = True
    if not ws.stop_removed_resources:
        rsc.managed = False
    else:
        for target in ws.nodes:
            rsc.allowed[target.index] = -INFINITY
    return rsc


def seek_removed(ws: WorkingSet, node: Node, element: etree._Element) -> None:
    """Have a removed resource looked for on a node where it may run, while nothing else is known. What is configured is probed anyhow; what
    is not is looked for as what it was."""
    rsc = named(ws, str(element.get("id"))) or removed_resource(ws, node, element)
    if rsc is not None and rsc.removed:
        note_sought(ws, rsc, node)


def note_shutdown_lock(ws: WorkingSet, rsc: Resource, node: Node, lock_time: int) -> None:
    expires = lock_time + seconds(ws.shutdown_lock_ms) + 1
    if ws.shutdown_lock_ms > 0 and ws.now >= expires:
        ws.extra.setdefault("expired_locks", []).append((rsc, node))
        return
    if ws.shutdown_lock_ms > 0:
        ws.recheck(expires)
    rsc.lock_node = node
    rsc.lock_time = lock_time
