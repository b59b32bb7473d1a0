"""Synchronizes the two replicas of the key-value store when a view with both nodes begins.

Each node completes its disk writes and describes its state in a hello. One node (the joiner) saves a snapshot (an
image) of the state of the other (the source). Both then save the two-disk replica set, the source first. No change is
accepted meanwhile. `replica_set` has the rules that choose the source.
"""

from __future__ import annotations

from quorate.model.store.backup import persistent_values
from quorate.model.store.entries import ENTRY_FORMAT_VERSION, ReplicaSet, StoreSnapshot, decode_snapshot, encode
from quorate.model.store.peer_messages import (
    SNAPSHOT_CHUNK_BYTES,
    AdoptReplicaSet,
    JoinerReady,
    SnapshotChunk,
    StoreHello,
)

from . import replica_set as replica_rules
from .commits import Committer
from .effects import BackUpValues
from .replica import Replica, StoreMode

ResyncMessage = StoreHello | SnapshotChunk | JoinerReady | AdoptReplicaSet


class Resync:
    """The synchronization in one view."""

    def __init__(self, replica: Replica, committer: Committer) -> None:
        self._replica, self._committer, self._log = replica, committer, replica.log
        self.is_hello_due = replica.has_peer
        self.hellos: dict[str, StoreHello] = {}
        self._image_pieces: list[bytes] = []  # The parts of the source's state that have arrived so far.

    @property
    def is_under_way(self) -> bool:
        """Whether both hellos have arrived, and the store has neither opened nor closed since."""
        return self._replica.mode is StoreMode.SYNCING and len(self.hellos) == 2

    @property
    def own_and_peer_hello(self) -> tuple[StoreHello, StoreHello]:
        return self.hellos[self._replica.node], self.hellos[self._replica.peer_name]

    @property
    def disk_pair(self) -> tuple[str, ...]:
        return replica_rules.disk_pair(*self.own_and_peer_hello)

    def send_hello(self) -> None:
        self.is_hello_due = False
        replica, log = self._replica, self._log
        log.offered_count = log.length
        if replica.has_withdrawn:  # The other node may continue alone as soon as it learns that.
            replica.set_unbroken(False)
        hello = StoreHello(
            view=replica.view,
            node=replica.node,
            boot_id=replica.boot,
            disk_id=replica.disk,
            store_id=log.store_id,
            replica_set=log.replica_set,
            log_length=log.length,
            digest=log.digest,
            is_unbroken=replica.is_unbroken,
            presumed_off_boot=replica.peer.boot_reported_off,
            is_withdrawn=replica.has_withdrawn,
            entry_format_version=ENTRY_FORMAT_VERSION,  # The newest log entry format that this release supports.
            new_store_id=replica.seed,
        )
        replica.send(hello)

    def on_message(self, message: ResyncMessage, now: int, *, is_own: bool) -> None:
        match message:
            case StoreHello():
                self.hellos[message.node] = message
                if len(self.hellos) == 2:
                    self._on_hellos_exchanged(now)
            case SnapshotChunk() if not is_own:
                self._image_pieces.append(message.data)
                if message.is_last:
                    self._adopt_source_state(decode_snapshot(b"".join(self._image_pieces)), now)
                    self._image_pieces = []
            case JoinerReady() if message.replica_set.disks == self.disk_pair:
                # Both nodes now have the same state and the two-disk replica set on disk.
                self._committer.start_serving(StoreMode.REPLICATING)
            case JoinerReady() if not is_own:
                joint_set = replica_rules.joint_replica_set(*self.own_and_peer_hello, self._log.replica_set)
                self._replica.effects.append(self._log.save_replica_set(joint_set, now))
            case AdoptReplicaSet() if not is_own:
                self._replica.effects.append(self._log.save_replica_set(message.replica_set, now))
            case _:
                pass

    def on_image_saved(self) -> None:
        if self.is_under_way:
            self._confirm_joined()

    def on_joint_set_saved(self, replica_set: ReplicaSet) -> None:
        replica = self._replica
        replica.set_unbroken(True)
        if self.is_under_way:
            is_source = replica_rules.choose_source(*self.own_and_peer_hello).node == replica.node
            replica.send((AdoptReplicaSet if is_source else JoinerReady)(view=replica.view, replica_set=replica_set))

    def _on_hellos_exchanged(self, now: int) -> None:
        """Decide from the two hellos how to resynchronize. Both nodes reach the same conclusion."""
        replica = self._replica
        own_hello, peer_hello = self.own_and_peer_hello
        if own_hello.presumed_off_boot == peer_hello.boot_id:
            replica.mode = StoreMode.WAITING  # This node will continue alone.
            # The other node was reported as off, so it must reboot before it may join.
            replica.log_event("warning", "shunned", node=replica.peer_name)  # "shunned": its hello is ignored.
            return
        replica.peer.on_hello(peer_hello.boot_id)
        if replica.peer.on_report(replica.peer.report):  # The report may have arrived after the hello.
            replica.refresh_mark()
        if peer_hello.is_withdrawn and not own_hello.is_withdrawn:
            if _is_alone(peer_hello) and peer_hello.replica_set.generation > own_hello.replica_set.generation:
                replica.close("may-be-old")  # The other node has continued without this node's disk.
            else:
                replica.on_peer_withdrawn(now)
            return
        source = replica_rules.choose_source(own_hello, peer_hello)
        joiner = peer_hello if source is own_hello else own_hello
        if reason := self._reason_to_stay_closed(source, joiner):
            replica.close(reason)
            replica.log_event("error", "closed", cause=reason)
        elif source is own_hello:
            self._act_as_source(source, joiner, now)
        else:
            replica.set_unbroken(replica_rules.stays_unbroken(joiner, source))
            if _have_same_state(source, joiner):
                self._confirm_joined()

    def _reason_to_stay_closed(self, source: StoreHello, joiner: StoreHello) -> str:
        """Return the reason why the two nodes cannot open the store, or "" if they can."""
        own_hello, peer_hello = self.own_and_peer_hello
        if peer_hello.presumed_off_boot == own_hello.boot_id:
            return "held-for-off"  # This node was reported as off, so the other has continued alone.
        if own_hello.is_withdrawn:
            return self._replica.unavailable_reason or "aside"  # "aside": this node has withdrawn.
        if source.store_id != joiner.store_id and joiner.replica_set.disks:
            return "other-store"
        if replica_rules.has_all_changes(source, joiner):
            return ""
        return "missing-disk" if source is own_hello else "new-disk"

    def _act_as_source(self, source: StoreHello, joiner: StoreHello, now: int) -> None:
        replica = self._replica
        if not source.replica_set.disks:  # This is a new store.
            self._log.store_id = replica.seed + 1
            replica.effects.append(self._log.rewrite(now))
        replica.set_unbroken(replica.is_unbroken or replica.disk in source.replica_set.disks)
        if _have_same_state(source, joiner):
            return
        data = encode(self._log.image())
        for offset in range(0, len(data), SNAPSHOT_CHUNK_BYTES):
            end = offset + SNAPSHOT_CHUNK_BYTES
            replica.send(SnapshotChunk(view=replica.view, data=data[offset:end], is_last=end >= len(data)))

    def _adopt_source_state(self, image: StoreSnapshot, now: int) -> None:
        """Start replacing this node's state with the source's.

        After a split brain or an accepted data loss, local values may be lost. They are backed up first for the
        operator.
        """
        log = self._log
        local_values = persistent_values(log.table.rows)
        is_split_brain = all(map(_is_alone, self.hellos.values()))
        if (
            local_values
            and local_values != persistent_values(image.rows)
            and (is_split_brain or image.loss_accepted_generation != log.loss_accepted_generation)
        ):
            self._replica.effects.append(BackUpValues(log.image()))
        self._replica.effects.append(log.replace_state(image, now))

    def _confirm_joined(self) -> None:
        """Report to the other node that this one has the source's state on disk."""
        if self._log.replica_set.disks == self.disk_pair:
            self._replica.set_unbroken(True)
        self._replica.send(JoinerReady(view=self._replica.view, replica_set=self._log.replica_set))


def _is_alone(hello: StoreHello) -> bool:
    """Return whether the node has continued without the other."""
    return hello.replica_set.disks == (hello.disk_id,)


def _have_same_state(source: StoreHello, joiner: StoreHello) -> bool:
    states = {(hello.store_id, hello.replica_set, hello.log_length, hello.digest) for hello in (source, joiner)}
    return bool(source.replica_set.disks) and len(states) == 1
