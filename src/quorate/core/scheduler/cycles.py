"""Finds the paths and, by Kosaraju's algorithm, the cycles of a directed graph in linear time, and opens cycles."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from typing import TypeVar

Vertex = TypeVar("Vertex", bound=Hashable)


def find_cycles(neighbours: Mapping[Vertex, Iterable[Vertex]]) -> list[list[Vertex]]:
    """Return each largest set of two or more vertices that can all reach one another."""
    # Most vertices of a plan are dead ends, such as probes.
    inner = {vertex for vertex, others in neighbours.items() if others}
    neighbours = {
        vertex: [other for other in others if other in inner] for vertex, others in neighbours.items() if others
    }
    reverse: dict[Vertex, list[Vertex]] = {}
    for vertex, others in neighbours.items():
        for other in others:
            reverse.setdefault(other, []).append(vertex)
    cycles, assigned = [], set()
    for root in reversed(list_postorder(neighbours)):
        if root in assigned:
            continue
        assigned.add(root)
        component = [root]
        for vertex in component:  # The list grows during the loop.
            for other in reverse.get(vertex, ()):
                if other not in assigned:
                    assigned.add(other)
                    component.append(other)
        if len(component) > 1:
            cycles.append(component)
    return cycles


def find_closing_links(
    fixed: Iterable[tuple[Vertex, Vertex]], wanted: Sequence[tuple[Vertex, Vertex]]
) -> list[tuple[Vertex, Vertex]]:
    """Add the wanted links to the fixed ones in turn, and return those that are left out because they close a cycle.

    A link between two vertices of a fixed cycle closes no further one. A link on a cycle costs one pass over the
    vertices of that cycle at most.
    """
    fixed = list(fixed)
    cycles = find_cycles(index_links((*fixed, *wanted)))
    cycle_of = {vertex: cycle for cycle in cycles for vertex in cycle}
    bits = {vertex: 1 << number for cycle in cycles for number, vertex in enumerate(cycle)}
    reached = dict(bits)  # For each vertex, the bits of those to which the accepted links lead from it.
    closing = []
    for position, (first, then) in enumerate((*fixed, *wanted)):
        if first not in cycle_of or cycle_of[first] is not cycle_of.get(then) or reached[first] & bits[then]:
            continue
        if position >= len(fixed) and reached[then] & bits[first]:
            closing.append((first, then))
            continue
        for vertex in cycle_of[first]:
            if reached[vertex] & bits[first]:
                reached[vertex] |= reached[then]
    return closing


def index_links(links: Iterable[tuple[Vertex, Vertex]]) -> dict[Vertex, list[Vertex]]:
    """Return each vertex at which a link begins, with those at which its links end."""
    neighbours: dict[Vertex, list[Vertex]] = {}
    for first, then in links:
        neighbours.setdefault(first, []).append(then)
    return neighbours


def list_reachable(
    neighbours: Mapping[Vertex, Iterable[Vertex]] | Callable[[Vertex], Iterable[Vertex]], roots: Iterable[Vertex]
) -> list[Vertex]:
    """Return the roots and all vertices to which a path leads from them, the nearest first."""
    list_neighbours = neighbours if callable(neighbours) else neighbours.get
    vertices = list(dict.fromkeys(roots))
    visited = set(vertices)
    for vertex in vertices:  # The list grows during the loop.
        for other in list_neighbours(vertex) or ():
            if other not in visited:
                visited.add(other)
                vertices.append(other)
    return vertices


def list_postorder(neighbours: Mapping[Vertex, Iterable[Vertex]]) -> list[Vertex]:
    """Return the vertices in the order in which a depth-first search from each key in turn finishes them."""
    finished: list[Vertex] = []
    path: list[Vertex] = []
    visited, branches = set(), [iter(neighbours)]
    while branches:
        for vertex in branches[-1]:
            if vertex not in visited:
                visited.add(vertex)
                if vertex in neighbours:
                    path.append(vertex)
                    branches.append(iter(neighbours[vertex]))
                    break
                finished.append(vertex)
        else:
            branches.pop()
            if path:
                finished.append(path.pop())
    return finished
