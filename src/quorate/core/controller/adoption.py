"""What was under way when a graph was made, and what becomes of it in the new transition.

Decided here: which request of before an action of the graph is. The scheduler has marked what it has seen under way in the status;
what the status does not show (notifications, monitors, what is not to be shown) is recognised by what it does.
"""

from __future__ import annotations

from collections.abc import Mapping

from quorate.model.entries import ActionRequest

from .requests import action_request, operation_identity
from .transition import Flight, Transition

_ENDS = ("migrate_source", "migrate_target")
Identity = tuple[object, ...]


def identity(request: ActionRequest) -> Identity:
    """What makes two requests the same operation: of a migration also where to, of a notification also what it tells."""
    meta = request.meta
    if request.operation == "notify":
        told = tuple(sorted(item for item in meta.items() if item[0].startswith("notify_")))
    else:
        told = tuple((name, meta[name]) for name in _ENDS if name in meta)
    return (*operation_identity(request), told)


def adoptable(pending: Mapping[str, ActionRequest]) -> dict[Identity, ActionRequest]:
    return {identity(request): request for _, request in sorted(pending.items())}


def take_over(transition: Transition, pending: Mapping[str, ActionRequest], ended: frozenset[str]) -> bool:
    """Begin a transition with what is under way. `ended`: keys of what has come to its expected end since the graph was asked
    for. Returns whether the graph knows of all that has ended so."""
    known: set[str] = set()
    for action in transition.in_flight():
        key = action.under_way
        known.add(key)
        request = pending.get(key)
        if request is not None:
            outdated = request.parameters != action_request(action, key).parameters
            transition.adopt(Flight(action=action, key=key, adopted=True, outdated=outdated))
            continue
        transition.adopt(Flight(action=action, key=key, adopted=True))
        if key in ended:
            transition.confirm(action)
        else:
            transition.fail(action, f"{action.key} on {action.node} has ended otherwise meanwhile")
    transition.stand_beside(
        {key: request for key, request in sorted(pending.items()) if not request.interval_ms and key not in known}
    )
    return ended <= known
