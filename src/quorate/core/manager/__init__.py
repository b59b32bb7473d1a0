"""The manager, which is the main state machine of a node. It connects the other state machines of the core and routes
their events and effects.
"""

from .configuration import ManagerConfiguration
from .machine import Manager

__all__ = ["Manager", "ManagerConfiguration"]
