"""What the DC records and reports about a resource that it has found active on several nodes."""

from __future__ import annotations

from collections.abc import Sequence

from quorate.core import effects as fx
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib.copies import (
    cleanup_updates,
    detect_multiple_active,
    multiple_active_findings,
    recording_updates,
)

from . import requests


def record_finding(
    entry: entries.ActionResult, online: Sequence[str], wall_time: int, state: ReplicatedState, effects: fx.Effects
) -> None:
    """Record and report that a resource was found active on more than one node.

    The cluster resolves this immediately, so the record is needed for an operator who looks later.
    """
    duplicate = detect_multiple_active(state.cib, entry, online, wall_time)
    if duplicate is not None:
        for update in recording_updates(duplicate, f"copies:{entry.key}"):
            effects.log(update)
        effects.report("error", "found-twice", resource=duplicate.resource, nodes=" ".join(duplicate.nodes))


def clear_findings(entry: entries.HistoryCleared, state: ReplicatedState, effects: fx.Effects) -> None:
    """Remove the records of multiply active resources after an operator's cleanup, which acknowledges them.

    They are kept if the cluster itself clears a history, or if only the fencing history is cleared.
    """
    if entry.fences or not entry.request_id or requests.is_internal_cleanup(entry):
        return
    for duplicate in multiple_active_findings(state.cib.root):
        if entry.resource in (None, duplicate.resource):
            for update in cleanup_updates(duplicate, f"copies:{entry.request_id}"):
                effects.log(update)
