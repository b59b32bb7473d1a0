"""A two-node lab cluster with a store, shared by test_store.py and other test files."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator

import pytest

from quorate.lab import missing_prerequisite
from tests.waiting import until

TABLE = 'printf \'\\n[store]\\nnodes = ["n1", "n2"]\\n\' >> /etc/quorate/quorate.toml'
WIN = """
import os
from quorate.model.store import requests
from quorate.model.store.entries import Compare, Put, Transaction
from quorate.tools.store.client import StoreConnection
with StoreConnection(os.environ) as store:
    lease = store.send_request(requests.GrantLeaseRequest(600_000)).lease
    race = Transaction((Compare(b"leader", "created", 0),), (Put(b"leader", b"n2", lease),))
    assert store.send_request(requests.TransactionRequest(race)).succeeded
"""


class Nodes:
    def __init__(self, name: str) -> None:
        self.name = name

    def lab(self, verb: str, *words: str) -> tuple[int, str]:
        command = [sys.executable, "-m", "quorate.command", "lab", verb, f"--name={self.name}", *words]
        done = subprocess.run(command, capture_output=True, text=True, timeout=300)
        return done.returncode, done.stdout + done.stderr

    def on(self, node: str, *words: str) -> tuple[int, str]:
        return self.lab("enter", node, *words)


def two_nodes() -> Iterator[Nodes]:
    """Yield a two-node lab cluster with a working store."""
    if problem := missing_prerequisite():
        pytest.skip(problem)
    nodes = Nodes(f"claims-{os.getpid()}")  # unique, because a concurrent test run may have labs too
    try:
        assert nodes.lab("up", "--nodes=n1,n2")[0] == 0
        for node in ("n1", "n2"):
            assert nodes.on(node, "sh", "-c", TABLE)[0] == 0
        until(
            lambda: all(nodes.on(node, "quorate", "store", "status")[0] == 0 for node in ("n1", "n2")),
            lambda: [nodes.on(node, "quorate", "store", "status") for node in ("n1", "n2")],
        )
        yield nodes
    finally:
        nodes.lab("down")
