"""A fast model of the group layer (membership and messaging) that implements only its contract: views and totally
ordered messages.

The real engines have their own simulations (`group`, `corosync`), in which every heartbeat is sent. Heartbeats make up
most of the cost of simulating a cluster. Here a view follows directly from the network's cuts and from which engines
are running.

Terms:
- engine: the process that provides the group layer on a node. Its client is the manager.
- ring: a set of engines that can all reach each other. Its coordinator, the node with the lowest id, orders the
  messages.
- view: an agreed membership. It consists of a ring and the managers that have joined it.
- transitional members: the members that have moved together from the previous view to the current one.
- renewal: a peer's answer to a heartbeat. It extends the node's lease, the time until the node must self-fence.
- agreed settings: the settings that all nodes share. Their epoch increases with each change.

The model keeps these properties of the real engines:
- A loss is noticed after the token timeout, and a return sooner.
- Nodes that move together from one view to the next have delivered the same messages.
- A message that the others have not received is sent again.
- Each node receives each message at a different time.
"""

from __future__ import annotations

import itertools
import random
from collections import deque
from typing import Protocol

import msgspec

from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, NodeId, ViewId
from quorate.model.self_fencing.promises import Renewals
from quorate.model.settings.agreed import AgreedSettings
from quorate.simulation.network import Network
from quorate.simulation.world import World

LATENCY_RANGE_NS = (50_000, 600_000)  # The latency from a node into the total order, and from there to each node.
VIEW_AGREEMENT_RANGE_NS = (60 * MILLISECOND, 400 * MILLISECOND)  # The time to agree on a view with an additional node.
# A view cannot form while a member is stalled but has not timed out yet. This is how often it is tried again.
STALLED_POLL_NS = 100 * MILLISECOND
WINDOW_BYTES = 4096  # The flow-control window on a slow link.


class EngineHost(Protocol):
    """A node as the group layer sees it."""

    @property
    def id(self) -> int: ...
    @property
    def now(self) -> int: ...
    def on_engine_event(self, event: group.EngineEvent) -> None: ...


class _Entry(msgspec.Struct, frozen=True):
    """One entry in a ring's total order. `kind` is "data", "join" or "leave". `manager_run` identifies the run of the
    sender's manager process.
    """

    kind: str
    sender: int
    manager_run: int = 0
    token: int = 0  # The sender's id for a submitted message.
    payload: bytes = b""


class _Ring(msgspec.Struct):
    """A set of nodes that can all reach each other, and the total order of their messages."""

    id: ViewId
    nodes: tuple[int, ...]
    entries: list[_Entry] = msgspec.field(default_factory=list)


class _EngineState:
    """The state of one node's engine."""

    def __init__(self, host: EngineHost) -> None:
        self.host = host
        self.view_counter = 0  # The counter of the newest view that it has seen.
        self.down_since: int | None = 0  # Since when it has been stopped or stalled, or None while it runs.
        self.agreed_settings: AgreedSettings | None = None
        self.is_running = False
        self.last_outage = (0, 0)  # When it last stopped or stalled for a token timeout or more, and when that ended.
        self.reset()

    def reset(self) -> None:
        self.ring: _Ring | None = None
        self.position = 0  # The number of the ring's entries that this node has delivered.
        # The minor number of the view, which counts the joins and leaves of managers within one ring.
        self.view_minor = 0
        self.manager_runs: dict[int, int] = {}  # Node -> manager run, as of this node's position in the order.
        self.queue: deque[_Entry] = deque()
        self.manager_run = 0  # The run of the manager that wants to be a member, or 0 for none.
        # The nodes whose heartbeats may renew this node's lease, as in `OrderedDelivery`. Never iterated.
        self.renewing_peers: set[int] = set()
        self.is_send_scheduled = self.is_delivery_scheduled = False


class ViewModel:
    """The engines of all nodes. The simulation reports events with `on_started`, `on_exited`, `on_stalled`,
    `on_resumed` and `on_network_changed`.
    """

    def __init__(self, world: World, network: Network, token_ns: int) -> None:
        self.world = world
        self.network = network
        self.token_ns = token_ns
        self._rng: random.Random = world.random_stream("views")
        self._engines: dict[int, _EngineState] = {}
        self._congested_until = -1

    def add(self, host: EngineHost) -> None:
        self._engines[host.id] = _EngineState(host)

    def on_started(self, node: int, agreed: AgreedSettings | None = None) -> None:
        """Record that an engine has started. `agreed` are the settings that it finds on its disk."""
        engine = self._engines[node]
        engine.reset()
        engine.agreed_settings = agreed
        engine.last_outage = (engine.down_since or 0, self.world.now)
        engine.is_running, engine.down_since = True, None
        self._update_views_after(self._random_delay(VIEW_AGREEMENT_RANGE_NS))

    def on_exited(self, node: int, *, is_clean: bool = False) -> None:
        engine = self._engines[node]
        if engine.is_running:
            delay = self._random_delay(VIEW_AGREEMENT_RANGE_NS) if is_clean else self.token_ns
            ring = engine.ring
            engine.is_running, engine.down_since = False, self.world.now + delay - self.token_ns
            engine.reset()
            for peer in ring.nodes if is_clean and ring is not None else ():
                if peer != node and self._can_hear(peer, peer) and not self._is_unreachable(node, peer):
                    self._report_links_down(self._engines[peer], node, "the peer said good-bye")
            self._update_views_after(delay)

    def on_stalled(self, node: int) -> None:
        engine = self._engines[node]
        if engine.is_running and engine.down_since is None:
            engine.down_since = self.world.now
            self._update_views_after(self.token_ns)

    def on_resumed(self, node: int) -> None:
        engine = self._engines[node]
        if engine.is_running:
            if engine.down_since is not None and self.world.now - engine.down_since >= self.token_ns:
                engine.last_outage = (engine.down_since, self.world.now)
            engine.down_since = None
            self._resume_traffic()
            self._update_views_after(self._random_delay(VIEW_AGREEMENT_RANGE_NS))

    def on_network_changed(self) -> None:
        self._resume_traffic()
        self._update_views_after(self._random_delay(VIEW_AGREEMENT_RANGE_NS))
        self._update_views_after(self.token_ns + MILLISECOND)

    def on_request(self, node: int, request: group.EngineRequest) -> None:
        engine = self._engines[node]
        match request:
            case group.SubmitRequest():
                if engine.manager_run:
                    self._enqueue(engine, _Entry("data", node, engine.manager_run, request.token, request.payload))
                else:
                    engine.host.on_engine_event(group.SubmissionLost(token=request.token, cause="left"))
            case group.JoinRequest():
                engine.manager_run = request.incarnation
                if any(peer_engine.agreed_settings != engine.agreed_settings for peer_engine in self._engines.values()):
                    self._update_views_after(
                        self._random_delay(VIEW_AGREEMENT_RANGE_NS)
                    )  # The manager that has joined can now be given newer settings.
                self._enqueue(engine, _Entry("join", node, request.incarnation))
            case group.LeaveRequest():
                self.on_manager_gone(node)
            case group.ReconfigureRequest(settings=agreed):
                engine.agreed_settings = agreed
                self.network.set_known_peers(node, (member.id for member in agreed.nodes))
                self.on_network_changed()
                engine.host.on_engine_event(group.ReconfigureReply(epoch=agreed.epoch, problem=""))
            case group.EngineStatusRequest() | group.PeerOffRequest() | group.CancelWaitRequest():
                pass

    def on_manager_gone(self, node: int) -> None:
        engine = self._engines[node]
        if engine.manager_run:
            self._enqueue(engine, _Entry("leave", node, engine.manager_run))
            engine.manager_run = 0

    def congest(self, node: int, duration: int) -> None:
        """Simulate a slow link: for `duration`, the engine accepts no more entries from its manager. Accepted entries
        are still delivered.
        """
        host = self._engines[node].host
        self._congested_until = max(self._congested_until, self.world.now + duration)
        host.on_engine_event(group.FlowControl(room_bytes=0))
        self.world.after(duration, lambda: host.on_engine_event(group.FlowControl(room_bytes=WINDOW_BYTES)))

    @property
    def is_congested(self) -> bool:
        """Whether any link is currently slow."""
        return self.world.now <= self._congested_until

    def renewals(self, node: int, now: int) -> Renewals | None:
        """Return the lease renewals that heartbeats would give this node, or None while its engine is not running.

        `now` is the time on this node's own clock.
        """
        engine = self._engines[node]
        ring = engine.ring
        if ring is None or engine.down_since is not None:
            return None
        is_member = engine.manager_run != 0 and engine.manager_runs.get(node) == engine.manager_run
        if is_member:
            engine.renewing_peers = set(ring.nodes)
        candidate_peers = (
            peer
            for peer in ring.nodes
            if peer != node and peer in engine.renewing_peers and self._engines[peer].ring is ring
        )
        peers = tuple(
            (peer, now) for peer in candidate_peers if self._can_hear(node, peer) and self._can_hear(peer, node)
        )
        return Renewals(
            view=ViewId(ring.id.counter, ring.id.coordinator, engine.view_minor),
            peers=peers,
            manager_at=now if is_member else 0,
        )

    def progress(self, node: int) -> tuple[int, bool]:
        """Return this node's position in its view's order, and whether it has more to receive or to send."""
        engine = self._engines[node]
        return engine.position, bool(engine.queue) or (
            engine.ring is not None and engine.position < len(engine.ring.entries)
        )

    def _random_delay(self, range_ns: tuple[int, int]) -> int:
        return self._rng.randint(*range_ns)

    def _enqueue(self, engine: _EngineState, entry: _Entry) -> None:
        engine.queue.append(entry)
        if not engine.is_send_scheduled:
            engine.is_send_scheduled = True
            self.world.after(self._random_delay(LATENCY_RANGE_NS), lambda: self._send_queued(engine))

    def _send_queued(self, engine: _EngineState) -> None:
        """Append a node's queued entries to the order, if the coordinator can hear the node."""
        engine.is_send_scheduled = False
        ring = engine.ring
        if ring is None or not engine.queue or not self._can_hear(ring.id.coordinator, engine.host.id):
            return  # This is retried when something changes.
        ring.entries.extend(engine.queue)
        engine.queue.clear()
        for member in ring.nodes:
            self._schedule_delivery(self._engines[member])

    def _schedule_delivery(self, engine: _EngineState) -> None:
        if not engine.is_delivery_scheduled:
            engine.is_delivery_scheduled = True
            self.world.after(self._random_delay(LATENCY_RANGE_NS), lambda: self._deliver_pending(engine))

    def _deliver_pending(self, engine: _EngineState) -> None:
        engine.is_delivery_scheduled = False
        ring = engine.ring
        if ring is not None and self._can_hear(engine.host.id, ring.id.coordinator):
            self._deliver(engine, ring, len(ring.entries))

    def _deliver(self, engine: _EngineState, ring: _Ring, end_position: int) -> None:
        while engine.ring is ring and engine.position < end_position:
            entry = ring.entries[engine.position]
            engine.position += 1
            self._deliver_entry(engine, ring, entry)

    def _deliver_entry(self, engine: _EngineState, ring: _Ring, entry: _Entry) -> None:
        own_id, managers = engine.host.id, engine.manager_runs
        if entry.kind == "data":
            if managers.get(entry.sender) == entry.manager_run and managers.get(own_id) == engine.manager_run != 0:
                token = entry.token if entry.sender == own_id else None
                view = ViewId(ring.id.counter, ring.id.coordinator, engine.view_minor)
                engine.host.on_engine_event(
                    group.MessageDelivered(view=view, sender=NodeId(entry.sender), payload=entry.payload, token=token)
                )
            return
        previous_managers = dict(managers)
        if entry.kind == "join":
            managers[entry.sender] = entry.manager_run
        elif managers.get(entry.sender) == entry.manager_run:
            del managers[entry.sender]
        else:
            return
        engine.view_minor += 1
        transitional = {node for node, run in managers.items() if previous_managers.get(node) == run}
        self._deliver_view(engine, ring, transitional if own_id in transitional else set())

    def _deliver_view(self, engine: _EngineState, ring: _Ring, transitional: set[int]) -> None:
        own_id = engine.host.id
        if not engine.manager_run or engine.manager_runs.get(own_id) != engine.manager_run:
            return
        members = tuple(NodeId(node) for node in sorted(engine.manager_runs))
        view = group.View(
            id=ViewId(ring.id.counter, ring.id.coordinator, engine.view_minor),
            nodes=tuple(NodeId(node) for node in ring.nodes),
            members=members,
            transitional=tuple(node for node in members if node in transitional or node == own_id),
        )
        absent_peers = (peer for peer in self._engines if peer not in ring.nodes)
        last_contacts = tuple(self._last_contact(engine, peer) for peer in absent_peers)
        is_corosync = engine.agreed_settings is not None and engine.agreed_settings.engine == "corosync"
        engine.host.on_engine_event(group.ViewChanged(view=view, last_contacts=None if is_corosync else last_contacts))

    def _last_contact(self, engine: _EngineState, peer: int) -> tuple[int, int, int]:
        """Return an item of `ViewChanged.last_contacts`, as if heartbeats were sent without a pause."""
        own_id, now = engine.host.id, self.world.now
        silent_since = (self.network.unreachable_since(peer, own_id), self._engines[peer].down_since)
        heard_at = min((now, *(at for at in silent_since if at is not None)))
        echoed_at = min(heard_at, self.network.unreachable_since(own_id, peer) or now)
        # An echo needs both engines, and a common view after an outage of either.
        for outage_began_at, outage_ended_at in sorted((engine.last_outage, self._engines[peer].last_outage))[::-1]:
            if outage_ended_at + self.token_ns >= echoed_at:
                echoed_at = min(echoed_at, outage_began_at)
        clock_lag = now - engine.host.now
        return peer, max(0, heard_at - clock_lag), max(0, echoed_at - clock_lag)

    def _can_hear(self, receiver: int, sender: int) -> bool:
        """Return whether a message from the sender would reach the receiver now."""
        if self._engines[receiver].down_since is not None or self._engines[sender].down_since is not None:
            return False
        return (
            receiver == sender
            or not self.network.has_cuts()
            or self.network.unreachable_since(sender, receiver) is None
        )

    def _is_unreachable(self, source: int, target: int) -> bool:
        return self.network.has_cuts() and self.network.unreachable_since(source, target) is not None

    def _resume_traffic(self) -> None:
        """Resume sending and delivery after links or engines have come back."""
        for engine in self._engines.values():
            if engine.queue and not engine.is_send_scheduled:
                engine.is_send_scheduled = True
                self.world.after(self._random_delay(LATENCY_RANGE_NS), lambda engine=engine: self._send_queued(engine))  # type: ignore[misc]
            if engine.ring is not None and engine.position < len(engine.ring.entries):
                self._schedule_delivery(engine)

    def _update_views_after(self, delay: int) -> None:
        self.world.after(delay, self._update_views)

    def _has_link_timed_out(self, first_node: int, second_node: int) -> bool:
        """Return whether two nodes have been disconnected, in either direction, for longer than the token timeout."""
        if not self.network.has_cuts():
            return False
        for source, target in ((first_node, second_node), (second_node, first_node)):
            since = self.network.unreachable_since(source, target)
            if since is not None and self.world.now - since >= self.token_ns:
                return True
        return False

    def _update_views(self) -> None:
        """Form the views that the current links and engines allow, where they differ from the existing ones."""
        self._spread_settings()
        now = self.world.now
        present_nodes = [
            node
            for node, engine in sorted(self._engines.items())
            if engine.down_since is None or now - engine.down_since < self.token_ns
        ]
        is_waiting = False
        for nodes in self._connected_groups(present_nodes):
            rings = {id(self._engines[node].ring) for node in nodes}
            ring = self._engines[nodes[0]].ring
            if len(rings) == 1 and ring is not None and ring.nodes == nodes:
                continue
            if any(self._engines[node].down_since is not None or self._is_cut_from_any(node, nodes) for node in nodes):
                if not is_waiting:  # Schedule one retry for all groups. One per group would multiply the checks.
                    self._update_views_after(STALLED_POLL_NS)
                is_waiting = True
                continue
            surviving_nodes = tuple(node for node in nodes if self._engines[node].ring is not None)
            if self._has_restarted(nodes) and self._rng.random() < 0.5:
                for node in surviving_nodes:  # First form a view without the restarted nodes.
                    for peer in nodes:
                        if peer not in surviving_nodes:
                            self._report_links_down(self._engines[node], peer, "the peer restarted")
                self._form_view(surviving_nodes)
                self._update_views_after(self._random_delay(VIEW_AGREEMENT_RANGE_NS))
                continue
            self._form_view(nodes)

    def _spread_settings(self) -> None:
        """Send newer settings to each node that lacks them, if it can reach a node that has them and is in another
        view.
        """
        for engine in self._engines.values():
            for peer_engine in self._engines.values():
                peer_settings, own_settings = peer_engine.agreed_settings, engine.agreed_settings
                if (
                    peer_settings is None
                    or (own_settings is not None and own_settings.epoch >= peer_settings.epoch)
                    or engine.ring is peer_engine.ring is not None
                ):
                    continue
                if (
                    engine.is_running
                    and engine.manager_run
                    and self._can_hear(engine.host.id, peer_engine.host.id)
                    and self._can_hear(peer_engine.host.id, engine.host.id)
                ):
                    engine.host.on_engine_event(group.NewerSettingsSeen(settings=peer_settings))
                elif self._is_answered_as_outsider(engine, peer_engine):
                    notice = group.RemovalNoticeReceived(
                        peer=NodeId(peer_engine.host.id),
                        cluster_id=peer_settings.cluster_id,
                        epoch=peer_settings.epoch,
                        endpoints=(),
                    )
                    engine.host.on_engine_event(notice)

    def _is_answered_as_outsider(self, engine: _EngineState, peer_engine: _EngineState) -> bool:
        """Return whether a node's heartbeats reach a peer that has removed it, and the answer reaches its manager."""
        node, peer = engine.host.id, peer_engine.host.id
        own_settings, peer_settings = engine.agreed_settings, peer_engine.agreed_settings
        return (
            own_settings is not None
            and peer_settings is not None
            and own_settings.engine == peer_settings.engine == "heartbeat"
            and own_settings.name_of(peer) is not None
            and peer_settings.name_of(node) is None
            and engine.manager_run != 0
            and engine.down_since is None
            and peer_engine.down_since is None
            and not (self.network.is_cut(node, peer) or self.network.is_cut(peer, node))
        )

    def _report_links_down(self, engine: _EngineState, peer: int, cause: str) -> None:
        if engine.manager_run:
            for link in self.network.links:
                engine.host.on_engine_event(group.LinkChanged(peer=NodeId(peer), link=link, up=False, cause=cause))

    def _has_restarted(self, nodes: tuple[int, ...]) -> bool:
        """Return whether one of the nodes has a new engine while its previous one is still in the others' view."""
        ring_members = {
            node for other in nodes if (ring := self._engines[other].ring) is not None for node in ring.nodes
        }
        return any(self._engines[node].ring is None and node in ring_members for node in nodes)

    def _is_cut_from_any(self, node: int, nodes: tuple[int, ...]) -> bool:
        """Return whether the node cannot reach one of these nodes.

        The caller passes only nodes whose links have not timed out. So True means a recent cut: no view can form yet,
        and no node is declared lost yet either.
        """
        return self.network.has_cuts() and any(
            self.network.unreachable_since(node, other) is not None for other in nodes if other != node
        )

    def _connected_groups(self, present_nodes: list[int]) -> list[tuple[int, ...]]:
        """Split the nodes into fully connected sets. Larger sets are preferred, then those that were together, then
        those with the lowest ids.
        """
        partitions = self._clean_partitions(present_nodes) if self.network.has_cuts() else None
        if partitions is not None:
            return sorted(partitions, key=lambda nodes: (-len(nodes), -self._largest_ring_overlap(nodes), nodes))
        groups: list[tuple[int, ...]] = []
        remaining_nodes = present_nodes
        while remaining_nodes:
            if not self.network.has_cuts():
                return [*groups, tuple(remaining_nodes)]
            for size in range(len(remaining_nodes), 0, -1):
                candidates = [
                    nodes
                    for nodes in itertools.combinations(remaining_nodes, size)
                    if not any(self._has_link_timed_out(a, b) for a, b in itertools.combinations(nodes, 2))
                ]
                if candidates:
                    best_group = max(
                        candidates, key=lambda nodes: (self._largest_ring_overlap(nodes), [-node for node in nodes])
                    )
                    groups.append(best_group)
                    remaining_nodes = [node for node in remaining_nodes if node not in best_group]
                    break
        return groups

    def _clean_partitions(self, present_nodes: list[int]) -> list[tuple[int, ...]] | None:
        """Return the partitions of a clean split, in which no node reaches another partition, or None if the split is
        not that simple.
        """
        reachable = {
            node: tuple(other for other in present_nodes if other == node or not self._has_link_timed_out(node, other))
            for node in present_nodes
        }
        return (
            list(dict.fromkeys(reachable.values()))
            if all(reachable[other] == partition for partition in reachable.values() for other in partition)
            else None
        )

    def _largest_ring_overlap(self, nodes: tuple[int, ...]) -> int:
        """Return the largest number of these nodes that are in the same ring now."""
        rings = [id(ring) for node in nodes if (ring := self._engines[node].ring) is not None]
        return max((rings.count(ring) for ring in rings), default=0)

    def _form_view(self, nodes: tuple[int, ...]) -> None:
        """Form a new view. Nodes from the same old view first deliver the same entries of it, and undelivered entries
        are sent again.
        """
        engines = [self._engines[node] for node in nodes]
        nodes_by_old_ring: dict[int, set[int]] = {}
        for engine in engines:
            if engine.ring is not None:
                nodes_by_old_ring.setdefault(id(engine.ring), set()).add(engine.host.id)
        for engine in engines:
            if engine.ring is not None:
                self._deliver(
                    engine, engine.ring, self._last_common_position(engine.ring, nodes_by_old_ring[id(engine.ring)])
                )
        if not all(engine.is_running for engine in engines):  # A delivered message has made an engine exit.
            self._update_views_after(self._random_delay(VIEW_AGREEMENT_RANGE_NS))
            return
        managers: dict[int, int] = {}
        for engine in engines:
            ring, own_id = engine.ring, engine.host.id
            if ring is not None:
                undelivered = [entry for entry in ring.entries[engine.position :] if entry.sender == own_id]
                engine.queue.extendleft(reversed(undelivered))
            if engine.manager_runs.get(own_id):
                managers[own_id] = engine.manager_runs[own_id]
        previous_states = {engine.host.id: (id(engine.ring), engine.manager_runs) for engine in engines}
        counter = max(engine.view_counter for engine in engines) + 1
        new_ring = _Ring(id=ViewId(counter, min(nodes)), nodes=nodes)
        for engine in engines:
            engine.renewing_peers &= nodes_by_old_ring.get(id(engine.ring), set())
            engine.view_counter, engine.ring, engine.position, engine.view_minor = counter, new_ring, 0, 0
            engine.manager_runs = dict(managers)
        for engine in engines:
            own_id = engine.host.id
            old_ring_id, old_managers = previous_states[own_id]
            transitional = {
                node
                for node, run in managers.items()
                if previous_states[node][0] == old_ring_id and old_managers.get(node) == run
            }
            self._deliver_view(engine, new_ring, transitional)
        self._resume_traffic()

    def _last_common_position(self, ring: _Ring, continuing_nodes: set[int]) -> int:
        """Return the position up to which the nodes that continue together know the order of the old view."""
        if ring.id.coordinator in continuing_nodes:
            return len(ring.entries)
        return max(self._engines[node].position for node in continuing_nodes)
