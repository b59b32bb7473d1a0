"""What a node remembers of all nodes' promises. It is on the node's disk and in its hello.

Tables are merged entry by entry, and the later entry wins. So a promise does not depend on which configuration wins when partitions meet.
"""

from __future__ import annotations

import msgspec

from quorate.model.decoding import decoded
from quorate.model.promises import NOTHING, Promise, PromiseRecord

FORMAT = 1  # docs/upgrade.md, "What is stored"

Term = tuple[
    int, int
]  # when a partition had quorum: the number of the last majority's epoch, and the token of the grant that it needed


class PromiseTable(msgspec.Struct, kw_only=True):
    """One node's table."""

    format: int = FORMAT
    records: dict[str, PromiseRecord] = msgspec.field(default_factory=dict)
    expired: dict[str, Term] = msgspec.field(
        default_factory=dict
    )  # in which term each node was last taken for off by its promise
    trusted_lineage: int = (
        0  # the highest with which this node may acquire a grant: a majority's, or one that the arbiters confirmed
    )
    owed: Promise = NOTHING  # the strongest promise of this node on which another node may still count
    is_stated: bool = False  # this node has stated `owed`, so it is not released by a change of the options alone

    def merge(self, other: PromiseTable) -> None:
        """Take over what another node knows better."""
        for node, record in other.records.items():
            if node not in self.records or record.version > self.records[node].version:
                self.records[node] = record
        for node, term in other.expired.items():
            self.expire(node, term)

    def expire(self, node: str, term: Term) -> None:
        self.expired[node] = max(term, self.expired.get(node, term))

    @property
    def binds_release(self) -> bool:
        """Whether a release without promises must not run on this node, because it would not keep what the node owes."""
        return self.is_stated and self.owed.off_ms > 0

    def encode(self) -> bytes:
        return msgspec.json.encode(self)


_decoder = msgspec.json.Decoder(PromiseTable)


def decode_table(data: bytes) -> PromiseTable:
    """Decode a table. Raises msgspec.MsgspecError."""
    return decoded(_decoder, data)
