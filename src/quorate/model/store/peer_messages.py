"""The messages between the key-value store's processes on its two nodes.

The cluster's messaging layer delivers them in total order. A *view* is one membership. Each message names the view in
which it was sent, and is ignored if it arrives in a later one.

When the nodes connect, each sends a `StoreHello`. The node with the newer state (the *source*) sends that state to the
other (the *joiner*). Both then save the *replica set*, the list of disks that must have every acknowledged change. From
then on, each write is an `EntryProposal` that both nodes acknowledge.
"""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.model.encoding.decoding import decoded

from .entries import ReplicaSet

View = tuple[int, ...]
SNAPSHOT_CHUNK_BYTES = 48 * 1024


class StoreHello(msgspec.Struct, frozen=True, kw_only=True, tag="hello"):
    """Describes the state on this node's disk. It is sent at the start of a view that contains both nodes."""

    view: View
    node: str
    boot_id: str = msgspec.field(name="boot")
    disk_id: str = msgspec.field(name="disk")  # the identity of the node's disk
    store_id: int = msgspec.field(name="cluster")  # the random id of the store, which both disks share
    replica_set: ReplicaSet = msgspec.field(name="crew")
    log_length: int = msgspec.field(name="length")
    digest: int  # covers all entries of its log
    is_unbroken: bool  # the node has been fully in sync at some point since it last booted
    presumed_off_boot: str = msgspec.field(
        default="", name="held_for_off"
    )  # the other node's boot id, if that node was reported as powered off
    is_withdrawn: bool = msgspec.field(default=False, name="is_aside")  # the node's files are unusable
    entry_format_version: int = msgspec.field(default=1, name="rules")  # the newest entry format that the node supports
    new_store_id: int = msgspec.field(default=0, name="fresh")  # a random number, used if a new store is created


class SnapshotChunk(msgspec.Struct, frozen=True, kw_only=True, tag="piece"):
    """A chunk of the source's snapshot, sent to the joiner."""

    view: View
    data: bytes
    is_last: bool


class JoinerReady(msgspec.Struct, frozen=True, kw_only=True, tag="have"):
    """The joiner reports that it has the whole state and this replica set on disk."""

    view: View
    replica_set: ReplicaSet = msgspec.field(name="crew")


class AdoptReplicaSet(msgspec.Struct, frozen=True, kw_only=True, tag="take"):
    """The source reports that it has this replica set on disk. The joiner must adopt it too."""

    view: View
    replica_set: ReplicaSet = msgspec.field(name="crew")


class EntryProposal(msgspec.Struct, frozen=True, kw_only=True, tag="entry"):
    """A proposed log entry. `number` is assigned by the sender."""

    view: View
    number: int
    entry: bytes


class EntriesAck(msgspec.Struct, frozen=True, kw_only=True, tag="up-to"):
    """The sender acknowledges that it has `log_length` entries on disk, and that the receiver may commit them."""

    view: View
    log_length: int = msgspec.field(name="length")
    saved_count: int = 0  # all entries on its disk, if it has more


class Withdrawal(msgspec.Struct, frozen=True, kw_only=True, tag="aside"):
    """The sender withdraws and no longer counts as in sync.

    The other node may continue alone until the two meet again.
    """

    view: View


class ReleaseClaim(msgspec.Struct, frozen=True, kw_only=True, tag="release"):
    """A node that has withdrawn asks the other node to release a claim (a named lock) for it."""

    view: View
    name: str
    holder: str


class ClaimReleased(msgspec.Struct, frozen=True, kw_only=True, tag="released"):
    """The reply to `ReleaseClaim`: this holder no longer has the claim. `node` has it now, or is "" if no node does."""

    view: View
    name: str
    holder: str
    node: str


StorePeerMessage = Union[
    StoreHello,
    SnapshotChunk,
    JoinerReady,
    AdoptReplicaSet,
    EntryProposal,
    EntriesAck,
    Withdrawal,
    ReleaseClaim,
    ClaimReleased,
]

_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[StorePeerMessage] = msgspec.msgpack.Decoder(StorePeerMessage)


def encode(message: StorePeerMessage) -> bytes:
    return _encoder.encode(message)


def decode(data: bytes) -> StorePeerMessage:
    """Decode a message from the other node. Raises msgspec.MsgspecError."""
    return decoded(_decoder, data)
