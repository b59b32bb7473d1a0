"""The state machine of the two-node key-value store: `handle(event, now) -> effects`. Both nodes run the same machine.

It decides when a change is committed, when this node continues alone, and how the nodes resynchronize.

* With both nodes present, a change is committed when both disks have it. The disks that must have every acknowledged
  change are the replica set. Its generation grows each time the set changes.
* A node that is alone accepts no changes until the other is known to be powered off; reads and leases keep working. The
  cluster manager reports whether the other node has been fenced or has left. `replica_set.py` has the exact rule.
* A node whose disk has failed, or that is leaving, withdraws from the store, so that the other may continue alone.
* Each membership of the store's process group is a view. Messages from another view are ignored.
* When the nodes reconnect, each completes its disk writes and describes its state in a hello. One node (the joiner)
  saves a snapshot (an image) of the state of the other (the source). Both then save the two-disk replica set. No change
  is accepted meanwhile.
* A node is "unbroken" if it has had the complete state and the two-disk replica set on its disk during its current
  boot. It then knows that the other node has not continued without it. A `ContinuityMarker` in the run directory
  records this; it survives a restart of the process, but not a reboot.
* After an exception the machine handles no more events, because it may have applied half an entry. `DisabledStore`
  replaces it.

A claim is a named lock that at most one node holds; a command can run under it. A reason is a message code, such as
"may-be-old", whose text is in `model/words/english/store`. Invariants: see `campaigns/store/checks`.
"""

from __future__ import annotations

import enum

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.store import peer_messages
from quorate.model.store.backup import persistent_values
from quorate.model.store.entries import (
    ENTRY_FORMAT_VERSION,
    LEASES_MAX,
    ContinuityMarker,
    Lease,
    LeasesEnded,
    ReplicaSet,
    StoreSnapshot,
    TransactionEntry,
    decode_entry,
    decode_snapshot,
    encode,
)
from quorate.model.store.entries import encode as encode_image
from quorate.model.store.peer_messages import (
    SNAPSHOT_CHUNK_BYTES,
    AdoptReplicaSet,
    EntriesAck,
    EntryProposal,
    JoinerReady,
    SnapshotChunk,
    StoreHello,
)

from . import claims
from . import replica_set as replica_rules
from .clients import PendingChange, StoreClients
from .effects import (
    BackUpValues,
    ChangesCommitted,
    Effect,
    LogLine,
    RejoinGroup,
    SendStoreMessage,
    SetUnbrokenMark,
    StateReplaced,
)
from .events import (
    ClientRequest,
    DataLossAccepted,
    Event,
    LeaveRequested,
    ManagerReport,
    MessageDelivered,
    ProposalDeliveryUnknown,
    Tick,
    ViewStarted,
    WriteCompleted,
    WriteFailed,
)
from .leases import LeaseTracker
from .log import StoreLog

TICK_NS = 250 * MILLISECOND
DISK_TIMEOUT_NS = 5 * SECOND  # A write that takes longer counts as a disk failure.
# This long after a node has left, the commands that ran under its claims (locks) have been stopped.
LEAVE_GRACE_NS = 15 * SECOND
CLOCK_DRIFT_FACTOR = 1.01  # The factor by which the other node's clock may run faster.


class StoreMode(enum.Enum):
    """What the store on this node is doing."""

    WAITING = "waits"  # Alone, but the other node is not known to be off, or this node may not continue.
    GOING_ALONE = "going"  # Saving the replica set with which it will continue alone.
    ALONE = "alone"  # Serving without the other node.
    SYNCING = "meeting"  # Exchanging hellos and state with the other node.
    REPLICATING = "both"  # Serving, and replicating to both disks.
    CLOSED = "closed"  # The other node is present, but the values may lack acknowledged changes.


class Store:
    """The state machine of the store on one node.

    - `disk` is the ID of this node's disk.
    - `image` is the state on disk, and `mark` the `ContinuityMarker` in the run directory.
    - `seed` is a random number below 2**40 that differs for each process.
    - `load_error_code` is the code of a `store` message if the files cannot be read. The node still joins the group, so
      that the other node need not wait.
    """

    def __init__(
        self,
        node: str,
        peer_name: str,
        boot: str,
        disk: str,
        image: StoreSnapshot,
        mark: ContinuityMarker | None,
        seed: int,
        now: int,
        load_error_code: str = "",
    ) -> None:
        self.node, self.peer_name, self.boot, self.disk = node, peer_name, boot, disk
        self.log, self.leases = StoreLog(image), LeaseTracker(now)
        self.clients = StoreClients(node, boot, self.log, self.leases, seed)
        # `unavailable_reason` explains why nothing can be changed.
        self.mode, self.unavailable_reason = (
            (StoreMode.CLOSED if load_error_code else StoreMode.WAITING),
            load_error_code,
        )
        self.has_withdrawn = load_error_code != ""  # If True, the other node may continue alone.
        self.is_withdrawal_confirmed = False  # The other node has confirmed that it continues without this one.
        self.manager_report = ManagerReport()
        is_mark_valid = mark is not None and mark.boot_id == boot and mark.generation == image.replica_set.generation
        self.is_unbroken = is_mark_valid
        # The other node's boot ID at the last hello.
        self._peer_boot = mark.peer_boot if mark is not None and is_mark_valid else ""
        # The other node has withdrawn or is off.
        self._is_peer_withdrawn_or_off = mark is not None and is_mark_valid and mark.is_peer_gone
        self._is_peer_off = mark is not None and is_mark_valid and mark.is_peer_off
        self._boot_reported_off = ""  # The other node's boot ID at the time it was reported as off.
        # True once the manager has reported the boot ID `_peer_boot`. A different ID after that means a reboot.
        self._manager_saw_peer_boot = False
        # False until the store opens, because the commit position is not stored on disk.
        self._knows_commit_position = False
        self._seed = seed
        self._view: peer_messages.View = ()
        self._has_peer = False  # The view contains both nodes.
        self._is_split_brain = False  # Both nodes have continued alone.
        self._hellos: dict[str, StoreHello] = {}
        self._is_hello_due = False
        self._image_pieces: list[bytes] = []  # The parts of the source's state that have arrived so far.
        self._peer_saved_count = 0  # The number of entries on the other node's disk.
        self._proposal_number = 0
        # When the other node was lost, or None while changes are possible.
        self._peer_lost_at: int | None = now
        self._peer_withdrew_at = 0  # A value of `LeaseTracker.clock_ns`.
        self._peer_left_at = 0  # When the other node left the cluster, on the same clock.
        self._disk_failed_at: int | None = None
        self._disk_failure_code = "disk"  # The message code of the last disk failure.
        # Why this node wants to withdraw. It can do so only while the other node is present.
        self._leave_reason = ""
        # The values of the claims that the other node's disabled store has released, by (claim name, holder).
        self._peer_claim_releases: dict[tuple[str, str], bytes] = {}
        self._has_failed = False
        self._effects: list[Effect] = []
        self._track_logged_leases()
        if mark is not None and is_mark_valid:
            self.leases.mark_in_doubt(mark.leases_in_doubt)

    @property
    def is_open(self) -> bool:
        return self.mode in (StoreMode.REPLICATING, StoreMode.ALONE)

    @property
    def is_replicating(self) -> bool:
        return self.mode is StoreMode.REPLICATING

    @property
    def is_readable(self) -> bool:
        """Whether this node knows the committed values, and its disk has every change that any client has seen."""
        return not self.has_withdrawn and (self.is_open or (self.is_unbroken and self._knows_commit_position))

    def handle(self, event: Event, now: int) -> list[Effect]:
        if self._has_failed:
            raise RuntimeError("the store's machine is used after an exception")
        self._has_failed = True  # Cleared when this call returns normally.
        self.leases.advance_clock(now)
        match event:
            case ViewStarted():
                self._on_view_started(event, now)
            case MessageDelivered():
                self._on_message(event.message, event.is_own, now)
            case ProposalDeliveryUnknown():
                self._effects += self.clients.abandon_proposal(event.proposal_number, now)
            case WriteCompleted():
                self._on_saved(event.write_number, now)
            case WriteFailed():
                self._on_save_failed(event, now)
            case ManagerReport():
                self._on_manager_report(event)
            case LeaveRequested():
                self._leave_reason = "left-store" if event.is_store_only else "leaving"
                if self._may_withdraw():
                    self._withdraw(self._leave_reason, now)
            case DataLossAccepted():
                self._accept_loss(event, now)
            case ClientRequest():
                self._effects += self.clients.on_request(event, now, self)
            case Tick():
                self._check_disk(now)
        self._do_pending_work(now)
        effects, self._effects, self._has_failed = self._effects, [], False
        return effects

    @property
    def is_renewable(self) -> bool:
        """Whether leases can be granted and renewed. For that, this node must know all leases of its current boot."""
        return not self.has_withdrawn and (self.is_open or self.is_unbroken)

    @property
    def closed_reason(self) -> str:
        """The reason why no request can be answered, or "" if requests can be answered now or after a wait."""
        if self.has_withdrawn or self.mode is StoreMode.CLOSED:
            return self.unavailable_reason
        if (
            self.is_readable
            or self.mode is StoreMode.SYNCING
            or replica_rules.can_continue_alone(self.disk, self.log.replica_set, is_unbroken=self.is_unbroken)
        ):
            return ""
        # "never-met": this node has no store data yet. "may-be-old": the other node may have newer data.
        return "never-met" if not self.log.replica_set.disks else "may-be-old"

    def _on_view_started(self, event: ViewStarted, now: int) -> None:
        self._view, self._hellos, self._image_pieces, self._peer_claim_releases = event.view, {}, [], {}
        for number in list(self.clients.proposed_changes):
            self._effects += self.clients.abandon_proposal(number, now)
        self.clients.drop_internal_changes()
        self._is_hello_due = self._has_peer = event.has_peer
        if event.has_peer:
            self.mode = StoreMode.SYNCING
        elif self.mode not in (StoreMode.ALONE, StoreMode.GOING_ALONE):
            self.mode = StoreMode.WAITING
        if self.mode is not StoreMode.ALONE and self._peer_lost_at is None:
            self._peer_lost_at = now

    def _send_hello(self) -> None:
        self._is_hello_due = False
        log = self.log
        hello = StoreHello(
            view=self._view,
            node=self.node,
            boot_id=self.boot,
            disk_id=self.disk,
            store_id=log.store_id,
            replica_set=log.replica_set,
            log_length=log.length,
            digest=log.digest,
            is_unbroken=self.is_unbroken,
            presumed_off_boot=self._boot_reported_off,
            is_withdrawn=self.has_withdrawn,
            entry_format_version=ENTRY_FORMAT_VERSION,  # The newest log entry format that this release supports.
            new_store_id=self._seed,
        )
        self._effects.append(SendStoreMessage(hello))

    def _on_hellos_exchanged(self, now: int) -> None:
        """Decide from the two hellos how to resynchronize. Both nodes reach the same conclusion."""
        own_hello, peer_hello = self._hellos[self.node], self._hellos[self.peer_name]
        if own_hello.presumed_off_boot == peer_hello.boot_id:
            self.mode = StoreMode.WAITING  # This node will continue alone.
            # The other node was reported as off, so it must reboot before it may join.
            self._log_event("warning", "shunned", node=self.peer_name)  # "shunned": its hello is ignored.
            return
        self._peer_boot, self._manager_saw_peer_boot, self._is_peer_withdrawn_or_off, self._boot_reported_off = (
            peer_hello.boot_id,
            self.manager_report.boot == peer_hello.boot_id,
            False,
            "",
        )
        self._is_peer_off = False
        self._on_manager_report(self.manager_report)  # The report may have arrived after the hello.
        if peer_hello.is_withdrawn and not own_hello.is_withdrawn:
            if (
                peer_hello.replica_set.disks == (peer_hello.disk_id,)
                and peer_hello.replica_set.generation > own_hello.replica_set.generation
            ):  # The other node has continued without this node's disk.
                self.mode, self.unavailable_reason = StoreMode.CLOSED, "may-be-old"
                self._set_unbroken(False)
                return
            self._on_peer_withdrawn(now)
            return
        source = replica_rules.choose_source(own_hello, peer_hello)
        joiner = peer_hello if source is own_hello else own_hello
        reason = self._reason_to_stay_closed(own_hello, peer_hello, source, joiner)
        if reason:
            self.mode, self.unavailable_reason = StoreMode.CLOSED, reason
            self._set_unbroken(False)
            self._log_event("error", "closed", cause=reason)
            return
        has_same_state = source.replica_set.disks and (
            source.store_id,
            source.replica_set,
            source.log_length,
            source.digest,
        ) == (
            joiner.store_id,
            joiner.replica_set,
            joiner.log_length,
            joiner.digest,
        )
        self._is_split_brain = own_hello.replica_set.disks == (own_hello.disk_id,) and peer_hello.replica_set.disks == (
            peer_hello.disk_id,
        )
        if source is own_hello:
            if not source.replica_set.disks:  # a new store
                # `store_id` is the random ID of the store, which both disks share.
                self.log.store_id = self._seed + 1
                self._effects.append(self.log.rewrite(now))
            self._set_unbroken(self.is_unbroken or self.disk in source.replica_set.disks)
            if not has_same_state:
                self._send_image()
            return
        self._set_unbroken(replica_rules.stays_unbroken(own_hello, source))
        if has_same_state:
            self._confirm_joined()

    def _reason_to_stay_closed(
        self, own_hello: StoreHello, peer_hello: StoreHello, source: StoreHello, joiner: StoreHello
    ) -> str:
        """Return the reason why the two nodes cannot open the store, or "" if they can."""
        if peer_hello.presumed_off_boot == own_hello.boot_id:
            return "held-for-off"  # This node was reported as off, so the other has continued alone.
        if own_hello.is_withdrawn:
            return self.unavailable_reason or "aside"  # "aside": this node has withdrawn.
        if source.store_id != joiner.store_id and joiner.replica_set.disks:
            return "other-store"
        if replica_rules.has_all_changes(source, joiner):
            return ""
        return "missing-disk" if source is own_hello else "new-disk"

    def _send_image(self) -> None:
        data = encode_image(self.log.image())
        for offset in range(0, len(data), SNAPSHOT_CHUNK_BYTES):
            self._effects.append(
                SendStoreMessage(
                    SnapshotChunk(
                        view=self._view,
                        data=data[offset : offset + SNAPSHOT_CHUNK_BYTES],
                        is_last=offset + SNAPSHOT_CHUNK_BYTES >= len(data),
                    )
                )
            )

    def _confirm_joined(self) -> None:
        """Report to the other node that this one has the source's state on disk."""
        if self.log.replica_set.disks == self._disk_pair():
            self._set_unbroken(True)
        self._effects.append(SendStoreMessage(JoinerReady(view=self._view, replica_set=self.log.replica_set)))

    def _disk_pair(self) -> tuple[str, ...]:
        return replica_rules.disk_pair(self._hellos[self.node], self._hellos[self.peer_name])

    def _on_message(self, message: peer_messages.StorePeerMessage, is_own: bool, now: int) -> None:
        if (
            self.has_withdrawn
            and message.view == self._view
            and isinstance(message, JoinerReady)
            and self.disk not in message.replica_set.disks
        ):
            self.is_withdrawal_confirmed = True
        if isinstance(message, peer_messages.ReleaseClaim) and message.view == self._view:
            self._on_release(message, now)
        if message.view != self._view or self.mode not in (StoreMode.SYNCING, StoreMode.REPLICATING):
            if is_own and isinstance(message, EntryProposal):
                self._effects += self.clients.abandon_proposal(message.number, now)
            return
        match message:
            case StoreHello():
                self._hellos[message.node] = message
                if len(self._hellos) == 2:
                    self._on_hellos_exchanged(now)
            case SnapshotChunk() if not is_own:
                self._image_pieces.append(message.data)
                if message.is_last:
                    self._adopt_source_state(decode_snapshot(b"".join(self._image_pieces)), now)
                    self._image_pieces = []
            case JoinerReady() if message.replica_set.disks == self._disk_pair():
                self._open_on_both_nodes(now)
            case JoinerReady() if not is_own:
                hellos = self._hellos[self.node], self._hellos[self.peer_name]
                self._effects.append(
                    self.log.save_replica_set(replica_rules.joint_replica_set(*hellos, self.log.replica_set), now)
                )
            case AdoptReplicaSet() if not is_own:
                self._effects.append(self.log.save_replica_set(message.replica_set, now))
            case EntryProposal() if self.mode is StoreMode.REPLICATING:
                self._append_entry(
                    self.clients.proposed_changes.pop(message.number, None) if is_own else None, message.entry, now
                )
            case EntriesAck() if not is_own:
                self._peer_saved_count = message.log_length
                self._commit(min(self._peer_saved_count, self.log.saved_count))
            case peer_messages.Withdrawal() if not is_own:
                self._on_peer_withdrawn(now)
            case _:
                pass

    def _on_saved(self, number: int, now: int) -> None:
        commit_count, old_replica_set = self.log.committed_count, self.log.replica_set
        write = self.log.pending_writes.get(number)
        old_lease_ids = self._lease_ids_in_use() if write is not None and write.image is not None else set()
        write = self.log.on_write_completed(number)
        if write is None:
            return
        if self._disk_failed_at is not None:
            self._disk_failed_at = None
            was_withdrawn_for_disk = self.has_withdrawn and self.unavailable_reason == self._disk_failure_code
            if was_withdrawn_for_disk:
                self.has_withdrawn, self.is_withdrawal_confirmed, self.unavailable_reason = False, False, ""
            if was_withdrawn_for_disk or (self.mode is StoreMode.SYNCING and not self._is_hello_due):
                self._effects.append(RejoinGroup())  # The writes for this view were lost.
        if write.image is not None:
            self._on_state_replaced(commit_count, old_replica_set, old_lease_ids)
        if write.replica_set is not None:
            self._on_replica_set_saved(write.replica_set, has_image=write.image is not None)
        if self.mode is StoreMode.ALONE:
            self._commit(self.log.saved_count)
        elif self.mode is StoreMode.REPLICATING:
            self._effects.append(SendStoreMessage(EntriesAck(view=self._view, log_length=self.log.saved_count)))
            self._commit(min(self._peer_saved_count, self.log.saved_count))

    def _adopt_source_state(self, image: StoreSnapshot, now: int) -> None:
        """Start replacing this node's state with the source's.

        After a split brain or an accepted data loss, local values may be lost. They are backed up first for the
        operator.
        """
        local_values = persistent_values(self.log.table.rows)
        if (
            local_values
            and local_values != persistent_values(image.rows)
            and (self._is_split_brain or image.loss_accepted_generation != self.log.loss_accepted_generation)
        ):
            self._effects.append(BackUpValues(self.log.image()))
        self._effects.append(self.log.replace_state(image, now))

    def _lease_ids_in_use(self) -> set[int]:
        """Return the IDs of the leases with which a client may have seen its key written.

        An uncommitted entry counts unless this process has logged it: another process or node may have committed it.
        """
        return {*self.log.table.leases, *(self.log.uncommitted_lease_ids() - self.clients.logged_lease_ids())}

    def _on_state_replaced(self, commit_count: int, old_replica_set: ReplicaSet, old_lease_ids: set[int]) -> None:
        """Update clients, commit position and leases after the source's state has replaced this node's."""
        self._effects += [StateReplaced(), *self.clients.abandon_logged_changes()]
        if old_replica_set == self.log.replica_set:  # Whatever was committed here is also committed at the source.
            self._commit(min(commit_count, self.log.length))
        else:  # The source may have continued alone, and ended this node's leases.
            for number in old_lease_ids - self.log.table.leases.keys() - self.log.uncommitted_lease_ids():
                # The lease of the claims is never renewed, and may simply have no key.
                if (tracked_lease := self.leases.tracked_by_id.get(number)) and tracked_lease.lease.ttl_ms:
                    self.leases.mark_ended(number)
        self._track_logged_leases()
        self._effects += self.clients.refuse_changes_with_ended_leases()

    def _on_replica_set_saved(self, replica_set: ReplicaSet, *, has_image: bool) -> None:
        if self.mode is StoreMode.GOING_ALONE and replica_set.disks == (self.disk,):
            self.mode = StoreMode.ALONE
            self._set_unbroken(True)
            self._start_serving()
            self._log_event("notice", "alone", node=self.peer_name)
            if self._has_peer:  # The other node has withdrawn and may be waiting for this message.
                self._effects.append(SendStoreMessage(JoinerReady(view=self._view, replica_set=replica_set)))
        elif not has_image and len(replica_set.disks) < 2:
            self._set_unbroken(self.is_unbroken)  # Rewrite the mark with the new generation.
        elif has_image:
            if self.mode is StoreMode.SYNCING and len(self._hellos) == 2:
                self._confirm_joined()
        elif len(replica_set.disks) == 2:
            self._set_unbroken(True)
            if self.mode is StoreMode.SYNCING and len(self._hellos) == 2:
                is_source = (
                    replica_rules.choose_source(self._hellos[self.node], self._hellos[self.peer_name]).node == self.node
                )
                self._effects.append(
                    SendStoreMessage(
                        AdoptReplicaSet(view=self._view, replica_set=replica_set)
                        if is_source
                        else JoinerReady(view=self._view, replica_set=replica_set)
                    )
                )

    def _on_save_failed(self, event: WriteFailed, now: int) -> None:
        write = self.log.pending_writes.get(event.write_number)
        if write is None:
            return
        self._log_event("error", "disk-error", cause=event.error_text)
        if not write.is_full_rewrite:
            self._effects.append(self.log.rewrite(now))  # A second fsync may succeed although the data was lost.
            return
        self._on_disk_failed(event.code, now)

    def _check_disk(self, now: int) -> None:
        """Detect a hung write, retry a failed disk, or compact the journal."""
        started_at = self.log.oldest_write_started_at
        if started_at is not None and now - started_at >= DISK_TIMEOUT_NS:
            self._on_disk_failed("disk-slow", now)
        elif self._disk_failed_at is not None and started_at is None and now - self._disk_failed_at >= DISK_TIMEOUT_NS:
            self._disk_failed_at = now
            self._effects.append(self.log.rewrite(now))
        elif self.log.needs_compaction and self._disk_failed_at is None:
            self._effects.append(self.log.rewrite(now))

    def _on_disk_failed(self, reason: str, now: int) -> None:
        """Abandon the writes in flight, and withdraw if the other node's disk has everything that this one has."""
        if self.unavailable_reason == self._disk_failure_code:
            self.unavailable_reason = reason
        self._disk_failure_code = reason
        self.log.abandon_writes()
        self._disk_failed_at = now
        if self.mode is StoreMode.GOING_ALONE:
            self.mode = StoreMode.WAITING
        if self._may_withdraw():
            self._withdraw(reason, now)

    def _on_manager_report(self, report: ManagerReport) -> None:
        """Record the manager's report about the other node.

        A report that the node is off applies to one boot ID, and is final. It therefore does not matter whether the
        report arrives before or after the view change.
        """
        if report.has_left and not self.manager_report.has_left:
            self._peer_left_at = self.leases.clock_ns
        self.manager_report = report
        self._manager_saw_peer_boot |= report.boot != "" and report.boot == self._peer_boot
        has_peer_rebooted = self._manager_saw_peer_boot and report.boot not in ("", self._peer_boot)
        if has_peer_rebooted or (report.is_off and (not self._peer_boot or report.boot == self._peer_boot)):
            if not has_peer_rebooted:
                self._boot_reported_off = report.boot
            if not self._is_peer_off:
                self._is_peer_withdrawn_or_off = self._is_peer_off = True
                self._set_unbroken(self.is_unbroken)

    def _on_peer_withdrawn(self, now: int) -> None:
        self._is_peer_withdrawn_or_off, self._peer_withdrew_at = True, self.leases.clock_ns
        self.mode, self._peer_lost_at = StoreMode.WAITING, now
        self._set_unbroken(self.is_unbroken)

    def _on_release(self, message: peer_messages.ReleaseClaim, now: int) -> None:
        """Delete a claim for the other node, whose store is disabled. If that is not possible now, the holder will
        retry.
        """
        if (
            self.mode is not StoreMode.ALONE
            or self._disk_failed_at is not None
            or (message.name, message.holder) in self._peer_claim_releases
        ):
            return
        value = self._peer_claim_releases[message.name, message.holder] = claims.encode_holder(
            claims.ClaimHolder(self.peer_name, self._peer_boot, message.holder)
        )
        row = self.log.table.rows.get(claims.claim_key(message.name))
        if row is not None and row.value == value:
            self.clients.queued_changes.append(
                PendingChange(0, TransactionEntry(claims.release_transaction(message.name, value)), now)
            )

    def _confirm_releases(self) -> None:
        for (name, holder), value in list(self._peer_claim_releases.items()):
            row = self.log.table.rows.get(claims.claim_key(name))
            if row is None or row.value != value:
                del self._peer_claim_releases[name, holder]
                node = claims.claim_reply(name, row, is_mine=False).node
                self._effects.append(
                    SendStoreMessage(peer_messages.ClaimReleased(view=self._view, name=name, holder=holder, node=node))
                )

    def _may_withdraw(self) -> bool:
        """Return whether it is safe to withdraw: the other node is present, and no change exists only on this disk."""
        return self.mode is StoreMode.REPLICATING or (
            self.mode is StoreMode.SYNCING and self.log.replica_set.disks != (self.disk,)
        )

    def _withdraw(self, reason: str, now: int) -> None:
        """Withdraw from the store. The `ContinuityMarker` is deleted first, because the other node may continue as soon
        as it gets the message.
        """
        self.mode, self.has_withdrawn, self.unavailable_reason = StoreMode.CLOSED, True, reason
        self._set_unbroken(False)
        if self._is_hello_due:
            self._send_hello()
        self._effects.append(SendStoreMessage(peer_messages.Withdrawal(view=self._view)))
        self._log_event("warning", "aside", cause=reason)

    def _set_unbroken(self, is_unbroken: bool) -> None:
        self.is_unbroken = is_unbroken and not self.has_withdrawn
        generation = self.log.replica_set.generation
        mark = ContinuityMarker(
            boot_id=self.boot,
            generation=generation,
            peer_boot=self._peer_boot,
            is_peer_gone=self._is_peer_withdrawn_or_off,
            is_peer_off=self._is_peer_off,
            leases_in_doubt=self.leases.leases_in_doubt(),
        )
        self._effects.append(SetUnbrokenMark(mark if self.is_unbroken else None))

    def reason_to_refuse_data_loss(self) -> str:
        """Return the reason why an operator cannot accept data loss on this node now, or "" if that is possible."""
        if self.is_open:
            return "is-open"
        if self.has_withdrawn:
            return self.unavailable_reason
        if self.mode in (StoreMode.SYNCING, StoreMode.GOING_ALONE):  # Too early: good values could be discarded.
            # "meeting": the nodes are resynchronizing.
            return "meeting" if self.mode is StoreMode.SYNCING else "starting"
        # The other node has values and this disk has none.
        if self.mode is StoreMode.CLOSED and not self.log.replica_set.disks:
            return self.unavailable_reason
        # "no-right": the other node is off, but this partition may not fail over yet. "not-off": it is not known to be
        # off.
        return "" if self.manager_report.may_fail_over else "no-right" if self.manager_report.is_off else "not-off"

    def _accept_loss(self, event: DataLossAccepted, now: int) -> None:
        """Make this disk's values authoritative. The generation jumps to the current time, so that the later of two
        such decisions wins.
        """
        if self.reason_to_refuse_data_loss():
            return
        image = self.log.image()
        replica_set = ReplicaSet(max(image.replica_set.generation + 1, event.at_ms // 1000), (self.disk,))
        image = msgspec.structs.replace(image, loss_accepted_generation=replica_set.generation)
        revision, cluster = max(image.revision, event.at_ms), image.store_id or self._seed + 1
        self._effects.append(
            self.log.replace_state(
                msgspec.structs.replace(image, replica_set=replica_set, revision=revision, store_id=cluster), now
            )
        )
        if self.mode is StoreMode.WAITING:
            self.mode = StoreMode.GOING_ALONE
        else:
            self._effects.append(RejoinGroup())  # This node will then be the source.

    def _open_on_both_nodes(self, now: int) -> None:
        """Open the store on both nodes, which now have the same state and the two-disk replica set on disk."""
        self.mode = StoreMode.REPLICATING
        self._peer_saved_count = self.log.length
        self._start_serving()

    def _start_serving(self) -> None:
        self.unavailable_reason, self._peer_lost_at, self._knows_commit_position = "", None, True
        self._commit(self.log.saved_count)
        self.clients.claims_in_doubt.clear()
        had_leases_in_doubt = bool(self.leases.leases_in_doubt())
        self.leases.cancel_unlogged_endings(self.clients.ending_leases())
        if had_leases_in_doubt:
            self._set_unbroken(self.is_unbroken)

    def _append_entry(self, change: PendingChange | None, entry: bytes, now: int) -> None:
        self._effects.append(self.log.append(entry, now))
        if change is not None:
            self.clients.logged_changes[self.log.length] = change
        decoded_entry = decode_entry(entry)
        if isinstance(decoded_entry, LeasesEnded):
            for number in decoded_entry.numbers:
                self.leases.mark_ended(number)

    def _commit(self, target_count: int) -> None:
        while self.log.committed_count < target_count:
            entry, result, events = self.log.commit()
            if isinstance(entry, LeasesEnded):
                for number in entry.numbers:
                    self.leases.drop(number)
            if events:
                self._effects.append(ChangesCommitted(tuple(events)))
            self._effects += self.clients.on_committed(self.log.committed_count, result)

    def _track_logged_leases(self) -> None:
        """Track this boot's leases in a state that was read from disk or received from the other node."""
        for lease in self.log.table.leases.values():
            self._track_if_local(lease)
        for entry in self.log.uncommitted_entries():
            if isinstance(entry, TransactionEntry):
                for lease in entry.leases:
                    self._track_if_local(lease)
            elif isinstance(entry, LeasesEnded):
                for number in entry.numbers:
                    self.leases.mark_ended(number)

    def _track_if_local(self, lease: Lease) -> None:
        if (lease.node, lease.boot_id) == (self.node, self.boot):
            self.leases.add(lease)

    def _do_pending_work(self, now: int) -> None:
        """Do all work that has become possible. This runs after every event."""
        if self._leave_reason and self.mode is StoreMode.REPLICATING:
            self._withdraw(self._leave_reason, now)
        if self._is_hello_due and (
            self.has_withdrawn or (not self.log.pending_writes and self._disk_failed_at is None)
        ):
            self._send_hello()
        if self.mode is StoreMode.WAITING and self._can_continue_alone():
            self.mode = StoreMode.GOING_ALONE
            self._effects.append(
                self.log.save_replica_set(replica_rules.solo_replica_set(self.disk, self.log.replica_set), now)
            )
        if self.is_open and self._disk_failed_at is None:
            self._end_leases(now)
            self._propose(now)
            self._confirm_releases()
        self._effects += self.clients.answer_due_requests(
            now, self.reason_to_refuse_writes(), self._peer_lost_at if self.mode is StoreMode.WAITING else None
        )

    def _can_continue_alone(self) -> bool:
        has_every_change = replica_rules.can_continue_alone(
            self.disk, self.log.replica_set, is_unbroken=self.is_unbroken
        )
        is_disk_ready = self._disk_failed_at is None and not self.log.is_saving_replica_set
        return (
            self._is_peer_withdrawn_or_off
            and self.manager_report.may_fail_over
            and has_every_change
            and not self.has_withdrawn
            and is_disk_ready
        )

    def reason_to_refuse_writes(self) -> str:
        """Return the reason why nothing can be changed now, or "" if changes are possible."""
        if self._disk_failed_at is not None:
            return self._disk_failure_code
        if self.is_open:
            return ""
        return self.closed_reason or (
            # "meeting": the nodes are resynchronizing. "no-right": this partition may not fail over yet. "not-off": the
            # other node is not known to be off.
            "meeting" if self.mode is StoreMode.SYNCING else "no-right" if self._is_peer_withdrawn_or_off else "not-off"
        )

    def _end_leases(self, now: int) -> None:
        # An entry's size is limited, so the rest expire on the next tick.
        expired_ids = self.leases.expired_leases()[:LEASES_MAX]
        for lease_id in expired_ids:
            self.leases.mark_ending(lease_id)
        orphaned_ids = [lease.number for lease in self.log.table.leases.values() if self._is_orphaned(lease)]
        if self.log.committed_count == self.log.length:  # A commit drops an ended lease, so these endings were lost.
            orphaned_ids += self.leases.ended_leases()
        if orphaned_ids:
            ending_ids = self.clients.ending_leases()
            orphaned_ids = [lease_id for lease_id in orphaned_ids if lease_id not in ending_ids][:LEASES_MAX]
        if expired_ids or orphaned_ids:
            self.clients.queued_changes.append(PendingChange(0, LeasesEnded((*expired_ids, *orphaned_ids)), now))

    def _is_orphaned(self, lease: Lease) -> bool:
        """Return whether this node must end a lease because the node that granted it can no longer do so.

        That is the case if the granting node has rebooted or is off. If it has only withdrawn and keeps running, this
        node first waits for the TTL, with a margin for clock drift.
        """
        if lease.node == self.node:
            return lease.boot_id != self.boot
        if lease.node != self.peer_name or self.mode is not StoreMode.ALONE:
            return False  # The other node ends the leases of its earlier boots itself.
        if self._is_peer_off or self._peer_boot not in ("", lease.boot_id):
            return True
        # A lease without a TTL belongs to claims. Commands keep running under them until their node leaves the cluster.
        if not lease.ttl_ms:
            has_left = self.manager_report.has_left and self.manager_report.boot == lease.boot_id
            return has_left and self.leases.clock_ns - max(self._peer_withdrew_at, self._peer_left_at) > LEAVE_GRACE_NS
        return self.leases.clock_ns - self._peer_withdrew_at > lease.ttl_ms * MILLISECOND * CLOCK_DRIFT_FACTOR

    def _propose(self, now: int) -> None:
        while self.clients.queued_changes:
            change = self.clients.queued_changes.popleft()
            if self.mode is StoreMode.ALONE:
                self._append_entry(change, encode(change.entry), now)
                continue
            if isinstance(change.entry, LeasesEnded):  # The mark tells a new process not to renew these leases.
                self.leases.mark_in_doubt(change.entry.numbers)
                self._set_unbroken(self.is_unbroken)
            self._proposal_number += 1
            self.clients.proposed_changes[self._proposal_number] = change
            self._effects.append(
                SendStoreMessage(
                    EntryProposal(view=self._view, number=self._proposal_number, entry=encode(change.entry))
                )
            )

    def _log_event(self, severity: str, code: str, **fields: str) -> None:
        self._effects.append(LogLine(severity, code, fields))
