"""The scheduler: `schedule(cib, now) -> Schedule` is a pure function that decides what the cluster should do.

`unpack` alone returns the `Cluster`, which the status display shows. `pipeline.py` runs the stages, each of which has
its own package, and its rules in docs/dev/scheduler.

The functions here import what they need when they are called, because most programs that import this package never run
the scheduler.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from lxml import etree

from .cluster import Cluster

if TYPE_CHECKING:
    from .pipeline import Schedule

__all__ = ["Cluster", "schedule", "schedule_bytes", "unpack"]


def unpack(cib: etree._Element, now: int) -> Cluster:
    """Return the cluster that a `cib` element describes. `now` is wall-clock seconds."""
    from . import state

    return state.unpack(cib, now)


def schedule(cib: etree._Element, now: int) -> Schedule:
    """Return the transition from the CIB's status to the state that its configuration asks for."""
    from .pipeline import run_stages

    return run_stages(cib, now)


def schedule_bytes(data: bytes, now: int) -> Schedule:
    """Run `schedule` on a CIB given as XML, for the worker process. Raises lxml.etree.XMLSyntaxError."""
    parser = etree.XMLParser(resolve_entities=False, no_network=True, huge_tree=True, remove_comments=True)
    return schedule(etree.fromstring(data, parser), now)
