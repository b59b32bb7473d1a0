"""Recordings of the input of a manager, for later replay.

A recording contains each event with a digest of its effects and, from time to time, the manager's whole state
(`checkpoint`).

This package does no I/O. `model/state/recording` defines the file frames, `host/manager/recorder` writes them, and
`analysis/replay` replays them.
"""
