"""Fencing: reads the devices from the configuration, puts requests into the replicated log, and has another node
execute them.
"""

from .machine import Fencer

__all__ = ["Fencer"]
