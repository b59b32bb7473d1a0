"""Simulate two nodes with the replicated key-value store in virtual time: `python -m tests.campaigns --store`."""
