"""Simulate volume exports (`core/volume_export`) under faults: two controllers with shared disks, and a client with a
path to each.
"""
