"""The transitive closure of a relation between resources."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from ..cluster import Resource


def list_reachable(starts: Iterable[Resource], neighbours: Callable[[Resource], Iterable[Resource]]) -> list[Resource]:
    """Return the resources and all that they lead to, nearest first."""
    resources = list(starts)
    seen = set(resources)
    for rsc in resources:
        for other in neighbours(rsc):
            if other not in seen:
                seen.add(other)
                resources.append(other)
    return resources
