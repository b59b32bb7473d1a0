"""Implements claims, cluster-wide named locks, on top of the cluster's etcd-like key-value store.

A claim is a key with a lease (as in etcd), so it ends when its node reboots. It belongs to one boot of a node, not to a
process. Acquiring it is a single create-if-absent transaction, which is safe to repeat.
"""

from __future__ import annotations

import msgspec

from quorate.model.encoding.untrusted import decode_json
from quorate.model.store.entries import Compare, Delete, KeyValue, Put, Transaction
from quorate.model.store.requests import INTERNAL_PREFIX, ClaimStatus

CLAIM_KEY_PREFIX = INTERNAL_PREFIX + b"claims/"
CLAIM_KEY_RANGE_END = INTERNAL_PREFIX + b"claims0"  # The first key after all claim keys.


class ClaimHolder(msgspec.Struct, frozen=True, array_like=True):
    """The holder of a claim. `name` distinguishes it from other holders on the same node."""

    node: str
    boot: str
    name: str = ""


def claim_key(name: str) -> bytes:
    return CLAIM_KEY_PREFIX + name.encode()


def encode_holder(holder: ClaimHolder) -> bytes:
    return msgspec.json.encode(holder)


def holder_of(row: KeyValue) -> ClaimHolder:
    """Return the holder of a claim. If a transaction or a restore has written some other value there, the claim belongs
    to no node.
    """
    try:
        return decode_json(row.value, ClaimHolder)
    except msgspec.DecodeError:
        return ClaimHolder("?", "")


def acquire_transaction(name: str, holder_value: bytes, lease: int) -> Transaction:
    """Return the transaction that acquires a claim. If the holder has the claim already, it gets the new lease, which
    restarts its TTL.
    """
    refresh = Transaction(
        (Compare(claim_key(name), "value", holder_value),), (Put(claim_key(name), holder_value, lease),)
    )
    return Transaction(
        (Compare(claim_key(name), "created", 0),), (Put(claim_key(name), holder_value, lease),), (refresh,)
    )


def release_transaction(name: str, holder_value: bytes) -> Transaction:
    """Return the transaction that deletes the claim if this holder has it."""
    return Transaction((Compare(claim_key(name), "value", holder_value),), (Delete(claim_key(name)),))


def claim_reply(name: str, row: KeyValue | None, *, is_mine: bool) -> ClaimStatus:
    """Return the reply that names the claim's holder. `row` is the claim's row, or None if the claim is free."""
    return ClaimStatus(
        name, "" if row is None else holder_of(row).node, is_held_by_requester=row is not None and is_mine
    )
