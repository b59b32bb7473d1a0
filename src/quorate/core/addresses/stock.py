"""Watches an address that the stock IPaddr2 manages. quorate reports its carrier, and never adds or removes it.

If two nodes held the address and only one copy was stopped, the clients' ARP caches may still point to that one. So the
remaining holder announces the address again.
"""

from __future__ import annotations

from quorate.model.addresses.reports import AddressTrouble

from .announcements import Announcer
from .fitness import FitnessJudge
from .interface import AddressEffect, ClusterNodes, ConfiguredAddress, Observation, SendPacket


class StockAddress:
    """The watch over one IPaddr2 resource on this node."""

    def __init__(self, address: ConfiguredAddress, nodes: ClusterNodes) -> None:
        self.address, self._nodes = address, nodes
        self._judge, self._announcer = FitnessJudge(), Announcer()
        self._nic = ""

    def on_plan(self, address: ConfiguredAddress, nodes: ClusterNodes, now: int) -> None:
        if address.releases - self.address.releases and nodes.own_name in address.holders and address.is_managed:
            self._announcer.begin(address.parameters, now)
        self.address, self._nodes = address, nodes

    def on_tick(self, seen: Observation, now: int) -> list[AddressEffect]:
        self._nic = seen.nic
        # Without a NIC on the address's network, the agent may still find one by the routing table.
        self._judge.update(self.address, self._nodes, seen if seen.nic else Observation(has_carrier=True), now)
        if not (seen.is_present and seen.can_probe):
            self._announcer.cancel()
        if self._announcer.take_announcement(now):
            return [SendPacket(nic=seen.nic, ip=self.address.parameters.ip, kind="announcement")]
        return []

    @property
    def deadlines(self) -> tuple[int | None, ...]:
        return self._judge.deadline, self._announcer.due_at

    @property
    def trouble(self) -> AddressTrouble | None:
        if not self._judge.is_carrier_lost:
            return None
        return AddressTrouble(ip=self.address.parameters.ip, nic=self._nic, has_carrier=False)
