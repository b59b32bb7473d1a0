"""Checks whether this node's heartbeat NICs can send, according to the state of the interfaces. The engine (the
membership and messaging process) uses this.

A link's NIC is found by this node's address on the link. It is polled twice a second. A NIC that is down, has no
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
_NETLINK_GROUPS = 0x1 | 0x10 | 0x100  # linux/rtnetlink.h: RTMGRP_LINK, RTMGRP_IPV4_IFADDR, RTMGRP_IPV6_IFADDR


class AddressedLink(Protocol):
    name: str

    def own_address(self) -> str: ...


class Carriers:
    """Watches whether the NICs of the links can send."""

    def __init__(self, links: Iterable[AddressedLink]) -> None:
        self._links = tuple(link for link in links if link.own_address())
        self._next_poll_at = 0

    def faults(self, now: int) -> tuple[tuple[str, str], ...]:
        """Return (link, cause) for each link whose NIC cannot send.

        The NICs are polled at most twice a second. Between polls the result is empty.
        """
        if now < self._next_poll_at or not self._links:
            return ()
        self._next_poll_at = now + POLL_NS
        return tuple((link.name, cause) for link in self._links if (cause := fault_of(link.own_address())))


def fault_of(address: str) -> str:
    """Return why the NIC with this address cannot send, or "" if it can or its state is unknown."""
    try:
        nic = card_of(address)  # the name of the interface that has this address
        state = state_of(nic) if nic else None
    except ProbeError:
        return ""
    if state is None:
        return f"no interface has the address {address}"
    if not state.is_up:
        return f"{nic} is switched off; `ip link set {nic} up`"
    return "" if state.has_carrier else f"{nic} has no carrier; is its cable plugged in?"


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
