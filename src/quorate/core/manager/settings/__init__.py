"""The manager's handling of the cluster-wide settings (quorate.toml), on which the nodes agree through the replicated
log.
"""

from .machine import SettingsTracker

__all__ = ["SettingsTracker"]
