"""Reports this node's NICs to the manager: their carriers, and what each is used for. `core/arbitration/own_carrier`
draws the conclusion.

The NICs are read every few seconds, and at once when the engine reports trouble with a link. That is well before a peer
counts as lost.

A NIC that goes down loses its routes and often its addresses, by the kernel or by the network manager. So it keeps the
uses that it had, until it has a carrier again.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from ipaddress import ip_address

from quorate.core import events as ev
from quorate.host import clock
from quorate.host.probes import ProbeError, cables, interface
from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.model.settings import SerialLink, Settings

POLL_SECONDS = 5.0
GAP_SECONDS = 0.1  # between two readings, however many events arrive
# A gateway that is gone from a working NIC still counts for this long, because `ifdown` deletes the routes first.
GATEWAY_MEMORY_NS = 30 * SECOND


class NicReader:
    """Reads the NICs, and remembers their uses."""

    def __init__(self, settings: Settings) -> None:
        self._nic_by_address: dict[str, str] = {}  # where each of this node's heartbeat addresses was seen last
        self._gateway_seen_at: dict[str, int] = {}  # By heartbeat NIC. The time advances while it has no carrier.
        self._default_route_nics: set[str] = set()
        self.apply_settings(settings)

    def apply_settings(self, settings: Settings) -> None:
        links = [link for link in settings.my_links if not isinstance(link, SerialLink)]
        self._own_addresses = [link.addresses[settings.node] for link in links if settings.node in link.addresses]
        self._node_addresses = {str(ip_address(address)) for link in links for address in link.addresses.values()}

    def read(self, now: int) -> tuple[ev.Nic, ...]:
        """Return the NICs, without the ports of bridges and bonds or the veths of containers.

        Raises OSError and ProbeError.
        """
        current_nics = {address: interface.card_of(address) for address in self._own_addresses}
        self._nic_by_address = {
            address: name for address, nic in current_nics.items() if (name := nic or self._nic_by_address.get(address))
        }
        heartbeat_nics = {*self._nic_by_address.values()}
        hops = list(cables.list_next_hops())
        links = cables.list_links({*heartbeat_nics, *self._default_route_nics})
        carriers = {link.name: cables.cable_state(link, links) for link in links.values()}
        carriers |= dict.fromkeys(heartbeat_nics - {*current_nics.values()}, False)  # They have lost their address.
        hops = [hop for hop in hops if hop.index in links and not self._may_be_through_peer(hop)]
        dead_nics = {
            name for name in (*heartbeat_nics, *self._default_route_nics) if carriers.get(name, False) is False
        }
        self._update_gateways(heartbeat_nics, {links[hop.index].name for hop in hops}, dead_nics, now)
        default_route_nics = {links[hop.index].name for hop in hops if hop.is_default}
        self._default_route_nics = default_route_nics or self._default_route_nics & dead_nics
        names = {link.name for link in links.values() if not link.master and link.kind != "veth"}
        return tuple(
            ev.Nic(
                name=name,
                has_carrier=carriers.get(name, False),
                has_heartbeats=name in heartbeat_nics,
                has_gateway=name in self._gateway_seen_at,
                has_default_route=name in self._default_route_nics,
            )
            for name in sorted({*names, *heartbeat_nics, *self._default_route_nics})
        )

    def _may_be_through_peer(self, hop: cables.NextHop) -> bool:
        """Return whether the route may use a direct cable. Routing daemons reach a peer by its link-local address."""
        return hop.gateway in self._node_addresses or (not hop.is_default and ip_address(hop.gateway).is_link_local)

    def _update_gateways(self, heartbeat_nics: set[str], routed_nics: set[str], dead_nics: set[str], now: int) -> None:
        seen_at = self._gateway_seen_at
        seen_at |= dict.fromkeys(routed_nics | (dead_nics & seen_at.keys()), now)
        self._gateway_seen_at = {
            name: at for name, at in seen_at.items() if name in heartbeat_nics and now - at <= GATEWAY_MEMORY_NS
        }


class NicWatch:
    """Posts `NicsChanged`. It runs in the manager's event loop. `on_event` must be called with the engine's events."""

    def __init__(
        self, settings: Settings, post: Callable[[ev.Event], None], report: Callable[[str, str, dict[str, str]], None]
    ) -> None:
        self.reader = NicReader(settings)
        self._post, self._report = post, report
        self._is_due = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        self._task = asyncio.get_running_loop().create_task(self._watch())

    def on_event(self, event: group.EngineEvent) -> None:
        if isinstance(event, group.LinkChanged) or (isinstance(event, group.Diagnosis) and event.code == "send-error"):
            self._is_due.set()

    async def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)

    async def _watch(self) -> None:
        last_nics: tuple[ev.Nic, ...] | None = None
        while True:
            self._is_due.clear()
            try:
                nics = await asyncio.to_thread(self.reader.read, clock.now())
            except (OSError, ProbeError) as error:
                nics = ()
                if nics != last_nics:
                    self._report("warning", "nics-unread", {"error": str(error)})
            if nics != last_nics:
                last_nics = nics
                self._post(ev.NicsChanged(nics=nics))
            await asyncio.sleep(GAP_SECONDS)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(POLL_SECONDS):
                    await self._is_due.wait()
