"""Collects which nodes each node hears, and chooses from that the members of this node's next view (agreed member
list).

A node's own report, which its heartbeat (beat) carries, is used while the node is heard here. For a node that is not
heard here, the latest report relayed by a neighbour is used for one token (the failure detection timeout). That way,
both ends of a chain choose the same groups. Nodes that failed to do their part in a membership round are shunned (left
out of the choice) for a while.

Handling a beat that repeats the previous one costs the same regardless of the number of nodes. Relayed reports are
searched only when the members have to be chosen again.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import msgspec

from quorate.core.membership.links import FailureDetector
from quorate.model.engine.wire import FLAG_REFORM, FLAGS_OF_NODE, NO_KEY, Beat, RelayedRow, ViewKey
from quorate.model.ids import NodeId


class _PeerReport(msgspec.Struct):
    """A peer's last beat, the peer's own connectivity taken from it, and its arrival time."""

    hearing: Hearing
    beat: Beat
    at: int


class Neighbourhood:
    """The connectivity that each node reports. `version` increases with each change that can affect the choice of
    members.
    """

    def __init__(self, me: NodeId, detector: FailureDetector, token_ns: int) -> None:
        self._me = me
        self._detector = detector
        self._token_ns = token_ns
        self._direct: dict[int, _PeerReport] = {}
        # like `_direct_reports`, but also with the peers that were lost less than a token ago
        self._reporters: dict[int, _PeerReport] = {}
        self._shunned: dict[int, int] = {}  # by node: the time until which it is shunned
        self._set_aside: set[int] = set()  # a subset of the shunned nodes; used only for membership tests
        self._cache_key: object = None
        self._cached_members: tuple[int, ...] = (me,)
        self.version = 0

    def adopt(self, token_ns: int) -> None:
        """Adjust to new settings. The failure detector must already have adopted them."""
        self._token_ns = token_ns
        for peer in [peer for peer in self._direct if peer not in self._detector.peers]:
            del self._direct[NodeId(peer)]
        self.version += 1

    @property
    def _node_count(self) -> int:
        return len(self._detector.peers) + 1

    def on_beat(self, peer: NodeId, beat: Beat, now: int) -> bool:
        """Record a peer's beat, and return whether the peer's report about itself has changed."""
        previous = self._reporters.get(peer)
        if previous is None or not _has_same_own_state(previous.beat, beat):
            hearing = Hearing(frozenset(beat.hears), beat.view, bool(beat.flags & FLAG_REFORM), beat.since)
        else:
            hearing = previous.hearing
        direct = self._direct.get(peer)
        changed = (
            direct is None or direct.hearing is not hearing or (direct.beat.flags ^ beat.flags) & FLAGS_OF_NODE != 0
        )
        # If this node hears all others, relayed reports do not matter.
        hears_all = len(self._detector.heard_peers) + 1 >= self._node_count
        if changed or not (hears_all or (previous is not None and _has_same_relayed_reports(previous.beat, beat))):
            self.version += 1
        self._direct[peer] = self._reporters[peer] = _PeerReport(hearing, beat, now)
        return changed

    def forget(self, peer: NodeId) -> None:
        if self._direct.pop(peer, None) is not None:
            self.version += 1

    def view_of(self, peer: NodeId) -> ViewKey:
        report = self._direct.get(peer)
        return report.hearing.view if report else NO_KEY

    def flags_of(self, peer: NodeId) -> int:
        report = self._direct.get(peer)
        return report.beat.flags if report else 0

    def shun(self, peer: int, until: int) -> None:
        """Leave a peer out of the choice of members until the time `until`."""
        self._shunned[peer] = until
        self._set_aside.discard(peer)
        self.version += 1

    def set_aside(self, peer: int, until: int) -> None:
        """Shun a node that has resumed from a pause and is waiting for other members of its former view."""
        self.shun(peer, until)
        self._set_aside.add(peer)

    def readmit(self, peers: Iterable[int]) -> bool:
        """Stop shunning those of `peers` that were set aside, and return whether there were any.

        `peers` are the nodes that another resumed node is waiting for, so two nodes that wait for each other return
        together.
        """
        waiting = [peer for peer in peers if peer in self._set_aside]
        for peer in waiting:
            self._unshun(peer)
        return bool(waiting)

    def _unshun(self, peer: int) -> None:
        del self._shunned[peer]
        self._set_aside.discard(peer)
        self.version += 1

    def expire_entries(self, now: int) -> None:
        """End the shunning that has expired, and drop the reports that are older than a token."""
        for node in [node for node, until in self._shunned.items() if until <= now]:
            self._unshun(node)
        for node in [node for node, report in self._reporters.items() if report.at + self._token_ns <= now]:
            del self._reporters[node]
            self.version += 1

    def choose_members(self, my_view: ViewKey, is_rejoining: bool, my_since: int) -> tuple[int, ...]:
        """Return the sorted members of the view that this node should be in."""
        state = (self.version, self._detector.version, my_view, is_rejoining)
        if state != self._cache_key:
            self._cache_key = state
            hearings = self._hearings(Hearing(frozenset(self._detector.heard_peers), my_view, is_rejoining, my_since))
            self._cached_members = wanted_members(self._me, hearings, self._node_count)
        return self._cached_members

    def _hearings(self, mine: Hearing) -> dict[int, Hearing]:
        heard_peers = self._detector.heard_peers
        hearings = {int(self._me): mine}
        if len(heard_peers) + 1 < self._node_count:
            hearings.update(self._relayed_hearings(frozenset(heard_peers) | {self._me}))
        for peer in heard_peers:
            report = self._direct.get(peer)
            if report is not None and peer not in self._shunned:
                hearings[peer] = report.hearing
        return hearings

    def _relayed_hearings(self, known: frozenset[int]) -> dict[int, Hearing]:
        """Return the latest relayed report about each node that is not in `known_nodes`."""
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
        """Return whether each member reports that it hears exactly the other members, so that there is nothing more to
        wait for.
        """
        everyone = frozenset(members)
        if frozenset(self._detector.heard_peers) | {self._me} != everyone:
            return False
        return all(
            node in self._direct and self._direct[node].hearing.hears | {node} == everyone
            for node in members
            if node != self._me
        )

    def reports_to_relay(self, my_view: ViewKey) -> tuple[tuple[tuple[int, int], ...], tuple[RelayedRow, ...]]:
        """Return what this node relays about the peers that it hears.

        The first item has (peer, `since`) for each peer whose view and connectivity equal this node's. The second has a
        full row for each other peer.
        """
        everyone = frozenset(self._detector.heard_peers) | {self._me}
        alike = []
        rows = []
        for peer in self._detector.heard_peers:
            report = self._direct.get(peer)
            if report is None:
                continue
            hearing = report.hearing
            if hearing.view == my_view and hearing.hears | {peer} == everyone and not hearing.is_rejoining:
                alike.append((int(peer), hearing.since))
            else:
                rows.append(
                    RelayedRow(peer, hearing.view, tuple(sorted(hearing.hears)), hearing.since, hearing.is_rejoining)
                )
        return tuple(alike), tuple(rows)


def _has_same_own_state(former: Beat, beat: Beat) -> bool:
    return (former.hears, former.view, former.flags & FLAG_REFORM, former.since) == (
        beat.hears,
        beat.view,
        beat.flags & FLAG_REFORM,
        beat.since,
    )


def _has_same_relayed_reports(former: Beat, beat: Beat) -> bool:
    return (former.alike, former.rows, former.alike_since) == (beat.alike, beat.rows, beat.alike_since)


# Member selection. The members of a view must all hear each other in both directions, so they form a clique. The code
# below uses every node's report to choose the one group that this node should be in. Nodes with the same information
# make the same choice: the best clique, then the best among the remaining nodes, and so on. Votes and permissions are
# decided in core/quorum. Cliques are compared by these criteria, in order: the most incumbents (members of one current
# view), provided that they are a majority of all configured nodes and are not resuming from a pause; the largest size;
# the fewest nodes that are resuming from a pause; the most incumbents; the longest-standing members; the lowest IDs. An
# existing majority therefore stays together. A node that joins, even repeatedly, and is not heard by all its members
# has to wait and displaces none of them. A partition without a majority may lose a member to a larger one, because it
# could do nothing anyway. Bound: the search for each clique takes at most STEPS_MAX steps (nodes that all hear each
# other need one step each). After that, the best clique found so far is used.

STEPS_MAX = 2048
NEWCOMER = 1 << 63  # the `since` of a node without a view; later than any view counter

_Rank = tuple[int, int, tuple[int, ...], tuple[int, ...]]


class Hearing(msgspec.Struct, frozen=True):
    """One node's report of its connectivity."""

    hears: frozenset[int]  # the nodes that it hears, excluding itself
    view: ViewKey
    is_rejoining: bool = False  # it is resuming from a pause
    # the counter of the view in which it joined the other current members; 0 if it has no view
    since: int = 0


def wanted_members(me: int, hearings: Mapping[int, Hearing], configured: int) -> tuple[int, ...]:
    """Return the sorted members of the clique that contains the node `own_id`.

    `connectivities` must include `own_id`. `node_count` is the total number of configured nodes.
    """
    nodes = tuple(sorted(hearings))
    search = _CliqueSearch(nodes, hearings, configured)
    remaining = (1 << len(nodes)) - 1
    mine = 1 << nodes.index(me)
    while True:
        best = search.best_clique(remaining)
        if best & mine:
            return search.members(best)
        remaining &= ~best


class _CliqueSearch:
    """Searches for the best clique. A set of nodes is an integer bit mask, with the lowest node ID in the lowest bit."""

    def __init__(self, nodes: tuple[int, ...], hearings: Mapping[int, Hearing], configured: int) -> None:
        self._nodes = nodes
        self._configured = configured
        bits = {node: 1 << index for index, node in enumerate(nodes)}
        hears = dict.fromkeys(nodes, 0)
        heard_by = dict.fromkeys(nodes, 0)
        for node in nodes:
            for other in hearings[node].hears:
                if other in bits and other != node:
                    hears[node] |= bits[other]
                    heard_by[other] |= bits[node]
        self._neighbours = [hears[node] & heard_by[node] for node in nodes]
        self._rejoining = sum(bits[node] for node in nodes if hearings[node].is_rejoining)
        self._views: dict[ViewKey, int] = {}
        for node in nodes:
            if (view := hearings[node].view) != NO_KEY:
                self._views[view] = self._views.get(view, 0) | bits[node]
        self._ages = [hearings[node].since or NEWCOMER for node in nodes]
        self._best = self._steps = 0
        self._best_score = -1
        self._best_rank: _Rank | None = None

    def members(self, clique: int) -> tuple[int, ...]:
        return tuple(node for index, node in enumerate(self._nodes) if clique >> index & 1)

    def best_clique(self, candidates: int) -> int:
        self._best, self._best_score, self._steps = candidates & -candidates, -1, 0
        self._search(0, candidates, 0)
        return self._best

    def _score(self, clique: int) -> int:
        """Return the primary score, which nearly always decides: the number of incumbents if they are a majority, then
        the size.
        """
        awake = self._incumbents(clique & ~self._rejoining)
        majority = awake if 2 * awake > self._configured else 0
        return majority << 16 | clique.bit_count()

    def _rank(self, clique: int) -> _Rank:
        """Return the tie-breaker for cliques with equal scores. The lowest rank is the best."""
        ages = tuple(sorted(age for index, age in enumerate(self._ages) if clique >> index & 1))
        rejoining = (clique & self._rejoining).bit_count()
        return rejoining, -self._incumbents(clique), ages, self.members(clique)

    def _incumbents(self, clique: int) -> int:
        return max([(clique & view).bit_count() for view in self._views.values()], default=0)

    def _search(self, clique: int, open_: int, closed: int) -> None:
        """Run the Bron-Kerbosch algorithm with a pivot, in an order that depends only on the node IDs.

        Branches that cannot beat the best clique so far are pruned.
        """
        self._steps += 1
        if self._steps > STEPS_MAX or self._score(clique | open_) < self._best_score:
            return
        if not open_:
            if not closed:
                self._keep_if_best(clique)
            return
        count = -1
        pivot = 0
        for index in _bit_indices(open_ | closed):
            near = (self._neighbours[index] & open_).bit_count()
            if near > count:
                count, pivot = near, index
        for index in _bit_indices(open_ & ~self._neighbours[pivot]):
            near = self._neighbours[index]
            self._search(clique | 1 << index, open_ & near, closed & near)
            open_ &= ~(1 << index)
            closed |= 1 << index

    def _keep_if_best(self, clique: int) -> None:
        score = self._score(clique)
        if score > self._best_score:
            self._best, self._best_score, self._best_rank = clique, score, None
        elif score == self._best_score:
            rank = self._rank(clique)
            if self._best_rank is None:
                self._best_rank = self._rank(self._best)
            if rank < self._best_rank:
                self._best, self._best_rank = clique, rank


def _bit_indices(mask: int) -> list[int]:
    """Return the indices of the bits that are set, in ascending order."""
    indices = []
    while mask:
        lowest = mask & -mask
        indices.append(lowest.bit_length() - 1)
        mask ^= lowest
    return indices
