"""Lets a node that has withdrawn from the two-node key-value store release its claims through the other node."""

from __future__ import annotations

from quorate.model.store.entries import TransactionEntry
from quorate.model.store.peer_messages import ClaimReleased, ReleaseClaim

from . import claims
from .clients import PendingChange
from .replica import Replica, StoreMode


class PeerReleases:
    """Deletes the claims that the other node has asked to release in one view."""

    def __init__(self, replica: Replica) -> None:
        self._replica = replica
        self._values: dict[tuple[str, str], bytes] = {}  # The values of those claims, by (claim name, holder).

    def on_request(self, message: ReleaseClaim, now: int) -> None:
        """Delete a claim for the other node. If that is not possible now, the holder will retry."""
        replica = self._replica
        if (
            replica.mode is not StoreMode.ALONE
            or replica.disk_health.has_failed
            or (message.name, message.holder) in self._values
        ):
            return
        value = self._values[message.name, message.holder] = claims.encode_holder(
            claims.ClaimHolder(replica.peer_name, replica.peer.boot, message.holder)
        )
        row = replica.log.table.rows.get(claims.claim_key(message.name))
        if row is not None and row.value == value:
            replica.clients.queued_changes.append(
                PendingChange(0, TransactionEntry(claims.release_transaction(message.name, value)), now)
            )

    def confirm_committed(self) -> None:
        replica = self._replica
        for (name, holder), value in list(self._values.items()):
            row = replica.log.table.rows.get(claims.claim_key(name))
            if row is None or row.value != value:
                del self._values[name, holder]
                node = claims.claim_reply(name, row, is_mine=False).node
                replica.send(ClaimReleased(view=replica.view, name=name, holder=holder, node=node))
