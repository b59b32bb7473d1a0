"""Helpers that test_store_refusals.py shares with other test files."""

from __future__ import annotations

from tests.waiting import until

from .store_helpers import Nodes

PATRONI = """
import os
from quorate.model.store import requests
from quorate.model.store.entries import Put, Transaction
from quorate.tools.store.client import StoreConnection
with StoreConnection(os.environ) as store:
    keys = (Put(b"/service/main/initialize", b"7"), Put(b"/service/main/config", b'{"retry_timeout": 3}'))
    assert store.send_request(requests.TransactionRequest(Transaction((), keys))).succeeded
"""


def says(nodes: Nodes, node: str, command: str, code: int | None, words: str = "") -> None:
    """Rerun a command until it exits with `code` and prints `words`. If `code` is None, any exit code is accepted."""
    last = (0, "")

    def is_said() -> bool:
        nonlocal last
        last = nodes.on(node, "sh", "-c", command)
        return code in (None, last[0]) and words in " ".join(last[1].split())

    until(is_said, lambda: f"{node}: {command}: {last}")
