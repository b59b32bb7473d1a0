"""Defines which services are *exclusive*: those that may not be active, or promoted, on every node at once."""

from __future__ import annotations

from . import Resource, WorkingSet


def is_exclusive(ws: WorkingSet, rsc: Resource) -> bool:
    """Return whether one more instance of a primitive, or one more promoted instance, could be too many."""
    clone = rsc.enclosing_clone
    return not rsc.is_fencing_device and (has_instance_limit(ws, rsc) or (clone is not None and clone.promotable))


def has_instance_limit(ws: WorkingSet, rsc: Resource) -> bool:
    """Return whether one more instance could be too many. Only an anonymous clone that may run on every node has no
    such limit. In a bundle, the containers have it.
    """
    clone = rsc.enclosing_clone
    if clone is None or clone.unique:
        return True
    return (
        not rsc.is_bundled
        and clone.clone is not None
        and 0 < clone.clone.clone_max < sum(not node.is_remote_or_guest for node in ws.nodes)
    )
