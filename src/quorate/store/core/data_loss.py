"""Opens the two-node key-value store with this disk's values, when an operator accepts the loss of any newer ones."""

from __future__ import annotations

import msgspec

from quorate.model.store.entries import ReplicaSet

from .effects import RejoinGroup
from .events import DataLossAccepted
from .replica import Replica, StoreMode


def reason_to_refuse(replica: Replica) -> str:
    """Return the reason why an operator cannot accept data loss on this node now, or "" if that is possible."""
    if replica.is_open:
        return "is-open"
    if replica.has_withdrawn:
        return replica.unavailable_reason
    if replica.mode in (StoreMode.SYNCING, StoreMode.GOING_ALONE):  # Too early: good values could be discarded.
        # "meeting": the nodes are resynchronizing.
        return "meeting" if replica.mode is StoreMode.SYNCING else "starting"
    # The other node has values and this disk has none.
    if replica.mode is StoreMode.CLOSED and not replica.log.replica_set.disks:
        return replica.unavailable_reason
    # "no-right": the other node is off, but this partition may not fail over yet. "not-off": it is not known to be off.
    report = replica.peer.report
    return "" if report.may_fail_over else "no-right" if report.is_off else "not-off"


def accept(replica: Replica, event: DataLossAccepted, now: int) -> None:
    """Make this disk's values authoritative. The generation jumps to the current time, so that the later of two such
    decisions wins.
    """
    image = replica.log.image()
    replica_set = ReplicaSet(max(image.replica_set.generation + 1, event.at_ms // 1000), (replica.disk,))
    image = msgspec.structs.replace(
        image,
        replica_set=replica_set,
        loss_accepted_generation=replica_set.generation,
        revision=max(image.revision, event.at_ms),
        store_id=image.store_id or replica.seed + 1,
    )
    replica.effects.append(replica.log.replace_state(image, now))
    if replica.mode is StoreMode.WAITING:
        replica.mode = StoreMode.GOING_ALONE
    else:
        replica.effects.append(RejoinGroup())  # This node will then be the source.
