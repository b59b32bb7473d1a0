"""A template for quorate.toml, shared by test_work.py and other test files."""

from __future__ import annotations

FILE = """
cluster = "demo"
node = "n2"
key_file = "{home}/authkey"
state_dir = "{home}/state"
run_dir = "{home}/run"
[quorum]
two_node = true
[[nodes]]
name = "n1"
id = 1
[[nodes]]
name = "n2"
id = 2
[[links]]
name = "net0"
kind = "udp"
addresses = {{ n1 = "127.0.0.1", n2 = "127.0.0.2" }}
"""
