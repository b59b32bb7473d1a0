"""Who belongs together: the members of a view among nodes that hear each other both ways.

Decided here: from what every node says about its hearing, the one group that this node wants to be in. The choice is
the same on every node that knows the same: the best clique, then the best of those who remain, and so on. Votes and
rights are core/quorum's.

Best is, in this order: the one with most incumbents (members of one present view), if they are a majority of all
configured nodes and come from no pause; the largest; the one with the fewest nodes that come back from a pause; with most
incumbents; with the oldest members; with the lowest ids. So those who are together and many stay together: who comes, or
comes again and again, and is not heard by all of them waits, and takes nobody's place. A side that is no majority may
lose a member to a larger one, because it could do nothing anyway.

Bound: STEPS_MAX steps of the search for each clique (nodes that all hear each other need one for each node); beyond, the
best so far.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.model.engine.wire import NO_KEY, ViewKey

STEPS_MAX = 2048
NEWCOMER = 1 << 63  # younger than any counter

_Rank = tuple[int, int, tuple[int, ...], tuple[int, ...]]


class Hearing(msgspec.Struct, frozen=True):
    """What one node says: whom it hears (without itself), in which view it is, whether it comes back from a pause, and
    with which view's counter its stay with the others began (0: it has no view)."""

    hears: frozenset[int]
    view: ViewKey
    is_rejoining: bool = False
    since: int = 0


def wanted_members(me: int, hearings: Mapping[int, Hearing], configured: int) -> tuple[int, ...]:
    """The sorted clique that holds `me`; `hearings` includes `me`; `configured` is the number of all nodes."""
    nodes = tuple(sorted(hearings))
    crowd = _Crowd(nodes, hearings, configured)
    remaining = (1 << len(nodes)) - 1
    mine = 1 << nodes.index(me)
    while True:
        best = crowd.best_clique(remaining)
        if best & mine:
            return crowd.members(best)
        remaining &= ~best


class _Crowd:
    """All nodes as bits, the lowest id first; a set of nodes is an integer."""

    def __init__(self, nodes: tuple[int, ...], hearings: Mapping[int, Hearing], configured: int) -> None:
        self._nodes = nodes
        self._configured = configured
        bits = {node: 1 << index for index, node in enumerate(nodes)}
        heard = dict.fromkeys(nodes, 0)
        heard_by = dict.fromkeys(nodes, 0)
        for node in nodes:
            for other in hearings[node].hears:
                if other in bits and other != node:
                    heard[node] |= bits[other]
                    heard_by[other] |= bits[node]
        self._neighbours = [heard[node] & heard_by[node] for node in nodes]
        self._rejoining = sum(bits[node] for node in nodes if hearings[node].is_rejoining)
        self._views: dict[ViewKey, int] = {}
        for node in nodes:
            if (view := hearings[node].view) != NO_KEY:
                self._views[view] = self._views.get(view, 0) | bits[node]
        self._ages = [hearings[node].since or NEWCOMER for node in nodes]
        self._best = self._steps = 0
        self._best_outline = -1
        self._best_rank: _Rank | None = None

    def members(self, clique: int) -> tuple[int, ...]:
        return tuple(node for index, node in enumerate(self._nodes) if clique >> index & 1)

    def best_clique(self, among: int) -> int:
        self._best, self._best_outline, self._steps = among & -among, -1, 0
        self._search(0, among, 0)
        return self._best

    def _outline(self, clique: int) -> int:
        """Incumbents that are a majority, then the size: this decides nearly always."""
        awake = self._incumbents(clique & ~self._rejoining)
        majority = awake if 2 * awake > self._configured else 0
        return majority << 16 | clique.bit_count()

    def _rank(self, clique: int) -> _Rank:
        """The rank of a clique. Of those with equal outline the lowest is the best."""
        ages = tuple(sorted(age for index, age in enumerate(self._ages) if clique >> index & 1))
        rejoining = (clique & self._rejoining).bit_count()
        return rejoining, -self._incumbents(clique), ages, self.members(clique)

    def _incumbents(self, clique: int) -> int:
        return max([(clique & view).bit_count() for view in self._views.values()], default=0)

    def _search(self, chosen: int, open_: int, closed: int) -> None:
        """Bron and Kerbosch with a pivot, in an order that depends on the ids alone; what cannot become better than the
        best so far is not looked into."""
        self._steps += 1
        if self._steps > STEPS_MAX or self._outline(chosen | open_) < self._best_outline:
            return
        if not open_:
            if not closed:
                self._compare(chosen)
            return
        count = -1
        pivot = 0
        for index in _indices(open_ | closed):
            near = (self._neighbours[index] & open_).bit_count()
            if near > count:
                count, pivot = near, index
        for index in _indices(open_ & ~self._neighbours[pivot]):
            near = self._neighbours[index]
            self._search(chosen | 1 << index, open_ & near, closed & near)
            open_ &= ~(1 << index)
            closed |= 1 << index

    def _compare(self, clique: int) -> None:
        outline = self._outline(clique)
        if outline > self._best_outline:
            self._best, self._best_outline, self._best_rank = clique, outline, None
        elif outline == self._best_outline:
            rank = self._rank(clique)
            if self._best_rank is None:
                self._best_rank = self._rank(self._best)
            if rank < self._best_rank:
                self._best, self._best_rank = clique, rank


def _indices(some: int) -> list[int]:
    """Those of the bits set, ascending."""
    found = []
    while some:
        lowest = some & -some
        found.append(lowest.bit_length() - 1)
        some ^= lowest
    return found
