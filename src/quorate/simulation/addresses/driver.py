"""Drives the real address table of one simulated node, as `host/addresses` does.

The table lives in the manager's process: it hangs, dies and restarts with it. The addresses (`kernel`) outlive it.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Protocol, assert_never

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.addresses import interface as addresses
from quorate.core.addresses.planner import AddressPlanner
from quorate.core.addresses.table import AddressTable
from quorate.core.manager import Manager, ManagerConfiguration
from quorate.model.addresses.parameters import AddressParameterError, AddressParameters, parse_address_parameters
from quorate.model.ids import MILLISECOND
from quorate.model.return_codes import OCF_NOT_CONFIGURED
from quorate.simulation.ground_truth import SimulatedMachine, SimulatedProcess
from quorate.simulation.observers import Observer
from quorate.simulation.world import Violation, World

from .kernel import SimulatedKernel
from .lan import Lan, Lans, Nic

_INBOX_MAX = 256  # the packets that the socket holds while the process hangs
_TICKS_AT_ONCE_MAX = 20


class AddressNode(Protocol):
    """What the driver needs from its node."""

    machine: SimulatedMachine
    manager_process: SimulatedProcess
    manager_configuration: ManagerConfiguration

    @property
    def now(self) -> int: ...
    @property
    def wall_time(self) -> int: ...
    def deliver(self, event: ev.Outer) -> None: ...
    def set_attribute(self, purpose: str, name: str, value: str | None) -> None: ...
    def run_in_manager(self, delay: int, action: Callable[[], None]) -> None: ...


class AddressCluster(Protocol):
    """What the driver needs from the cluster."""

    world: World
    lans: Lans

    def notify(self, call_observer: Callable[[Observer], None]) -> None: ...
    def observe(self, node: str, effect: fx.Effect) -> None: ...


class SimulatedAddressDriver:
    """The driver in one run of a manager. It has no table until an address is configured."""

    def __init__(self, node: AddressNode, cluster: AddressCluster) -> None:
        self._node, self._cluster, self._machine = node, cluster, node.machine
        self._kernel = SimulatedKernel(node.machine, cluster.world, cluster.notify)
        self._run_id = node.manager_process.run_id
        self._planner = AddressPlanner(node.machine.name)
        self._table: AddressTable | None = None
        self._configuration_changes: object = None  # of the last configuration that had no address
        self._inbox: list[addresses.PacketHeard | addresses.NeighbourHeard] = []
        self._lans: dict[addresses.Network, Lan] = {}
        self._actions: dict[str, tuple[fx.RunAgent, int]] = {}  # by key, with the time at which each began
        self._tick_at: int | None = None
        self._ticks_at_once = (0, 0)  # the time of the last tick, and the number of ticks at that time

    def follow_manager(self, manager: Manager) -> None:
        """Pass the table a new plan, if the manager's state has changed."""
        if self._table is None and manager.state.cib.configuration_changes == self._configuration_changes:
            return
        self._configuration_changes = manager.state.cib.configuration_changes
        node, configuration = self._node, self._node.manager_configuration
        ids = {name: number for name, number, _ in configuration.nodes}
        plan = self._planner.changed_plan(manager.state, manager.situation, ids, configuration.token_ms, node.wall_time)
        if plan is None or (self._table is None and not plan.addresses):
            return
        if self._table is None:
            self._table = AddressTable(plan, self._machine.disk.address_memories, node.now)
        else:
            self._handle(plan)
        self._tick()

    def executes(self, action: fx.RunAgent) -> bool:
        return self._table is not None and self._table.executes(action)

    def is_running(self, key: str) -> bool:
        return self._table is not None and self._table.is_running(key)

    def run(self, action: fx.RunAgent) -> None:
        self._actions[action.key] = (action, self._cluster.world.now)
        self._cluster.notify(lambda observer: observer.on_action_started(self._machine.name, action))
        try:
            parameters = parse_address_parameters(action.parameters)
        except AddressParameterError:
            self._execute(ev.AgentExited(key=action.key, rc=OCF_NOT_CONFIGURED))
            return
        self._read_packets()
        self._handle(
            addresses.ActionRequested(action=action, parameters=parameters, observation=self._observe(parameters))
        )

    def kill(self, key: str) -> None:
        self._handle(addresses.ActionKilled(key=key))

    def on_interface_changed(self) -> None:
        """Pass on the kernel's notice that a carrier or an address has changed."""
        if self._table is not None:
            self._later(self._tick, MILLISECOND)

    def _nic(self, ip: str) -> Nic:
        return self._cluster.lans.of(ip).nic(self._machine)

    def _observe(self, parameters: AddressParameters) -> addresses.Observation:
        nic = self._nic(parameters.ip)
        lan = self._cluster.lans.of(parameters.ip)
        network = addresses.Network.of(parameters.nic or lan.name, parameters.ip)
        self._lans[network] = lan
        nic.on_packet, nic.on_neighbour = self._on_packet, partial(self._on_neighbour, lan)
        if not nic.exists:
            return addresses.Observation(nic=network.nic)
        return addresses.Observation(
            nic=network.nic,
            can_add=True,
            own_ip=nic.own_ip,
            has_carrier=nic.has_carrier,
            are_links_down=bool(nic.dead_links)
            and {*nic.dead_links} >= {*self._node.manager_configuration.network_links},
            can_probe=True,
            macs=(nic.mac,),
            is_present=nic.has_address(parameters.ip),
        )

    def _observations(self, table: AddressTable) -> dict[str, addresses.Observation]:
        return {resource: self._observe(parameters) for resource, parameters in table.watched_addresses.items()}

    def _on_packet(self, ip: str, mac: str, kind: addresses.PacketKind) -> None:
        assert self._table is not None
        for nic, listened_ip in sorted(self._table.listened_addresses):
            if listened_ip == ip and len(self._inbox) < _INBOX_MAX:
                self._inbox.append(addresses.PacketHeard(nic=nic, ip=ip, mac=mac, kind=kind))
                self._later(self._read_packets)

    def _on_neighbour(self, lan: Lan, ip: str, wanted_ip: str) -> None:
        assert self._table is not None
        heard = self._table.neighbour_filter
        pairs = heard.requests_for if wanted_ip else heard.answers_from
        for network, network_lan in self._lans.items():
            if network_lan is lan and (network.nic, wanted_ip or ip) in pairs and len(self._inbox) < _INBOX_MAX:
                self._inbox.append(addresses.NeighbourHeard(network=network, ip=ip, is_answer=not wanted_ip))
                self._later(self._read_packets)

    def _later(self, action: Callable[[], None], delay: int = 0) -> None:
        if self._node.manager_process.run_id == self._run_id:
            self._node.run_in_manager(delay, action)

    def _read_packets(self) -> None:
        while self._inbox:
            self._handle(self._inbox.pop(0))

    def _tick(self) -> None:
        assert self._table is not None
        self._read_packets()
        self._handle(addresses.Tick(observations=self._observations(self._table)))

    def _on_timer(self, at: int) -> None:
        if at != self._tick_at:
            return
        now = self._node.now
        if now < at:  # The machine's clock has stood still.
            self._later(lambda: self._on_timer(at), at - now)
            return
        self._tick_at = None
        self._ticks_at_once = (now, self._ticks_at_once[1] + 1 if self._ticks_at_once[0] == now else 1)
        if self._ticks_at_once[1] > _TICKS_AT_ONCE_MAX:
            raise Violation("address-spins", f"the deadline of the address table on {self._machine.name} stays due")
        self._tick()

    def _handle(self, event: addresses.AddressEvent) -> None:
        assert self._table is not None
        for effect in self._table.handle(event, self._node.now):
            self._execute(effect)
        deadline = self._table.deadline
        if deadline is not None and deadline != self._tick_at:
            self._tick_at = deadline
            self._later(lambda: self._on_timer(deadline), deadline - self._node.now)

    def _execute(self, effect: addresses.AddressEffect) -> None:
        node, name = self._node, self._machine.name
        match effect:
            case addresses.AddAddress() if not self._nic(effect.parameters.ip).exists:
                self._handle(addresses.ChangeFinished(change=effect, error="No such device"))
            case addresses.AddAddress():
                self._kernel.add_address(effect.parameters.ip, effect.resource)
                self._handle(addresses.ChangeFinished(change=effect))
            case addresses.RemoveAddress():
                self._kernel.remove_address(effect.parameters.ip)
                self._handle(addresses.ChangeFinished(change=effect))
            case addresses.SendPacket():
                lan = self._cluster.lans.of(effect.ip)
                (lan.probe if effect.kind == "probe" else lan.announce)(self._nic(effect.ip), effect.ip)
            case addresses.AskNeighbour():
                lan = self._lans[addresses.Network.of(effect.nic, effect.ip)]
                lan.ask(lan.nic(self._machine), effect.ip)
            case addresses.ListNeighbours():
                lan = self._lans[effect.network]
                ips = (lan.client_ip,) if lan.nic(self._machine).knows_client else ()
                self._handle(addresses.NeighboursListed(network=effect.network, ips=ips))
            case addresses.Publish():
                self._later(lambda: node.set_attribute("address", effect.name, effect.value))
            case addresses.Remember():
                if not self._machine.disk.is_full:
                    self._machine.disk.address_memories = dict(effect.memories)
            case ev.AgentExited():
                self._later(lambda: self._finish_action(effect))
            case ev.ServiceStopHint() | ev.ClientCarrierChanged():
                self._later(lambda: node.deliver(effect))
            case fx.Report():
                self._cluster.observe(name, effect)
            case _:
                assert_never(effect)

    def _finish_action(self, result: ev.AgentExited) -> None:
        action, began_at = self._actions.pop(result.key)
        self._cluster.notify(lambda observer: observer.on_action_finished(self._machine.name, action, result.rc))
        execution_ms = (self._cluster.world.now - began_at) // MILLISECOND
        self._node.deliver(msgspec.structs.replace(result, started_at=self._node.wall_time, execution_ms=execution_ms))
