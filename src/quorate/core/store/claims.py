"""Claims: a name that at most one node has. Each is a key with a lease, so it ends with the boot of its node.

A claim is one transaction "if nobody has it", so it can be repeated. It belongs to a boot of a node, not to a process.
"""

from __future__ import annotations

import msgspec

from quorate.model.store.entries import Compare, Delete, KeyValue, Put, Transaction
from quorate.model.store.requests import OWN, Claimed
from quorate.model.untrusted import decode_json

PREFIX = OWN + b"claims/"
END = OWN + b"claims0"  # the first key behind them


class ClaimHolder(msgspec.Struct, frozen=True, array_like=True):
    """The holder of a claim. `name` tells it from other holders on the same node."""

    node: str
    boot: str
    name: str = ""


def key(name: str) -> bytes:
    return PREFIX + name.encode()


def value(holder: ClaimHolder) -> bytes:
    return msgspec.json.encode(holder)


def holder_of(row: KeyValue) -> ClaimHolder:
    """Return the holder of a claim. A value that a transaction or a restore has put in its place belongs to no node."""
    try:
        return decode_json(row.value, ClaimHolder)
    except msgspec.DecodeError:
        return ClaimHolder("?", "")


def taken(name: str, mine: bytes, lease: int) -> Transaction:
    """The transaction that takes a claim for this node. It does so also if the node has the claim already, whose time then begins anew."""
    own = Transaction((Compare(key(name), "value", mine),), (Put(key(name), mine, lease),))
    return Transaction((Compare(key(name), "created", 0),), (Put(key(name), mine, lease),), (own,))


def released(name: str, mine: bytes) -> Transaction:
    return Transaction((Compare(key(name), "value", mine),), (Delete(key(name)),))


def told(name: str, row: KeyValue | None, *, is_mine: bool) -> Claimed:
    """The answer that says who has a claim. `row` is the claim's row, or None if nobody has it."""
    return Claimed(name, "" if row is None else holder_of(row).node, is_mine=row is not None and is_mine)
