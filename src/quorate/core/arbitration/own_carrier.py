"""Tracks whether this node's cables are pulled. A quorum disk cannot see that, so such a node asks it last.

The NICs of the virtual IPs decide, because the clients use them. The heartbeat links decide only on a node that knows no
such NIC: a direct cable loses its carrier at both ends, and also when the peer loses power.
"""

from __future__ import annotations

from collections.abc import Collection

from quorate.model.ids import SECOND

# A link counts as faulty for this long after a send error. A lasting error is reported again every 10 s.
LINK_FAULT_DURATION_NS = 15 * SECOND


class OwnCarrier:
    """What this node knows about the carrier of its NICs."""

    def __init__(self) -> None:
        self.has_client_carrier: bool | None = None  # as in `ClientCarrierChanged`
        self._faulty_until: dict[str, int] = {}  # by heartbeat link

    def on_send_error(self, link: str, now: int) -> None:
        self._faulty_until[link] = now + LINK_FAULT_DURATION_NS

    def on_link_up(self, link: str) -> None:
        self._faulty_until.pop(link, None)

    def is_lost(self, network_links: Collection[str], now: int) -> bool:
        """Return whether none of the deciding NICs has a carrier."""
        if self.has_client_carrier is not None:
            return not self.has_client_carrier
        return bool(network_links) and all(now < self._faulty_until.get(link, 0) for link in network_links)
