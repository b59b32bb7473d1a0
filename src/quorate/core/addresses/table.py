"""The table of this node's virtual IPs: it routes each event to its address, and publishes what the addresses report.

`handle(event, now)` returns effects. The driver passes a `Tick` at `deadline`, after each new plan, and whenever an
interface changes.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import assert_never

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.addresses.parameters import AddressParameters
from quorate.model.addresses.reports import (
    PROBE_ATTRIBUTE_PREFIX,
    TROUBLE_ATTRIBUTE_PREFIX,
    address_trouble,
    attribute_value,
)
from quorate.model.ids import SECOND
from quorate.model.state.addresses import AddressMemory

from .address import State, VirtualAddress
from .interface import (
    ActionKilled,
    ActionRequested,
    AddressEffect,
    AddressEvent,
    AddressPlan,
    ChangeFinished,
    ConfiguredAddress,
    NeighbourFilter,
    NeighbourHeard,
    NeighboursListed,
    Network,
    Observation,
    PacketHeard,
    Publish,
    Remember,
    Tick,
)
from .reachability import NetworkWatch
from .stock import StockAddress

POLL_NS = 5 * SECOND  # the longest time between two ticks, in case the kernel's notice of a change gets lost
REPUBLISH_NS = SECOND  # an attribute is sent again if the cluster still has another value after this time
_OPERATIONS = frozenset({"start", "stop", "monitor"})


class AddressTable:
    """The virtual IPs that are configured for this node or that it still holds."""

    def __init__(self, plan: AddressPlan, memories: Mapping[str, AddressMemory], now: int) -> None:
        self._plan = plan
        self._memories = dict(memories)
        self._effects: list[AddressEffect] = []
        self._addresses: dict[str, VirtualAddress] = {}
        self._stock_addresses: dict[str, StockAddress] = {}
        self._watches: dict[Network, NetworkWatch] = {}
        self._sent: dict[str, tuple[str | None, int]] = {}  # by attribute: the value that is on its way, and since when
        self._ticked_at = now - POLL_NS
        self._carrier_report = ev.ClientCarrierChanged(has_carrier=None)  # the last one that the manager got
        self._apply_plan(plan, now)

    def executes(self, action: fx.RunAgent) -> bool:
        """Return whether the table executes this action. Otherwise the agent's program does, as for a clone."""
        return (
            (action.agent_class, action.provider, action.agent) == ("ocf", "quorate", "address")
            and action.operation in _OPERATIONS
            and action.resource in self._addresses
        )

    def is_running(self, key: str) -> bool:
        return any(address.action is not None and address.action.key == key for address in self._addresses.values())

    @property
    def watched_addresses(self) -> dict[str, AddressParameters]:
        """The addresses for which a `Tick` needs observations, by resource."""
        return {
            resource: machine.address.parameters
            for machines in (self._stock_addresses, self._addresses)
            for resource, machine in machines.items()
        }

    @property
    def listened_addresses(self) -> frozenset[tuple[str, str]]:
        """The pairs (NIC, IP address) for which the driver must pass `PacketHeard`."""
        return frozenset(
            (machine.listening_nic, machine.address.parameters.ip)
            for machine in self._addresses.values()
            if machine.listening_nic
        )

    @property
    def neighbour_filter(self) -> NeighbourFilter:
        return NeighbourFilter(
            answers_from=frozenset(
                (network.nic, ip) for network, watch in self._watches.items() for ip in watch.asked_ips
            ),
            requests_for=frozenset(
                (machine.listening_nic, machine.address.parameters.ip)
                for machine in self._addresses.values()
                if machine.watch is not None and machine.watch.is_helping
            ),
        )

    @property
    def deadline(self) -> int | None:
        """The time of the next `Tick`, or None if there is nothing to watch."""
        machines: list[StockAddress | VirtualAddress] = [*self._stock_addresses.values(), *self._addresses.values()]
        times = [at for machine in machines for at in machine.deadlines if at is not None]
        times += [watch.deadline for watch in self._watches.values()]
        times += [sent_at + REPUBLISH_NS for _, sent_at in self._sent.values() if self._is_member]
        return min([*times, self._ticked_at + POLL_NS]) if machines or times else None

    def handle(self, event: AddressEvent, now: int) -> list[AddressEffect]:
        match event:
            case AddressPlan():
                self._apply_plan(event, now)
                return []  # The tick that follows does the work.
            case Tick():
                self._on_tick(event.observations, now)
            case ActionRequested():
                self._on_action(event, now)
            case ActionKilled():
                for machine in self._addresses.values():
                    if machine.action is not None and machine.action.key == event.key:
                        machine.on_action_killed()
            case ChangeFinished():
                self._addresses[event.change.resource].on_change_finished(event.change, event.error, now)
                if all(address.resource != event.change.resource for address in self._plan.addresses):
                    self._apply_plan(self._plan, now)  # A deleted address is forgotten once it is stopped.
            case PacketHeard():
                for machine in self._addresses.values():
                    if (machine.listening_nic, machine.address.parameters.ip) == (event.nic, event.ip):
                        machine.on_packet(event, now)
            case NeighbourHeard():
                self._on_neighbour_heard(event, now)
            case NeighboursListed():
                self._watches[event.network].on_neighbours_listed(event.ips)
            case _:
                assert_never(event)
        return self._take_effects(now)

    @property
    def _is_member(self) -> bool:
        return self._plan.nodes.own_name in self._plan.nodes.online

    def _apply_plan(self, plan: AddressPlan, now: int) -> None:
        self._plan = plan
        configured = {address.resource: address for address in plan.addresses}
        previous_stock, self._stock_addresses = self._stock_addresses, {}
        for resource, machine in list(self._addresses.items()):
            address = configured.get(resource)
            is_unchanged = (
                address is not None and not address.is_stock and address.parameters == machine.address.parameters
            )
            if address is not None and is_unchanged:
                machine.on_plan(address, plan.nodes, now)
            elif machine.state is State.STOPPED and machine.action is None:
                del self._addresses[resource]
                self._forget_if_deleted(machine.address.parameters.ip)
            else:
                # It stays as it was started, until the cluster stops it.
                is_managed = address.is_managed if address is not None else False
                machine.on_plan(msgspec.structs.replace(machine.address, is_managed=is_managed), plan.nodes, now)
        for resource, address in configured.items():
            if resource in self._addresses:
                continue
            if address.is_stock:
                self._stock_addresses[resource] = previous_stock.get(resource) or StockAddress(address, plan.nodes)
                self._stock_addresses[resource].on_plan(address, plan.nodes, now)
            else:
                self._addresses[resource] = self._new_machine(address)

    def _forget_if_deleted(self, ip: str) -> None:
        """Drop the memory of an address that is no longer configured, because another machine may be given it."""
        if ip in self._memories and all(address.parameters.ip != ip for address in self._plan.addresses):
            del self._memories[ip]
            self._effects.append(Remember(memories=dict(self._memories)))

    def _new_machine(self, address: ConfiguredAddress) -> VirtualAddress:
        memory = self._memories.get(address.parameters.ip, AddressMemory())
        return VirtualAddress(address, self._plan.nodes, memory, self._effects)

    def _on_tick(self, observations: Mapping[str, Observation], now: int) -> None:
        self._ticked_at = now
        for resource, stock_address in self._stock_addresses.items():
            self._effects += stock_address.on_tick(observations[resource], now)
        for resource, machine in self._addresses.items():
            machine.on_tick(observations[resource], now)
        self._advance_watches(observations, now)
        carriers = {seen.nic: seen.has_carrier for seen in observations.values() if seen.nic}
        carrier_report = ev.ClientCarrierChanged(
            has_carrier=any(carriers.values()) if carriers else None, nics=tuple(sorted(carriers))
        )
        if carrier_report != self._carrier_report:
            self._carrier_report = carrier_report
            self._effects.append(carrier_report)

    def _advance_watches(self, observations: Mapping[str, Observation], now: int) -> None:
        """Keep one watch for each network that needs one, and let it send its requests."""
        by_network: dict[Network, list[VirtualAddress]] = {}
        for machine in self._addresses.values():
            machine.watch = None
            if (network := machine.watched_network) is not None:
                by_network.setdefault(network, []).append(machine)
        self._watches = {network: self._watches.get(network) or NetworkWatch(network, now) for network in by_network}
        for network, machines in by_network.items():
            watch, address = self._watches[network], machines[0].address
            reports = {
                node: report for node, report in address.peer_reports.items() if report.ip == address.parameters.ip
            }
            holders = {node for machine in machines for node in machine.address.holders}
            watch.learn(reports, holders, observations[address.resource].own_ip, self._plan.nodes)
            trouble = address_trouble(self._plan.published, address.resource)
            if trouble is not None and trouble.is_unreachable and trouble.nic == network.nic:
                watch.adopt_verdict()
            self._effects += watch.on_tick(now)
            for machine in machines:
                machine.watch = watch

    def _on_neighbour_heard(self, packet: NeighbourHeard, now: int) -> None:
        if (watch := self._watches.get(packet.network)) is None:
            return
        was_silent = watch.is_silent
        watch.on_neighbour_heard(packet, now)
        for machine in self._addresses.values():
            if machine.watch is watch and packet.is_answer:
                machine.on_neighbour_answered(now, ends_silence=was_silent)

    def _on_action(self, event: ActionRequested, now: int) -> None:
        """Execute an action with the parameters that it carries, which may differ from the configured ones."""
        resource = event.action.resource
        machine = self._addresses[resource]
        if event.parameters.ip != machine.address.parameters.ip:
            machine.on_replaced()
            configured = next((address for address in self._plan.addresses if address.resource == resource), None)
            machine = self._addresses[resource] = self._new_machine(
                msgspec.structs.replace(configured or machine.address, parameters=event.parameters, holders=())
            )
        elif event.parameters != machine.address.parameters:
            machine.address = msgspec.structs.replace(machine.address, parameters=event.parameters)
        machine.on_action(event.action, event.observation, now)
        if machine.is_probing_to_start:
            for other in self._addresses.values():
                other.probe_ahead(now)

    def _take_effects(self, now: int) -> list[AddressEffect]:
        """Return the effects. Attributes come first, so that the scheduler knows an obstacle when it sees the refusal."""
        effects = [*self._publications(now), *self._effects]
        self._effects.clear()
        memories = {machine.address.parameters.ip: machine.evidence.memory for machine in self._addresses.values()}
        memories = {ip: memory for ip, memory in memories.items() if memory != AddressMemory()}
        if any(self._memories.get(ip) != memory for ip, memory in memories.items()):
            self._memories = dict(memories)
            effects.append(Remember(memories=memories))
        return effects

    def _publications(self, now: int) -> list[Publish]:
        """Return the updates that make the cluster's copy of this node's attributes true."""
        wanted: dict[str, str | None] = dict.fromkeys([*self._plan.published, *self._sent])
        for resource, stock_address in self._stock_addresses.items():
            wanted[TROUBLE_ATTRIBUTE_PREFIX + resource] = attribute_value(stock_address.trouble)
        for resource, machine in self._addresses.items():
            wanted[TROUBLE_ATTRIBUTE_PREFIX + resource] = attribute_value(machine.trouble)
            wanted[PROBE_ATTRIBUTE_PREFIX + resource] = attribute_value(machine.probe_report)
        updates = []
        for name, value in wanted.items():
            sent_value, sent_at = self._sent.get(name, (self._plan.published.get(name), now - REPUBLISH_NS))
            if value == sent_value == self._plan.published.get(name):
                self._sent.pop(name, None)
            elif self._is_member and (value != sent_value or now - sent_at >= REPUBLISH_NS):
                self._sent[name] = (value, now)
                updates.append(Publish(name=name, value=value))
        return updates
