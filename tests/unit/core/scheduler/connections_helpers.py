"""Cluster options and a fence device, shared by test_connections.py and other test files."""

from __future__ import annotations

OURS = {"dc-version": "quorate-0.1.0", "fencing-enabled": "true"}
DEVICE = '<primitive id="power" class="stonith" type="fence_x"/>'
