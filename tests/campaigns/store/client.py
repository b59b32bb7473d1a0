"""The simulated clients of the two-node replicated key-value store on one node.

They write, read, claim names (named locks), and keep a lease alive as a database primary does. They also check the
replies that they get, and raise `Violation` on a wrong one.
"""

from __future__ import annotations

import random

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.store import requests as rq
from quorate.model.store.entries import Compare, Put, RestorePart, Transaction
from quorate.simulation.world import Violation
from quorate.store.core import effects as fx
from quorate.store.core import events as ev

from .interfaces import Node, StorePair

CLAIM_NAMES = ("backup", "report", "sync")
TTL_MS = 6000
FAULT_GRACE_NS = 10 * SECOND  # for this long after a fault of its own, a node may refuse a renewal


class PendingRequest(msgspec.Struct, frozen=True):
    """A client request that awaits its reply."""

    request: rq.StoreRequest
    min_revision: int  # the highest revision that any client had seen when it was sent
    sent_at: int


class Client:
    """Sends random requests to the store of one node, and checks the replies."""

    def __init__(self, node: Node, pair: StorePair, rng: random.Random) -> None:
        self.node, self._pair, self._rng, self._world = node, pair, rng, pair.world
        self._last_request_number = 0
        self._pending_requests: dict[int, PendingRequest] = {}
        self.claims: dict[str, str] = {}  # by claim name: this node's boot ID when the claim was granted
        self._keep_claims_until = 0
        self._last_revision = 0  # the last revision that this node has returned
        self._lease_id = 0
        self._expired_leases: set[int] = set()
        self.change_count = 0  # the number of acknowledged changes
        self.refusal_count = 0
        self.last_refusal_at = self.last_fresh_read_at = 0
        self.is_leader = True  # whether it wins the key of its lease, as a primary does

    def on_process_started(self) -> None:
        """Begin sending requests to a new store process, and forget those that the previous one left unanswered."""
        self._pending_requests.clear()
        self._lease_id = 0
        self.claims = {name: boot for name, boot in self.claims.items() if boot == self.node.boot_id}
        self._send_random_request(self.node.process_generation)
        self._renew_lease(self.node.process_generation)

    def _send_random_request(self, process_generation: int) -> None:
        if self.node.process_generation != process_generation:
            return
        draw = self._rng.random()
        if draw < 0.45:
            key = b"k%d" % self._rng.randrange(3)
            self._send_request(
                # `rq.TransactionRequest` is the request to run a transaction.
                rq.TransactionRequest(
                    Transaction((), (Put(key, b"%s-%d" % (self.node.boot_id.encode(), self._last_request_number)),))
                )
            )
        elif draw < 0.7:
            self._send_request(rq.ReadRequest(b"k", b"l", is_linearizable=self._rng.random() < 0.7))
        elif draw < 0.9:
            self.claim(self._rng.choice(CLAIM_NAMES))
        elif self.claims and self._world.now >= self._keep_claims_until:
            self.release(self._rng.choice(sorted(self.claims)))
        self._world.after(
            self._rng.randint(20, 700) * MILLISECOND, lambda: self._send_random_request(process_generation)
        )

    def claim(self, name: str) -> None:
        self._send_request(rq.ClaimRequest(name))

    def release(self, name: str) -> None:
        self.claims.pop(name, None)
        self._send_request(rq.ReleaseClaimRequest(name))

    def read(self) -> None:
        self._send_request(rq.ReadRequest(b"k", b"l"))

    def renew(self, lease_id: int) -> None:
        self._send_request(rq.RenewLeaseRequest(lease_id))

    def write_burst(self, count: int) -> None:
        """Send a burst of writes."""
        for _ in range(count if self.node.is_running else 0):
            self._send_request(
                rq.TransactionRequest(
                    Transaction((), (Put(b"k0", b"%s-%d" % (self.node.boot_id.encode(), self._last_request_number)),))
                )
            )

    def restore(self) -> None:
        """Restore a backup in three parts."""
        number = self._rng.randrange(1 << 40)
        for part in range(3 if self.node.is_running else 0):
            rows = ((b"k%d" % part, b"restored-%d" % number),)
            self._send_request(rq.RestoreRequest(RestorePart(number, rows, part, is_last=part == 2)))

    def keep_claims(self, duration_ns: int) -> None:
        """Release no claim for this long, as when the jobs that run under them are slow."""
        self._keep_claims_until = self._world.now + duration_ns

    def forget_lease(self) -> None:
        """Forget the lease, so that the client requests a new one."""
        self._lease_id = 0

    def _renew_lease(self, process_generation: int) -> None:
        """Renew the lease periodically. Sometimes the renewal comes too late, and the client then requests a new lease."""
        if self.node.process_generation != process_generation:
            return
        # `rq.GrantLeaseRequest` requests a new lease.
        self._send_request(rq.RenewLeaseRequest(self._lease_id) if self._lease_id else rq.GrantLeaseRequest(TTL_MS))
        pause = 9 * SECOND if self._rng.random() < 0.06 else SECOND
        self._world.after(
            pause + self._rng.randint(0, 900) * MILLISECOND, lambda: self._renew_lease(process_generation)
        )

    def _send_request(self, request: rq.StoreRequest) -> None:
        self._last_request_number += 1
        self._pending_requests[self._last_request_number] = PendingRequest(
            request, self._pair.checker.highest_revision, self._world.now
        )
        self.node.deliver(ev.ClientRequest(self._last_request_number, request))

    def on_answer(self, effect: fx.AnswerClient) -> None:
        pending = self._pending_requests.pop(effect.request_number, None)
        if pending is None:
            return
        answer, request, checks = effect.reply, pending.request, self._pair.checker
        if isinstance(answer, rq.UnavailableReply):
            self.refusal_count, self.last_refusal_at = self.refusal_count + 1, self._world.now
            self._on_refused(request, answer)
            return
        match answer:
            case rq.TransactionDone() | rq.ReadResult():
                is_fresh = isinstance(answer, rq.TransactionDone) or (
                    isinstance(request, rq.ReadRequest) and request.is_linearizable
                )
                if is_fresh and answer.revision < pending.min_revision:
                    raise Violation(
                        "stale",
                        f"{self.node.name} answers from revision {answer.revision} after {pending.min_revision}",
                    )
                if answer.revision < self._last_revision:
                    raise Violation(
                        "backwards",
                        f"{self.node.name} answers from revision {answer.revision} after {self._last_revision}",
                    )
                if is_fresh and isinstance(answer, rq.ReadResult):
                    self.last_fresh_read_at = self._world.now
                self._last_revision = answer.revision
                checks.highest_revision = max(checks.highest_revision, answer.revision)
                if isinstance(answer, rq.TransactionDone):
                    self._on_acknowledged()
            case rq.ClaimStatus(is_held_by_requester=True) if isinstance(request, rq.ClaimRequest):
                if not any(
                    queued.request == rq.ReleaseClaimRequest(request.name) for queued in self._pending_requests.values()
                ):
                    self._on_claimed(request.name)
            case rq.ClaimStatus():
                self._on_acknowledged()
            case rq.LeaseReply():
                self._on_lease_reply(request, answer, pending.sent_at)

    def _on_acknowledged(self) -> None:
        self.change_count += 1
        assert self.node.store is not None
        self._pair.checker.acknowledged_count = max(
            self._pair.checker.acknowledged_count, self.node.store.log.committed_count
        )

    def _on_claimed(self, name: str) -> None:
        peer_client = self._pair.clients[self.node.peer.name]
        if peer_client.claims.get(name) == self.node.peer.boot_id and self.node.peer.is_on:
            raise Violation("two-holders", f"{self.node.name} gets the claim {name}, which {self.node.peer.name} has")
        self.claims[name] = self.node.boot_id

    def _on_lease_reply(self, request: rq.StoreRequest, answer: rq.LeaseReply, sent_at: int) -> None:
        checks = self._pair.checker
        if answer.ttl_ms < 0:  # The lease does not exist or has expired.
            if self._world.now < checks.lease_deadlines.get(answer.lease, 0):
                raise Violation(
                    "lease-ended", f"{self.node.name} does not renew the lease {answer.lease} before its expiry"
                )
            self._expired_leases.add(answer.lease)
            self._lease_id = 0
            return
        if answer.lease in self._expired_leases or answer.lease in checks.ended_leases:
            raise Violation("lease-returns", f"{self.node.name} renews the lease {answer.lease}, which was gone")
        checks.lease_deadlines[answer.lease] = self._world.now + answer.ttl_ms * MILLISECOND
        if isinstance(request, rq.GrantLeaseRequest):
            self._lease_id = answer.lease
            checks.lease_owners[answer.lease] = (self.node, self.node.boot_id)
            key = b"leader/%s/%d" % (self.node.name.encode(), answer.lease)
            checks.lease_by_key[key] = answer.lease
            conditions = (Compare(key, "created", 0),) if self.is_leader else ()
            self._send_request(rq.TransactionRequest(Transaction(conditions, (Put(key, b"", answer.lease),))))

    def _on_refused(self, request: rq.StoreRequest, answer: rq.UnavailableReply) -> None:
        is_node_healthy = not self.node.has_fault and self._world.now - self.node.last_fault_at > FAULT_GRACE_NS
        if isinstance(request, rq.RenewLeaseRequest) and answer.code != "lease-ending" and is_node_healthy:
            raise Violation(
                "renewal-refused",
                f"{self.node.name} does not renew a lease ({answer.code}), though only its peer was lost",
            )
