"""Test core/replication/machine under random partitions and merges, on an ideal group layer."""

from __future__ import annotations

import random

import pytest

from tests.unit.core.replication.bus import Bus, change
from tests.unit.core.replication.machine_helpers import digests, options


@pytest.mark.parametrize("seed", range(20))
def test_random_partitions_keep_what_was_acknowledged(seed: int):
    """Acknowledged changes survive, and the replicas within a partition are identical."""
    rng = random.Random(seed)
    size = rng.choice((2, 3, 5))
    bus = Bus(size)
    bus.views(bus.names)
    acknowledged: set[str] = set()
    number = 0
    for _ in range(30):
        names = list(bus.names)
        rng.shuffle(names)
        cut = rng.randrange(len(names) + 1)
        parts = [part for part in (names[:cut], names[cut:]) if part]
        bus.views(*parts)
        for part in parts:
            for _ in range(rng.randrange(3)):
                number += 1
                node = rng.choice(part)
                bus.submit(node, change(number))
                bus.run()
                if change(number) in bus.members[node].committed:
                    acknowledged.add(f"o{number}")
            assert len(digests(bus, *part)) == 1
            dcs = {bus.members[name].replica.dc for name in part}
            assert len(dcs) == 1
    bus.views(bus.names)
    for name in bus.names:
        assert acknowledged <= options(bus, name)
    assert number == 0 or len(digests(bus, *bus.names)) == 1
