"""Works out from heartbeats when each peer last confirmed this node as a member.

A node may promise to self-fence unless a majority keeps confirming it, so that the others can fail over after a known
wait. Each such confirmation is a *renewal* of that promise.

Renewals need no packets of their own, because a heartbeat echoes the timestamps of the heartbeats that its sender has
received. Suppose that this node sends a heartbeat at time T, and a peer in the same view (agreed member list) echoes T.
That proves that the peer still counted this node as a member at T, however late the echo arrives.

A view change may wait a whole token for one silent node after another, which is longer than a promise. So with a long
token, a peer keeps renewing during the change, and echoes only the nodes that it has not agreed to drop.

This module only records T for each peer. The process that feeds the watchdog checks whether those peers are a majority
(`core/promises/feeding`).
"""

from __future__ import annotations

from quorate.model.engine import wire
from quorate.model.ids import ViewId
from quorate.model.self_fencing.promises import Renewals

from .ordered_delivery import OrderedDelivery


class HeartbeatRenewals:
    """Records, for each peer, when this node sent the latest heartbeat that the peer has echoed."""

    def __init__(self, delivery: OrderedDelivery) -> None:
        self._delivery = delivery
        self._echoed_at = delivery.echoed_at
        self._manager_confirmed_at = 0  # when an echo last arrived while this node's manager was a member of the view

    def on_echo(self, peer: int, beat: wire.Heartbeat, sent_at: int, now: int) -> None:
        """Count an echo, unless the peer is in another view or may have agreed to one without this node.

        One more rule applies while this node's manager (its main cluster process) is absent. A peer that was in a
        different view meanwhile may have declared this node stopped. Only a running manager would learn of that and
        react. So an echo counts only if the peer has been in every view of this node since the manager left.
        """
        delivery = self._delivery
        if delivery.view is None or beat.view != delivery.view_key or sent_at > now:
            return
        if beat.flags & wire.FLAG_FROZEN and not beat.flags & wire.FLAG_STILL_RENEWS:
            return
        if delivery.is_manager_member:
            self._manager_confirmed_at = now
            delivery.renewing_peers.add(peer)
        if peer in delivery.renewing_peers:
            self._echoed_at[peer] = max(sent_at, self._echoed_at.get(peer, 0))

    @property
    def view(self) -> ViewId | None:
        view = self._delivery.view
        return None if view is None else view.id

    def snapshot(self) -> Renewals:
        return Renewals(view=self.view, peers=tuple(self._echoed_at.items()), manager_at=self._manager_confirmed_at)
