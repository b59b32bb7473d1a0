"""Finds a virtual IP among this machine's addresses, and adds and removes it.

As for IPaddr2, an entry on another interface than `nic` is not the virtual IP. Neither is an entry on `lo`, where the
real servers of a load balancer keep the address, unless `nic` names it. A heartbeat address is never touched.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator
from contextlib import contextmanager
from ipaddress import IPv4Address, IPv4Network, IPv6Address, ip_address

from msgspec.structs import replace

from quorate.core.addresses.interface import Network, Observation
from quorate.model.addresses.network import format_mac
from quorate.model.addresses.parameters import NAME_BYTES_MAX, AddressParameterError, AddressParameters
from quorate.model.bounded import put_bounded
from quorate.model.sentences import say
from quorate.model.settings import Settings
from quorate.model.settings.parts import NetworkLink
from quorate.model.words import LocalizedError

from . import rtnetlink
from .rtnetlink import AddressEntry, Interface
from .snapshot import KernelSnapshot

_REMEMBERED_NICS_MAX = 4096
_LISTED_NEIGHBOURS_MAX = 64


class AddressError(LocalizedError):
    """The machine's addresses cannot be read or changed."""


class KernelUnreadable(AddressError):
    """The machine's addresses cannot be read at the moment. That says nothing about any of them."""


def heartbeat_addresses(settings: Settings) -> frozenset[str]:
    """Return the heartbeat addresses of all nodes, in their canonical form."""
    links = (link for link in settings.links if isinstance(link, NetworkLink))
    return frozenset(str(ip_address(text.partition("%")[0])) for link in links for text in link.addresses.values())


class LocalAddresses:
    """This machine's interfaces and addresses, as of the last `refresh`. The methods raise AddressError.

    Pass an address to `refresh` before you observe, add or remove it.
    """

    def __init__(self, protected_ips: frozenset[str] = frozenset()) -> None:
        self.protected_ips = protected_ips
        self.virtual_ips: frozenset[str] = frozenset()
        self._path_change_counts: dict[int, int] = {}  # by interface index
        self._assumed_path_change_count = 0
        self._snapshot = KernelSnapshot()
        self._last_nics: dict[str, str] = {}  # by virtual IP

    def forget_interfaces(self) -> None:
        """Make the next `refresh` read the interfaces too, because one has changed."""
        self._snapshot.forget_interfaces()

    def on_link_notice(self, body: bytes) -> None:
        """Take in the kernel's notice that an interface has changed."""
        self.forget_interfaces()
        for index in rtnetlink.moved_interfaces(body):
            put_bounded(
                self._path_change_counts, index, self._path_change_counts.get(index, 0) + 1, _REMEMBERED_NICS_MAX
            )

    def on_notices_lost(self) -> None:
        """Assume that every interface has changed, and has moved to another switch port."""
        self.forget_interfaces()
        self._assumed_path_change_count += 1

    def refresh(self, *wanted: AddressParameters) -> None:
        """Read the kernel's state, and make sure of the `wanted` addresses. Raises KernelUnreadable."""
        with _reading():
            self._snapshot.refresh(wanted)

    def check_movable(self, parameters: AddressParameters) -> None:
        """Raise AddressParameterError if the address is a heartbeat address."""
        if parameters.ip in self.protected_ips:
            raise AddressParameterError(say("addressing.heartbeat-address", ip=parameters.ip))

    def interface(self, name: str) -> Interface | None:
        return self._snapshot.interface(name)

    def is_other_local_mac(self, mac: str, nic: str) -> bool:
        """Return whether the MAC belongs to this machine, but not to this interface."""
        packed_mac = bytes.fromhex(mac.replace(":", ""))
        names = [interface.name for interface in self._snapshot.interfaces.values() if interface.mac == packed_mac]
        return bool(names) and nic not in names

    def link_local_source(self, interface: Interface, ip: str) -> str:
        """Return a link-local IPv6 address of the interface other than `ip`, or "". It may still be tentative."""
        own_ips = (entry.ip for entry in self._snapshot.entries_on(interface) if entry.ip.version == 6)
        return next((str(own_ip) for own_ip in own_ips if own_ip.is_link_local and str(own_ip) != ip), "")

    def own_ip(self, interface: Interface, neighbour_ip: str) -> str:
        """Return an address of the interface that does not move, or "". One on the neighbour's network is preferred."""
        neighbour = ip_address(neighbour_ip)
        entries = [
            entry
            for entry in self._snapshot.entries_on(interface)
            if entry.ip.version == neighbour.version
            and not entry.flags & (rtnetlink.IFA_F_SECONDARY | rtnetlink.IFA_F_DADFAILED)
        ]
        entries.sort(
            key=lambda entry: (not (entry.ip.version == 6 and entry.ip.is_link_local), not entry.contains(neighbour))
        )
        return next((text for entry in entries if (text := str(entry.ip)) not in self.virtual_ips), "")

    def list_neighbours(self, network: Network) -> tuple[str, ...]:
        """Return the machines that this one has talked to on a network, such as the gateway and the clients."""
        if (interface := self.interface(network.nic)) is None:
            return ()
        with _reading():
            ips = rtnetlink.list_neighbours(interface.index, network.ip_version, _LISTED_NEIGHBOURS_MAX)
        return tuple(ip for ip in ips if ip not in self.virtual_ips)

    def observe(self, parameters: AddressParameters, link_ips: tuple[str, ...] = ()) -> Observation:
        nic = self._find_nic(parameters)
        interface = self.interface(nic)
        if interface is None:
            return Observation(nic=nic)
        entries = self._usable_entries(parameters)
        others = (self._snapshot.interfaces[index] for index in sorted(self._snapshot.addressed_indexes))
        macs = (format_mac(nic.mac) for nic in (interface, *others) if nic.has_arp)
        return Observation(
            nic=nic,
            has_carrier=interface.has_carrier,
            are_links_down=not interface.has_carrier and self._lack_carrier(link_ips),
            can_probe=interface.has_arp,
            macs=tuple(dict.fromkeys(macs)),
            is_present=bool(entries),
            is_expiring=any(entry.lifetime_s is not None for entry in entries),
            can_add=self._can_add(parameters, interface),
            own_ip=self.own_ip(interface, parameters.ip),
            path_change_count=self._path_change_counts.get(interface.index, 0) + self._assumed_path_change_count,
        )

    def _lack_carrier(self, ips: tuple[str, ...]) -> bool:
        return bool(ips) and all(
            ip and any(not interface.has_carrier for interface in self._snapshot.interfaces_with(ip_address(ip)))
            for ip in ips
        )

    def add(self, parameters: AddressParameters) -> None:
        """Add the address, or make it permanent. An IPv6 address skips duplicate address detection."""
        if entries := self._usable_entries(parameters):
            for entry in entries:
                # keepalived deprecates its IPv6 addresses, so that they are not chosen as a source.
                preferred_s = 0 if entry.flags & rtnetlink.IFA_F_DEPRECATED else parameters.preferred_lifetime_s
                with self._changing(entry):
                    rtnetlink.replace_entry(replace(entry, lifetime_s=None, preferred_lifetime_s=preferred_s))
            return
        if self._own_entries(parameters):
            self.remove(parameters)  # Another program has added it, and duplicate address detection has failed.
        entry = self._new_entry(parameters)
        with self._changing(entry):
            rtnetlink.add_entry(entry)
        self._snapshot.add(entry)

    def remove(self, parameters: AddressParameters) -> None:
        """Remove the address if it is present."""
        self._delete_own_entries(parameters)
        if isinstance(ip := ip_address(parameters.ip), IPv6Address):
            with _reading():  # The dump may have shown only one of its entries.
                self._snapshot.search_ipv6(ip, parameters.nic)
            self._delete_own_entries(parameters)

    def _delete_own_entries(self, parameters: AddressParameters) -> None:
        for entry in self._own_entries(parameters):
            with self._changing(entry):
                try:
                    _protect_secondaries(entry)
                    rtnetlink.delete_entry(entry)
                except OSError as error:
                    if error.errno not in (errno.EADDRNOTAVAIL, errno.ENODEV):  # It has just gone by itself.
                        raise
            self._snapshot.remove(entry)

    def _can_add(self, parameters: AddressParameters, interface: Interface) -> bool:
        if self._network_entry(parameters.ip, interface.name):
            return True
        return bool(parameters.prefix_length) and not self._awaits_own_address(parameters, interface)

    def _awaits_own_address(self, parameters: AddressParameters, interface: Interface) -> bool:
        """Return whether the interface has lost its IPv4 addresses, as in a restart of the network.

        A virtual IP that came first would become the source of the node's connections. If the node's address returned on
        a bridge instead, the virtual IP's route would cut the node off. With `nic`, an interface may never have an address.
        """
        if ":" in parameters.ip or any(entry.ip.version == 4 for entry in self._snapshot.entries_on(interface)):
            return False
        if not parameters.nic:
            return True
        network = IPv4Network((parameters.ip, parameters.prefix_length), strict=False)
        has_heartbeats = any(ip_address(ip) in network for ip in self.protected_ips)
        return has_heartbeats and not any(ip in network for ip in self._snapshot.ips)

    def _own_entries(self, parameters: AddressParameters) -> list[AddressEntry]:
        if parameters.ip in self.protected_ips:
            return []
        return self._snapshot.entries_of(ip_address(parameters.ip), parameters.nic)

    def _usable_entries(self, parameters: AddressParameters) -> list[AddressEntry]:
        return [entry for entry in self._own_entries(parameters) if not entry.flags & rtnetlink.IFA_F_DADFAILED]

    def _nic_of(self, entry: AddressEntry) -> str:
        return self._snapshot.interfaces[entry.index].name

    def _network_entry(self, ip: str, nic: str) -> AddressEntry | None:
        """Return the entry with the longest prefix that contains the address. A tie goes to the last interface used."""
        last_nic = self._last_nics.get(ip)
        return max(
            self._snapshot.entries_containing(ip_address(ip), nic),
            key=lambda entry: (entry.prefix_length, self._nic_of(entry) == last_nic),
            default=None,
        )

    def _find_nic(self, parameters: AddressParameters) -> str:
        if parameters.nic:
            return parameters.nic
        last_nic = self._last_nics.get(parameters.ip, "")
        entry = next(iter(self._own_entries(parameters)), None)
        if entry is None:
            last_interface = self.interface(last_nic)
            # An interface that is switched off loses its IPv6 addresses. A wider network elsewhere must not replace it.
            if last_interface is not None and not last_interface.is_up and ":" in parameters.ip:
                return last_nic
            entry = self._network_entry(parameters.ip, "")
        if entry is None:
            return last_nic
        nic = self._nic_of(entry)
        put_bounded(self._last_nics, parameters.ip, nic, _REMEMBERED_NICS_MAX)
        return nic

    def _new_entry(self, parameters: AddressParameters) -> AddressEntry:
        if parameters.ip in self.protected_ips:
            raise AddressError(say("addressing.heartbeat-address", ip=parameters.ip))
        nic = self._find_nic(parameters)
        if not nic:
            raise AddressError(say("addressing.no-network", ip=parameters.ip))
        if (interface := self.interface(nic)) is None:
            raise AddressError(say("addressing.no-nic", nic=nic))
        network = self._network_entry(parameters.ip, nic)
        prefix_length = parameters.prefix_length or (network.prefix_length if network is not None else 0)
        if not prefix_length:
            raise AddressError(say("addressing.no-netmask", nic=nic, ip=parameters.ip))
        label = os.fsencode(f"{nic}:{parameters.label}") if parameters.label else b""
        if len(label) > NAME_BYTES_MAX:
            raise AddressError(say("addressing.bad-label", label=parameters.label))
        flags = rtnetlink.IFA_F_NODAD if ":" in parameters.ip else 0
        return AddressEntry(
            index=interface.index,
            ip=ip_address(parameters.ip),
            prefix_length=prefix_length,
            flags=flags if parameters.has_prefix_route else flags | rtnetlink.IFA_F_NOPREFIXROUTE,
            label=label,
            broadcast=_broadcast(parameters, prefix_length, network),
            metric=parameters.metric,
            preferred_lifetime_s=parameters.preferred_lifetime_s,
        )

    @contextmanager
    def _changing(self, entry: AddressEntry) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            nic, cause = self._nic_of(entry), error.strerror or str(error)
            raise AddressError(say("addressing.kernel-refuses", ip=str(entry.ip), nic=nic, error=cause)) from None


@contextmanager
def _reading() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise KernelUnreadable(say("addressing.kernel-unreadable", error=error.strerror or str(error))) from None


def _protect_secondaries(entry: AddressEntry) -> None:
    """Keep the kernel from removing the other IPv4 addresses of a network together with the first."""
    if entry.ip.version == 4 and entry.prefix_length < 32 and not entry.flags & rtnetlink.IFA_F_SECONDARY:
        rtnetlink.promote_secondaries(entry.index)


def _broadcast(parameters: AddressParameters, prefix_length: int, network: AddressEntry | None) -> bytes:
    if parameters.broadcast in ("+", "-"):
        subnet = IPv4Network((parameters.ip, prefix_length), strict=False)
        address = subnet.broadcast_address if parameters.broadcast == "+" else subnet.network_address
        return address.packed if prefix_length < 31 else b""
    if parameters.broadcast:
        return IPv4Address(parameters.broadcast).packed
    return network.broadcast if network is not None and network.prefix_length == prefix_length else b""
