"""Simulated nodes with quorate's own engine (its membership and messaging layer, which replaces Corosync). Each runs
the real `HeartbeatEngine`, and every packet crosses the simulated network.

The engine's client is the manager. An incarnation is a number that identifies one run of the engine or the manager.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from quorate.core.manager import ManagerConfiguration
from quorate.core.membership.configuration import EngineConfiguration, LinkConfiguration, LinkKind, NodeConfiguration
from quorate.core.messaging import interface as engine_ev
from quorate.core.messaging import interface as engine_fx
from quorate.core.messaging.engine import HeartbeatEngine
from quorate.core.messaging.replay import ReplayWindow
from quorate.model.engine import group, wire
from quorate.model.ids import NodeId
from quorate.model.self_fencing.promises import Renewals
from quorate.model.settings.agreed import AgreedSettings
from quorate.simulation.ground_truth import SimulatedMachine, SimulatedProcess
from quorate.simulation.network import Network
from quorate.simulation.node import NodeEnvironment, SimulatedNode
from quorate.simulation.world import World

HEADER_BYTES = 24


class ReducedHeartbeatConfiguration(EngineConfiguration, frozen=True):
    """An engine configuration that sends four heartbeats per pace instead of ten. This saves time, because
    heartbeats take a third of a simulated run's CPU time.

    The full rate is still used if the token timeout is adaptive (`token_min_ms`). The simulation that tests the engine
    alone does not use this class.
    """

    @property
    def heartbeat_interval_ns(self) -> int:
        return super().heartbeat_interval_ns if self.token_min_ms else self.pace_ns // 4

    @property
    def fast_heartbeat_interval_ns(self) -> int:
        return self.pace_ns // 10


class Datagram:
    """A packet on the wire: the header and the encoded payload. All receivers share one decoded packet, which is
    immutable.
    """

    __slots__ = ("_packet", "data", "incarnation", "sequence")

    def __init__(self, incarnation: int, sequence: int, data: bytes) -> None:
        self.incarnation = incarnation
        self.sequence = sequence
        self.data = data
        self._packet: wire.Packet | None = None

    def __len__(self) -> int:
        return HEADER_BYTES + len(self.data)

    def packet(self) -> wire.Packet:
        if self._packet is None:
            self._packet = wire.decode(self.data)
        return self._packet


class HeartbeatEngines:
    """The engines of a cluster, and the transport between them.

    Each node's `settings.file_settings` (the parsed quorate.toml) must be set, unless `agreed` stands in for it.
    """

    def __init__(
        self, world: World, network: Network, settings: ManagerConfiguration, agreed: AgreedSettings | None = None
    ) -> None:
        self._network = network
        self._agreed = agreed
        self._sequence = 0

    def node(
        self, machine: SimulatedMachine, environment: NodeEnvironment, settings: ManagerConfiguration
    ) -> SimulatedNode:
        agreed = settings.file_settings or self._agreed
        assert agreed is not None
        peers = tuple((NodeId(number), name) for name, number, _ in settings.nodes if name != machine.name)
        configuration = ReducedHeartbeatConfiguration(
            agreed=agreed,
            node=NodeId(machine.id),
            nodes=tuple(NodeConfiguration(id=NodeId(number), name=name) for name, number, _ in settings.nodes),
            links=tuple(
                LinkConfiguration(name=link, number=i, kind=LinkKind.UDP, peers=peers)
                for i, link in enumerate(self._network.links)
            ),
        )
        node = HeartbeatNode(machine, environment, settings, self, configuration)
        self._network.attach(machine.id, self._make_receiver(node))
        return node

    def on_network_changed(self) -> None:
        """Do nothing, because the engines notice changes through their packets."""

    def send(self, sender: HeartbeatNode, effect: engine_fx.SendPacket) -> None:
        self._sequence += 1
        datagram = Datagram(sender.engine_incarnation, self._sequence, wire.encode(effect.packet))
        for peer in effect.peers:
            if effect.link != group.FORWARDED_LINK:
                self._network.send(effect.link, sender.machine.id, peer, datagram)
            elif sender.engine is not None:
                fields = (sender.machine.id, str(datagram.incarnation), datagram.sequence, datagram.data)
                for envelope in sender.engine.forwarder.wrap(peer, msgspec.msgpack.encode(fields)):
                    self.send(sender, envelope)

    def _make_receiver(self, node: HeartbeatNode) -> Callable[[str, int, Datagram], None]:
        replay_windows: dict[tuple[int, str], tuple[int, ReplayWindow]] = {}

        def receive(link: str, source: int, datagram: Datagram) -> None:
            if not node.engine_process.is_alive:
                return
            incarnation, sequence = datagram.incarnation, datagram.sequence
            known_incarnation, window = replay_windows.get((source, link), (0, None))
            if incarnation < known_incarnation:
                return
            if window is None or incarnation > known_incarnation:
                window = ReplayWindow()
                replay_windows[source, link] = (incarnation, window)
            if window.is_replay(sequence):
                return
            window.accept(sequence)
            if isinstance(packet := datagram.packet(), wire.Envelope) and packet.receiver == node.machine.id:
                origin, incarnation_text, sequence, data = msgspec.msgpack.decode(packet.datagram)
                receive(group.FORWARDED_LINK, origin, Datagram(int(incarnation_text), sequence, data))
                return
            node.receive(
                engine_ev.PacketReceived(
                    link=link,
                    peer=NodeId(source),
                    incarnation=incarnation,
                    packet=packet,
                    size=len(datagram),
                )
            )

        return receive


class HeartbeatNode(SimulatedNode):
    """A node that drives a `HeartbeatEngine`, as `host/engine` does."""

    def __init__(
        self,
        machine: SimulatedMachine,
        environment: NodeEnvironment,
        manager: ManagerConfiguration,
        engines: HeartbeatEngines,
        engine: EngineConfiguration,
    ) -> None:
        super().__init__(machine, environment, manager)
        self._engines, self._engine_configuration = engines, engine
        self.engine: HeartbeatEngine | None = None
        self.engine_incarnation = 0
        self._last_renewals = Renewals()

    def renewals(self) -> Renewals:
        """Return when each peer last confirmed its contact with this node. The watchdog is fed on this basis, and the
        last values remain after the engine has exited.
        """
        if self.engine is not None:
            self._last_renewals = self.engine.renewals.snapshot()
        return self._last_renewals

    def _start_engine(self) -> None:
        self._incarnation_count += 1
        super()._start_engine()
        agreed_settings = self.machine.disk.settings or self._engine_configuration.agreed
        self.engine = HeartbeatEngine(msgspec.structs.replace(self._engine_configuration, agreed=agreed_settings))
        self.engine_incarnation = self.machine.id << 64 | self.machine.boot_count << 32 | self._incarnation_count
        started = engine_ev.Started(incarnation=self.engine_incarnation, counter_floor=self.machine.disk.view_counter)
        self._send_to_engine(started)

    def _on_engine_power_lost(self) -> None:
        self.engine, self._last_renewals = None, Renewals()

    def _terminate_process(self, process: SimulatedProcess) -> None:
        super()._terminate_process(process)
        if process is self.engine_process:
            self.renewals()  # Keep the engine's last renewals.
            self.engine = None

    def _send_to_engine(self, event: engine_ev.Event) -> None:
        def handle_event() -> None:
            if self.engine is not None:
                self._execute_engine_effects(self.engine.handle(event, self.now))

        self._run_in_process(self.engine_process, handle_event)
        if isinstance(event, engine_ev.ManagerRequest) and isinstance(event.request, group.JoinRequest):
            self._send_to_engine(engine_ev.ManagerRequest(request=group.EngineStatusRequest()))  # as `EngineClient`

    def receive(self, event: engine_ev.PacketReceived) -> None:
        """Accept an authenticated packet from the network."""
        if self.engine_process.stopped_until > self.environment.world.now and len(self.engine_process.backlog) > 2_000:
            return  # The socket buffer is full.
        self._send_to_engine(event)

    def _execute_engine_effects(self, effects: list[engine_fx.Effect]) -> None:
        world = self.environment.world
        process = self.engine_process
        for effect in effects:
            match effect:
                case engine_fx.SendPacket():
                    self._engines.send(self, effect)
                case engine_fx.SetTimer():
                    process.timers[effect.name] = effect.at
                    run = process.run_id
                    world.after(
                        max(0, effect.at - self.now),
                        lambda name=effect.name, at=effect.at, run=run: self._on_engine_timer(name, at, run),  # type: ignore[misc]
                    )
                case engine_fx.CancelTimer():
                    process.timers.pop(effect.name, None)
                case engine_fx.ToManager():
                    event, run = effect.event, self.manager_process.run_id
                    world.after(50_000, lambda event=event, run=run: self._deliver_to_manager(event, run))  # type: ignore[misc]
                case engine_fx.StoreViewCounter():
                    self.machine.disk.view_counter = max(self.machine.disk.view_counter, effect.value)
                case engine_fx.EngineReport():
                    pass

    def _deliver_to_manager(self, event: group.EngineEvent, run: int) -> None:
        """Model the manager's end of the socket.

        Events for an earlier manager process are dropped. If the engine reports that it has lost its state, the manager
        rejoins.
        """
        if self.manager_process.run_id != run:
            return
        self.on_engine_event(event)
        if isinstance(event, group.EngineDied):
            self._send_to_engine(
                engine_ev.ManagerRequest(request=group.JoinRequest(incarnation=self._manager_incarnation))
            )
