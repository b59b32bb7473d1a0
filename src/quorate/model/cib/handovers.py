"""A node whose cluster software is replaced while its services run (`quorate reload`): a private attribute of the node says so.

The next manager goes on with what the former one ran. So the node's history holds, but for two things: nobody watches the services until
their monitors are asked for again, and what is not clear from the history is looked for, as after any start of a manager. So is what the
node itself remembers otherwise: it may have stopped or started something while it was cut off.
"""

from __future__ import annotations

from collections.abc import Collection

from . import status
from .document import Cib, Element
from .holdings import ARRIVING, forget_what_is_probed, newest_record, number_in
from .private import known_attribute
from .remotes import is_connection_element
from .status_marks import is_sought

ATTRIBUTE = "#reload"  # its value is the time at which it was set
STOPPED, STARTED, PROMOTED = "stopped", "started", "promoted"
_FOUND = {0: STARTED, 7: STOPPED, 8: PROMOTED, 190: STARTED, 191: PROMOTED}  # by a monitor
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
    """The node's next manager is here, in the same boot. `active`: what may run there, by what the former one has left to it. `arrivals`:
    what has come by live migration is clear, too; members of an earlier release look for it."""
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
    """What certainly runs there by the node's history, and whether it is promoted."""
    conditions = {each.get("id", ""): _condition(newest_record(each)) for each in _histories(cib, node)}
    return {id: found == PROMOTED for id, found in conditions.items() if found in (STARTED, PROMOTED)}


def last_call(cib: Cib) -> int:
    """The highest number of an operation in the status section. Of two operations the one with the higher number is the later one."""
    return max((number_in(record, "call-id") for record in cib.status.iter("lrm_rsc_op")), default=0)


def _histories(cib: Cib, node: str) -> list[Element]:
    state = status.find_node_state(cib, node)
    return state.findall("lrm/lrm_resources/lrm_resource") if state is not None else []


def _last(resource: Element, ends: tuple[str, ...]) -> Element | None:
    """The latest of the records whose IDs end so."""
    found = [each for each in resource.findall("lrm_rsc_op") if each.get("id", "").endswith(ends)]
    return max(found, key=lambda each: number_in(each, "call-id"), default=None)


def _is_clear(resource: Element, ends: tuple[str, ...]) -> bool:
    """Whether nothing is under way but monitors, and the last operation alone says the same as all of them."""
    single = [each for each in resource.iterchildren("lrm_rsc_op") if each.get("interval", "0") == "0"]
    is_under_way = any(number_in(each, "op-status") == status.PENDING for each in single)
    if is_under_way or is_sought(resource) or ARRIVING in resource.attrib:
        return False
    found = _condition(_last(resource, ends))
    return bool(found) and found == _condition(newest_record(resource))


def _condition(record: Element | None) -> str:
    """The state in which the operation has left the resource, or found it; "" if that is not clear."""
    if record is None or number_in(record, "op-status") != status.COMPLETE:
        return ""
    rc, operation = number_in(record, "rc-code"), record.get("operation", "")
    if operation == "monitor":
        return _FOUND.get(rc, "")
    return _DONE.get(operation, "") if rc == 0 else ""
