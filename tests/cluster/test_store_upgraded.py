"""Upgrade two nodes of the last release in turn, add a store, and downgrade them, while their service keeps running."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.lab.stacks.quorate import BIN

from .daily_cluster import SETTINGS, told
from .store_upgraded_helpers import NODES, TOP, Pair

pytestmark = pytest.mark.namespaces
OLD = "6d994e32"
NEW_START = f'exec {BIN}/quorate run --config {SETTINGS} "$@"\n'
WITH_STORE = f'printf \'\\n[store]\\nnodes = ["n1", "n2"]\\n\' >> {SETTINGS}'
WITHOUT = f"sed -i '/^\\[store\\]/,$d' {SETTINGS}"


@pytest.fixture
def pair(tmp_path: Path) -> Iterator[Pair]:
    archive = subprocess.run(
        ["git", "-C", str(TOP), "archive", OLD, "src", "agents", "scripts"], capture_output=True, check=False
    )
    if archive.returncode:
        pytest.skip(f"the history of this checkout has no commit {OLD}: git fetch --unshallow")
    subprocess.run(["tar", "-x", "-C", str(tmp_path)], input=archive.stdout, check=True)
    pair = Pair(tmp_path)
    with pair.lab:
        yield pair


def test_two_nodes_get_a_store_and_go_back(pair: Pair) -> None:
    with told(pair):
        for node in NODES:
            pair.change(node, NEW_START)
        pair.sh(WITH_STORE)
        pair.until("the store works", lambda: all(pair.store(node, "store", "status")[0] == 0 for node in NODES))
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
