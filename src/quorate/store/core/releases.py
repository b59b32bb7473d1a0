"""Lets a node that has withdrawn from the two-node key-value store release its claims through the other node."""

from __future__ import annotations

from quorate.model.store.entries import REQUEST_BYTES_MAX, TransactionEntry
from quorate.model.store.peer_messages import ClaimReleased, ReleaseClaim
from quorate.model.store.requests import ClaimStatus, RefusedReply, ReleaseClaimRequest, UnavailableReply

from . import claims
from .clients import PENDING_CHANGES_MAX, REQUEST_TIMEOUT_NS, PendingChange
from .effects import AnswerClient
from .replica import Replica, StoreMode


class OwnReleases:
    """Forwards the releases of this node's clients to the other node."""

    def __init__(self, replica: Replica) -> None:
        self._replica = replica
        # By request number: the request, the holder that it stands for, and its arrival time.
        self._forwarded: dict[int, tuple[ReleaseClaimRequest, str, int]] = {}

    def forward(self, number: int, request: ReleaseClaimRequest, now: int) -> None:
        replica = self._replica
        holder = replica.local_holder(request.name) if request.holder is None else request.holder
        if not replica.has_peer or len(self._forwarded) >= PENDING_CHANGES_MAX:
            replica.effects.append(AnswerClient(number, UnavailableReply(replica.unavailable_reason)))
        elif len((request.name + holder).encode()) > REQUEST_BYTES_MAX // 2:
            replica.effects.append(AnswerClient(number, RefusedReply(code="too-large")))
        else:
            self._forwarded[number] = request, holder, now
            replica.clients.claims_in_doubt.add(request.name)
            replica.send(ReleaseClaim(view=replica.view, name=request.name, holder=holder))

    def on_released(self, message: ClaimReleased) -> None:
        for number, (request, holder, _) in list(self._forwarded.items()):
            if (request.name, holder) != (message.name, message.holder):
                continue
            del self._forwarded[number]
            reply = (
                RefusedReply(code="held-by-command", subject=request.name)
                if request.holder is None and message.node == self._replica.node
                else ClaimStatus(request.name, message.node, is_held_by_requester=False)
            )
            self._replica.effects.append(AnswerClient(number, reply))

    def time_out(self, now: int) -> None:
        for number, (_, _, received_at) in list(self._forwarded.items()):
            if now - received_at >= REQUEST_TIMEOUT_NS:
                del self._forwarded[number]
                reply = UnavailableReply(self._replica.unavailable_reason or "slow", may_take_effect=True)
                self._replica.effects.append(AnswerClient(number, reply))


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
