"""Remembers that a resource may run on a node, for as long as the probes and stops that look for it fail.

A refresh or a new manager reduces the history of a running resource to the mark "sought", and the probe's record
replaces that mark. If the probe fails, the history would look like that of a resource that was never started.
"""

from __future__ import annotations

from quorate.model.cib import Cib, status
from quorate.model.cib.status_marks import STILL_SOUGHT_ATTRIBUTE, is_awaiting_probe
from quorate.model.entries import ActionRequest, ActionResult

from .unseen import is_definite_result


def is_sought(cib: Cib, entry: ActionRequest | ActionResult) -> bool:
    """Return whether the entry's resource may run from before its history. Call this before the entry is recorded."""
    history = status.find_history(cib, entry.node, entry.resource)
    return history is not None and (
        is_awaiting_probe(history) or history.find(f"lrm_rsc_op[@{STILL_SOUGHT_ATTRIBUTE}]") is not None
    )


def update_sought_marks(cib: Cib, entry: ActionRequest | ActionResult) -> None:
    """Mark the records of a sought resource, or clear the marks if the entry has shown its state."""
    history = status.find_history(cib, entry.node, entry.resource)
    is_known = isinstance(entry, ActionResult) and entry.operation != "notify" and is_definite_result(entry)
    for record in history if history is not None else ():
        if is_known:
            record.attrib.pop(STILL_SOUGHT_ATTRIBUTE, "")
        else:
            record.set(STILL_SOUGHT_ATTRIBUTE, "true")
