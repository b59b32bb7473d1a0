"""Keeps each node's number of CPU cores in its `node_state`, so that predictions know its limit of parallel actions.

The controller uses what the members have stated instead, because a user may erase the status.
"""

from __future__ import annotations

from .document import Cib
from .holdings import numeric_attribute
from .status import find_node_state

_ATTRIBUTE = "cores"


def record_cores(cib: Cib, node: str, count: int) -> None:
    if (state := find_node_state(cib, node)) is not None:
        state.set(_ATTRIBUTE, str(count))


def recorded_cores(cib: Cib) -> dict[str, int]:
    """Return the cores of the nodes for which the status has them."""
    return {
        state.get("uname", ""): count
        for state in cib.status.iterchildren("node_state")
        if (count := numeric_attribute(state, _ATTRIBUTE)) > 0
    }
