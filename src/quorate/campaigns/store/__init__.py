"""Simulate two nodes with the replicated key-value store in virtual time: `quorate simulate --store`."""
