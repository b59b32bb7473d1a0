"""Keeps in each node's `node_state` whether it has reported itself as a physical or as a virtual machine.

Only a physical machine that is off has certainly lost its memory (`model/fencing/trust`).
"""

from __future__ import annotations

from .document import Cib
from .status import find_node_state

PHYSICAL, VIRTUAL = "physical", "virtual"
MACHINE_KINDS = (PHYSICAL, VIRTUAL)
_ATTRIBUTE = "machine"


def record_machine_kind(cib: Cib, node: str, kind: object) -> None:
    """Store what a member has stated. Anything but one of `MACHINE_KINDS` erases its earlier statement."""
    if (state := find_node_state(cib, node)) is None:
        return
    if kind in MACHINE_KINDS:
        state.set(_ATTRIBUTE, str(kind))
    else:
        state.attrib.pop(_ATTRIBUTE, "")


def machine_kind_of(cib: Cib, node: str) -> str:
    """Return one of `MACHINE_KINDS`, or "" for a node that has not said, such as a remote node."""
    state = find_node_state(cib, node)
    kind = "" if state is None else state.get(_ATTRIBUTE, "")
    return kind if kind in MACHINE_KINDS else ""
