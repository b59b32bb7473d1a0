"""Sample settings changes, shared by test_changes_while_away.py and other test files."""

from __future__ import annotations

from collections.abc import Callable

from quorate.model.arbiters import Arbiter
from quorate.model.settings import changes
from quorate.model.settings.agreed import AgreedSettings

LOCK = Arbiter(name="office", kind="lock", options={"url": "https://lock.example.net:5480", "token_file": "/token"})
Change = Callable[[AgreedSettings], AgreedSettings]

CHANGES: dict[str, Change] = {
    "arbiter remove": lambda agreed: changes.remove_arbiter(agreed, "office"),
    "arbiter change": lambda agreed: changes.change_arbiter(
        agreed, "office", {"url": "https://lock2.example.net:5480"}
    ),
    "arbiter add": lambda agreed: changes.add_arbiter(
        agreed, "second", "lock", {"url": "https://lock3.example.net:5480", "token_file": "/token"}
    ),
    "node rename": lambda agreed: changes.rename_node(agreed, "n2", "n12"),
    "node remove": lambda agreed: changes.remove_node(agreed, "n2"),
    "node add": lambda agreed: changes.add_node(agreed, "n9", ["10.0.0.9"]),
    "set": lambda agreed: changes.set_options(agreed, {"token_ms": "2000"}),
}
