"""A rewrite of the store's files includes every write in flight."""

from __future__ import annotations

import pytest

from quorate.model.store.entries import ReplicaSet, StoreSnapshot
from quorate.store.core.log import StoreLog

REPLICA_SETS = (ReplicaSet(1, ("a", "b")), ReplicaSet(2, ("a",)), ReplicaSet(3, ("a", "c")))


@pytest.mark.parametrize("pending_count", [0, 1, 2])
@pytest.mark.parametrize("rewrite_count", [1, 2])
def test_a_rewrite_saves_what_takes_effect_after_it(pending_count, rewrite_count):
    log = StoreLog(StoreSnapshot(replica_set=REPLICA_SETS[0]))
    writes = [log.save_replica_set(replica_set, 0) for replica_set in REPLICA_SETS[1 : pending_count + 1]]
    writes.append(log.append(b"entry", 0))
    writes += [log.rewrite(0) for _ in range(rewrite_count)]
    *abandoned_writes, rewrite = writes
    for write in abandoned_writes:
        log.on_write_completed(write.write_number)
    assert (log.replica_set, log.saved_count) == (REPLICA_SETS[0], 0)
    log.on_write_completed(rewrite.write_number)
    assert (log.replica_set, log.saved_count) == (REPLICA_SETS[pending_count], 1)
    assert rewrite.image == log.image()
