"""A model of Corosync as its clients see it, in virtual time: rings, closed process groups (CPG) and quorum, with their
awkward cases.

On each node, Corosync's only client is the *engine*, quorate's membership and messaging process.

These behaviors are modeled:

* A new ring forms one token timeout after a node is lost, and sooner after one is gained.
* Nodes that move together from one ring to the next deliver the same last messages of the old ring. Other nodes may
  deliver different ones.
* A queued message may be sent in the new ring before the group is notified of that ring. A node that does not yet know
  the sender as a group member drops it.
* A frozen node misses what the others did, and returns either through a ring of its own or directly.
* Group membership changes arrive stepwise, in a different order on each node.
* The quorum callback arrives on a separate stream, early or late.
* A multicast is either queued or refused with "try again".

Ring membership depends only on the cuts in the simulated network, because Corosync repairs loss and reordering itself.
If every link has high loss, a ring occasionally re-forms with the same members.
"""

from __future__ import annotations

from collections import deque
from typing import Protocol

import msgspec

from quorate.core.corosync import interface
from quorate.model.ids import MILLISECOND
from quorate.simulation.network import Network
from quorate.simulation.world import World

_LATE_QUORUM_NS = 300 * MILLISECOND  # The longest delay of a late quorum callback.
_MULTICAST_REFUSAL_PROBABILITY = 0.1
_QUEUE_MAX = 50
_TOKEN_LOSS_THRESHOLD = 0.1  # With this much loss on every link, the token is occasionally lost.
# Multiplied by the loss rate, this is the chance of a lost token at each poll of the network.
_TOKEN_LOSS_FACTOR = 0.02


class CorosyncHost(Protocol):
    """A node as its Corosync sees it: whether Corosync gets CPU time, and the engine that is its client."""

    @property
    def id(self) -> int: ...
    @property
    def is_corosync_running(self) -> bool: ...
    @property
    def engine_run(self) -> int:
        """A number that differs for each run of the engine process, or 0 while there is none."""
        ...

    def on_group_event(self, event: interface.Event, client: int) -> None: ...
    def on_quorum_event(self, event: interface.Event) -> None: ...


class _Entry(msgspec.Struct, frozen=True):
    """One entry in a ring's total order. `kind` is "data", "join", "leave", or "sync" (the end of Corosync's own
    synchronization).
    """

    kind: str
    sender: int = 0
    data: bytes = b""
    joined_nodes: tuple[int, ...] = msgspec.field(
        default=(), name="joined"
    )  # For "sync": the nodes whose client has joined the process group.


class _RingLog(msgspec.Struct):
    """A ring, and the total order of what was sent in it."""

    id: interface.RingId
    members: tuple[int, ...]
    entries: list[_Entry] = msgspec.field(default_factory=list)
    is_synced: bool = False


class _Daemon:
    """The Corosync of one node. `group_members` is the group's membership as this node knows it."""

    def __init__(self, node: int) -> None:
        self.node = node
        self.highest_sequence = 0
        self.last_quorum_event_at = 0
        self.forget()  # This also initializes the other attributes.

    def forget(self) -> None:
        """Reset the state that is lost when Corosync exits."""
        self.ring: _RingLog | None = None
        self.position = 0  # The number of the ring's entries that this node has delivered.
        self.group_members: tuple[int, ...] = ()
        # The nodes that were in every ring with this one since the last synchronization.
        self.transitional_members: tuple[int, ...] = ()
        self.queue: deque[_Entry] = deque()
        self.client_handle = 0  # The number of the client's open CPG handle, or 0 for none.
        self.has_client_joined = False
        self.has_seen_all = False  # It has been in a ring with all nodes, or that wait was cancelled.


class SimulatedCorosync:
    """The Corosync daemons of all nodes of a cluster."""

    def __init__(self, world: World, network: Network, token_ns: int, two_node: bool = False) -> None:
        self.world = world
        self.network = network
        self.token_ns = token_ns
        self._two_node = two_node  # Like votequorum's option: one node is quorate once it has seen the other.
        self._is_vetoing = False  # A quorum device withholds its vote, so no ring is quorate.
        self._vetoing_since = 0
        self._random = world.random_stream("corosync")
        self._nodes: dict[int, CorosyncHost] = {}
        self._daemons: dict[int, _Daemon] = {}
        # A connected component that should become a ring -> since when.
        self._pending_rings: dict[tuple[int, ...], int] = {}
        self._departed_nodes: tuple[int, ...] = ()  # The nodes whose Corosync has exited cleanly.
        world.after(token_ns // 20, self._poll_network)

    def add(self, node: CorosyncHost) -> None:
        self._nodes[node.id] = node
        self._daemons[node.id] = _Daemon(node.id)

    def on_started(self, node: int) -> None:
        self._daemons[node].forget()
        self._departed_nodes = tuple(other for other in self._departed_nodes if other != node)
        self._form_ring((node,))

    def on_exited(self, node: int, orderly: bool) -> None:
        self._daemons[node].forget()
        if orderly:
            self._departed_nodes += (node,)

    def on_client_attached(self, node: int) -> None:
        """Send the current quorum state to an engine that has connected to a running Corosync."""
        daemon = self._daemons[node]
        if daemon.ring is not None:
            self._send_quorum(daemon, daemon.ring)

    def on_client_exited(self, node: int) -> None:
        """Handle the exit of the engine process, which Corosync notices because its sockets close."""
        daemon = self._daemons[node]
        if daemon.ring is not None and daemon.client_handle:
            self.leave(node)

    def join(self, node: int, client: int) -> None:
        daemon = self._daemons[node]
        daemon.client_handle, daemon.has_client_joined = client, False
        self._enqueue(daemon, _Entry("join", node))

    def leave(self, node: int) -> None:
        daemon = self._daemons[node]
        daemon.client_handle, daemon.has_client_joined = 0, False
        daemon.queue = deque(entry for entry in daemon.queue if entry.kind not in ("join", "data"))
        self._enqueue(daemon, _Entry("leave", node))

    def multicast(self, node: int, data: bytes) -> bool:
        daemon = self._daemons[node]
        is_busy = daemon.ring is None or not daemon.ring.is_synced or len(daemon.queue) >= _QUEUE_MAX
        if is_busy or self._random.random() < _MULTICAST_REFUSAL_PROBABILITY:
            return False
        self._enqueue(daemon, _Entry("data", node, data))
        return True

    def _enqueue(self, daemon: _Daemon, entry: _Entry) -> None:
        daemon.queue.append(entry)
        self.world.after(self._random.randint(50_000, MILLISECOND), lambda: self._send(daemon))

    def _send(self, daemon: _Daemon) -> None:
        """Handle the token's arrival: append the node's next queued entry to the ring's order.

        While the ring synchronizes, only data that was queued earlier may be sent.
        """
        if not daemon.queue or daemon.ring is None or not self._is_running(daemon.node):
            return
        if daemon.ring.is_synced or (daemon.queue[0].kind == "data" and self._random.random() < 0.5):
            self._append(daemon.ring, daemon.queue.popleft())
        if daemon.queue:
            self.world.after(self._random.randint(50_000, MILLISECOND), lambda: self._send(daemon))

    def _append(self, ring: _RingLog, entry: _Entry) -> None:
        ring.entries.append(entry)
        end_position = len(ring.entries)
        for member in ring.members:
            delay = self._random.randint(50_000, MILLISECOND)
            self.world.after(delay, lambda d=self._daemons[member]: self._deliver_up_to(d, ring, end_position))  # type: ignore[misc]

    def _is_running(self, node: int) -> bool:
        return self._nodes[node].is_corosync_running

    def _deliver_up_to(self, daemon: _Daemon, ring: _RingLog, end_position: int) -> None:
        while (
            daemon.ring is ring
            and daemon.position < min(end_position, len(ring.entries))
            and self._is_running(daemon.node)
        ):
            entry = ring.entries[daemon.position]
            daemon.position += 1
            self._deliver(daemon, ring, entry)

    def _deliver(self, daemon: _Daemon, ring: _RingLog, entry: _Entry) -> None:
        sender = entry.sender
        match entry.kind:
            case "data":
                if sender in daemon.group_members:
                    self._notify_client(daemon, interface.GroupMessageReceived(node=sender, data=entry.data))
            case "join":
                if sender == daemon.node:
                    daemon.has_client_joined = True
                is_rejoin = sender in daemon.group_members
                daemon.group_members = tuple(sorted({*daemon.group_members, sender}))
                left_nodes = (sender,) if is_rejoin else ()
                self._notify_client(
                    daemon, interface.MembersChanged(members=daemon.group_members, left=left_nodes, joined=(sender,))
                )
                if sender == daemon.node:
                    self._notify_client(daemon, interface.TotemChanged(ring=ring.id, nodes=ring.members))
            case "leave":
                if sender in daemon.group_members:
                    daemon.group_members = tuple(node for node in daemon.group_members if node != sender)
                    if sender != daemon.node:
                        self._notify_client(
                            daemon, interface.MembersChanged(members=daemon.group_members, left=(sender,))
                        )
            case _:
                self._deliver_sync(daemon, ring, entry.joined_nodes)

    def _deliver_sync(self, daemon: _Daemon, ring: _RingLog, joined: tuple[int, ...]) -> None:
        """Deliver the group's membership changes step by step, and then the new ring."""
        left_nodes = tuple(node for node in daemon.group_members if node not in daemon.transitional_members)
        if left_nodes:
            daemon.group_members = tuple(node for node in daemon.group_members if node not in left_nodes)
            self._notify_client(daemon, interface.MembersChanged(members=daemon.group_members, left=left_nodes))
        new_members = [node for node in joined if node not in daemon.group_members]
        self._random.shuffle(new_members)
        for node in new_members:
            daemon.group_members = tuple(sorted({*daemon.group_members, node}))
            self._notify_client(daemon, interface.MembersChanged(members=daemon.group_members, joined=(node,)))
        daemon.transitional_members = ring.members
        self._notify_client(daemon, interface.TotemChanged(ring=ring.id, nodes=ring.members))

    def _notify_client(self, daemon: _Daemon, event: interface.Event) -> None:
        if daemon.client_handle and daemon.has_client_joined:
            self._nodes[daemon.node].on_group_event(event, daemon.client_handle)

    def _poll_network(self) -> None:
        """Compute the connected components, and form a ring from each that has been stable for long enough."""
        self.world.after(self.token_ns // 20, self._poll_network)
        components = self._connected_components()
        pending: dict[tuple[int, ...], int] = {}
        for component in components:
            rings = {self._daemons[node].ring.id: self._daemons[node].ring for node in component}  # type: ignore[union-attr]
            ring = next(iter(rings.values()))
            if len(rings) == 1 and ring is not None and ring.members == component:
                for node in component:
                    self._deliver_up_to(self._daemons[node], ring, len(ring.entries))  # Catch up after a short freeze.
                    self._send(self._daemons[node])
                if self._draw_token_loss() and len(component) > 1:
                    self._form_ring(component)
                continue
            since = self._pending_rings.get(component, self.world.now)
            missing_nodes = {
                member for old_ring in rings.values() if old_ring is not None for member in old_ring.members
            } - {
                *component,
                *self._departed_nodes,
            }
            delay = self.token_ns if missing_nodes else self.token_ns // 4
            if self.world.now - since >= delay:
                self._form_ring(component)
            else:
                pending[component] = since
                self._maybe_form_singletons(component)
        self._pending_rings = pending

    def _draw_token_loss(self) -> bool:
        loss = min(conditions.loss for conditions in self.network.conditions.values())
        return loss >= _TOKEN_LOSS_THRESHOLD and self._random.random() < loss * _TOKEN_LOSS_FACTOR

    def _maybe_form_singletons(self, component: tuple[int, ...]) -> None:
        """Sometimes give a node a ring of its own first, if all other members have left its ring, as after a freeze."""
        for node in component:
            ring = self._daemons[node].ring
            if ring is None or len(ring.members) == 1:
                continue
            if all(self._daemons[other].ring is not ring for other in ring.members if other != node):
                if self._random.random() < 0.3:
                    self._form_ring((node,))

    def _connected_components(self) -> list[tuple[int, ...]]:
        components: list[list[int]] = []
        for node in sorted(self._nodes):
            if not self._is_running(node) or self._daemons[node].ring is None:
                continue
            for component in components:
                if all(self._are_connected(node, other) for other in component):
                    component.append(node)
                    break
            else:
                components.append([node])
        return [tuple(component) for component in components]

    def _are_connected(self, node: int, other: int) -> bool:
        return all(self.network.unreachable_since(*pair) is None for pair in ((node, other), (other, node)))

    def _form_ring(self, members: tuple[int, ...]) -> None:
        daemons = [self._daemons[node] for node in members]
        sequence = max(daemon.highest_sequence for daemon in daemons) + 4
        ring = _RingLog(interface.RingId(sequence, members[0]), members)
        self.world.note("corosync", f"RING {sequence}.{members[0]} {members}")
        old_rings: list[_RingLog] = []
        for daemon in daemons:
            if daemon.ring is not None and daemon.ring not in old_rings:
                old_rings.append(daemon.ring)
        for old_ring in old_rings:
            self._close_ring(old_ring, [daemon for daemon in daemons if daemon.ring is old_ring])
        for daemon in daemons:
            daemon.ring, daemon.position, daemon.highest_sequence = ring, 0, sequence
            if daemon.queue:
                self.world.after(self._random.randint(50_000, MILLISECOND), lambda d=daemon: self._send(d))  # type: ignore[misc]
            self._send_quorum(daemon, ring)
        self.world.after(self._random.randint(1, 30) * MILLISECOND, lambda: self._finish_sync(ring))

    def _close_ring(self, old_ring: _RingLog, daemons: list[_Daemon]) -> None:
        """Finish an old ring. The nodes that move on together all deliver the same entries.

        Those include every entry that any of them has already delivered.
        """
        nodes = tuple(daemon.node for daemon in daemons)
        highest_position = max(daemon.position for daemon in daemons)
        own_positions = [index + 1 for index, entry in enumerate(old_ring.entries) if entry.sender in nodes]
        # If an earlier entry is missing, a node may not deliver even its own entries.
        delivers_own = self._random.random() < 0.5
        end_position = max([highest_position, *own_positions[-1:]]) if delivers_own else highest_position
        end_position = self._random.randint(end_position, len(old_ring.entries)) if delivers_own else end_position
        for daemon in daemons:
            self._deliver_up_to(daemon, old_ring, end_position)
            daemon.transitional_members = tuple(
                node for node in nodes if node in (daemon.transitional_members or nodes)
            )

    def _finish_sync(self, ring: _RingLog) -> None:
        """Complete the synchronization of Corosync's services, which has the same position in the order on all nodes."""
        daemons = [self._daemons[node] for node in ring.members]
        if any(daemon.ring is not ring for daemon in daemons):
            return  # The ring has changed again in the meantime.
        if not all(self._is_running(daemon.node) for daemon in daemons):
            self.world.after(5 * MILLISECOND, lambda: self._finish_sync(ring))
            return
        ring.is_synced = True
        joined = tuple(daemon.node for daemon in daemons if daemon.node in daemon.group_members)
        self._append(ring, _Entry("sync", joined_nodes=joined))
        for daemon in daemons:
            if daemon.queue:
                self._send(daemon)

    def set_veto(self, is_vetoing: bool) -> None:
        """Make a quorum device withdraw or give its vote. The quorum of the existing rings is then evaluated again."""
        if is_vetoing and not self._is_vetoing:
            self._vetoing_since = self.world.now
        self._is_vetoing = is_vetoing
        for daemon in self._daemons.values():
            if daemon.ring is not None:
                self._send_quorum(daemon, daemon.ring)

    def cancel_wait_for_all(self, node: int) -> None:
        """End the wait for all nodes in this node's ring, whose quorum is then evaluated again."""
        ring = self._daemons[node].ring
        for daemon in self._daemons.values():
            if ring is not None and daemon.ring is ring:
                daemon.has_seen_all = True
                self._send_quorum(daemon, ring)

    def has_vetoed_for(self, duration: int) -> bool:
        return self._is_vetoing and self.world.now - self._vetoing_since >= duration

    def _send_quorum(self, daemon: _Daemon, ring: _RingLog) -> None:
        is_late = self._random.random() < 0.2
        arrival = self.world.now + self._random.randint(0, _LATE_QUORUM_NS if is_late else 40 * MILLISECOND)
        # Quorum events share one connection, so an event never overtakes an earlier one.
        daemon.last_quorum_event_at = max(arrival, daemon.last_quorum_event_at + 1)
        daemon.has_seen_all |= len(ring.members) == len(self._nodes)
        quorate = 2 * len(ring.members) > len(self._nodes) or (self._two_node and daemon.has_seen_all)
        event = interface.QuorumChanged(ring=ring.id, nodes=ring.members, quorate=quorate and not self._is_vetoing)
        node = self._nodes[daemon.node]
        engine_run = node.engine_run

        def arrive() -> None:
            if engine_run and node.engine_run == engine_run and daemon.ring is ring:
                node.on_quorum_event(event)

        self.world.after(daemon.last_quorum_event_at - self.world.now, arrive)
