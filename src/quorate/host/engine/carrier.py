"""Checks whether this node's heartbeat NICs can send, according to the state of the interfaces. The engine (the
membership and messaging process) uses this.

A link's NIC is found by this node's address on the link. A NIC that is down, has no carrier or has lost its address is
reported as a fault of its link, twice a second. That lets error messages name the NIC, and warns the fencing logic that
this node may be the isolated one. While all NICs work, a poll only asks whether the kernel has announced a change.
"""

from __future__ import annotations

import socket
from collections.abc import Iterable
from typing import Protocol

from quorate.host.probes import ProbeError
from quorate.host.probes.interface import card_of, state_of
from quorate.model.ids import MILLISECOND, SECOND

POLL_NS = 500 * MILLISECOND
QUERY_GAP_MAX_NS = 10 * SECOND  # A change of the routing tables alone is not announced to this subscription.
_NOTICES_PER_POLL = 64
_NETLINK_GROUPS = 0x1 | 0x10 | 0x100  # linux/rtnetlink.h: RTMGRP_LINK, RTMGRP_IPV4_IFADDR, RTMGRP_IPV6_IFADDR


class AddressedLink(Protocol):
    name: str

    def own_address(self) -> str: ...


class Carriers:
    """Watches whether the NICs of the links can send."""

    def __init__(self, links: Iterable[AddressedLink]) -> None:
        self._links = tuple(link for link in links if link.own_address())
        self._next_poll_at = self._next_query_at = 0
        self._notices: socket.socket | None = None

    def faults(self, now: int) -> tuple[tuple[str, str], ...]:
        """Return (link, cause) for each link whose NIC cannot send.

        The NICs are polled at most twice a second. Between polls the result is empty.
        """
        if now < self._next_poll_at or not self._links:
            return ()
        self._next_poll_at = now + POLL_NS
        has_changed = self._read_notices()
        if not has_changed and now < self._next_query_at:
            return ()
        causes = [(link.name, _query_fault(link.own_address())) for link in self._links]
        # The kernel announces a change of an address before it changes the route, so the next poll queries again.
        is_settled = not has_changed and all(cause == "" for _, cause in causes)
        self._next_query_at = now + QUERY_GAP_MAX_NS if is_settled else 0
        return tuple((name, cause) for name, cause in causes if cause)

    def close(self) -> None:
        if self._notices is not None:
            self._notices.close()
            self._notices = None

    def _read_notices(self) -> bool:
        """Return whether an interface or an address may have changed since the last call."""
        try:
            if self._notices is None:
                self._notices = open_netlink_monitor()
                return True
            for count in range(_NOTICES_PER_POLL):
                try:
                    self._notices.recv(1)  # The kernel discards the rest of the notice.
                except BlockingIOError:
                    return count > 0
        except OSError:
            pass  # Notices were lost, or no descriptor is free.
        return True


def fault_of(address: str) -> str:
    """Return why the NIC with this address cannot send, or "" if it can or its state is unknown."""
    return _query_fault(address) or ""


def _query_fault(address: str) -> str | None:
    """Return why the NIC with this address cannot send, "" if it can, or None if its state is unknown."""
    try:
        nic = card_of(address)  # the name of the interface that has this address
        state = state_of(nic) if nic else None
    except ProbeError:
        return None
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
