"""Simulate the group layer (membership and ordered messaging) in virtual time, with a stub manager on each engine.

The *engine* implements the group layer on a node, and the *manager* is its client. A *view* is an agreed membership. An
*incarnation* is the random id of one start of an engine.

`EngineNode` drives one `HeartbeatEngine` as the real driver does, with the packet header, the codec and the
`ReplayGuard` (replay protection and admission of peers). Only the encryption is left out, and an address is a network
name plus a node number. The node passes the engine's events to a listener: a `StubManager` here, a real manager in
other simulations.

`GroupCluster` connects N such nodes by one simulated network.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from quorate.core.membership.configuration import (
    LARGE_BLOCK_BYTES,
    EngineConfiguration,
    LinkConfiguration,
    LinkKind,
    NodeConfiguration,
)
from quorate.core.messaging import forwarding
from quorate.core.messaging.engine import HeartbeatEngine
from quorate.core.messaging.interface import (
    CancelTimer,
    Effect,
    EngineReport,
    Event,
    ManagerGone,
    ManagerRequest,
    PacketReceived,
    PacketRefused,
    SendPacket,
    SetTimer,
    Started,
    StopRequested,
    StoreViewCounter,
    TimerFired,
    ToManager,
)
from quorate.core.messaging.replay import ReplayGuard
from quorate.model.engine import group, wire
from quorate.model.ids import MILLISECOND, SECOND, NodeId
from quorate.model.settings import ConfiguredNode, Quorum
from quorate.model.settings.agreed import AgreedSettings
from quorate.simulation.network import Network
from quorate.simulation.world import Computer, Violation, World

from .checkers import GroupChecker

FAKE_AEAD_TAG = bytes(wire.AEAD_TAG_BYTES)
SOCKET_DELAY_NS = 30_000  # manager to engine
CLUSTER = "simulated"
CURRENT_VERSIONS = (wire.VERSION_OLDEST, wire.VERSION_NEWEST)
RELEASE_MIXES = (
    ((1, 1), (1, 2)),
    ((1, 2), (2, 3)),
    ((1, 2), (2, 2)),
    ((2, 3), (1, 4)),
)  # each entry is a mix of releases for one cluster; they all share a protocol version

ProtocolVersionRange = tuple[int, int]  # the oldest and the newest protocol version that an engine supports
EngineFactory = Callable[[EngineConfiguration], HeartbeatEngine]
Listener = Callable[[group.EngineEvent], None]


def engine_configuration(
    node: int,
    node_count: int,
    links: tuple[str, ...],
    token_ms: int,
    versions: ProtocolVersionRange = CURRENT_VERSIONS,
    **shared_settings: int,
) -> EngineConfiguration:
    """Build the engine configuration of `node` in a cluster whose nodes are numbered from 1.

    A link whose name begins with "serial" is a slow line. On a link whose name begins with "multicast", a datagram
    reaches all nodes. `shared_settings` overrides further cluster-wide settings.
    """
    ids = range(1, node_count + 1)
    members = tuple(ConfiguredNode(name=f"node{n}", id=n) for n in ids)
    agreed = AgreedSettings(
        cluster=CLUSTER, nodes=members, links=(), engine="heartbeat", token_ms=token_ms, quorum=Quorum()
    )
    return EngineConfiguration(
        agreed=msgspec.structs.replace(agreed, **shared_settings),
        node=NodeId(node),
        nodes=tuple(NodeConfiguration(id=NodeId(member.id), name=member.name) for member in members),
        links=tuple(
            LinkConfiguration(
                name=name,
                number=number,
                kind=_link_kind(name),
                peers=tuple((NodeId(n), f"{name}:{n}") for n in ids if n != node),
                mtu_bytes=256 if name.startswith("serial") else 1400,
                bytes_per_second=11_500 if name.startswith("serial") else 0,
            )
            for number, name in enumerate(links)
        ),
        protocol_versions=versions,
        fragment_large_bytes=0 if any(name.startswith("serial") for name in links) else LARGE_BLOCK_BYTES,
    )


_SCRAMBLE_TABLES = tuple(bytes(byte ^ version for byte in range(256)) for version in range(16))


def _scramble(body: bytes, version: int) -> bytes:
    """Scramble or unscramble a body by protocol version, so that a node without that version cannot decode it."""
    return body if version == wire.VERSION_OLDEST else body.translate(_SCRAMBLE_TABLES[version])


def _is_mtu_probe(packet: wire.Packet) -> bool:
    return isinstance(packet, wire.Challenge | wire.ChallengeAnswer) and packet.nonce < 0


def _link_kind(link: str) -> LinkKind:
    return next((kind for kind in LinkKind if link.startswith(kind.value)), LinkKind.UDP)


class EngineNode:
    """One computer with its engine. `listener` receives the events that the engine sends to its manager."""

    def __init__(
        self,
        world: World,
        network: Network,
        configuration: EngineConfiguration,
        make_engine: EngineFactory = HeartbeatEngine,
    ) -> None:
        self.world = world
        self.network = network
        self.configuration = configuration
        self.id = int(configuration.node)
        self.computer = Computer(world, f"n{self.id}")
        self.listener: Listener = lambda event: None
        self.engine: HeartbeatEngine | None = None
        self.report_counts: dict[str, int] = {}
        self._make_engine = make_engine
        self._start_count_by_incarnation = world.incarnation_boots
        self._random = world.random_stream(f"engine{self.id}")
        self._probe_random = world.random_stream(f"probes{self.id}")
        self._stored_view_counter = 0  # the view counter that survives a restart
        self.incarnation = 0
        self._sequences: dict[int, int] = {}  # by link number
        self._update_routes(configuration, {})
        self._replay_guard = ReplayGuard(())
        # For each peer: the highest boot count seen in its packets. A packet from an earlier boot is a replay.
        self._latest_start_counts: dict[int, int] = {}
        network.attach(self.id, self._on_datagram)

    def _update_routes(
        self, configuration: EngineConfiguration, kept_routes: dict[tuple[int, int], tuple[str, ...]]
    ) -> None:
        """Record the networks that reach each peer on each link, just as the host's driver opens its sockets.

        The routes in `kept_routes` are kept.
        """
        self._routed_configuration = configuration
        self._links = {link.name: link for link in configuration.links}
        self._link_names = {link.number: link.name for link in configuration.links}
        self._routes = dict(kept_routes)
        for link in configuration.links:
            for peer, address in link.peers:
                network_name = address.partition(":")[0]
                known_networks = self._routes.get((link.number, int(peer)), ())
                if network_name not in known_networks:
                    self._routes[link.number, int(peer)] = (*known_networks, network_name)

    @property
    def is_up(self) -> bool:
        return self.computer.is_on

    def install_release(self, versions: ProtocolVersionRange) -> None:
        """Install a release that supports other protocol versions. It takes effect at the next start."""
        self.configuration = msgspec.structs.replace(self.configuration, protocol_versions=versions)

    def start(self) -> None:
        self.computer.switch_on()
        self.incarnation = self._random.getrandbits(128)
        self._sequences = {}
        self._update_routes(self.configuration, {})
        self._replay_guard = ReplayGuard(tuple(n.id for n in self.configuration.nodes if int(n.id) != self.id))
        self.engine = self._make_engine(self.configuration)
        self._latest_start_counts = {}
        self._start_count_by_incarnation[self.incarnation] = self.computer.boot_count
        self.handle(Started(incarnation=self.incarnation, counter_floor=self._stored_view_counter))

    def crash(self) -> None:
        self.computer.crash()
        self.engine = None
        self.world.note(self.computer.name, "CRASH")

    def stop(self) -> None:
        """Stop the node cleanly: the engine notifies its peers first."""
        self.handle(StopRequested(cause="asked to"))
        self.computer.crash()
        self.engine = None
        self.world.note(self.computer.name, "STOP")

    def send_request(self, request: group.EngineRequest) -> None:
        """Pass a request from the manager to the engine, after the delay of the socket."""
        boot_count = self.computer.boot_count

        def arrive() -> None:
            if self.computer.boot_count == boot_count:
                self.computer.receive(lambda: self.handle(ManagerRequest(request=request)))

        self.world.after(SOCKET_DELAY_NS, arrive)

    def on_manager_gone(self, cause: str) -> None:
        self.computer.receive(lambda: self.handle(ManagerGone(cause=cause)))

    def handle(self, event: Event) -> None:
        if self.engine is None:
            return
        effects = self.engine.handle(event, self.world.now)
        if self.engine.configuration is not self._routed_configuration:
            self._replay_guard.set_peers(tuple(n.id for n in self.engine.configuration.nodes if int(n.id) != self.id))
            self._update_routes(self.engine.configuration, {} if self.engine.is_changeover_finished else self._routes)
        for effect in effects:
            self._execute(effect)

    def _execute(self, effect: Effect) -> None:
        match effect:
            case SendPacket():
                self._send(effect.link, effect.peers, effect.packet, effect.version, effect.datagram_bytes)
            case SetTimer(name=name, at=fires_at):
                self.computer.set_timer(name, fires_at, lambda: self.handle(TimerFired(name=name)))
            case CancelTimer(name=name):
                self.computer.cancel_timer(name)
            case ToManager(event=event):
                self.listener(group.decode_event(group.encode(event)))
            case StoreViewCounter(value=value):
                self._stored_view_counter = value
            case EngineReport(code=code, fields=fields):
                self.report_counts[code] = self.report_counts.get(code, 0) + 1
                self.world.note(self.computer.name, code + " " + " ".join(f"{k}={v}" for k, v in fields))

    def _send(
        self, link: str, peers: tuple[NodeId, ...], packet: wire.Packet, version: int, datagram_bytes: int = 0
    ) -> None:
        oldest, newest = self.configuration.protocol_versions
        if not oldest <= version <= newest:
            raise Violation(f"node {self.id} speaks {oldest} to {newest} and writes version {version}")
        body = _scramble(wire.encode(packet), version) + FAKE_AEAD_TAG
        if link == forwarding.LINK.name:
            self._send_through_neighbours(peers, self._header(forwarding.LINK.number, version).pack() + body)
            return
        if link not in self._links:
            return  # the link has been closed in the meantime
        link_config = self._links[link]
        receivers_by_network: dict[str, list[int]] = {}
        for peer in link_config.recipients(peers, packet):
            for network_name in self._routes.get((link_config.number, int(peer)), ()):
                receivers_by_network.setdefault(network_name, []).append(int(peer))
        for network_name, receivers in receivers_by_network.items():
            datagram = self._header(link_config.number, version).pack() + body
            if len(datagram) > wire.PACKET_BYTES_MAX:
                raise Violation(f"a packet of {len(datagram)} bytes: {type(packet).__name__}")
            frames = 1 if link_config.is_slow else -(-len(datagram) // link_config.mtu_bytes)
            if (
                frames > 1
                and version < wire.LARGE_BLOCKS_MIN_VERSION
                and isinstance(packet, wire.SubmittedBlocks | wire.OrderedBlocks | wire.FetchReply)
            ):
                raise Violation(
                    f"blocks of {len(datagram)} bytes in a packet of version {version}, which cannot go in parts"
                )
            frame_bytes = datagram_bytes or link_config.mtu_bytes
            frames = -(-len(datagram) // datagram_bytes) if datagram_bytes else frames
            for node in receivers:
                if _is_mtu_probe(packet):
                    self.network.send_with_separate_rng(network_name, self.id, node, datagram)
                else:
                    self.network.send(network_name, self.id, node, datagram, frames, frame_bytes)

    def _send_through_neighbours(self, peers: tuple[NodeId, ...], datagram: bytes) -> None:
        assert self.engine is not None
        for peer in peers:
            for effect in self.engine.forwarder.wrap(peer, datagram):
                self._execute(effect)

    def _header(self, link_number: int, version: int) -> wire.Header:
        self._sequences[link_number] = self._sequences.get(link_number, 0) + 1
        return wire.Header(
            cluster=wire.cluster_tag(CLUSTER),
            source=self.id,
            link=link_number,
            key_epoch=0,
            incarnation=self.incarnation,
            sequence=self._sequences[link_number],
            version=version,
            oldest_version=self.configuration.protocol_versions[0],
        )

    def _on_datagram(self, link: str, source: int, datagram: bytes) -> None:
        self.computer.receive(lambda: self._process_datagram(link, datagram), may_be_lost=True)

    def _process_datagram(self, network_name: str, datagram: bytes) -> None:
        header = wire.unpack_header(datagram)
        source = NodeId(header.source)
        if (
            network_name not in self._routes.get((header.link, header.source), ())
            or header.link not in self._link_names
        ):
            is_known = self.engine is not None and source in self.engine.detector.peers
            peer = source if is_known else None
            self.handle(PacketRefused(code="garbage" if is_known else "unknown-node", peer=peer, link=network_name))
            return
        self._check_and_deliver(self._link_names[header.link], header, datagram)

    def _open_envelope(self, envelope: wire.Envelope) -> None:
        header = wire.unpack_header(envelope.datagram)
        if self.engine is not None and header.source in self.engine.detector.peers:
            self._check_and_deliver(forwarding.LINK.name, header, envelope.datagram)

    def _check_and_deliver(self, link: str, header: wire.Header, datagram: bytes) -> None:
        source = NodeId(header.source)
        if self._replay_guard.is_replay(source, header.link, header.incarnation, header.sequence):
            self.handle(PacketRefused(code="replay", peer=source, link=link))
            return
        oldest, newest = self.configuration.protocol_versions
        if not oldest <= header.version <= newest:
            fields = (("oldest", str(header.oldest_version)), ("version", str(header.version)))
            self.handle(PacketRefused(code="version", peer=source, link=link, fields=fields))
            return
        packet = wire.decode(_scramble(datagram[wire.HEADER_BYTES : -wire.AEAD_TAG_BYTES], header.version))
        outcome = self._replay_guard.check_packet(
            source,
            header.link,
            header.incarnation,
            header.sequence,
            packet,
            self.world.now,
            (self._probe_random if _is_mtu_probe(packet) else self._random).getrandbits(63),
        )
        for answer in outcome.answers:
            self._send(link, (source,), answer, header.version)
        if outcome.code is not None:
            self.handle(PacketRefused(code=outcome.code, peer=source, link=link))
        if outcome.should_deliver and isinstance(packet, wire.Envelope) and packet.receiver == self.id:
            self._open_envelope(packet)
        elif outcome.should_deliver:
            self._check_not_from_earlier_start(header)
            self.handle(
                PacketReceived(
                    link=link, peer=source, incarnation=header.incarnation, packet=packet, size=len(datagram)
                )
            )

    def _check_not_from_earlier_start(self, header: wire.Header) -> None:
        """Check that no packet from an earlier start of a peer reaches the engine after one from a later start."""
        start_count = self._start_count_by_incarnation[header.incarnation]
        if start_count < self._latest_start_counts.get(header.source, 0):
            raise Violation(
                f"at {self.world.now / SECOND:.3f} s, node {self.id}: a packet of life {start_count} of node {header.source} "
                f"comes after life {self._latest_start_counts[header.source]}"
            )
        self._latest_start_counts[header.source] = start_count


class StubManager:
    """A minimal manager that joins the group, submits numbered messages, and reports all its traffic to the checker."""

    def __init__(self, node: EngineNode, checker: GroupChecker) -> None:
        self._node = node
        self._checker = checker
        self._random = node.world.random_stream(f"manager{node.id}")
        self._run_number = 0  # counts the starts of this manager
        self._last_token = 0  # numbers its submissions
        self.is_joined = False
        node.listener = self._on_event

    @property
    def run(self) -> int:
        return self._run_number

    def join(self) -> None:
        if self.is_joined or not self._node.is_up:
            return
        self._run_number += 1
        self.is_joined = True
        self._checker.on_joined(self._node.id, self._run_number)
        self._node.send_request(group.JoinRequest(incarnation=self._random.getrandbits(64) | 1))

    def leave(self) -> None:
        if self.is_joined:
            self._checker.on_left(self._node.id)
            self._node.send_request(group.LeaveRequest())
            self.is_joined = False

    def kill(self) -> None:
        """Kill the manager process. Its engine sees the socket close."""
        if self.is_joined:
            self.die_with_computer()
            self._node.on_manager_gone("killed")

    def die_with_computer(self) -> None:
        """Let the manager process die together with its computer, without a notice to the engine."""
        if self.is_joined:
            self._checker.on_killed(self._node.id)
            self.is_joined = False

    def submit(self, size: int, bulk: bool = False) -> None:
        if not self.is_joined:
            return
        self._last_token += 1
        name = b"%d.%d.%d " % (self._node.id, self._run_number, self._last_token)
        payload = name + bytes(max(0, size - len(name)))
        self._checker.on_submitted(self._node.id, self._last_token, payload)
        self._node.send_request(group.SubmitRequest(token=self._last_token, payload=payload, bulk=bulk))

    def _on_event(self, event: group.EngineEvent) -> None:
        self._checker.on_event(self._node.id, event)


class _DisabledForwarder(forwarding.Forwarder):
    @staticmethod
    def _allows_forwarding(configuration: EngineConfiguration) -> bool:
        return False


def _disable_forwarding(make_engine: EngineFactory) -> EngineFactory:
    def make(configuration: EngineConfiguration) -> HeartbeatEngine:
        engine = make_engine(configuration)
        engine.forwarder = _DisabledForwarder(configuration, engine.detector)
        return engine

    return make


class GroupCluster:
    """N engines with stub managers on one network, watched by one checker.

    Without `forwards`, a broken path separates its ends, as beside an older release. Forwarding hides most such faults
    from the rules that choose the members.
    """

    def __init__(
        self,
        seed: int | str,
        nodes: int,
        *,
        token_ms: int = 1000,
        links: tuple[str, ...] = ("lan",),
        make_engine: EngineFactory = HeartbeatEngine,
        forwards: bool = True,
        **shared_settings: int,
    ) -> None:
        make_engine = make_engine if forwards else _disable_forwarding(make_engine)
        self.world = World(seed)
        self.network = Network(self.world, links)
        for link in links:
            if link.startswith("serial"):
                self.network.conditions[link].bytes_per_second = 11_500
        self.token_ns = token_ms * MILLISECOND
        self.checker = GroupChecker(self.world, self.network, self.token_ns, forwards=forwards)
        configurations = [
            engine_configuration(n, nodes, links, token_ms, CURRENT_VERSIONS, **shared_settings)
            for n in range(1, nodes + 1)
        ]
        self.nodes = {
            int(configuration.node): EngineNode(self.world, self.network, configuration, make_engine)
            for configuration in configurations
        }
        self.managers = {n: StubManager(node, self.checker) for n, node in self.nodes.items()}

    _event_count_when_diverged = -1  # The checker's event count at the last failed convergence check, or -1.

    def start(self, *nodes: int) -> None:
        for node in nodes or tuple(self.nodes):
            self.nodes[node].start()
            self.checker.on_started(node)
            self.managers[node].join()

    def crash(self, node: int) -> None:
        self.managers[node].die_with_computer()
        self.checker.on_crashed(node)
        self.nodes[node].crash()

    def stop(self, node: int) -> None:
        self.managers[node].kill()
        self.checker.on_crashed(node)
        self.nodes[node].stop()

    def pause(self, node: int) -> None:
        self.nodes[node].computer.pause()
        self.checker.on_paused(node)

    def resume(self, node: int) -> None:
        self.checker.on_resumed(node)
        self.nodes[node].computer.resume()

    def run(self, seconds: float) -> None:
        self.world.run_until(self.world.now + int(seconds * SECOND))

    def run_while(self, condition: Callable[[], bool], seconds: float) -> bool:
        """Run as long as `condition` holds. Return False if it still holds after `seconds`."""
        deadline = self.world.now + int(seconds * SECOND)
        while condition():
            if not self.world.step(deadline):
                self.world.now = max(self.world.now, deadline)
                return not condition()
        return True

    def protocol_versions_in_use(self) -> dict[int, int | None]:
        """Return the protocol version that each running node's view uses."""
        return {n: node.engine.protocol_version for n, node in self.nodes.items() if node.engine is not None}

    def newest_shared_version(self) -> int:
        """Return the newest protocol version that all running nodes support."""
        return min(node.configuration.protocol_versions[1] for node in self.nodes.values() if node.is_up)

    def is_converged(self) -> bool:
        """Return whether the cluster has converged.

        That means that all running nodes and their managers are in one view, the nodes hear each other, and no
        submission is pending.
        """
        if self.checker.event_count == self._event_count_when_diverged:
            return False  # the last check failed, and nothing has happened since
        self._event_count_when_diverged = (
            -1 if (converged := self._has_common_idle_view()) else self.checker.event_count
        )
        return converged and self._is_fully_connected()

    def _is_fully_connected(self) -> bool:
        """Return whether all running nodes hear each other. A node that has just lost a peer is about to leave the
        view.
        """
        engines = {n: node.engine for n, node in self.nodes.items() if node.is_up and isinstance(node, EngineNode)}
        return all(
            engine is None or set(engine.detector.heard_peers) >= set(engines) - {n} for n, engine in engines.items()
        )

    def _has_common_idle_view(self) -> bool:
        up_nodes = tuple(n for n, node in self.nodes.items() if node.is_up)
        joined_nodes = tuple(n for n in up_nodes if self.managers[n].is_joined)
        return self.checker.is_converged(up_nodes, joined_nodes)
