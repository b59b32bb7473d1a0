"""Whether this node's own heartbeat cards can send, as far as the interfaces know it.

Decided here: how a link's card is found (by this node's address) and when it is looked at: twice a second, and when the kernel tells
that an interface has changed. A card that is switched off, has no carrier or has lost its address is told as a fault of its link:
the engine's diagnosis names the card, and the fencer knows that this node may be the one that is cut off.
"""

from __future__ import annotations

import socket
from collections.abc import Iterable
from typing import Protocol

from quorate.host.probes import ProbeError
from quorate.host.probes.interface import card_of, state_of
from quorate.model.ids import MILLISECOND

LOOK_NS = 500 * MILLISECOND
LOOK_AGAIN_NS = 10 * MILLISECOND  # however often interfaces change
_GROUPS = 0x1 | 0x10 | 0x100  # linux/rtnetlink.h: RTMGRP_LINK, RTMGRP_IPV4_IFADDR, RTMGRP_IPV6_IFADDR
_NEWS_MAX = 65_536
_READS_MAX = 64


class AddressedLink(Protocol):
    name: str

    def own_address(self) -> str: ...


class Carriers:
    """Watches whether the network cards of the links can send. `faults(now)`: (link, cause) of those whose card cannot send, at most twice
    a second unless `changed`; else nothing. `turns()`: (link, whether its card has a carrier) where that is new."""

    def __init__(self, links: Iterable[AddressedLink]) -> None:
        self._links = tuple(link for link in links if link.own_address())
        self._look_at = 0
        self._dark: dict[str, bool] = {}
        self._turns: list[tuple[str, bool]] = []

    def changed(self, now: int) -> None:
        """Note that some interface has changed, so that the cards are looked at soon."""
        self._look_at = min(self._look_at, max(now, self._look_at - LOOK_NS + LOOK_AGAIN_NS))

    def faults(self, now: int) -> tuple[tuple[str, str], ...]:
        if now < self._look_at or not self._links:
            return ()
        self._look_at = now + LOOK_NS
        found = []
        for link in self._links:
            cause, is_dark = _look(link.own_address())
            if self._dark.get(link.name) is not is_dark:
                self._dark[link.name] = is_dark
                self._turns.append((link.name, not is_dark))
            if cause:
                found.append((link.name, cause))
        return tuple(found)

    def turns(self) -> list[tuple[str, bool]]:
        turns, self._turns = self._turns, []
        return turns


def fault_of(own: str) -> str:
    """Why the card with this address cannot send; empty: it can, or that is not known."""
    return _look(own)[0]


def _look(own: str) -> tuple[str, bool]:
    """The fault of an address's card, as `fault_of` gives it, and whether that is for want of a carrier."""
    try:
        card = card_of(own)
        state = state_of(card) if card else None
    except ProbeError:
        return "", False
    if state is None:
        return f"no interface has the address {own}", False
    if not state.is_up:
        return f"{card} is switched off; `ip link set {card} up`", False
    return ("", False) if state.has_carrier else (f"{card} has no carrier; is its cable plugged in?", True)


def interface_news() -> socket.socket | None:
    """Readable whenever an interface of this machine or its address changes. None: the kernel tells nothing; it is asked twice a second."""
    news = socket.socket(
        socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC | socket.SOCK_NONBLOCK, socket.NETLINK_ROUTE
    )
    try:
        news.bind((0, _GROUPS))
    except OSError:
        news.close()
        return None
    return news


def read_news(news: socket.socket) -> None:
    """What it says does not matter, nor that some of it was lost."""
    for _ in range(_READS_MAX):
        try:
            news.recv(_NEWS_MAX)
        except BlockingIOError:
            return
        except OSError:
            continue  # ENOBUFS: more than fitted
