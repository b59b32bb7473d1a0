"""Finds the facts that explain a failed operation: how a process exited, a full disk, a port in use, a logged error.

`collector` runs in the manager, and starts `host/inspector` for whatever needs a disk.
"""
