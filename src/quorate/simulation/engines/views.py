"""A fast model of the group layer that implements only its contract: views (agreed memberships) and totally ordered
messages.

The real engines have their own simulations (`group`, `corosync`), in which every heartbeat is sent; those make up most
of the cost of simulating a cluster. Here a view follows directly from the network's cuts and from which engines are
running.

The model keeps these properties of the real engines. A loss is noticed after the token timeout, and a return sooner.
Nodes that move together from one view to the next have delivered the same messages. A message that the others have not
received is sent again. Each node receives each message at a different time.
"""

from __future__ import annotations

import itertools
import random
from collections import deque
from typing import Protocol

import msgspec

from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, NodeId, ViewId
from quorate.model.promises import Renewals
from quorate.model.settings.agreed import Agreed
from quorate.simulation.network import Network
from quorate.simulation.world import World

FLOW_NS = (50_000, 600_000)  # The latency from a node into the total order, and from there to each node.
RETURN_NS = (60 * MILLISECOND, 400 * MILLISECOND)  # The time to agree on a view with an additional node.
# How often to retry a view that waits for a stalled member that has not timed out yet.
SLEEPER_NS = 100 * MILLISECOND
ROOM_BYTES = 4096  # The flow-control window on a slow link.


class Host(Protocol):
    """A node as the group layer sees it."""

    @property
    def id(self) -> int: ...
    def hears(self, event: group.EngineEvent) -> None: ...


class _Entry(msgspec.Struct, frozen=True):
    """One entry in a ring's total order. `kind` is "data", "join" or "leave". `run` identifies the run of the sender's
    manager.
    """

    kind: str
    sender: int
    run: int = 0
    token: int = 0
    payload: bytes = b""


class _Ring(msgspec.Struct):
    """A set of nodes that can all reach each other, and the total order of their messages."""

    id: ViewId
    nodes: tuple[int, ...]
    entries: list[_Entry] = msgspec.field(default_factory=list)


class _Seat:
    """The state of one node's engine."""

    def __init__(self, host: Host) -> None:
        self.host = host
        self.counter = 0  # The counter of the newest view that it has seen.
        self.away_since: int | None = 0  # Since when it has been stopped or stalled, or None while it runs.
        self.agreed: Agreed | None = None  # The agreed settings that it uses.
        self.runs = False
        self.begin()

    def begin(self) -> None:
        self.ring: _Ring | None = None
        self.position = 0
        self.minor = 0
        self.managers: dict[int, int] = {}  # Node -> manager run, as of this node's position in the order.
        self.queue: deque[_Entry] = deque()
        self.manager = 0  # The run of the manager that wants to be a member, or 0 for none.
        self.renewers: set[int] = set()  # As in `Conversation`. Never iterated.
        self.is_flowing = self.is_pumping = False


class Views:
    """The engines of all nodes. The simulation reports events with `on_started`, `on_exited`, `on_stalled`,
    `on_resumed` and `wires_changed`.
    """

    def __init__(self, world: World, network: Network, token_ns: int) -> None:
        self.world = world
        self.network = network
        self.token_ns = token_ns
        self._luck: random.Random = world.stream("views")
        self._seats: dict[int, _Seat] = {}
        self._crowded_until = -1

    def add(self, host: Host) -> None:
        self._seats[host.id] = _Seat(host)

    def started(self, node: int, agreed: Agreed | None = None) -> None:
        """Record that an engine has started. `agreed` are the settings that it finds on its disk."""
        seat = self._seats[node]
        seat.begin()
        seat.agreed = agreed
        seat.runs, seat.away_since = True, None
        self._look_after(self._between(RETURN_NS))

    def ended(self, node: int, *, said_goodbye: bool = False) -> None:
        seat = self._seats[node]
        if seat.runs:
            patience = self._between(RETURN_NS) if said_goodbye else self.token_ns
            ring = seat.ring
            seat.runs, seat.away_since = False, self.world.now + patience - self.token_ns
            seat.begin()
            for other in ring.nodes if said_goodbye and ring is not None else ():
                if other != node and self._hears(other, other) and not self._is_silent(node, other):
                    self._tell_link(self._seats[other], node, "the peer said good-bye")
            self._look_after(patience)

    def slept(self, node: int) -> None:
        seat = self._seats[node]
        if seat.runs and seat.away_since is None:
            seat.away_since = self.world.now
            self._look_after(self.token_ns)

    def woke(self, node: int) -> None:
        seat = self._seats[node]
        if seat.runs:
            seat.away_since = None
            self._resume()
            self._look_after(self._between(RETURN_NS))

    def wires_changed(self) -> None:
        self._resume()
        self._look_after(self._between(RETURN_NS))
        self._look_after(self.token_ns + MILLISECOND)

    def asked(self, node: int, request: group.EngineRequest) -> None:
        seat = self._seats[node]
        match request:
            case group.Submit():
                if seat.manager:
                    self._queue(seat, _Entry("data", node, seat.manager, request.token, request.payload))
                else:
                    seat.host.hears(group.SubmissionLost(token=request.token, cause="left"))
            case group.Join():
                seat.manager = request.incarnation
                if any(other.agreed != seat.agreed for other in self._seats.values()):
                    self._look_after(self._between(RETURN_NS))  # It can now receive newer settings.
                self._queue(seat, _Entry("join", node, request.incarnation))
            case group.Leave():
                self.manager_gone(node)
            case group.Reconfigure(agreed=agreed):
                seat.agreed = agreed
                self.network.acquaint(node, (each.id for each in agreed.nodes))
                self.wires_changed()
                seat.host.hears(group.Reconfigured(epoch=agreed.epoch, problem=""))
            case group.StatusAsked():
                pass

    def manager_gone(self, node: int) -> None:
        seat = self._seats[node]
        if seat.manager:
            self._queue(seat, _Entry("leave", node, seat.manager))
            seat.manager = 0

    def crowd(self, node: int, duration: int) -> None:
        """Simulate a slow link: for `duration`, the engine accepts no more entries from its manager. Accepted entries
        are still delivered.
        """
        host = self._seats[node].host
        self._crowded_until = max(self._crowded_until, self.world.now + duration)
        host.hears(group.FlowControl(room_bytes=0))
        self.world.after(duration, lambda: host.hears(group.FlowControl(room_bytes=ROOM_BYTES)))

    @property
    def is_crowded(self) -> bool:
        """Whether any link is currently slow."""
        return self.world.now <= self._crowded_until

    def renewals(self, node: int, now: int) -> Renewals | None:
        """Return the lease renewals that heartbeats would give this node, or None while its engine is not running.
        `now` is by its own clock.
        """
        seat = self._seats[node]
        ring = seat.ring
        if ring is None or seat.away_since is not None:
            return None
        is_member = seat.manager != 0 and seat.managers.get(node) == seat.manager
        if is_member:
            seat.renewers = set(ring.nodes)
        answering = (
            peer for peer in ring.nodes if peer != node and peer in seat.renewers and self._seats[peer].ring is ring
        )
        peers = tuple((peer, now) for peer in answering if self._hears(node, peer) and self._hears(peer, node))
        return Renewals(
            view=ViewId(ring.id.counter, ring.id.coordinator, seat.minor),
            peers=peers,
            manager_at=now if is_member else 0,
        )

    def heard(self, node: int) -> tuple[int, bool]:
        """Return this node's position in its view's order, and whether it has more to receive or to send."""
        seat = self._seats[node]
        return seat.position, bool(seat.queue) or (seat.ring is not None and seat.position < len(seat.ring.entries))

    def _between(self, span: tuple[int, int]) -> int:
        return self._luck.randint(*span)

    def _queue(self, seat: _Seat, entry: _Entry) -> None:
        seat.queue.append(entry)
        if not seat.is_flowing:
            seat.is_flowing = True
            self.world.after(self._between(FLOW_NS), lambda: self._flow(seat))

    def _flow(self, seat: _Seat) -> None:
        """Append a node's queued entries to the order, if the coordinator can hear the node."""
        seat.is_flowing = False
        ring = seat.ring
        if ring is None or not seat.queue or not self._hears(ring.id.coordinator, seat.host.id):
            return  # This is retried when something changes.
        ring.entries.extend(seat.queue)
        seat.queue.clear()
        for member in ring.nodes:
            self._pump_later(self._seats[member])

    def _pump_later(self, seat: _Seat) -> None:
        if not seat.is_pumping:
            seat.is_pumping = True
            self.world.after(self._between(FLOW_NS), lambda: self._pump(seat))

    def _pump(self, seat: _Seat) -> None:
        seat.is_pumping = False
        ring = seat.ring
        if ring is not None and self._hears(seat.host.id, ring.id.coordinator):
            self._deliver(seat, ring, len(ring.entries))

    def _deliver(self, seat: _Seat, ring: _Ring, end: int) -> None:
        while seat.ring is ring and seat.position < end:
            entry = ring.entries[seat.position]
            seat.position += 1
            self._hand_over(seat, ring, entry)

    def _hand_over(self, seat: _Seat, ring: _Ring, entry: _Entry) -> None:
        me, managers = seat.host.id, seat.managers
        if entry.kind == "data":
            if managers.get(entry.sender) == entry.run and managers.get(me) == seat.manager != 0:
                token = entry.token if entry.sender == me else None
                view = ViewId(ring.id.counter, ring.id.coordinator, seat.minor)
                seat.host.hears(
                    group.Delivered(view=view, sender=NodeId(entry.sender), payload=entry.payload, token=token)
                )
            return
        before = dict(managers)
        if entry.kind == "join":
            managers[entry.sender] = entry.run
        elif managers.get(entry.sender) == entry.run:
            del managers[entry.sender]
        else:
            return
        seat.minor += 1
        together = {node for node, run in managers.items() if before.get(node) == run}
        self._tell_view(seat, ring, together if me in together else set())

    def _tell_view(self, seat: _Seat, ring: _Ring, together: set[int]) -> None:
        me = seat.host.id
        if not seat.manager or seat.managers.get(me) != seat.manager:
            return
        members = tuple(NodeId(node) for node in sorted(seat.managers))
        view = group.View(
            id=ViewId(ring.id.counter, ring.id.coordinator, seat.minor),
            nodes=tuple(NodeId(node) for node in ring.nodes),
            members=members,
            transitional=tuple(node for node in members if node in together or node == me),
        )
        seat.host.hears(group.ViewChanged(view=view))

    def _hears(self, node: int, other: int) -> bool:
        """Return whether a message from `other` would reach `node` now."""
        if self._seats[node].away_since is not None or self._seats[other].away_since is not None:
            return False
        return node == other or not self.network.has_cuts() or self.network.unreachable_since(other, node) is None

    def _is_silent(self, source: int, target: int) -> bool:
        return self.network.has_cuts() and self.network.unreachable_since(source, target) is not None

    def _resume(self) -> None:
        """Resume sending and delivery after links or engines have come back."""
        for seat in self._seats.values():
            if seat.queue and not seat.is_flowing:
                seat.is_flowing = True
                self.world.after(self._between(FLOW_NS), lambda seat=seat: self._flow(seat))  # type: ignore[misc]
            if seat.ring is not None and seat.position < len(seat.ring.entries):
                self._pump_later(seat)

    def _look_after(self, delay: int) -> None:
        self.world.after(delay, self._look)

    def _are_apart(self, a: int, b: int) -> bool:
        """Return whether two nodes have been disconnected, in either direction, for longer than the token timeout."""
        if not self.network.has_cuts():
            return False
        for source, target in ((a, b), (b, a)):
            since = self.network.unreachable_since(source, target)
            if since is not None and self.world.now - since >= self.token_ns:
                return True
        return False

    def _look(self) -> None:
        """Form the views that the current links and engines allow, where they differ from the existing ones."""
        self._teach()
        now = self.world.now
        present = [
            node
            for node, seat in sorted(self._seats.items())
            if seat.away_since is None or now - seat.away_since < self.token_ns
        ]
        is_waiting = False
        for nodes in self._groups(present):
            rings = {id(self._seats[node].ring) for node in nodes}
            ring = self._seats[nodes[0]].ring
            if len(rings) == 1 and ring is not None and ring.nodes == nodes:
                continue
            if any(self._seats[node].away_since is not None or self._is_cut_off(node, nodes) for node in nodes):
                if not is_waiting:  # Only once for all groups, or the number of checks would double each time.
                    self._look_after(SLEEPER_NS)
                is_waiting = True
                continue
            stayed = tuple(node for node in nodes if self._seats[node].ring is not None)
            if self._has_restarted(nodes) and self._luck.random() < 0.5:
                for node in stayed:  # First drop the previous incarnations of the others.
                    for peer in nodes:
                        if peer not in stayed:
                            self._tell_link(self._seats[node], peer, "the peer restarted")
                self._form(stayed)
                self._look_after(self._between(RETURN_NS))
                continue
            self._form(nodes)

    def _teach(self) -> None:
        """Send newer settings to each node that can reach a node in another view that has them."""
        for seat in self._seats.values():
            for other in self._seats.values():
                theirs, own = other.agreed, seat.agreed
                if (
                    theirs is None
                    or (own is not None and own.epoch >= theirs.epoch)
                    or seat.ring is other.ring is not None
                ):
                    continue
                if (
                    seat.runs
                    and seat.manager
                    and self._hears(seat.host.id, other.host.id)
                    and self._hears(other.host.id, seat.host.id)
                ):
                    seat.host.hears(group.SettingsHeard(agreed=theirs))

    def _tell_link(self, seat: _Seat, peer: int, cause: str) -> None:
        if seat.manager:
            for link in self.network.links:
                seat.host.hears(group.LinkChanged(peer=NodeId(peer), link=link, up=False, cause=cause))

    def _has_restarted(self, nodes: tuple[int, ...]) -> bool:
        """Return whether one of the nodes has a new engine while its previous one is still in the others' view."""
        known = {node for other in nodes if (ring := self._seats[other].ring) is not None for node in ring.nodes}
        return any(self._seats[node].ring is None and node in known for node in nodes)

    def _is_cut_off(self, node: int, nodes: tuple[int, ...]) -> bool:
        """Return whether a node has been cut off for less than the token timeout. No view can form with it, but it is
        not yet declared lost.
        """
        return self.network.has_cuts() and any(
            self.network.unreachable_since(node, other) is not None for other in nodes if other != node
        )

    def _groups(self, present: list[int]) -> list[tuple[int, ...]]:
        """Split the nodes into fully connected sets. Larger sets are preferred, then those that were together, then
        those with the lowest ids.
        """
        parts = self._parts(present) if self.network.has_cuts() else None
        if parts is not None:
            return sorted(parts, key=lambda nodes: (-len(nodes), -self._most_of_one_ring(nodes), nodes))
        found: list[tuple[int, ...]] = []
        left = present
        while left:
            if not self.network.has_cuts():
                return [*found, tuple(left)]
            for size in range(len(left), 0, -1):
                fitting = [
                    nodes
                    for nodes in itertools.combinations(left, size)
                    if not any(self._are_apart(a, b) for a, b in itertools.combinations(nodes, 2))
                ]
                if fitting:
                    best = max(fitting, key=lambda nodes: (self._most_of_one_ring(nodes), [-node for node in nodes]))
                    found.append(best)
                    left = [node for node in left if node not in best]
                    break
        return found

    def _parts(self, present: list[int]) -> list[tuple[int, ...]] | None:
        """Return the partitions of a clean split, in which no node reaches another partition, or None if the split is
        not that simple.
        """
        heard = {
            node: tuple(other for other in present if other == node or not self._are_apart(node, other))
            for node in present
        }
        return (
            list(dict.fromkeys(heard.values()))
            if all(heard[other] == side for side in heard.values() for other in side)
            else None
        )

    def _most_of_one_ring(self, nodes: tuple[int, ...]) -> int:
        rings = [id(ring) for node in nodes if (ring := self._seats[node].ring) is not None]
        return max((rings.count(ring) for ring in rings), default=0)

    def _form(self, nodes: tuple[int, ...]) -> None:
        """Form a new view. Nodes from the same old view first deliver the same entries of it, and undelivered entries
        are sent again.
        """
        seats = [self._seats[node] for node in nodes]
        together: dict[int, set[int]] = {}
        for seat in seats:
            if seat.ring is not None:
                together.setdefault(id(seat.ring), set()).add(seat.host.id)
        for seat in seats:
            if seat.ring is not None:
                self._deliver(seat, seat.ring, self._agreed_end(seat.ring, together[id(seat.ring)]))
        if not all(seat.runs for seat in seats):  # A delivered message has made an engine exit.
            self._look_after(self._between(RETURN_NS))
            return
        managers: dict[int, int] = {}
        for seat in seats:
            ring, me = seat.ring, seat.host.id
            if ring is not None:
                unheard = [entry for entry in ring.entries[seat.position :] if entry.sender == me]
                seat.queue.extendleft(reversed(unheard))
            if seat.managers.get(me):
                managers[me] = seat.managers[me]
        former = {seat.host.id: (id(seat.ring), seat.managers) for seat in seats}
        counter = max(seat.counter for seat in seats) + 1
        new = _Ring(id=ViewId(counter, min(nodes)), nodes=nodes)
        for seat in seats:
            seat.renewers &= together.get(id(seat.ring), set())
            seat.counter, seat.ring, seat.position, seat.minor = counter, new, 0, 0
            seat.managers = dict(managers)
        for seat in seats:
            me = seat.host.id
            came_from, known = former[me]
            along = {node for node, run in managers.items() if former[node][0] == came_from and known.get(node) == run}
            self._tell_view(seat, new, along)
        self._resume()

    def _agreed_end(self, ring: _Ring, together: set[int]) -> int:
        """Return the position up to which the nodes that continue together know the order of the old view."""
        if ring.id.coordinator in together:
            return len(ring.entries)
        return max(self._seats[node].position for node in together)
