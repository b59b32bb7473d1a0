"""Reads the state of Corosync's links from its statistics, both as change reports for the manager daemon and as a full
status. The engine (quorate's membership and messaging process) uses this when it runs on top of Corosync.

Corosync cannot tell which end of a silent link is at fault, so this module also checks the local NICs.
"""

from __future__ import annotations

import msgspec

from quorate.host.engine.carrier import Carriers
from quorate.model import settings
from quorate.model.engine import group
from quorate.model.ids import NodeId

from .corosync import MapHandle

# Corosync has dozens of statistics for each peer and link, and each costs it a request. So only these are read.
_POLLED_STATISTICS = ("connected",)
_STATUS_STATISTICS = (*_POLLED_STATISTICS, "latency_ave", "rx_total_packets", "tx_total_errors")


class _LocalEnd(msgspec.Struct):
    """This node's end of a link."""

    name: str
    address: str

    def own_address(self) -> str:
        return self.address


class LinkMonitor:
    """Watches the state of Corosync's links. Links have their names from quorate.toml; Corosync identifies them by
    number.
    """

    def __init__(self, node_settings: settings.Settings) -> None:
        self._links = [(link.number, link) for link in node_settings.links if isinstance(link, settings.UdpLink)]
        self._peers = [node for node in node_settings.nodes if node.name != node_settings.node]
        self._cmap: MapHandle | None = None
        # whether a link was up at the last poll, by (peer ID, link number)
        self._was_link_up: dict[tuple[int, int], bool] = {}
        self._carrier_monitor = Carriers(
            _LocalEnd(link.name, link.addresses[node_settings.node]) for _, link in self._links
        )
        self._fault_reported_at: dict[str, int] = {}  # when a NIC fault was last reported, by link

    def faults(self, now: int) -> list[group.Diagnosis]:
        """Return the faults of this node's NICs. A lasting fault is reported again periodically.

        When two nodes lose contact, they use these reports to decide which of them fences first.
        """
        diagnoses = []
        for link, cause in self._carrier_monitor.faults(now):
            if (
                link not in self._fault_reported_at
                or now - self._fault_reported_at[link] >= group.DIAGNOSIS_INTERVAL_NS
            ):
                self._fault_reported_at[link] = now
                diagnoses.append(group.Diagnosis(code="send-error", peer=None, link=link, fields={"cause": cause}))
        return diagnoses

    def poll(self) -> list[group.LinkChanged]:
        """Return the link changes since the last call. Raises CorosyncError."""
        changes: list[group.LinkChanged] = []
        for status, number in self._read_statuses(_POLLED_STATISTICS):
            key = (int(status.peer), number)
            was_up = self._was_link_up.get(key)
            self._was_link_up[key] = status.up
            if was_up is not None and was_up != status.up:
                if status.up:  # the manager now considers the NIC repaired, so report the next fault at once
                    self._fault_reported_at.pop(status.link, None)
                cause = "heard again" if status.up else "not heard any more"
                changes.append(
                    group.LinkChanged(peer=status.peer, link=status.link, up=status.up, cause=f"{cause} by Corosync")
                )
        return changes

    def statuses(self) -> tuple[group.LinkStatus, ...]:
        """Return the state of each link, as Corosync reports it. Raises CorosyncError."""
        return tuple(status for status, _ in self._read_statuses(_STATUS_STATISTICS))

    def close(self) -> None:
        self._carrier_monitor.close()
        if self._cmap is not None:
            self._cmap.close()
            self._cmap = None
        self._was_link_up.clear()

    def _read_statuses(self, names: tuple[str, ...]) -> list[tuple[group.LinkStatus, int]]:
        """Return (status, link number) for every peer and link. Statistics that are not in `names` count as 0."""
        if self._cmap is None:
            self._cmap = MapHandle(statistics=True)
        statuses: list[tuple[group.LinkStatus, int]] = []
        statistics = self._cmap.get_integers(
            _statistics_prefix(peer.id, number) + name
            for peer in self._peers
            for number, _ in self._links
            for name in names
        )
        for peer in self._peers:
            for number, link in self._links:
                prefix = _statistics_prefix(peer.id, number)
                latency = statistics.get(prefix + "latency_ave", 0)
                statuses.append(
                    (
                        group.LinkStatus(
                            peer=NodeId(peer.id),
                            link=link.name,
                            up=statistics.get(prefix + "connected") == 1,
                            kind="udp",
                            address=f"{link.addresses[peer.name]}:{link.port}",
                            received=statistics.get(prefix + "rx_total_packets", 0),
                            lost=statistics.get(prefix + "tx_total_errors", 0),
                            rtt_us=latency or None,
                        ),
                        number,
                    )
                )
        return statuses


def _statistics_prefix(node_id: int, link_number: int) -> str:
    return f"stats.knet.node{node_id}.link{link_number}."
