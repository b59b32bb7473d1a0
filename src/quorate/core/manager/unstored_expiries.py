"""Remembers which nodes were taken for off in views that no majority has stored.

The table of promises keeps only the highest such term of each node. But reboots can make the others forget an unstored
term, and go on with an equal or lower one. So these occasions are kept apart, each with the identity of its view.

Memory is enough: a majority that has forgotten one takes the node for off again before it starts any service.

Source: docs/decisions/0771-a-node-without-a-disk-stays.md.
"""

from __future__ import annotations

import zlib

import msgspec

from quorate.core.promises.table import QuorumTerm
from quorate.core.replication.interface import ReplicaForRecords
from quorate.model.entries import UnstoredExpiry

EXPIRIES_MAX = 256  # Beyond this number, the lowest terms are dropped.


def record_expiry(replica: ReplicaForRecords, node: str, term: QuorumTerm) -> None:
    managers = sorted((hello.boot_id, hello.incarnation) for hello in replica.hellos.values())
    _add_expiries(replica, [(term, node, zlib.crc32(msgspec.json.encode(managers)))])


def merge_hellos(replica: ReplicaForRecords) -> list[QuorumTerm]:
    """Adopt what the members remember. Return the terms in which this node was taken for off without knowing it."""
    known_expiries = set(replica.unstored_expiries)
    for hello in replica.hellos.values():
        if hello.unstored_expiries is not msgspec.UNSET:
            _add_expiries(replica, list(hello.unstored_expiries))
    new_expiries = sorted(set(replica.unstored_expiries) - known_expiries)
    return [term for term, node, _ in new_expiries if node == replica.identity.node]


def _add_expiries(replica: ReplicaForRecords, expiries: list[UnstoredExpiry]) -> None:
    replica.unstored_expiries = tuple(sorted({*replica.unstored_expiries, *expiries})[-EXPIRIES_MAX:])
