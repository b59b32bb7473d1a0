"""The modules that the tool server (the resident process that runs commands for clients) imports before the first call.

They are the commands that agents and monitoring call frequently, and those that run long computations.
"""

from __future__ import annotations

from quorate.core.scheduler import pipeline

from ..pacemaker_commands import (
    attrd_updater,
    cibadmin,
    crm,
    crm_attribute,
    crm_master,
    crm_mon,
    crm_node,
    crm_resource,
    crm_simulate,
)
from ..simulate import injection, xml

__all__ = [
    "attrd_updater",
    "cibadmin",
    "crm",
    "crm_attribute",
    "crm_master",
    "crm_mon",
    "crm_node",
    "crm_resource",
    "crm_simulate",
    "injection",
    "pipeline",
    "xml",
]
