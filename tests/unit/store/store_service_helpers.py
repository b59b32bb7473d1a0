"""A builder for a `StoreService`, shared by test_store_service.py and other test files."""

from __future__ import annotations

from pathlib import Path

from quorate.host import places
from quorate.host.log import Log
from quorate.model.settings import Settings
from quorate.store.service import StoreService

FILE = """
cluster = "demo"
node = "n1"
[[nodes]]
name = "n1"
[[nodes]]
name = "n2"
[[links]]
name = "net0"
kind = "udp"
addresses = { n1 = "10.0.0.1", n2 = "10.0.0.2" }
[store]
nodes = ["n1", "n2"]
"""


def made() -> StoreService:
    chosen = Settings.parse(FILE, "quorate.toml")
    return StoreService(chosen, Path("quorate.toml"), places.places(chosen), Log("n1", "store"))
