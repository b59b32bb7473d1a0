"""The commands that agents and monitoring call all the time, and those that compute for long: loaded before the first call."""

from __future__ import annotations

from quorate.core.scheduler import pipeline

from .pacemaker_commands import (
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
    "pipeline",
]
