"""The controller: on the DC, it runs the scheduler when something relevant has changed, and executes the transition
graph.
"""

from .machine import Controller

__all__ = ["Controller"]
