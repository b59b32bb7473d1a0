"""One node's replica of the two-node key-value store: its state, and which requests it can answer in that state.

The other modules of this package change that state, and `machine` drives them.

* A node is "unbroken" if it has had the complete state and the two-disk replica set on its disk during its current
  boot. It then knows that the other node has not continued without it. A `ContinuityMarker` in the run directory
  records this; it survives a restart of the process, but not a reboot.
* A node *withdraws* to let the other continue alone. It is then no longer unbroken. That needs no disk write, and
  lasts beyond a reboot: only a synchronization with the other node makes it unbroken again.

A reason is a message code, such as "may-be-old", whose text is in `model/words/english/store`.
"""

from __future__ import annotations

import enum

from quorate.model.store import peer_messages
from quorate.model.store.entries import ContinuityMarker, StoreSnapshot

from . import claims
from . import replica_set as replica_rules
from .clients import StoreClients
from .disk_health import DiskHealth
from .effects import Effect, LogLine, SendStoreMessage, SetUnbrokenMark
from .leases import LeaseTracker
from .log import StoreLog
from .peer import Peer


class StoreMode(enum.Enum):
    """What the store on this node is doing."""

    WAITING = "waits"  # Alone, but the other node is not known to be off, or this node may not continue.
    GOING_ALONE = "going"  # Saving the replica set with which it will continue alone.
    ALONE = "alone"  # Serving without the other node.
    SYNCING = "meeting"  # Exchanging hellos and state with the other node.
    REPLICATING = "both"  # Serving, and replicating to both disks.
    CLOSED = "closed"  # The other node is present, but the values may lack acknowledged changes.


class Replica:
    """The state of the store on one node.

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
        if mark is not None and (mark.boot_id, mark.generation) != (boot, image.replica_set.generation):
            mark = None
        self.node, self.peer_name, self.boot, self.disk, self.seed = node, peer_name, boot, disk, seed
        self.log, self.leases = StoreLog(image), LeaseTracker(now)
        self.clients = StoreClients(node, boot, self.log, self.leases, seed)
        self.peer, self.disk_health = Peer(mark), DiskHealth()
        self.mode = StoreMode.CLOSED if load_error_code else StoreMode.WAITING
        self.unavailable_reason = load_error_code  # Why nothing can be changed.
        self.has_withdrawn = load_error_code != ""  # If True, the other node may continue alone.
        self.is_withdrawal_confirmed = False  # The other node has confirmed that it continues without this one.
        self.is_unbroken = mark is not None
        # False at the start, because the commit position is not stored on disk.
        self.knows_commit_position = False
        # See `ContinuityMarker`. With it, a new process can answer reads while it waits for the other node.
        self.position_at_loss = mark.position_at_loss if mark is not None else None
        self.view: peer_messages.View = ()
        self.has_peer = False  # The view contains both nodes.
        self.has_peer_withdrawn = False  # The other node has said so in this view.
        self.peer_lost_at: int | None = now  # When the other node was lost, or None while changes are possible.
        self.effects: list[Effect] = []  # What the host must do after the current event.

    @property
    def is_open(self) -> bool:
        return self.mode in (StoreMode.REPLICATING, StoreMode.ALONE)

    @property
    def is_replicating(self) -> bool:
        return self.mode is StoreMode.REPLICATING

    @property
    def is_readable(self) -> bool:
        """Whether this node knows the committed values, and its disk has every change that any client has seen."""
        return not self.has_withdrawn and (self.is_open or (self.is_unbroken and self.knows_commit_position))

    @property
    def is_renewable(self) -> bool:
        """Whether leases can be granted and renewed. For that, this node must know all leases of its current boot."""
        return not self.has_withdrawn and (self.is_open or self.is_unbroken)

    @property
    def has_every_change(self) -> bool:
        """Whether this disk has every acknowledged change, given that the other node is off or has withdrawn."""
        return replica_rules.can_continue_alone(self.disk, self.log.replica_set, is_unbroken=self.is_unbroken)

    @property
    def is_needed_by_peer(self) -> bool:
        """Whether the other node, if it is up, may have to wait for this one: it has not confirmed a withdrawal yet."""
        is_closed_for_both = self.mode is StoreMode.CLOSED and not self.has_withdrawn
        return not (self.is_withdrawal_confirmed or self.has_peer_withdrawn or is_closed_for_both)

    @property
    def closed_reason(self) -> str:
        """The reason why no request can be answered, or "" if requests can be answered now or after a wait."""
        if self.has_withdrawn or self.mode is StoreMode.CLOSED:
            return self.unavailable_reason
        if self.is_readable or self.mode is StoreMode.SYNCING or self.has_every_change:
            return ""
        # "never-met": this node has no store data yet. "may-be-old": the other node may have newer data.
        return "never-met" if not self.log.replica_set.disks else "may-be-old"

    def reason_to_refuse_writes(self) -> str:
        """Return the reason why nothing can be changed now, or "" if changes are possible."""
        if self.disk_health.has_failed:
            return self.disk_health.failure_code
        if self.is_open:
            return ""
        return self.closed_reason or (
            # "meeting": the nodes are resynchronizing. "no-right": this partition may not fail over yet. "not-off": the
            # other node is not known to be off.
            "meeting" if self.mode is StoreMode.SYNCING else "no-right" if self.peer.is_gone else "not-off"
        )

    def local_holder(self, name: str) -> str:
        """Return the holder of a claim if it is a job of this node and this boot, and "" otherwise."""
        row = self.log.table.rows.get(claims.claim_key(name))
        holder = claims.holder_of(row) if row is not None else None
        return holder.name if holder is not None and (holder.node, holder.boot) == (self.node, self.boot) else ""

    def is_stranded(self, name: str) -> bool:
        """Return whether the other node is out of the store and has this claim, which has no TTL and so stays held."""
        if self.mode is not StoreMode.ALONE or self.has_peer or self.peer.is_off:
            return False
        row = self.log.table.rows.get(claims.claim_key(name))
        lease = self.log.table.leases.get(row.lease) if row is not None else None
        return lease is not None and lease.node == self.peer_name and not lease.ttl_ms

    def stranded_claims(self) -> list[str]:
        return [name for name in self.claim_names() if self.is_stranded(name)]

    def claim_names(self) -> list[str]:
        rows = self.log.table.read_range(claims.CLAIM_KEY_PREFIX, claims.CLAIM_KEY_RANGE_END)
        return [key.removeprefix(claims.CLAIM_KEY_PREFIX).decode(errors="replace") for key, _ in rows]

    def set_unbroken(self, is_unbroken: bool) -> None:
        self.is_unbroken = is_unbroken and not self.has_withdrawn
        mark = ContinuityMarker(
            boot_id=self.boot,
            generation=self.log.replica_set.generation,
            peer_boot=self.peer.boot,
            is_peer_gone=self.peer.is_gone,
            is_peer_off=self.peer.is_off,
            leases_in_doubt=self.leases.leases_in_doubt(),
            position_at_loss=self.position_at_loss if self.mode is StoreMode.WAITING else None,
        )
        self.effects.append(SetUnbrokenMark(mark if self.is_unbroken else None))

    def refresh_mark(self) -> None:
        """Write the `ContinuityMarker` again, after something that it records has changed.

        A process that could not read its files leaves the mark to the next one, unless it has told the other node.
        """
        if not self.has_withdrawn:
            self.set_unbroken(self.is_unbroken)

    def close(self, reason: str) -> None:
        """Stop serving. This node must synchronize with the other before it serves again."""
        self.mode, self.unavailable_reason = StoreMode.CLOSED, reason
        self.set_unbroken(False)

    def on_peer_withdrawn(self, now: int) -> None:
        self.peer.on_withdrawn(self.leases.clock_ns)
        self.mode, self.peer_lost_at = StoreMode.WAITING, now
        self.refresh_mark()

    def send(self, message: peer_messages.StorePeerMessage) -> None:
        self.effects.append(SendStoreMessage(message))

    def log_event(self, severity: str, code: str, **fields: str) -> None:
        self.effects.append(LogLine(severity, code, fields))
