"""Settings for a three-node Corosync cluster, shared by test_corosync_conf.py and other test files."""

from __future__ import annotations

import msgspec

from quorate.model.settings import Settings

TOML = """
cluster = "shop"
node = "a"
engine = "corosync"
token_ms = {token_ms}
[[nodes]]
name = "a"
id = 1
[[nodes]]
name = "b"
id = 2
[[nodes]]
name = "c"
id = 3
[[links]]
name = "net0"
kind = "udp"
addresses = {{ a = "10.0.0.1", b = "10.0.0.2", c = "10.0.0.3" }}
[[links]]
name = "net1"
kind = "udp"
port = 5407
addresses = {{ a = "10.1.0.1", b = "10.1.0.2", c = "10.1.0.3" }}
"""


def parsed(token_ms: int = 1000, links: int = 2) -> Settings:
    chosen = Settings.parse(TOML.format(token_ms=token_ms), "quorate.toml")
    return msgspec.structs.replace(chosen, links=chosen.links[:links])
