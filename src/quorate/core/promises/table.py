"""A node's record of the self-fencing promises of all nodes.

A promise is a node's guarantee that its services are off within a set time after it loses the majority. The table is
stored on the node's disk and sent in its hello, the message that nodes exchange when the membership changes.

Tables are merged entry by entry, and the later entry wins. The table is kept outside the CIB, so no promise is lost
when partitions merge and one CIB is discarded.
"""

from __future__ import annotations

import msgspec

from quorate.model.encoding.decoding import decoded
from quorate.model.self_fencing.promises import NOTHING, Promise, PromiseRecord

TABLE_FORMAT_VERSION = 1  # docs/dev/stored-formats.md

# A term identifies one period of quorum, and later terms compare as greater. The first number counts the memberships
# that had a majority. The second is the fencing token from the arbiter (an external tie-breaker), if quorum needed its
# vote.
QuorumTerm = tuple[int, int]


class PromiseTable(msgspec.Struct, kw_only=True):
    """One node's copy of the promises of all nodes, and the promise that this node itself must keep (`binding_promise`)."""

    format: int = TABLE_FORMAT_VERSION
    # the latest promise of each node, by node name
    records: dict[str, PromiseRecord] = msgspec.field(default_factory=dict)
    expired_in_term: dict[str, QuorumTerm] = msgspec.field(
        name="expired", default_factory=dict
    )  # the term in which each node was last presumed off because its promise had expired
    # A lineage is a version number of the cluster's state, and an arbiter refuses its vote to an outdated one. This is
    # the highest lineage that this node may present. A majority of the nodes had it, or the arbiters confirmed it.
    trusted_lineage: int = 0
    binding_promise: Promise = msgspec.field(
        default=NOTHING, name="owed"
    )  # the strongest promise of this node that another node may still rely on
    # this node has announced `binding_promise`, so a change of options alone does not free it from that promise
    is_stated: bool = False

    def merge(self, other: PromiseTable) -> None:
        """Adopt the entries of another node's table that are newer."""
        for node, record in other.records.items():
            if node not in self.records or record.version > self.records[node].version:
                self.records[node] = record
        for node, term in other.expired_in_term.items():
            self.record_expiry(node, term)

    def record_expiry(self, node: str, term: QuorumTerm) -> None:
        """Record that the node's promise expired in `term`, unless a later term is already recorded."""
        self.expired_in_term[node] = max(term, self.expired_in_term.get(node, term))

    @property
    def forbids_downgrade(self) -> bool:
        """Whether an older quorate version without promises must not run on this node, because it would not keep the
        promise that the node owes.
        """
        return self.is_stated and self.binding_promise.off_ms > 0

    def encode(self) -> bytes:
        return msgspec.json.encode(self)


_decoder = msgspec.json.Decoder(PromiseTable)


def decode_table(data: bytes) -> PromiseTable:
    """Decode a table. Raises msgspec.MsgspecError."""
    return decoded(_decoder, data)
