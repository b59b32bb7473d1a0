"""Checks whether this node's heartbeat NICs can send, according to the state of the interfaces. The engine (the
membership and messaging process) uses this.

A link's NIC is found by this node's address on the link. It is polled twice a second, and whenever the kernel reports
an interface change. (In a calm cluster, the embedded engine polls only after such a report.) A NIC that is down, has no
carrier or has lost its address is reported as a fault of its link. That lets error messages name the NIC, and warns the
fencing logic that this node may be the isolated one.
"""

from __future__ import annotations

import socket
from collections.abc import Iterable
from typing import Protocol

from quorate.host.probes import ProbeError
from quorate.host.probes.interface import card_of, state_of
from quorate.model.ids import MILLISECOND

POLL_NS = 500 * MILLISECOND
POLL_GAP_MIN_NS = 10 * MILLISECOND  # minimum time between polls, however often interfaces change
_NETLINK_GROUPS = 0x1 | 0x10 | 0x100  # linux/rtnetlink.h: RTMGRP_LINK, RTMGRP_IPV4_IFADDR, RTMGRP_IPV6_IFADDR
_EVENT_BYTES_MAX = 65_536
_READS_MAX = 64


class AddressedLink(Protocol):
    name: str

    def own_address(self) -> str: ...


class Carriers:
    """Watches whether the NICs of the links can send."""

    def __init__(self, links: Iterable[AddressedLink]) -> None:
        self._links = tuple(link for link in links if link.own_address())
        self._next_poll_at = 0
        self._no_carrier: dict[str, bool] = {}
        self._carrier_changes: list[tuple[str, bool]] = []

    def changed(self, now: int) -> None:
        """Bring the next poll forward, because some interface has changed."""
        self._next_poll_at = min(self._next_poll_at, max(now, self._next_poll_at - POLL_NS + POLL_GAP_MIN_NS))

    def faults(self, now: int) -> tuple[tuple[str, str], ...]:
        """Return (link, cause) for each link whose NIC cannot send.

        The NICs are polled at most twice a second, or sooner after a call of `changed`. Between polls the result is
        empty.
        """
        if now < self._next_poll_at or not self._links:
            return ()
        self._next_poll_at = now + POLL_NS
        faults = []
        for link in self._links:
            cause, has_no_carrier = _check_nic(link.own_address())
            if self._no_carrier.get(link.name) is not has_no_carrier:
                self._no_carrier[link.name] = has_no_carrier
                self._carrier_changes.append((link.name, not has_no_carrier))
            if cause:
                faults.append((link.name, cause))
        return tuple(faults)

    def poll_changes(self) -> list[tuple[str, bool]]:
        """Return (link, has carrier) for each carrier change since the last call."""
        changes, self._carrier_changes = self._carrier_changes, []
        return changes


def fault_of(address: str) -> str:
    """Return why the NIC with this address cannot send, or "" if it can or its state is unknown."""
    return _check_nic(address)[0]


def _check_nic(address: str) -> tuple[str, bool]:
    """Return the NIC's fault as `fault_of` does, and whether the fault is a missing carrier."""
    try:
        nic = card_of(address)  # the name of the interface that has this address
        state = state_of(nic) if nic else None
    except ProbeError:
        return "", False
    if state is None:
        return f"no interface has the address {address}", False
    if not state.is_up:
        return f"{nic} is switched off; `ip link set {nic} up`", False
    return ("", False) if state.has_carrier else (f"{nic} has no carrier; is its cable plugged in?", True)


def open_netlink_monitor() -> socket.socket | None:
    """Return a netlink socket that becomes readable whenever a local interface or address changes.

    Return None if the kernel does not allow the subscription. Only the regular polling remains then.
    """
    netlink = socket.socket(
        socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC | socket.SOCK_NONBLOCK, socket.NETLINK_ROUTE
    )
    try:
        netlink.bind((0, _NETLINK_GROUPS))
    except OSError:
        netlink.close()
        return None
    return netlink


def drain_netlink_monitor(netlink: socket.socket) -> None:
    """Discard the pending netlink messages. Neither their content nor their loss matters."""
    for _ in range(_READS_MAX):
        try:
            netlink.recv(_EVENT_BYTES_MAX)
        except BlockingIOError:
            return
        except OSError:
            continue  # ENOBUFS: the receive buffer overflowed
