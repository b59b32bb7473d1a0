"""What test_connections.py shares with other test files."""

from __future__ import annotations

OURS = {"dc-version": "quorate-0.1.0", "fencing-enabled": "true"}
DEVICE = '<primitive id="power" class="stonith" type="fence_x"/>'
