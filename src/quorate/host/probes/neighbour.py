"""Finds out who holds an address on the local network, with ARP for IPv4 and Neighbour Discovery for IPv6. It needs
root.

All responders within the timeout are returned, so a duplicate address shows as two MACs. On a named interface, the ARP
request is a probe without a source address (RFC 5227). Otherwise it has the route's source, since some ignore probes.
"""

from __future__ import annotations

import abc
import socket
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from ipaddress import ip_address

from quorate.host.probes import ProbeError, interface
from quorate.host.probes.asking import ask_until, open_raw_icmp_socket
from quorate.model.addresses import network

_HOLDERS_MAX = 16
_IPV6_RECVHOPLIMIT, _IPV6_HOPLIMIT = 51, 52
_ADVERTISEMENT = 136


async def holders(
    address: str,
    timeout_s: float,
    *,
    interface_name: str = "",
    until_first: bool = False,
    include_local: bool = False,
) -> frozenset[str]:
    """Return the MACs that claim `address`, excluding this machine's own.

    With `include_local`, only the MAC of the sending NIC is excluded. With `until_first`, return at the first reply.
    A link-local address may name its interface, as in `fe80::1%eth0`.
    Raises ProbeError if the address is not on one of this machine's networks, or the socket cannot be opened.
    """
    address, _, zone = address.partition("%")
    interface_name, source_address = interface_name or zone, ""
    if not interface_name:
        route = interface.route_to(address)
        if route.gateway:
            raise ProbeError(f"{address} is behind the gateway {route.gateway}: it cannot be probed on a local network")
        interface_name, source_address = route.interface, route.source
    state = interface.state_of(interface_name)
    if not state.is_up or state.has_carrier is False:
        raise ProbeError(f"interface {interface_name} has no carrier: check the cable and the switch port")
    probe_class = _ArpProbe if ip_address(address).version == 4 else _NeighbourDiscoveryProbe
    probe = probe_class(address, state, source_address)
    with probe.sock:
        await ask_until(lambda: until_first and bool(probe.macs), [probe], timeout_s)
    with _as_probe_error(interface_name):
        return frozenset(probe.macs if include_local else probe.macs - interface.local_macs())


class _NeighbourProbe(abc.ABC):
    """One probe for an address: the socket, and the MACs that have replied."""

    def __init__(self, address: str, interface_state: interface.InterfaceState, source_address: str) -> None:
        self.macs: set[str] = set()
        self._address = address
        self._interface = interface_state
        self._source_address = source_address or "0.0.0.0"
        with _as_probe_error(interface_state.name):
            self.sock = self._open()

    @abc.abstractmethod
    def _open(self) -> socket.socket: ...

    @abc.abstractmethod
    def send(self) -> None: ...

    @abc.abstractmethod
    def _receive(self) -> network.AddressHolder | None: ...

    def receive(self) -> None:
        holder = self._receive()
        if holder is not None and holder.address == str(ip_address(self._address)) and len(self.macs) < _HOLDERS_MAX:
            if holder.mac != network.format_mac(self._interface.mac):
                self.macs.add(holder.mac)


class _ArpProbe(_NeighbourProbe):
    def _open(self) -> socket.socket:
        kind = socket.SOCK_RAW | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC
        sock = socket.socket(socket.AF_PACKET, kind, socket.htons(network.ETHERTYPE_ARP))
        sock.bind((self._interface.name, network.ETHERTYPE_ARP))
        return sock

    def send(self) -> None:
        with _as_probe_error(self._interface.name):
            self.sock.send(network.arp_request(self._interface.mac, self._source_address, self._address))

    def _receive(self) -> network.AddressHolder | None:
        frame, source = self.sock.recvfrom(network.FRAME_MAX)
        if source[2] == socket.PACKET_OUTGOING:
            return None
        return network.parse_arp(frame)


class _NeighbourDiscoveryProbe(_NeighbourProbe):
    def _open(self) -> socket.socket:
        sock = open_raw_icmp_socket(6, _ADVERTISEMENT)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, self._interface.name.encode())
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, network.HOP_LIMIT)
        sock.setsockopt(socket.IPPROTO_IPV6, _IPV6_RECVHOPLIMIT, 1)
        return sock

    def send(self) -> None:
        group = network.solicited_node_address(self._address)
        with _as_probe_error(self._interface.name):
            interface_index = socket.if_nametoindex(self._interface.name)
            self.sock.sendto(
                network.neighbour_solicitation(self._interface.mac, self._address), (group, 0, 0, interface_index)
            )

    def _receive(self) -> network.AddressHolder | None:
        message, ancillary, _, _ = self.sock.recvmsg(network.FRAME_MAX, 256)
        hops = 0
        for level, kind, data in ancillary:
            if level == socket.IPPROTO_IPV6 and kind == _IPV6_HOPLIMIT and len(data) >= 4:
                hops = int.from_bytes(data[:4], sys.byteorder)
        return network.parse_advertisement(message, hops)


@contextmanager
def _as_probe_error(interface_name: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise ProbeError(
            f"interface {interface_name}: {error.strerror}; asking for neighbours needs root (CAP_NET_RAW)"
        ) from None
