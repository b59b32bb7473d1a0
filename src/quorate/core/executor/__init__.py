"""The local executor, which runs the resource actions that the cluster log assigns to this node.

It runs one action at a time for each resource, repeats recurring monitors, and writes the results back to the log.
"""

from __future__ import annotations

from .machine import Executor

__all__ = ["Executor"]
