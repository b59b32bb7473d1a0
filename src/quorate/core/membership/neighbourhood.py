"""Chooses the members of this node's next *view* (agreed member list), also when only some nodes can hear each other.

The members of a view must all hear each other. If A and C both hear B but not each other, the view is either A and B,
or B and C, and all three must make the same choice. So each node reports in its heartbeats (*beats*) which nodes it
hears, and also relays the reports of those nodes. Every node then applies the same criteria, which are listed under
"Member selection" below.

For a node that is heard here, its own report is used. For any other node, the latest relayed report is used for one
*token* (the failure detection timeout). A node that failed to do its part in agreeing on a view is *shunned*: it is
left out of the choice for a while.

Handling a beat that repeats the previous one costs the same regardless of the number of nodes. Relayed reports are
searched only when the members have to be chosen again.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import msgspec

from quorate.core.membership.links import FailureDetector
from quorate.model.engine.wire import (
    FLAG_NEW_ROUND_REQUESTED,
    NO_VIEW_KEY,
    NODE_FLAGS_MASK,
    Heartbeat,
    RelayedNodeState,
    ViewKey,
)
from quorate.model.ids import NodeId


class _PeerReport(msgspec.Struct):
    """A peer's last beat, the peer's own connectivity taken from it, and its arrival time."""

    connectivity: Connectivity
    beat: Heartbeat
    received_at: int


class Neighbourhood:
    """The connectivity that each node reports. `version` increases with each change that can affect the choice of
    members.
    """

    def __init__(self, own_id: NodeId, detector: FailureDetector, token_ns: int) -> None:
        self._own_id = own_id
        self._detector = detector
        self._token_ns = token_ns
        self._direct_reports: dict[int, _PeerReport] = {}
        # like `_direct_reports`, but also with the peers that were lost less than a token ago
        self._recent_reports: dict[int, _PeerReport] = {}
        self._shunned_until: dict[int, int] = {}  # by node: the time until which it is shunned
        # the shunned nodes that have resumed from a pause; never iterated over
        self._shunned_after_pause: set[int] = set()
        self._cache_key: object = None
        self._cached_members: tuple[int, ...] = (own_id,)
        self.version = 0

    def apply_token_timeout(self, token_ns: int) -> None:
        """Adjust to new settings. The failure detector must already use them."""
        self._token_ns = token_ns
        for peer in [peer for peer in self._direct_reports if peer not in self._detector.peers]:
            del self._direct_reports[NodeId(peer)]
        self.version += 1

    @property
    def _node_count(self) -> int:
        return len(self._detector.peers) + 1

    def on_beat(self, peer: NodeId, beat: Heartbeat, now: int) -> bool:
        """Record a peer's beat, and return whether the peer's report about itself has changed."""
        previous_report = self._recent_reports.get(peer)
        if previous_report is None or not _has_same_own_state(previous_report.beat, beat):
            # `FLAG_NEW_ROUND_REQUESTED`: the peer is resuming from a pause
            connectivity = Connectivity(
                frozenset(beat.heard_peers), beat.view, bool(beat.flags & FLAG_NEW_ROUND_REQUESTED), beat.seniority
            )
        else:
            connectivity = previous_report.connectivity
        direct_report = self._direct_reports.get(peer)
        has_changed = (
            direct_report is None
            or direct_report.connectivity is not connectivity
            or (direct_report.beat.flags ^ beat.flags) & NODE_FLAGS_MASK != 0
        )
        # If this node hears all others, relayed reports do not matter.
        hears_all = len(self._detector.heard_peers) + 1 >= self._node_count
        if has_changed or not (
            hears_all or (previous_report is not None and _has_same_relayed_reports(previous_report.beat, beat))
        ):
            self.version += 1
        self._direct_reports[peer] = self._recent_reports[peer] = _PeerReport(connectivity, beat, now)
        return has_changed

    def forget_peer(self, peer: NodeId) -> None:
        if self._direct_reports.pop(peer, None) is not None:
            self.version += 1

    def view_of(self, peer: NodeId) -> ViewKey:
        report = self._direct_reports.get(peer)
        return report.connectivity.view if report else NO_VIEW_KEY

    def flags_of(self, peer: NodeId) -> int:
        report = self._direct_reports.get(peer)
        return report.beat.flags if report else 0

    def is_heard_by(self, node: NodeId, peer: NodeId) -> bool:
        """Return whether the peer's last beat says that it hears the node."""
        report = self._direct_reports.get(peer)
        return report is not None and node in report.connectivity.heard_nodes

    def list_broken_paths(self, nodes: tuple[NodeId, ...]) -> tuple[tuple[int, tuple[int, ...]], ...]:
        """Return each other peer whose beats still arrive, with those of `nodes` that lack two-way contact with it."""
        return tuple(
            (peer, tuple(node for node in nodes if self._is_deaf_to(node, peer) or self._is_deaf_to(peer, node)))
            for peer in self._detector.heard_peers
            if peer not in nodes
            and any(link.up and not link.is_suspect for link in self._detector.peers[peer].links.values())
        )

    def _is_deaf_to(self, receiver: NodeId, sender: NodeId) -> bool:
        return receiver in self._direct_reports and not self.is_heard_by(sender, receiver)

    def shun(self, peer: int, until: int) -> None:
        """Leave a peer out of the choice of members until the time `until`."""
        self._shunned_until[peer] = until
        self._shunned_after_pause.discard(peer)
        self.version += 1

    def shun_resumed_peer(self, peer: int, until: int) -> None:
        """Shun a node that was paused (a suspended VM, for example) and now waits for members of its former view."""
        self.shun(peer, until)
        self._shunned_after_pause.add(peer)

    def readmit(self, peers: Iterable[int]) -> bool:
        """Stop shunning those of `peers` that were shunned after a pause, and return whether there were any.

        Suppose that A and B have both resumed from a pause, and each waits for the other. When A names B in `peers`, B
        is readmitted, so that the two return together.
        """
        readmitted_peers = [peer for peer in peers if peer in self._shunned_after_pause]
        for peer in readmitted_peers:
            self._unshun(peer)
        return bool(readmitted_peers)

    def _unshun(self, peer: int) -> None:
        del self._shunned_until[peer]
        self._shunned_after_pause.discard(peer)
        self.version += 1

    def expire_entries(self, now: int) -> None:
        """End the shunning that has expired, and drop the reports that are older than a token."""
        for node in [node for node, until in self._shunned_until.items() if until <= now]:
            self._unshun(node)
        for node in [
            node for node, report in self._recent_reports.items() if report.received_at + self._token_ns <= now
        ]:
            del self._recent_reports[node]
            self.version += 1

    def choose_members(self, own_view: ViewKey, is_rejoining: bool, own_member_since: int) -> tuple[int, ...]:
        """Return the sorted members of the view that this node should be in."""
        cache_key = (self.version, self._detector.version, own_view, is_rejoining)
        if cache_key != self._cache_key:
            self._cache_key = cache_key
            connectivities = self._connectivities(
                Connectivity(frozenset(self._detector.heard_peers), own_view, is_rejoining, own_member_since)
            )
            self._cached_members = choose_clique_members(self._own_id, connectivities, self._node_count)
        return self._cached_members

    def _connectivities(self, own_connectivity: Connectivity) -> dict[int, Connectivity]:
        heard_peers = self._detector.heard_peers
        connectivities = {int(self._own_id): own_connectivity}
        if len(heard_peers) + 1 < self._node_count:
            connectivities.update(self._relayed_connectivities(frozenset(heard_peers) | {self._own_id}))
        for peer in heard_peers:
            report = self._direct_reports.get(peer)
            if report is not None and peer not in self._shunned_until:
                connectivities[peer] = report.connectivity
        return connectivities

    def _relayed_connectivities(self, known_nodes: frozenset[int]) -> dict[int, Connectivity]:
        """Return the latest relayed report about each node that is not in `known_nodes`."""
        relayed: dict[int, Connectivity] = {}
        for peer, reporter in sorted(self._recent_reports.items(), key=lambda item: (item[1].received_at, item[0])):
            beat = reporter.beat
            reporter_group = reporter.connectivity.heard_nodes | {peer}
            if not known_nodes >= reporter_group:
                for node, since in beat.matching_peers_with_seniority():
                    if node not in known_nodes:
                        relayed[node] = Connectivity(reporter_group - {node}, beat.view, member_since=since)
            for row in beat.relayed_states:
                if row.node not in known_nodes:
                    relayed[row.node] = Connectivity(
                        frozenset(row.heard_peers), row.view, row.is_rejoining, row.seniority
                    )
        return dict(sorted(relayed.items()))

    def do_members_agree(self, members: tuple[int, ...]) -> bool:
        """Return whether each member reports that it hears exactly the other members, so that there is nothing more to
        wait for.
        """
        member_set = frozenset(members)
        if frozenset(self._detector.heard_peers) | {self._own_id} != member_set:
            return False
        return all(
            node in self._direct_reports and self._direct_reports[node].connectivity.heard_nodes | {node} == member_set
            for node in members
            if node != self._own_id
        )

    def reports_to_relay(self, own_view: ViewKey) -> tuple[tuple[tuple[int, int], ...], tuple[RelayedNodeState, ...]]:
        """Return what this node relays about the peers that it hears.

        The first item lists the peers whose view and connectivity equal this node's, each with its seniority (the
        counter of the view in which it joined). The second has a full row for each other peer.
        """
        own_group = frozenset(self._detector.heard_peers) | {self._own_id}
        matching_peers = []
        rows = []
        for peer in self._detector.heard_peers:
            report = self._direct_reports.get(peer)
            if report is None:
                continue
            connectivity = report.connectivity
            if (
                connectivity.view == own_view
                and connectivity.heard_nodes | {peer} == own_group
                and not connectivity.is_rejoining
            ):
                matching_peers.append((int(peer), connectivity.member_since))
            else:
                rows.append(
                    RelayedNodeState(
                        peer,
                        connectivity.view,
                        tuple(sorted(connectivity.heard_nodes)),
                        connectivity.member_since,
                        connectivity.is_rejoining,
                    )
                )
        return tuple(matching_peers), tuple(rows)


def _has_same_own_state(previous: Heartbeat, beat: Heartbeat) -> bool:
    return (previous.heard_peers, previous.view, previous.flags & FLAG_NEW_ROUND_REQUESTED, previous.seniority) == (
        beat.heard_peers,
        beat.view,
        beat.flags & FLAG_NEW_ROUND_REQUESTED,
        beat.seniority,
    )


def _has_same_relayed_reports(previous: Heartbeat, beat: Heartbeat) -> bool:
    return (previous.matching_peers, previous.relayed_states, previous.matching_seniority_offsets) == (
        beat.matching_peers,
        beat.relayed_states,
        beat.matching_seniority_offsets,
    )


# Member selection.
#
# The members of a view must all hear each other in both directions, so they form a clique. The code below uses every
# node's report to choose the one group that this node should be in. Nodes with the same information make the same
# choice: the best clique, then the best among the remaining nodes, and so on. Votes and permissions are decided in
# core/quorum.
#
# Cliques are compared by these criteria, in order:
# 1. the most incumbents (members of one current view), provided that they are a majority of all configured nodes and
#    are not resuming from a pause;
# 2. the largest size;
# 3. the fewest nodes that are resuming from a pause;
# 4. the most incumbents;
# 5. the longest-standing members;
# 6. the lowest IDs.
#
# An existing majority therefore stays together. If a joining node is not heard by all members of that majority, it has
# to wait and displaces none of them, however often it tries. A partition without a majority may lose a member to a
# larger one, because it could do nothing anyway.
#
# The search for each clique takes at most `SEARCH_STEPS_MAX` steps (nodes that all hear each other need one step each). After
# that, the best clique found so far is used.

SEARCH_STEPS_MAX = 2048
# the `member_since` that is assumed for a node without a view; it is higher than any real view counter
NEWCOMER_SENIORITY = 1 << 63

_Rank = tuple[int, int, tuple[int, ...], tuple[int, ...]]


class Connectivity(msgspec.Struct, frozen=True):
    """One node's report of its connectivity."""

    heard_nodes: frozenset[int]  # the nodes that it hears, excluding itself
    view: ViewKey
    is_rejoining: bool = False  # it is resuming from a pause
    # the number of the view in which the node joined its current fellow members; 0 if it has no view
    member_since: int = 0


def choose_clique_members(own_id: int, connectivities: Mapping[int, Connectivity], node_count: int) -> tuple[int, ...]:
    """Return the sorted members of the clique that contains the node `own_id`.

    `connectivities` must include `own_id`. `node_count` is the total number of configured nodes.
    """
    nodes = tuple(sorted(connectivities))
    search = _CliqueSearch(nodes, connectivities, node_count)
    remaining = (1 << len(nodes)) - 1
    own_bit = 1 << nodes.index(own_id)
    while True:
        clique = search.best_clique(remaining)
        if clique & own_bit:
            return search.members(clique)
        remaining &= ~clique


class _CliqueSearch:
    """Searches for the best clique. A set of nodes is an integer bit mask, with the lowest node ID in the lowest bit."""

    def __init__(self, nodes: tuple[int, ...], connectivities: Mapping[int, Connectivity], node_count: int) -> None:
        self._nodes = nodes
        self._node_count = node_count
        bits = {node: 1 << index for index, node in enumerate(nodes)}
        hears = dict.fromkeys(nodes, 0)
        heard_by = dict.fromkeys(nodes, 0)
        for node in nodes:
            for heard_node in connectivities[node].heard_nodes:
                if heard_node in bits and heard_node != node:
                    hears[node] |= bits[heard_node]
                    heard_by[heard_node] |= bits[node]
        self._neighbours = [hears[node] & heard_by[node] for node in nodes]
        self._rejoining_mask = sum(bits[node] for node in nodes if connectivities[node].is_rejoining)
        self._masks_by_view: dict[ViewKey, int] = {}
        for node in nodes:
            if (view := connectivities[node].view) != NO_VIEW_KEY:
                self._masks_by_view[view] = self._masks_by_view.get(view, 0) | bits[node]
        self._joined_in_view = [connectivities[node].member_since or NEWCOMER_SENIORITY for node in nodes]
        self._best_clique_mask = self._steps = 0
        self._best_score = -1
        self._best_rank: _Rank | None = None

    def members(self, clique: int) -> tuple[int, ...]:
        return tuple(node for index, node in enumerate(self._nodes) if clique >> index & 1)

    def best_clique(self, candidates: int) -> int:
        self._best_clique_mask, self._best_score, self._steps = candidates & -candidates, -1, 0
        self._search(0, candidates, 0)
        return self._best_clique_mask

    def _score(self, clique: int) -> int:
        """Return the primary score, which nearly always decides: the number of incumbents if they are a majority, then
        the size.
        """
        incumbents = self._incumbent_count(clique & ~self._rejoining_mask)
        majority = incumbents if 2 * incumbents > self._node_count else 0
        return majority << 16 | clique.bit_count()

    def _rank(self, clique: int) -> _Rank:
        """Return the tie-breaker for cliques with equal scores. The lowest rank is the best."""
        ages = tuple(sorted(age for index, age in enumerate(self._joined_in_view) if clique >> index & 1))
        rejoining = (clique & self._rejoining_mask).bit_count()
        return rejoining, -self._incumbent_count(clique), ages, self.members(clique)

    def _incumbent_count(self, clique: int) -> int:
        return max([(clique & view).bit_count() for view in self._masks_by_view.values()], default=0)

    def _search(self, clique: int, candidates: int, excluded: int) -> None:
        """Run the Bron-Kerbosch algorithm with a pivot, in an order that depends only on the node IDs.

        Branches that cannot beat the best clique so far are pruned.
        """
        self._steps += 1
        if self._steps > SEARCH_STEPS_MAX or self._score(clique | candidates) < self._best_score:
            return
        if not candidates:
            if not excluded:
                self._keep_if_best(clique)
            return
        most_neighbours = -1
        pivot = 0
        for index in _bit_indices(candidates | excluded):
            neighbours = (self._neighbours[index] & candidates).bit_count()
            if neighbours > most_neighbours:
                most_neighbours, pivot = neighbours, index
        for index in _bit_indices(candidates & ~self._neighbours[pivot]):
            neighbours = self._neighbours[index]
            self._search(clique | 1 << index, candidates & neighbours, excluded & neighbours)
            candidates &= ~(1 << index)
            excluded |= 1 << index

    def _keep_if_best(self, clique: int) -> None:
        score = self._score(clique)
        if score > self._best_score:
            self._best_clique_mask, self._best_score, self._best_rank = clique, score, None
        elif score == self._best_score:
            rank = self._rank(clique)
            if self._best_rank is None:
                self._best_rank = self._rank(self._best_clique_mask)
            if rank < self._best_rank:
                self._best_clique_mask, self._best_rank = clique, rank


def _bit_indices(mask: int) -> list[int]:
    """Return the indices of the bits that are set, in ascending order."""
    indices = []
    while mask:
        lowest = mask & -mask
        indices.append(lowest.bit_length() - 1)
        mask ^= lowest
    return indices
