"""Decides whether this node is *unplugged*: none of its *client NICs* has a carrier.

Such a node goes last in every race with a lost peer, for the fence devices and for an arbiter's vote. That changes only
the order, so a wrong verdict costs time or the better winner, but never safety.

No setting names the client NICs. They are the first of these that the node has:

1. the NICs of the virtual IPs;
2. the heartbeat NICs that have a gateway, because they are not direct cables;
3. all heartbeat NICs, and those of the default routes.

A dead heartbeat NIC alone says nothing: a direct cable loses its carrier at both ends, and also when the peer loses
power. But if no other NIC is known to lead to clients, it counts, so that a healthy peer is not powered off.

Source: docs/decisions/0122-how-long-the-head-start-is.md.
"""

from __future__ import annotations

import enum
from collections.abc import Sequence
from typing import Protocol

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.ids import SECOND

# A link counts as faulty for this long after a send error. A lasting error is reported again every 10 s.
LINK_FAULT_DURATION_NS = 15 * SECOND


class Evidence(enum.Enum):
    """Why some NICs are taken for the client NICs. Each value is a field of the log's entries."""

    VIRTUAL_IP = "virtual_ip_nics"
    GATEWAY = "gateway_nics"
    DEFAULT_ROUTE = "default_route_nics"
    HEARTBEATS_ONLY = "heartbeat_nics"  # A direct cable to a dead peer looks the same as a pulled cable.


class CarrierView(Protocol):
    """What other parts may read of `OwnCarrier`."""

    @property
    def unplugged_nics(self) -> tuple[str, ...]: ...
    def is_unplugged(self, now: int) -> bool: ...
    def list_dead_ports(self, now: int) -> tuple[str, ...]: ...


class CarrierForInputs(CarrierView, Protocol):
    """`ArbitrationInputs` passes on the settings and the events."""

    network_links: tuple[str, ...]

    def on_send_error(self, link: str, now: int) -> None: ...
    def on_link_up(self, link: str) -> None: ...
    def on_nics_changed(self, event: ev.NicsChanged | ev.ClientCarrierChanged) -> list[fx.Report]: ...


class OwnCarrier:
    """What this node knows about the carrier of its NICs."""

    def __init__(self, network_links: tuple[str, ...] = ()) -> None:
        self.network_links = network_links  # the names of the heartbeat links that use a NIC
        self.has_client_carrier: bool | None = None  # as in `ClientCarrierChanged`
        self._virtual_ip_nics: tuple[str, ...] = ()
        self._nics: tuple[ev.Nic, ...] = ()
        self._faulty_until: dict[str, int] = {}  # by heartbeat link
        self._last_report: fx.Report | None = None

    def on_send_error(self, link: str, now: int) -> None:
        self._faulty_until[link] = now + LINK_FAULT_DURATION_NS

    def on_link_up(self, link: str) -> None:
        self._faulty_until.pop(link, None)

    def on_nics_changed(self, event: ev.NicsChanged | ev.ClientCarrierChanged) -> list[fx.Report]:
        """Take in the NICs' state. Return a log entry if the client NICs or the verdict on them have changed."""
        if isinstance(event, ev.NicsChanged):
            self._nics = event.nics
        else:
            self.has_client_carrier, self._virtual_ip_nics = event.has_carrier, event.nics
        evidence, nics = self._client_nics()
        if not self._nics or not nics:
            return []
        fields = {evidence.value: ", ".join(nic.name for nic in nics)}
        if self.unplugged_nics:
            report = fx.Report(severity="warning", code="client-nics-down", fields=fields)
        else:
            report = fx.Report(severity="info", code="client-nics", fields=fields)
        last_report, self._last_report = self._last_report, report
        return [] if report == last_report else [report]

    @property
    def unplugged_nics(self) -> tuple[str, ...]:
        """The names of the client NICs if none of them has a carrier; otherwise empty."""
        _, nics = self._client_nics()
        return () if any(nic.has_carrier for nic in nics) else tuple(nic.name for nic in nics)

    def is_unplugged(self, now: int) -> bool:
        """Return whether no client NIC has a carrier. While the NICs are unknown, the links' send errors stand in."""
        if self._nics:
            return bool(self.unplugged_nics)
        if self.has_client_carrier is not None:
            return not self.has_client_carrier
        return bool(self.network_links) and all(now < self._faulty_until.get(link, 0) for link in self.network_links)

    def list_dead_ports(self, now: int) -> tuple[str, ...]:
        """Return the NICs or else the links of this node's heartbeats, if it can send on none of them.

        Such a node is *cut off*: the silence of the others says nothing about them.
        """
        nics = [nic for nic in self._nics if nic.has_heartbeats]
        if nics and not any(nic.has_carrier for nic in nics):  # A tunnel has no carrier of its own.
            if dead_nics := tuple(nic.name for nic in nics if nic.has_carrier is False) or self.unplugged_nics:
                return dead_nics
        cannot_send = all(now < self._faulty_until.get(link, 0) for link in self.network_links)
        return self.network_links if cannot_send else ()

    def _client_nics(self) -> tuple[Evidence, Sequence[ev.Nic]]:
        """Return the client NICs, which may be none. An interface without a cable, such as a tunnel, is never one."""
        nic_by_name = {nic.name: nic for nic in self._nics}
        # The address table sees a lost carrier sooner, but does not look below a bridge.
        virtual_ip_nics = [
            ev.Nic(name=name, has_carrier=bool(self.has_client_carrier and (nic is None or nic.has_carrier)))
            for name in self._virtual_ip_nics
            if (nic := nic_by_name.get(name)) is None or nic.has_carrier is not None
        ]
        if virtual_ip_nics:
            return Evidence.VIRTUAL_IP, virtual_ip_nics
        cabled_nics = [nic for nic in self._nics if nic.has_carrier is not None]
        if gateway_nics := [nic for nic in cabled_nics if nic.has_heartbeats and nic.has_gateway]:
            return Evidence.GATEWAY, gateway_nics
        nics = [nic for nic in cabled_nics if nic.has_heartbeats or nic.has_default_route]
        return Evidence.DEFAULT_ROUTE if any(nic.has_default_route for nic in nics) else Evidence.HEARTBEATS_ONLY, nics
