"""The stand-in for a node's replica of the two-node key-value store, after an internal error has disabled that replica.

The failed replica may have applied half an entry, so it must not continue. The stand-in has no values and applies no
entries, so it cannot diverge from the other node's replica. It stays in the store's process group (as in Corosync's
CPG). Whenever the group's membership (the *view*) changes, it sends a *hello* message that asks the other node to
continue alone.

This node may still hold *claims*: named locks that at most one node holds. A job that runs under a claim is supervised
by a *guardian* process. The stand-in makes the guardians stop their jobs. A guardian releases its claim only after the
job's last process has exited, and the other node then deletes the claim. Until then this node keeps the claim, so
granting it elsewhere never depends on a clock.
"""

from __future__ import annotations

from quorate.model.store.entries import ReplicaSet, StoreSnapshot
from quorate.model.store.peer_messages import ClaimReleased
from quorate.model.store.requests import ClaimRequest, ReleaseClaimRequest, UnavailableReply
from quorate.model.store.won import DISABLED

from .effects import AnswerClient, Effect
from .events import ClientRequest, Event, MessageDelivered, ViewStarted
from .machine import Store


class DisabledStore(Store):
    """A store that refuses all requests, except that it forwards the release of a claim to the other node.

    `disk` and `replica_set` (the in-sync disks) are the last values that the failed store knew.
    """

    def __init__(self, node: str, peer_name: str, boot: str, disk: str, replica_set: ReplicaSet, now: int) -> None:
        super().__init__(
            node, peer_name, boot, disk, StoreSnapshot(replica_set=replica_set), None, 0, now, load_error_code=DISABLED
        )

    def handle(self, event: Event, now: int) -> list[Effect]:
        match event:
            case ViewStarted():
                self.view, self.has_peer = event.view, event.has_peer
                if event.has_peer:
                    self._resync.send_hello()
            case MessageDelivered(message=ClaimReleased() as message) if message.view == self.view:
                self._own_releases.on_released(message)
            case ClientRequest():
                self._on_request(event, now)
            case _:
                pass
        self._own_releases.time_out(now)
        effects, self.effects = self.effects, []
        return effects

    def _on_request(self, event: ClientRequest, now: int) -> None:
        match event.request:
            case ClaimRequest() as request if request.holder:
                # "leaving" is the only reason code that makes the guardians of every quorate version stop their jobs.
                self.effects.append(AnswerClient(event.request_number, UnavailableReply("leaving")))
            case ReleaseClaimRequest(is_forced=False) as request:
                self._own_releases.forward(event.request_number, request, now)
            case _:
                self.effects.append(AnswerClient(event.request_number, UnavailableReply(DISABLED)))
