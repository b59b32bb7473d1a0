"""Keep a node's operation history across `quorate reload`, which replaces the cluster software while the services keep
running.

A private node attribute marks the node during the reload. The next manager continues with what the previous one ran, so
the node's history stays valid, with two exceptions. No service is monitored until its monitor is requested again. And a
resource whose state is unclear from the history is probed, as after any start of a manager. So is a resource that the
node itself remembers differently, because the node may have stopped or started it while it was cut off.
"""

from __future__ import annotations

from collections.abc import Collection

from . import status
from .document import Cib, Element
from .holdings import ARRIVING, forget_what_is_probed, newest_record, number_in
from .private import known_attribute
from .remotes import is_connection_element
from .status_marks import is_sought

ATTRIBUTE = "#reload"  # Its value is the time at which it was set.
STOPPED, STARTED, PROMOTED = "stopped", "started", "promoted"
_FOUND = {0: STARTED, 7: STOPPED, 8: PROMOTED, 190: STARTED, 191: PROMOTED}
_DONE = {
    "start": STARTED,
    "migrate_from": STARTED,
    "demote": STARTED,
    "promote": PROMOTED,
    "stop": STOPPED,
    "migrate_to": STOPPED,
}


def is_replaced(cib: Cib, node: str) -> bool:
    return known_attribute(cib, node, ATTRIBUTE) is not None


def hand_over(cib: Cib, node: str, active: Collection[str], *, arrivals: bool = True) -> None:
    """Update a node's history when its next manager has joined, in the same boot.

    `active` lists the resources that may run there, according to what the previous manager left behind. With
    `arrivals`, a resource that arrived by live migration also counts as clear; members of an earlier release probe for
    it instead.
    """
    ends = ("_last_0", "_migrate_from_0") if arrivals else ("_last_0",)
    clear = [each for each in _histories(cib, node) if _is_clear(each, ends)]
    kept = [each for each in clear if (each.get("id") in active) == (_condition(_last(each, ends)) != STOPPED)]
    for each in kept:
        lasting = ends if is_connection_element(each) else (*ends, "_last_failure_0")
        for record in each.findall("lrm_rsc_op"):
            if not record.get("id", "").endswith(lasting):
                each.remove(record)
    forget_what_is_probed(cib, node, but={each.get("id", "") for each in kept})


def active_on(cib: Cib, node: str) -> dict[str, bool]:
    """Return the resources that are certainly active on the node according to its history, each with whether it is
    promoted.
    """
    conditions = {each.get("id", ""): _condition(newest_record(each)) for each in _histories(cib, node)}
    return {id: found == PROMOTED for id, found in conditions.items() if found in (STARTED, PROMOTED)}


def last_call(cib: Cib) -> int:
    """Return the highest call ID in the status section. Of two operations, the one with the higher call ID is the later
    one.
    """
    return max((number_in(record, "call-id") for record in cib.status.iter("lrm_rsc_op")), default=0)


def _histories(cib: Cib, node: str) -> list[Element]:
    state = status.find_node_state(cib, node)
    return state.findall("lrm/lrm_resources/lrm_resource") if state is not None else []


def _last(resource: Element, ends: tuple[str, ...]) -> Element | None:
    """Return the latest of the records whose IDs end with one of the suffixes."""
    found = [each for each in resource.findall("lrm_rsc_op") if each.get("id", "").endswith(ends)]
    return max(found, key=lambda each: number_in(each, "call-id"), default=None)


def _is_clear(resource: Element, ends: tuple[str, ...]) -> bool:
    """Return whether only monitors are pending, and the last operation alone shows the same state as the whole history."""
    single = [each for each in resource.iterchildren("lrm_rsc_op") if each.get("interval", "0") == "0"]
    is_under_way = any(number_in(each, "op-status") == status.PENDING for each in single)
    if is_under_way or is_sought(resource) or ARRIVING in resource.attrib:
        return False
    found = _condition(_last(resource, ends))
    return bool(found) and found == _condition(newest_record(resource))


def _condition(record: Element | None) -> str:
    """Return the state in which an operation left or found the resource, or "" if that is unclear."""
    if record is None or number_in(record, "op-status") != status.COMPLETE:
        return ""
    rc, operation = number_in(record, "rc-code"), record.get("operation", "")
    if operation == "monitor":
        return _FOUND.get(rc, "")
    return _DONE.get(operation, "") if rc == 0 else ""
