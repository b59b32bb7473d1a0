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

from collections.abc import Iterator

from quorate.model.store.entries import ENTRY_FORMAT_VERSION, REQUEST_BYTES_MAX, ReplicaSet, StoreSnapshot
from quorate.model.store.peer_messages import ClaimReleased, ReleaseClaim, StoreHello
from quorate.model.store.requests import (
    ClaimRequest,
    ClaimStatus,
    RefusedReply,
    ReleaseClaimRequest,
    StoreRequest,
    UnavailableReply,
)
from quorate.model.store.won import DISABLED

from .clients import PENDING_CHANGES_MAX, REQUEST_TIMEOUT_NS
from .effects import AnswerClient, Effect, SendStoreMessage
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
        # Releases sent to the other node, by request number, with their arrival times.
        self._forwarded_releases: dict[int, tuple[ReleaseClaimRequest, int]] = {}

    def handle(self, event: Event, now: int) -> list[Effect]:
        effects: list[Effect] = []
        match event:
            case ViewStarted():
                self.view, self.has_peer = event.view, event.has_peer
                if event.has_peer:
                    effects.append(SendStoreMessage(self._build_hello()))
            case MessageDelivered(message=ClaimReleased() as message) if message.view == self.view:
                effects += self._on_released(message)
            case ClientRequest():
                effects.append(self._on_request(event.request_number, event.request, now))
            case _:
                pass
        for number in [
            number
            for number, (_, received_at) in self._forwarded_releases.items()
            if now - received_at >= REQUEST_TIMEOUT_NS
        ]:
            del self._forwarded_releases[number]
            effects.append(AnswerClient(number, UnavailableReply(DISABLED, may_take_effect=True)))
        return effects

    def _build_hello(self) -> StoreHello:
        return StoreHello(
            view=self.view,
            node=self.node,
            boot_id=self.boot,
            disk_id=self.disk,
            store_id=0,
            replica_set=self.log.replica_set,
            log_length=0,
            digest=0,
            is_unbroken=False,
            is_withdrawn=True,
            entry_format_version=ENTRY_FORMAT_VERSION,  # The newest log entry format that this release supports.
        )

    def _on_request(self, number: int, request: StoreRequest, now: int) -> Effect:
        if isinstance(request, ClaimRequest) and request.holder:
            # "leaving" is the only reason code that makes the guardians of every quorate version stop their jobs.
            return AnswerClient(number, UnavailableReply("leaving"))
        if (
            not isinstance(request, ReleaseClaimRequest)
            or not self.has_peer
            or len(self._forwarded_releases) >= PENDING_CHANGES_MAX
        ):
            return AnswerClient(number, UnavailableReply(DISABLED))
        holder = request.holder or ""
        if len((request.name + holder).encode()) > REQUEST_BYTES_MAX // 2:
            return AnswerClient(number, RefusedReply(code="too-large"))
        self._forwarded_releases[number] = request, now
        return SendStoreMessage(ReleaseClaim(view=self.view, name=request.name, holder=holder))

    def _on_released(self, message: ClaimReleased) -> Iterator[AnswerClient]:
        for number, (request, _) in list(self._forwarded_releases.items()):
            if (request.name, request.holder or "") != (message.name, message.holder):
                continue
            del self._forwarded_releases[number]
            if request.holder is None and message.node == self.node:
                yield AnswerClient(number, RefusedReply(code="held-by-command", subject=request.name))
            else:
                yield AnswerClient(number, ClaimStatus(request.name, message.node, is_held_by_requester=False))
