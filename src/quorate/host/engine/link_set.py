"""Manages the sockets and serial lines of a node's heartbeat links for the engine (the membership and messaging
process): opens and watches them, reopens them after a failure, and reconfigures them at run time.

A link is identified by its number, and an adapter (`Link`) is the object that holds its socket or device. When the
settings change, an adapter keeps its socket if it can. Otherwise a new adapter is opened beside it, and both send and
receive until all live peers have switched to the new settings. If the new adapter needs the port of the old one, it is
opened right after the old one closes.

This module decides only what is open. What is sent, and what a silent link means, is decided in core/messaging.
"""

from __future__ import annotations

import select
from collections.abc import Iterable

from quorate.host.log import Log
from quorate.model import settings
from quorate.model.ids import SECOND
from quorate.model.settings.agreed import AgreedSettings

from .adapters import Link, LinkError
from .adapters.udp import UdpLink
from .carrier import Carriers

REOPEN_INTERVAL_NS = SECOND


class LinkSet:
    """The engine's links. Each link is either open or retried every second."""

    def __init__(self, links: Iterable[Link], poll: select.epoll, log: Log) -> None:
        self._current_adapters = {link.number: link for link in links}
        # adapters of the previous settings that are still open, by link number
        self._previous_adapters: dict[int, list[Link]] = {}
        self._poll = poll
        self._log = log
        self._adapter_by_descriptor: dict[int, Link] = {}
        self._reopen_at: dict[int, int] = {}  # by link number
        self._open_errors: dict[int, str] = {}  # by link number
        self.carrier_monitor = Carriers(())
        self._rebuild_indexes()

    def _rebuild_indexes(self) -> None:
        """Rebuild the NIC monitor and the list of links that need paced writing."""
        self.carrier_monitor.close()
        self.carrier_monitor = Carriers(link for link in self._current_adapters.values() if isinstance(link, UdpLink))
        self.paced_links = tuple(link for link in self.all_adapters() if link.kind == "serial")

    def all_adapters(self) -> list[Link]:
        return [
            *self._current_adapters.values(),
            *(link for links in self._previous_adapters.values() for link in links),
        ]

    def adapters_for(self, number: int) -> list[Link]:
        """Return the adapters of a link: the current one, if any, and during a reconfiguration also the previous ones."""
        current = self._current_adapters.get(number)
        return [*([current] if current is not None else []), *self._previous_adapters.get(number, ())]

    def link_for_descriptor(self, descriptor: int) -> Link | None:
        """Return the link that has this file descriptor, or None."""
        return self._adapter_by_descriptor.get(descriptor)

    @property
    def next_reopen_at(self) -> int | None:
        """The next time at which a link is retried, or None."""
        return min(self._reopen_at.values(), default=None)

    @property
    def problem(self) -> str:
        """Why links of the current settings are not open. A link that only waits for its previous adapter to close is
        not listed.
        """
        return "; ".join(
            fault for number, fault in sorted(self._open_errors.items()) if not self._previous_adapters.get(number)
        )

    def open_error(self, number: int) -> str:
        """Return why a link cannot be opened, or "" if it is open or only waits for its previous adapter to close."""
        return "" if self._previous_adapters.get(number) else self._open_errors.get(number, "")

    def start(self, now: int) -> None:
        for link in self._current_adapters.values():
            if link.fileno() >= 0:
                self._watch(link)
            else:
                self._open(link, now)

    def close(self) -> None:
        self.carrier_monitor.close()
        for link in self.all_adapters():
            link.close()

    def on_failure(self, link: Link, now: int) -> bool:
        """Close a link whose device has disappeared, and retry it every second. Return whether it was open."""
        if link.fileno() < 0:
            return False
        self._unwatch_and_close(link)
        if link is self._current_adapters.get(link.number):
            self._reopen_at[link.number] = now + REOPEN_INTERVAL_NS
        return True

    def reopen(self, now: int) -> None:
        for number, reopen_at in list(self._reopen_at.items()):
            if reopen_at <= now and self._open(self._current_adapters[number], now):
                self._log.write("notice", "link-open", {"link": self._current_adapters[number].name})

    def _open(self, link: Link, now: int) -> bool:
        try:
            link.open()
        except LinkError as error:
            self._open_errors[link.number] = str(error)
            self._reopen_at[link.number] = now + REOPEN_INTERVAL_NS
            return False
        self._open_errors.pop(link.number, None)
        self._reopen_at.pop(link.number, None)
        self._watch(link)
        return True

    def _watch(self, link: Link) -> None:
        self._adapter_by_descriptor[link.fileno()] = link
        self._poll.register(link.fileno(), select.EPOLLIN)

    def _unwatch_and_close(self, link: Link) -> None:
        if link.fileno() >= 0:
            del self._adapter_by_descriptor[link.fileno()]
            self._poll.unregister(link.fileno())
            link.close()

    def reconfigure(self, links: Iterable[Link], now: int) -> None:
        """Switch to the links of new settings. `links` are unopened adapters that were built from those settings."""
        old_links, self._current_adapters = self._current_adapters, {}
        self._reopen_at.clear()
        self._open_errors.clear()
        links_to_open = []
        for link in links:
            old_link = old_links.get(link.number)
            # `adopt` keeps the socket and takes on the new settings, if it can
            if old_link is not None and old_link.fileno() >= 0 and old_link.adopt(link):
                self._current_adapters[link.number] = old_links.pop(link.number)
            else:
                self._current_adapters[link.number] = link
                links_to_open.append(link)
        for old_link in old_links.values():
            if old_link.fileno() >= 0:
                self._previous_adapters.setdefault(old_link.number, []).append(old_link)
        for link in links_to_open:
            if self._open(link, now):
                self._log.write("notice", "link-open", {"link": link.name})
            elif self.problem:
                self._log.write("error", "link-fault", {"link": link.name, "cause": self._open_errors[link.number]})
        self._rebuild_indexes()

    def finish_reconfiguration(self, now: int) -> None:
        """Finish a settings change: close the previous adapters, and open the links that were waiting for that."""
        previous_adapters, self._previous_adapters = self._previous_adapters, {}
        for links in previous_adapters.values():
            for link in links:
                self._unwatch_and_close(link)
        for link in self._current_adapters.values():
            link.settle()  # stop accepting what only the previous settings allowed
        for number in list(self._reopen_at):
            self._open(self._current_adapters[number], now)
        self._rebuild_indexes()


def make_links(cluster_settings: AgreedSettings, node: int) -> tuple[Link, ...]:
    """Create this node's adapters, unopened. Each adapter module is imported only if it is used, to keep the process
    small.
    """
    own_name = cluster_settings.name_of(node)
    assert own_name is not None, "checked by the engine"
    adapters: list[Link] = []
    for link in cluster_settings.links:
        if isinstance(link, settings.SerialLink):
            if own_name in link.devices:
                adapters.append(_serial_link(cluster_settings, link, own_name))
            continue
        addresses = {member.id: link.addresses[member.name] for member in cluster_settings.nodes}
        if isinstance(link, settings.UdpLink):
            adapters.append(UdpLink(link.name, link.number, link.port, node, addresses))
            continue
        from .adapters.shared import SharedLink

        target, ttl = (link.group, link.ttl) if isinstance(link, settings.MulticastLink) else (link.broadcast, 1)
        adapters.append(SharedLink(link.name, link.number, link.port, node, addresses, link.kind, target, ttl))
    return tuple(adapters)


def _serial_link(cluster_settings: AgreedSettings, link: settings.SerialLink, own_name: str) -> Link:
    from .adapters.serial import SerialLink

    peer = next(node.id for node in cluster_settings.nodes if node.name in link.devices and node.name != own_name)
    return SerialLink(link.name, link.number, link.devices[own_name], peer, link.baud)


def open_links(links: tuple[Link, ...], may_start_without_links: bool, log: Log) -> None:
    """Open the links that work, and log the others, which `LinkSet` retries later.

    Raises LinkError if no link works, unless `may_start_without_links` is set. That is the case after an engine
    restart, when the node is already running.
    """
    errors: dict[str, LinkError] = {}
    for link in links:
        try:
            link.open()
        except LinkError as error:
            errors[link.name] = error
    if errors and len(errors) == len(links) and not may_start_without_links:
        raise LinkError("; ".join(map(str, errors.values())))
    for name, fault in errors.items():
        log.write("error", "link-fault", {"link": name, "cause": str(fault)})
