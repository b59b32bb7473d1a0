"""The two-node settings that test_started_anew.py shares with other test files."""

from __future__ import annotations

SETTINGS = """
cluster = "shop"
token_ms = 1000
node = "n1"
[quorum]
two_node = true
[[nodes]]
name = "n1"
id = 1
[[nodes]]
name = "n2"
id = 2
[[links]]
name = "lan"
kind = "udp"
port = 5405
addresses = { n1 = "192.0.2.1", n2 = "192.0.2.2" }
"""
