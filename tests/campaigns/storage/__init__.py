"""Simulate volume exports (`storage/core`) under faults: two controllers with shared disks, and a client with a
path to each.
"""
