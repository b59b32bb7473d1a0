"""Whole machines as namespaces of this one, with power, cables, a client outside and observers inside: for `quorate demo`,
`quorate lab`, tests and measurements.

Needs root and Linux. `lab.Laboratory` and `plan.Plan` know nothing of what runs in the nodes; `stacks` does.
"""

from .lab import Laboratory, needs
from .machine import LaboratoryError
from .plan import Cable, Plan
from .timeline import Holding, Outage, Request

__all__ = ["Cable", "Holding", "Laboratory", "LaboratoryError", "Outage", "Plan", "Request", "needs"]
