"""Answers questions about all orders that a graph allows, without enumerating them."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Mapping, Sequence


class Precedence:
    """The happens-before relation of actions: the transitive closure of their inputs."""

    def __init__(self, inputs: Mapping[int, Sequence[int]]) -> None:
        # The position of each action in one allowed order. An action that waits forever has none.
        self.rank: dict[int, int] = {}
        self._ancestors = dict.fromkeys(inputs, 0)  # Bit sets, indexed by rank.
        missing = {id: len(earlier) for id, earlier in inputs.items()}
        successors = defaultdict(list)
        for id, earlier in inputs.items():
            for input_id in earlier:
                successors[input_id].append(id)
        ready = [id for id, count in missing.items() if not count]
        for rank, id in enumerate(ready):
            self.rank[id] = rank
            for successor in successors[id]:
                self._ancestors[successor] |= self._ancestors[id] | 1 << rank
                missing[successor] -= 1
                if not missing[successor]:
                    ready.append(successor)

    def is_before(self, first: int, then: int) -> bool:
        """Return whether `first` has always ended when `then` begins."""
        return bool(self._ancestors[then] >> self.rank[first] & 1)


def peak_weight(weights: Sequence[int], is_before: Callable[[int, int], bool]) -> int:
    """Return the greatest total weight of intervals that can overlap. `is_before` compares them by index.

    This is the heaviest antichain. By Dilworth's theorem, it is the total weight less the most that earlier intervals
    can hand on to later ones, which is a maximum flow.
    """
    count, total = len(weights), sum(weights)
    source, sink = -1, -2
    residual: defaultdict[int, Counter[int]] = defaultdict(Counter)
    for index, weight in enumerate(weights):
        residual[source][index] = residual[count + index][sink] = weight
        residual[index].update({count + later: total for later in range(count) if is_before(index, later)})
    while path := _find_path(residual, source, sink):
        flow = min(residual[tail][head] for tail, head in path)
        for tail, head in path:
            residual[tail][head] -= flow
            residual[head][tail] += flow
        total -= flow
    return total


def _find_path(residual: defaultdict[int, Counter[int]], source: int, sink: int) -> list[tuple[int, int]]:
    paths: dict[int, list[tuple[int, int]]] = {source: []}
    queue = [source]
    for tail in queue:
        for head, capacity in residual[tail].items():
            if capacity > 0 and head not in paths:
                paths[head] = [*paths[tail], (tail, head)]
                queue.append(head)
    return paths.get(sink, [])
