"""Dual-controller storage: two nodes share RAID sets, and export their volumes.

`commands` configures the sets. `volume_export` keeps the volumes reachable during a takeover, as `core` decides.
"""
