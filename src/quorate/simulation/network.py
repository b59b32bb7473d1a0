"""The simulated network: links between nodes that can lose, delay, reorder, duplicate, block and replay datagrams.

This module decides whether and when a datagram arrives. It knows only the size of a datagram, not its content.
Randomness comes from the world's "network" stream. A fault applies to a link (None: all links) and to a direction, so
one-way cuts are possible.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Sized
from functools import partial
from typing import Any

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.world import World

Receiver = Callable[[str, int, Any], None]  # link, source, datagram

DELAY_NS_MAX = MILLISECOND // 2
RECORDED_MAX = 64  # the number of old datagrams per source that are kept for replay


class LinkConditions(msgspec.Struct):
    """The behaviour of a link that is not cut. The probabilities apply per datagram and receiver."""

    delay_ns_min: int = MILLISECOND // 10
    delay_ns_max: int = DELAY_NS_MAX
    loss: float = 0.0
    duplicate: float = 0.0
    reorder: float = 0.0  # a reordered datagram is delayed by up to `reorder_ns` more
    reorder_ns: int = 20 * MILLISECOND
    bytes_per_second: int = 0  # 0: no limit


class Network:
    """All links of one cluster. `attach` makes a node reachable, and `send` tries to reach it."""

    def __init__(self, world: World, links: Iterable[str]) -> None:
        self.world = world
        self.links = tuple(links)
        self.conditions = {link: LinkConditions() for link in self.links}
        self._random = world.random_stream("network")
        self._draw = self._random.random
        self._draw_separate = world.random_stream("network-aside").random
        self._receivers: dict[int, Receiver] = {}
        self._cuts: dict[tuple[str, int, int], int] = {}  # (link, source, target) -> time of the cut
        # (link, source, target) -> largest size in bytes that passes
        self._size_limits: dict[tuple[str, int, int], int] = {}
        # pairs of nodes whose settings or engines do not match -> since when
        self._mismatched_pairs: dict[tuple[int, int], int] = {}
        self._known_peers: dict[int, frozenset[int]] = {}
        self._engines: dict[int, str] = {}
        self._busy_until: dict[tuple[str, int, int], int] = {}
        self.last_fault_at = -(10**18)
        self._recorded_datagrams: dict[int, deque[tuple[str, int, Sized]]] = {}
        self.counters = dict.fromkeys(("sent", "lost", "cut", "duplicated", "reordered", "replayed", "arrived"), 0)

    def attach(self, node: int, receiver: Receiver) -> None:
        self._receivers[node] = receiver
        self._recorded_datagrams.setdefault(node, deque(maxlen=RECORDED_MAX))

    def set_known_peers(self, node: int, peers: Iterable[int], engine: str = "") -> None:
        """Let a node reach only `peers`, and of those only the ones that run the same `engine`.

        The engine is the messaging layer, such as "corosync". With "", the node keeps its current one.

        This is not a fault, and `heal` does not undo it.
        """
        self._engines[node] = engine or self._engines.get(node, "")
        self._known_peers[node] = frozenset(peers) | {node}
        for peer, peers_of_peer in self._known_peers.items():
            for pair in ((node, peer), (peer, node)):
                if (
                    peer in self._known_peers[node]
                    and node in peers_of_peer
                    and self._engines[node] == self._engines[peer]
                ):
                    self._mismatched_pairs.pop(pair, None)
                else:
                    self._mismatched_pairs.setdefault(pair, self.world.now)

    def cut(self, source: int, target: int, link: str | None = None) -> None:
        """Drop all datagrams from `source` to `target`. The other direction is not affected."""
        for name in self.links if link is None else (link,):
            self._cuts.setdefault((name, source, target), self.world.now)
        self.last_fault_at = self.world.now

    def restore(self, source: int, target: int, link: str | None = None) -> None:
        """Undo a `cut`."""
        for name in self.links if link is None else (link,):
            if self._cuts.pop((name, source, target), None) is not None:
                self.last_fault_at = self.world.now

    def drop_large_datagrams(self, source: int, target: int, bytes_max: int, link: str | None = None) -> None:
        """Silently drop large datagrams from `source` to `target`, as a path with a smaller MTU does."""
        for name in self.links if link is None else (link,):
            self._size_limits[name, source, target] = bytes_max
        self.last_fault_at = self.world.now

    def partition(self, *partitions: Iterable[int]) -> None:
        """Split the network, so that only nodes of the same partition reach each other. A node in no partition is
        isolated.
        """
        partition_of = {node: index for index, nodes in enumerate(partitions) for node in nodes}
        for source in self._receivers:
            for target in self._receivers:
                # The negative defaults put each unlisted node into a partition of its own.
                if source != target and (partition_of.get(source, -source) != partition_of.get(target, -target)):
                    self.cut(source, target)
                elif source != target:
                    self.restore(source, target)

    def heal(self) -> None:
        """Remove all cuts, size limits, loss, duplication, reordering and congestion."""
        self.last_fault_at = self.world.now
        self._cuts.clear()
        self._size_limits.clear()
        for conditions in self.conditions.values():
            conditions.loss = conditions.duplicate = conditions.reorder = 0.0
            conditions.delay_ns_max = DELAY_NS_MAX

    def record_fault(self) -> None:
        """Record that the caller changed `conditions` directly, so that checkers do not count the time as free of
        faults.
        """
        self.last_fault_at = self.world.now

    def unreachable_since(self, source: int, target: int) -> int | None:
        """Return the time since which no link leads from `source` to `target`, or None if one does."""
        if (source, target) in self._mismatched_pairs:
            return self._mismatched_pairs[source, target]
        since = 0
        for link in self.links:
            cut_at = self._cuts.get((link, source, target))
            if cut_at is None:
                return None
            since = max(since, cut_at)
        return since

    def is_cut(self, source: int, target: int) -> bool:
        """Return whether all links from `source` to `target` are cut, whatever the settings of the two."""
        return all((link, source, target) in self._cuts for link in self.links)

    def has_cuts(self) -> bool:
        return bool(self._cuts or self._mismatched_pairs)

    def replay(self, source: int) -> None:
        """Send a recorded datagram to its original target again, as an attacker would."""
        recorded = self._recorded_datagrams.get(source)
        if not recorded:
            return
        link, target, data = recorded[self._random.randrange(len(recorded))]
        self.counters["replayed"] += 1
        self._arrive_later(link, source, target, data, self._random_delay_ns(link))

    def send(self, link: str, source: int, target: int, data: Sized, frames: int = 1, frame_bytes: int = 0) -> None:
        """Send a datagram.

        A datagram of several `frames` is lost if any frame is lost. `frame_bytes` is then the size of a full frame.
        """
        counters = self.counters
        counters["sent"] += 1
        if (link, source, target) in self._cuts:
            counters["cut"] += 1
            return
        if self._size_limits and (frame_bytes if frames > 1 else len(data)) > self._size_limits.get(
            (link, source, target), len(data)
        ):
            counters["lost"] += 1
            return
        conditions = self.conditions[link]
        draw = self._draw
        if conditions.loss and any(draw() < conditions.loss for _ in range(frames)):
            counters["lost"] += 1
            self.last_fault_at = self.world.now
            return
        min_delay_ns = conditions.delay_ns_min
        delay = min_delay_ns + int(draw() * (conditions.delay_ns_max - min_delay_ns))
        if conditions.bytes_per_second:
            delay += self._transmission_ns(link, source, target, len(data))
        if conditions.reorder and draw() < conditions.reorder:
            counters["reordered"] += 1
            delay += int(draw() * conditions.reorder_ns)
        if counters["sent"] % 37 == 0:  # Keep a sample for `replay`.
            self._recorded_datagrams[source].append((link, target, data))
        self._arrive_later(link, source, target, data, delay)
        if conditions.duplicate and draw() < conditions.duplicate:
            counters["duplicated"] += 1
            self._arrive_later(link, source, target, data, delay + self._random_delay_ns(link))

    def send_with_separate_rng(self, link: str, source: int, target: int, data: Sized) -> None:
        """Send a datagram under the usual conditions, but with a separate random stream.

        The extra datagram therefore does not change what happens to the other datagrams of a seed.
        """
        draw, sent = self._draw, self.counters["sent"]
        self._draw, self.counters["sent"] = self._draw_separate, 0
        try:
            self.send(link, source, target, data)
        finally:
            self._draw, self.counters["sent"] = draw, sent

    def _random_delay_ns(self, link: str) -> int:
        conditions = self.conditions[link]
        spread = conditions.delay_ns_max - conditions.delay_ns_min
        return conditions.delay_ns_min + int(self._draw() * spread)

    def _transmission_ns(self, link: str, source: int, target: int, size: int) -> int:
        """Return the time that a datagram needs on a slow line, including the wait for the datagrams before it."""
        rate = self.conditions[link].bytes_per_second
        if not rate:
            return 0
        path = (link, source, target)
        start = max(self._busy_until.get(path, 0), self.world.now)
        self._busy_until[path] = start + size * SECOND // rate
        return self._busy_until[path] - self.world.now

    def _arrive_later(self, link: str, source: int, target: int, data: Sized, delay: int) -> None:
        self.world.after(delay, partial(self._arrive, link, source, target, data))

    def _arrive(self, link: str, source: int, target: int, data: Sized) -> None:
        if (link, source, target) in self._cuts:
            self.counters["cut"] += 1
            return
        self.counters["arrived"] += 1
        self._receivers[target](link, source, data)
