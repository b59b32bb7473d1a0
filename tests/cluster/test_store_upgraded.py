"""Upgrade two nodes of the last release in turn, add a store, and downgrade them, while their service keeps running."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.releases import LAST_RELEASE
from tests.waiting import until

from .daily_cluster import SETTINGS
from .live import retrying
from .mixed_versions_helpers import NEW_START, unpack_release
from .store_upgraded_helpers import NODES, Pair

pytestmark = pytest.mark.namespaces
WITH_STORE = f'printf \'\\n[store]\\nnodes = ["n1", "n2"]\\n\' >> {SETTINGS}'
WITHOUT = f"sed -i '/^\\[store\\]/,$d' {SETTINGS}"


@pytest.fixture
def pair(tmp_path: Path) -> Pair:
    unpack_release(LAST_RELEASE, tmp_path)
    return Pair(tmp_path)


def test_two_nodes_get_a_store_and_go_back(pair: Pair) -> None:
    for node in NODES:
        pair.change(node, NEW_START)
    pair.sh(WITH_STORE)
    until(retrying(lambda: all(pair.store(node, "store", "status")[0] == 0 for node in NODES)), "the store works")
    assert pair.store("n2", "claim", "backup") == (0, "")
    code, output = pair.store("n2", "store", "leave")
    assert code and "backup" in output and "Stop them first" in output
    assert pair.store("n2", "claim", "backup", "--release") == (0, "")
    code, output = pair.store("n2", "store", "leave")
    assert code == 0 and "n1 goes on alone" in output, output
    assert pair.store("n1", "claim", "backup") == (0, "")
    pair.sh(WITHOUT)
    for node in NODES:
        pair.change(node, pair.old_start)
    assert len(pair.on("address")) == 1 and pair.on("address") == pair.holders()
    assert pair.fenced() == []
