"""A simulated client LAN: one NIC for each node, the kernels that answer ARP for their addresses, and one client.

A kernel answers while its machine runs, even if all processes hang. ARP and NDP are not told apart. The LAN can also be
one of the networks on which probes mislead (docs/decisions/0630-harmless-overlap.md).
"""

from __future__ import annotations

import enum
import ipaddress
from collections.abc import Callable
from functools import cached_property, partial

import msgspec

from quorate.core.addresses.interface import PacketKind
from quorate.model.addresses.parameters import parse_stock_parameters
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.ground_truth import RunningService, SimulatedMachine
from quorate.simulation.world import World

ADDRESS_AGENT_TYPES = frozenset({"address", "IPaddr2", "IPaddr"})
FOREIGN_MAC = "02:00:00:ff:ff:ff"
ARP_CACHE_NS = 40 * SECOND  # a Linux client keeps a dead entry for up to 45 s
_PREFIX_LENGTHS = {4: 24, 6: 64}


def network_of(host: str) -> str:
    """Return the network of an address as /24 (IPv6: /64), or the host name itself if it is not an address."""
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return host
    return str(ipaddress.ip_network(f"{host}/{_PREFIX_LENGTHS[address.version]}", strict=False))


def ip_of(service: RunningService) -> str:
    """Return the virtual IP that a service has added, or ""."""
    parameters = parse_stock_parameters(service.parameters) if service.agent in ADDRESS_AGENT_TYPES else None
    return "" if parameters is None else parameters.ip


class Proxy(enum.Enum):
    """Whether the switch answers ARP from its table, with the MAC that last claimed the address."""

    NONE = enum.auto()
    INSTEAD = enum.auto()  # It answers everybody, the holder too, and does not forward the request.
    FOR_OTHERS = enum.auto()  # The same, but it never answers a machine with that machine's own MAC.
    AS_WELL = enum.auto()  # It answers the other machines, and also forwards the request.


class Nic(msgspec.Struct, kw_only=True):
    """The interface of one machine on one LAN."""

    machine: SimulatedMachine
    mac: str
    own_ip: str
    exists: bool = True
    has_carrier: bool = True
    dead_links: tuple[str, ...] = ()  # the heartbeat links that have lost their carrier with this interface
    knows_client: bool = False  # the client is in the kernel's neighbour cache
    partition: int = 0  # packets pass only within a partition; the client is in partition 0
    on_packet: Callable[[str, str, PacketKind], None] | None = None  # takes the IP address, the MAC and the kind
    on_neighbour: Callable[[str, str], None] | None = None  # takes the sender and what it asks for; "" in an answer

    def has_address(self, ip: str) -> bool:
        machine = self.machine
        return ip in machine.addresses or any(ip_of(service) == ip for service in machine.services.values())


class Lan:
    """One broadcast domain. Faults and tests set its attributes."""

    def __init__(self, world: World, name: str) -> None:
        self._world, self.name = world, name
        self._rng = world.random_stream(f"lan/{name}")
        self.nics: dict[str, Nic] = {}
        self.loss = 0.0  # the probability for each packet and receiver
        self.delay_range_ns = (MILLISECOND // 10, MILLISECOND)
        self.is_blind = False  # the nodes' ports are isolated from each other, and the client reaches all of them
        self.proxy = Proxy.NONE
        self.foreign_ips: set[str] = set()  # the addresses for which a machine that is no node answers
        self.loses_announcements = False  # on their way to the client and to the switch's table
        self._switch_table: dict[str, str] = {}
        self._client_cache: dict[str, tuple[str, int]] = {}  # by IP address: the MAC, and when it last worked

    def nic(self, machine: SimulatedMachine) -> Nic:
        nic = self.nics.get(machine.name)
        if nic is None or nic.machine is not machine:
            mac = f"02:00:00:00:{machine.id >> 8 & 255:02x}:{machine.id & 255:02x}"
            nic = self.nics[machine.name] = Nic(machine=machine, mac=mac, own_ip=self._host_ip(machine.id & 0xFFFF))
        return nic

    @cached_property
    def client_ip(self) -> str:
        return self._host_ip(0)

    def _host_ip(self, number: int) -> str:
        """Return an address outside the LAN's own range, so that it cannot be a virtual IP."""
        return str(ipaddress.ip_address("fe80::1:0" if ":" in self.name else "169.254.0.0") + number)

    @property
    def reachable_nodes(self) -> list[str]:
        """The running machines that the client reaches."""
        return [name for name, nic in self.nics.items() if self._reaches_client(nic)]

    def reachable_holders(self, ip: str) -> list[str]:
        """Return the machines that would answer the client at this address."""
        return [name for name in self.reachable_nodes if self.nics[name].has_address(ip)]

    def request(self, ip: str) -> str:
        """Send one request of the client, and return the node that serves it, or ""."""
        now = self._world.now
        holders = {self.nics[name].mac: name for name in self.reachable_holders(ip)}
        mac, worked_at = self._client_cache.get(ip, ("", 0))
        if not mac or (mac not in holders and now - worked_at > ARP_CACHE_NS):
            mac = self._proxied_mac(ip) or (FOREIGN_MAC if ip in self.foreign_ips else next(iter(holders), ""))
            worked_at = now
            for name in self.reachable_nodes:
                self._receive_from_neighbour(self.nics[name], self.client_ip, ip)
        if mac in holders:
            self.nics[holders[mac]].knows_client = True
        self._client_cache[ip] = (mac, now if mac in holders else worked_at)
        return holders.get(mac, "")

    def announce(self, sender: Nic, ip: str) -> None:
        """Broadcast a gratuitous ARP."""
        if not self._is_connected(sender):
            return
        if self._reaches_client(sender) and not self.loses_announcements and not self._is_lost():
            self._switch_table[ip] = sender.mac
            self._client_cache[ip] = (sender.mac, self._world.now)
        for peer in self._peers(sender):
            self._transmit(partial(self._receive, peer, ip, sender.mac, "announcement"))

    def probe(self, sender: Nic, ip: str) -> None:
        """Broadcast a request for the address."""
        if not self._is_connected(sender):
            return
        proxied_mac = self._proxied_mac(ip) if sender.partition == 0 else ""
        if proxied_mac and (proxied_mac != sender.mac or self.proxy is Proxy.INSTEAD):
            self._transmit(partial(self._receive, sender, ip, proxied_mac, "reply"))
        if proxied_mac and self.proxy is not Proxy.AS_WELL:
            return
        if ip in self.foreign_ips and sender.partition == 0:
            self._transmit(partial(self._receive, sender, ip, FOREIGN_MAC, "reply"))
        for peer in self._peers(sender):
            self._transmit(partial(self._answer, peer, sender, ip))

    def ask(self, sender: Nic, ip: str) -> None:
        """Broadcast a request for the client's address, or for a node's own."""
        is_there = any(peer.own_ip == ip and self._is_connected(peer) for peer in self._peers(sender))
        is_there |= ip == self.client_ip and sender.partition == 0
        if is_there and self._is_connected(sender) and not self._is_lost():
            self._transmit(partial(self._receive_from_neighbour, sender, ip, ""))

    def _receive_from_neighbour(self, nic: Nic, ip: str, wanted_ip: str) -> None:
        if self._is_connected(nic) and nic.on_neighbour is not None:
            nic.on_neighbour(ip, wanted_ip)

    def _proxied_mac(self, ip: str) -> str:
        return "" if self.proxy is Proxy.NONE else self._switch_table.get(ip, "")

    def _answer(self, nic: Nic, asker: Nic, ip: str) -> None:
        if self._is_connected(nic) and nic.has_address(ip):
            self._transmit(partial(self._receive, asker, ip, nic.mac, "reply"))
        self._receive(nic, ip, asker.mac, "probe")

    def _receive(self, nic: Nic, ip: str, mac: str, kind: PacketKind) -> None:
        if self._is_connected(nic) and nic.on_packet is not None:
            nic.on_packet(ip, mac, kind)

    def _peers(self, sender: Nic) -> list[Nic]:
        if self.is_blind:
            return []
        return [nic for nic in self.nics.values() if nic is not sender and nic.partition == sender.partition]

    def _is_connected(self, nic: Nic) -> bool:
        return nic.exists and nic.has_carrier and nic.machine.is_on and nic.machine.paused_until <= self._world.now

    def _reaches_client(self, nic: Nic) -> bool:
        return nic.partition == 0 and self._is_connected(nic)

    def _is_lost(self) -> bool:
        return self.loss > 0 and self._rng.random() < self.loss

    def _transmit(self, arrive: Callable[[], None]) -> None:
        if not self._is_lost():
            self._world.after(self._rng.randint(*self.delay_range_ns), arrive)


class Lans:
    """The client LANs of a cluster. Each comes into being when an address on it is first used."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._by_network: dict[str, Lan] = {}
        self._by_ip: dict[str, Lan] = {}

    def named(self, network: str) -> Lan:
        if network not in self._by_network:
            self._by_network[network] = Lan(self._world, network)
        return self._by_network[network]

    def of(self, ip: str) -> Lan:
        if ip not in self._by_ip:
            self._by_ip[ip] = self.named(network_of(ip))
        return self._by_ip[ip]
