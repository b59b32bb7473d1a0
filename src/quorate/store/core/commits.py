"""Takes a change of the two-node key-value store from its proposal to its commit.

With both nodes present, a change is proposed to the process group, logged by both nodes in the order of delivery, and
committed when both disks have it. A node that is alone logs a change at once, and commits it when its disk has it.

A node commits its own entries first: it acknowledges one only when the other node has. So if the other node is lost,
this one knows that no client has seen its uncommitted changes, and it can keep answering linearizable reads.
"""

from __future__ import annotations

from collections import deque

from quorate.model.store.entries import Lease, LeasesEnded, ReplicaSet, TransactionEntry, decode_entry, encode
from quorate.model.store.peer_messages import EntriesAck, EntryProposal

from .clients import PendingChange
from .effects import ChangesCommitted, StateReplaced
from .replica import Replica, StoreMode


class Committer:
    """Proposes, logs and commits the changes of one replica, and keeps its leases in step with the log."""

    def __init__(self, replica: Replica) -> None:
        self._replica = replica
        self._log, self._leases, self._clients = replica.log, replica.leases, replica.clients
        self._peer_ack_count = 0  # The number of entries that the other node has acknowledged.
        self.peer_saved_count = 0  # The number of entries that are known to be on its disk.
        self._reported_saved_count = 0  # The number of entries that it knows to be on this disk.
        self._own_positions: deque[int] = deque()  # This node's entries that it has not acknowledged yet.
        self._proposal_number = 0
        self._track_logged_leases()

    def start_serving(self, mode: StoreMode) -> None:
        """Open the store. Every disk of the replica set has the whole log."""
        replica = self._replica
        replica.mode, replica.unavailable_reason, replica.peer_lost_at = mode, "", None
        replica.knows_commit_position = True
        self._peer_ack_count = self.peer_saved_count = self._reported_saved_count = self._log.length
        self._own_positions.clear()
        self.commit(self._log.saved_count)
        self._clients.claims_in_doubt.clear()
        had_leases_in_doubt = bool(self._leases.leases_in_doubt())
        self._leases.cancel_unlogged_endings(self._clients.ending_leases())
        if had_leases_in_doubt:
            replica.refresh_mark()

    def resume_at(self, committed_count: int, offered_count: int) -> None:
        """Continue where the previous process was when it lost the other node.

        That process may have proposed the release of any claim.
        """
        self.commit(committed_count)
        self._clients.claims_in_doubt.update(self._replica.claim_names())
        self._log.offered_count, self._replica.knows_commit_position = offered_count, True

    def propose_queued_changes(self, now: int) -> None:
        replica = self._replica
        while self._clients.queued_changes:
            change = self._clients.queued_changes.popleft()
            if replica.mode is StoreMode.ALONE:
                self.append(change, encode(change.entry), now)
                continue
            if isinstance(change.entry, LeasesEnded):  # The mark tells a new process not to renew these leases.
                self._leases.mark_in_doubt(change.entry.numbers)
                replica.refresh_mark()
            self._proposal_number += 1
            self._clients.proposed_changes[self._proposal_number] = change
            replica.send(EntryProposal(view=replica.view, number=self._proposal_number, entry=encode(change.entry)))

    def on_proposal(self, proposal: EntryProposal, now: int, *, is_own: bool) -> None:
        self.append(self._clients.proposed_changes.pop(proposal.number, None) if is_own else None, proposal.entry, now)
        if is_own:
            self._own_positions.append(self._log.length)

    def on_ack(self, ack: EntriesAck) -> None:
        self._peer_ack_count, self.peer_saved_count = ack.log_length, max(ack.log_length, ack.saved_count)
        self._commit_and_acknowledge()

    def on_saved(self) -> None:
        replica = self._replica
        if replica.mode is StoreMode.ALONE:
            self.commit(self._log.saved_count)
        elif replica.mode is StoreMode.REPLICATING:
            self._commit_and_acknowledge()

    def on_tick(self) -> None:
        """Tell the other node if this disk is ahead of the acknowledgments. Its own disk may then be too slow."""
        if self._replica.is_replicating and self._log.saved_count > self._reported_saved_count:
            self._send_ack()

    def _commit_and_acknowledge(self) -> None:
        log = self._log
        self.commit(min(self._peer_ack_count, log.saved_count))
        if (count := self._count_to_acknowledge()) > log.offered_count:
            log.offered_count = count
            self._send_ack()

    def _count_to_acknowledge(self) -> int:
        """Return the number of saved entries before the first one of this node that it has not committed."""
        positions = self._own_positions
        while positions and positions[0] <= self._log.committed_count:
            positions.popleft()
        return min(self._log.saved_count, positions[0] - 1) if positions else self._log.saved_count

    def _send_ack(self) -> None:
        log = self._log
        self._reported_saved_count = log.saved_count
        self._replica.send(
            EntriesAck(view=self._replica.view, log_length=log.offered_count, saved_count=log.saved_count)
        )

    def append(self, change: PendingChange | None, entry: bytes, now: int) -> None:
        self._replica.effects.append(self._log.append(entry, now))
        if change is not None:
            self._clients.logged_changes[self._log.length] = change
        decoded_entry = decode_entry(entry)
        if isinstance(decoded_entry, LeasesEnded):
            for number in decoded_entry.numbers:
                self._leases.mark_ended(number)

    def commit(self, target_count: int) -> None:
        while self._log.committed_count < target_count:
            entry, result, events = self._log.commit()
            if isinstance(entry, LeasesEnded):
                for number in entry.numbers:
                    self._leases.drop(number)
            if events:
                self._replica.effects.append(ChangesCommitted(tuple(events)))
            self._replica.effects += self._clients.on_committed(self._log.committed_count, result)

    def lease_ids_in_use(self) -> set[int]:
        """Return the IDs of the leases with which a client may have seen its key written.

        An uncommitted entry counts unless this process has logged it: another process or node may have committed it.
        Every overdue lease counts: the other node may have committed a key that this one never logged, and ended it.
        """
        uncommitted_ids = self._log.uncommitted_lease_ids() - self._clients.logged_lease_ids()
        return {*self._log.table.leases, *uncommitted_ids, *self._leases.overdue_leases()}

    def on_state_replaced(self, commit_count: int, old_replica_set: ReplicaSet, old_lease_ids: set[int]) -> None:
        """Update clients, commit position and leases after the source's state has replaced this node's."""
        log = self._log
        self._replica.effects += [StateReplaced(), *self._clients.abandon_logged_changes()]
        if old_replica_set == log.replica_set:  # Whatever was committed here is also committed at the source.
            self.commit(min(commit_count, log.length))
        else:  # The source may have continued alone, and ended this node's leases.
            # If the source has just restarted, its table is older than what clients have seen.
            self._replica.knows_commit_position &= log.committed_count == log.length
            for number in old_lease_ids - log.table.leases.keys() - log.uncommitted_lease_ids():
                # The lease of the claims is never renewed, and may simply have no key.
                if (tracked_lease := self._leases.tracked_by_id.get(number)) and tracked_lease.lease.ttl_ms:
                    self._leases.mark_ended(number)
        self._track_logged_leases()
        self._replica.effects += self._clients.refuse_changes_with_ended_leases()

    def _track_logged_leases(self) -> None:
        """Track this boot's leases in a state that was read from disk or received from the other node."""
        for lease in self._log.table.leases.values():
            self._track_if_local(lease)
        for entry in self._log.uncommitted_entries():
            if isinstance(entry, TransactionEntry):
                for lease in entry.leases:
                    self._track_if_local(lease)
            elif isinstance(entry, LeasesEnded):
                for number in entry.numbers:
                    self._leases.mark_ended(number)

    def _track_if_local(self, lease: Lease) -> None:
        if (lease.node, lease.boot_id) == (self._replica.node, self._replica.boot):
            self._leases.add(lease)
