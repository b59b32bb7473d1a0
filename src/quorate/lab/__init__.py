"""The lab: test cluster nodes that run as Linux namespaces on this machine.

It emulates power and network cables, and measures availability with an external client and with observers inside the
nodes. It is used by `quorate demo`, `quorate lab`, the tests and the benchmarks, and needs root on Linux.
`lab.Laboratory` and `plan.LabPlan` do not depend on which cluster software runs in the nodes. The package `stacks`
installs and controls that software.
"""

from .lab import Laboratory, missing_prerequisite
from .machine import LaboratoryError
from .plan import LabPlan, SerialCable
from .timeline import AddressHolding, ClientRequest, Outage

__all__ = [
    "SerialCable",
    "AddressHolding",
    "Laboratory",
    "LaboratoryError",
    "Outage",
    "LabPlan",
    "ClientRequest",
    "missing_prerequisite",
]
