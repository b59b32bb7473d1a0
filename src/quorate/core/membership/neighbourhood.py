"""What the nodes say about themselves and about those whom they hear, and the members that are chosen by it.

A node's own word (its beat) counts while it is heard here. Of a node not heard here, the latest report of a neighbour
counts for a token, so that both ends of a chain choose the same groups. Nodes that failed to do their part in a round
are shunned for a while.

A beat that says the same as the one before costs the same however many nodes there are: reports are only searched when
members are to be chosen anew.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import msgspec

from quorate.core.membership.links import FailureDetector
from quorate.model.engine.wire import FLAG_REFORM, FLAGS_OF_NODE, NO_KEY, Beat, RelayedRow, ViewKey
from quorate.model.ids import NodeId


class _Word(msgspec.Struct):
    """The last beat of a peer, and what it says of itself."""

    hearing: Hearing
    beat: Beat
    at: int


class Neighbourhood:
    """Hearings by node. `version` grows with each change that can matter to the choice of members."""

    def __init__(self, me: NodeId, detector: FailureDetector, token_ns: int) -> None:
        self._me = me
        self._detector = detector
        self._token_ns = token_ns
        self._own: dict[int, _Word] = {}
        self._reporters: dict[int, _Word] = {}  # as `_own`, and those lost less than a token ago
        self._shunned: dict[int, int] = {}
        self._set_aside: set[int] = set()  # of the shunned; membership only
        self._wanted_for: object = None
        self._wanted: tuple[int, ...] = (me,)
        self.version = 0

    def adopt(self, token_ns: int) -> None:
        """Settings have changed; the detector has them already."""
        self._token_ns = token_ns
        for peer in [peer for peer in self._own if peer not in self._detector.peers]:
            del self._own[NodeId(peer)]
        self.version += 1

    @property
    def _configured(self) -> int:
        return len(self._detector.peers) + 1

    def on_beat(self, peer: NodeId, beat: Beat, now: int) -> bool:
        """Whether the peer's own word changed."""
        known = self._reporters.get(peer)
        if known is None or not _says_the_same_of_itself(known.beat, beat):
            hearing = Hearing(frozenset(beat.hears), beat.view, bool(beat.flags & FLAG_REFORM), beat.since)
        else:
            hearing = known.hearing
        own = self._own.get(peer)
        changed = own is None or own.hearing is not hearing or (own.beat.flags ^ beat.flags) & FLAGS_OF_NODE != 0
        hears_all = len(self._detector.heard_peers) + 1 >= self._configured  # then nobody's reports matter
        if changed or not (hears_all or (known is not None and _reports_the_same(known.beat, beat))):
            self.version += 1
        self._own[peer] = self._reporters[peer] = _Word(hearing, beat, now)
        return changed

    def forget(self, peer: NodeId) -> None:
        if self._own.pop(peer, None) is not None:
            self.version += 1

    def view_of(self, peer: NodeId) -> ViewKey:
        word = self._own.get(peer)
        return word.hearing.view if word else NO_KEY

    def flags_of(self, peer: NodeId) -> int:
        word = self._own.get(peer)
        return word.beat.flags if word else 0

    def shun(self, peer: int, until: int) -> None:
        self._shunned[peer] = until
        self._set_aside.discard(peer)
        self.version += 1

    def set_aside(self, peer: int, until: int) -> None:
        """Shun a node that comes back from a pause and waits for others of its former view."""
        self.shun(peer, until)
        self._set_aside.add(peer)

    def take_back(self, peers: Iterable[int]) -> bool:
        """Those set aside who are asked for by one of their kind: two that wait for each other come back together.
        Whether there were any."""
        waiting = [peer for peer in peers if peer in self._set_aside]
        for peer in waiting:
            self._unshun(peer)
        return bool(waiting)

    def _unshun(self, peer: int) -> None:
        del self._shunned[peer]
        self._set_aside.discard(peer)
        self.version += 1

    def forgive(self, now: int) -> None:
        for node in [node for node, until in self._shunned.items() if until <= now]:
            self._unshun(node)
        for node in [node for node, word in self._reporters.items() if word.at + self._token_ns <= now]:
            del self._reporters[node]
            self.version += 1

    def wanted(self, my_view: ViewKey, is_rejoining: bool, my_since: int) -> tuple[int, ...]:
        """The members of the view that this node should be in, sorted."""
        state = (self.version, self._detector.version, my_view, is_rejoining)
        if state != self._wanted_for:
            self._wanted_for = state
            hearings = self._hearings(Hearing(frozenset(self._detector.heard_peers), my_view, is_rejoining, my_since))
            self._wanted = wanted_members(self._me, hearings, self._configured)
        return self._wanted

    def _hearings(self, mine: Hearing) -> dict[int, Hearing]:
        heard = self._detector.heard_peers
        hearings = {int(self._me): mine}
        if len(heard) + 1 < self._configured:
            hearings.update(self._reported(frozenset(heard) | {self._me}))
        for peer in heard:
            word_here = self._own.get(peer)
            if word_here is not None and peer not in self._shunned:
                hearings[peer] = word_here.hearing
        return hearings

    def _reported(self, known: frozenset[int]) -> dict[int, Hearing]:
        """What is said of others than these, the latest report of each, by node."""
        reported: dict[int, Hearing] = {}
        for peer, reporter in sorted(self._reporters.items(), key=lambda item: (item[1].at, item[0])):
            beat = reporter.beat
            everyone = reporter.hearing.hears | {peer}
            if not known >= everyone:
                for node, since in beat.all_alike():
                    if node not in known:
                        reported[node] = Hearing(everyone - {node}, beat.view, since=since)
            for row in beat.rows:
                if row.node not in known:
                    reported[row.node] = Hearing(frozenset(row.hears), row.view, row.is_rejoining, row.since)
        return dict(sorted(reported.items()))

    def is_agreed(self, members: tuple[int, ...]) -> bool:
        """Whether each member says that it hears exactly the others, so that nothing else is to be waited for."""
        everyone = frozenset(members)
        if frozenset(self._detector.heard_peers) | {self._me} != everyone:
            return False
        return all(
            node in self._own and self._own[node].hearing.hears | {node} == everyone
            for node in members
            if node != self._me
        )

    def reports(self, my_view: ViewKey) -> tuple[tuple[tuple[int, int], ...], tuple[RelayedRow, ...]]:
        """What to tell others about the peers heard here: those alike with their `since`, and the rows of the rest."""
        everyone = frozenset(self._detector.heard_peers) | {self._me}
        alike = []
        rows = []
        for peer in self._detector.heard_peers:
            word = self._own.get(peer)
            if word is None:
                continue
            said = word.hearing
            if said.view == my_view and said.hears | {peer} == everyone and not said.is_rejoining:
                alike.append((int(peer), said.since))
            else:
                rows.append(RelayedRow(peer, said.view, tuple(sorted(said.hears)), said.since, said.is_rejoining))
        return tuple(alike), tuple(rows)


def _says_the_same_of_itself(former: Beat, beat: Beat) -> bool:
    return (former.hears, former.view, former.flags & FLAG_REFORM, former.since) == (
        beat.hears,
        beat.view,
        beat.flags & FLAG_REFORM,
        beat.since,
    )


def _reports_the_same(former: Beat, beat: Beat) -> bool:
    return (former.alike, former.rows, former.alike_since) == (beat.alike, beat.rows, beat.alike_since)


# Who belongs together: the members of a view among nodes that hear each other both ways.
# Decided here: from what every node says about its hearing, the one group that this node wants to be in. The choice is the same on every
# node that knows the same: the best clique, then the best of those who remain, and so on. Votes and rights are core/quorum's.
# Best is, in this order: the one with most incumbents (members of one present view), if they are a majority of all configured nodes and
# come from no pause; the largest; the one with the fewest nodes that come back from a pause; with most incumbents; with the oldest
# members; with the lowest ids. So those who are together and many stay together: who comes, or comes again and again, and is not heard by
# all of them waits, and takes nobody's place. A side that is no majority may lose a member to a larger one, because it could do nothing
# anyway.
# Bound: STEPS_MAX steps of the search for each clique (nodes that all hear each other need one for each node); beyond, the best so far.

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
