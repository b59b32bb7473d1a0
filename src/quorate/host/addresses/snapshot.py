"""This machine's interfaces and addresses, read in such a way that a change elsewhere hides none that matters.

A dump shows only what exists, but it may skip entries (`netlink.dump`). So an entry counts as absent only after a
request that no change can disturb. That request is made for the virtual IPs and their interfaces, and for everything
that the previous snapshot had. A dump of one interface would not do: it skips entries too, and is never marked.
"""

from __future__ import annotations

import errno
import os
from collections import Counter
from collections.abc import Collection, Iterable
from ipaddress import IPv4Address, IPv6Address, ip_address

from quorate.host import clock
from quorate.model.addresses.parameters import AddressParameters
from quorate.model.ids import SECOND

from . import rtnetlink
from .rtnetlink import AddressEntry, Interface

_INTERFACES_FRESH_NS = 5 * SECOND  # in case the kernel's notice of a change gets lost
_IPV4_ATTEMPTS = 3


class KernelSnapshot:
    """The interfaces and addresses as of the last `refresh`. Only `refresh` and `search_ipv6` ask the kernel."""

    def __init__(self) -> None:
        self.interfaces: dict[int, Interface] = {}  # by index
        self._interfaces_by_name: dict[str, Interface] = {}
        self._interfaces_expire_at = 0
        self._set_entries(())

    def forget_interfaces(self) -> None:
        """Make the next `refresh` read the interfaces too, because one has changed."""
        self._interfaces_expire_at = 0

    def refresh(self, wanted: Collection[AddressParameters]) -> None:
        """Read the kernel's state. If one of the `wanted` addresses is not in it, it is absent. Raises OSError."""
        wanted_ips = [ip_address(parameters.ip) for parameters in wanted]
        known_entries = [entry for entries in self._by_interface.values() for entry in entries]
        entries = _read_ipv4_entries(known_entries, {ip.packed for ip in wanted_ips})
        entries += _read_ipv6_entries(known_entries)
        self._refresh_interfaces({entry.index for entry in entries}, {parameters.nic for parameters in wanted} - {""})
        self._set_entries(entry for entry in entries if entry.index in self.interfaces)
        for ip, parameters in zip(wanted_ips, wanted, strict=True):
            if isinstance(ip, IPv6Address) and not self.entries_of(ip, parameters.nic):
                self.search_ipv6(ip, parameters.nic)

    def search_ipv6(self, ip: IPv6Address, nic: str) -> None:
        """Ask for the address by itself, and add the entries that the dump has skipped. Raises OSError."""
        if (first_entry := rtnetlink.find_ipv6_entry(ip)) is None:
            return
        # The kernel names only one interface, which may be `lo` while the virtual IP is on another.
        indexes = {self._interfaces_by_name[nic].index} if nic in self._interfaces_by_name else self.addressed_indexes
        for entry in (first_entry, *(rtnetlink.find_ipv6_entry(ip, index) for index in sorted(indexes))):
            if entry is not None and all(known.index != entry.index for known in self._by_ip.get(ip, ())):
                if (interface := self.interfaces.get(entry.index) or rtnetlink.find_interface(entry.index)) is not None:
                    self.interfaces[interface.index] = self._interfaces_by_name[interface.name] = interface
                    self.add(entry)

    def add(self, entry: AddressEntry) -> None:
        self._by_ip.setdefault(entry.ip, []).append(entry)
        self._by_interface.setdefault(entry.index, []).append(entry)
        if entry.prefix_length < entry.ip.max_prefixlen:
            self._networks.append(entry)
        if entry.scope == rtnetlink.SCOPE_GLOBAL:
            self.addressed_indexes.add(entry.index)

    def remove(self, entry: AddressEntry) -> None:
        for entries in (self._by_ip[entry.ip], self._by_interface[entry.index], self._networks):
            entries[:] = [other for other in entries if other is not entry]

    def interface(self, name: str) -> Interface | None:
        return self._interfaces_by_name.get(name)

    def entries_on(self, interface: Interface) -> list[AddressEntry]:
        return self._by_interface.get(interface.index, [])

    def entries_of(self, ip: IPv4Address | IPv6Address, nic: str) -> list[AddressEntry]:
        """Return the entries of an address on this interface. Without `nic`, return those on any but `lo`."""
        return [entry for entry in self._by_ip.get(ip, ()) if self._is_on(entry, nic)]

    def entries_containing(self, ip: IPv4Address | IPv6Address, nic: str) -> list[AddressEntry]:
        """Return the entries whose network contains an address, on the same interfaces as `entries_of`."""
        networks = [entry for entry in self._networks if entry.contains(ip) and self._is_on(entry, nic)]
        return networks + [entry for entry in self.entries_of(ip, nic) if entry.prefix_length == ip.max_prefixlen]

    def interfaces_with(self, ip: IPv4Address | IPv6Address) -> list[Interface]:
        return [self.interfaces[entry.index] for entry in self._by_ip.get(ip, ())]

    @property
    def ips(self) -> Collection[IPv4Address | IPv6Address]:
        return [ip for ip, entries in self._by_ip.items() if entries]

    def _is_on(self, entry: AddressEntry, nic: str) -> bool:
        interface = self.interfaces[entry.index]
        return interface.name == nic if nic else not interface.is_loopback

    def _set_entries(self, entries: Iterable[AddressEntry]) -> None:
        self._by_ip: dict[IPv4Address | IPv6Address, list[AddressEntry]] = {}
        self._by_interface: dict[int, list[AddressEntry]] = {}
        self._networks: list[AddressEntry] = []  # the entries that contain more than their own address
        self.addressed_indexes: set[int] = set()  # of the interfaces that have an address of global scope
        for entry in entries:
            self.add(entry)

    def _refresh_interfaces(self, indexes: set[int], names: set[str]) -> None:
        now = clock.now()
        is_expired = now >= self._interfaces_expire_at
        if not is_expired and indexes <= self.interfaces.keys():
            return
        interfaces = {nic.index: nic for nic in rtnetlink.list_interfaces()} if is_expired else dict(self.interfaces)
        skipped_keys: list[int | str] = [*sorted((indexes | self.interfaces.keys()) - interfaces.keys())]
        skipped_keys += sorted(names - {nic.name for nic in interfaces.values()})
        interfaces |= {nic.index: nic for nic in map(rtnetlink.find_interface, skipped_keys) if nic is not None}
        self.interfaces, self._interfaces_by_name = interfaces, {nic.name: nic for nic in interfaces.values()}
        if is_expired:
            self._interfaces_expire_at = now + _INTERFACES_FRESH_NS


def _read_ipv4_entries(known_entries: list[AddressEntry], wanted_ips: Collection[bytes]) -> list[AddressEntry]:
    """Return the dump, completed by the known entries that still exist. Raises OSError if a wanted one is in neither."""
    for _ in range(_IPV4_ATTEMPTS):
        entries = rtnetlink.list_addresses(4)
        skipped = Counter(rtnetlink.list_ipv4_labels())
        skipped.subtract((entry.label, entry.ip.packed) for entry in entries)
        for entry in _missing_entries(known_entries, entries, 4):
            if skipped[entry.label, entry.ip.packed] > 0:
                skipped[entry.label, entry.ip.packed] -= 1
                entries.append(entry)
        if not any(ip in wanted_ips for _, ip in +skipped):
            return entries
    raise OSError(errno.EAGAIN, os.strerror(errno.EAGAIN))


def _read_ipv6_entries(known_entries: list[AddressEntry]) -> list[AddressEntry]:
    """Return the dump, completed by the known entries that still exist."""
    entries = rtnetlink.list_addresses(6)
    found = (rtnetlink.find_ipv6_entry(entry.ip, entry.index) for entry in _missing_entries(known_entries, entries, 6))
    return entries + [entry for entry in found if entry is not None]


def _missing_entries(
    known_entries: list[AddressEntry], entries: list[AddressEntry], version: int
) -> list[AddressEntry]:
    keys = {entry.key for entry in entries}
    return [entry for entry in known_entries if entry.ip.version == version and entry.key not in keys]
