"""What a node's history says of what may run there: active, under way, or unknown.

Decided here: whether a resource is certainly not active, by the newest entry of its history alone, and whether there has been
any reason to think that it is. Not decided here: what follows from that (`core/replication/apply`, `core/scheduler`).
"""

from __future__ import annotations

from collections.abc import Collection

from quorate.model.entries import ActionRequest
from quorate.model.values import is_true

from .document import Cib, Element
from .status import COMPLETE, NOT_INSTALLED, PENDING, find_history, find_node_state, has_failed, set_attribute
from .status_marks import is_sought, seek

HOLDING = "holding"  # attribute of a node_state: a boot id
UNKNOWN_BOOT = "unknown"
AWAITED = "return-awaited"  # attribute of the same node_state, for the scheduler only: the node may be on its way back
ARRIVING = "arriving-from"  # attribute of an `lrm_resource`: the node from which it moves here alive (`migrations`)
FIRST = "first-probe"  # attribute of the record of a probe that has not ended: before, nothing was known of the resource there
NEVER_BEGUN = "never-begun"  # attribute of the record of a stop: there was no reason to think that anything ran
ACTIVE_CODES = frozenset({0, 8, 9, 190, 191})
RC_INVALID, RC_NOT_INSTALLED, RC_NOT_RUNNING = 2, 5, 7
_NOT_ABLE = frozenset(
    {2, 3, 4, 5, 6}
)  # by which an agent refuses to begin anything: arguments, rights, what is missing
_CONNECTION = ("ocf", "pacemaker", "remote")  # to a remote node
_BEGINS = frozenset({"start", "promote", "demote", "migrate_from", "migrate_to"})


def held(cib: Cib, node: str) -> tuple[str, ...]:
    """Resources that may be active on the node, in the order of the document; fence devices hold nothing. Of a node that has left nobody
    can ask what is looked for."""
    state = find_node_state(cib, node)
    found = state.findall("lrm/lrm_resources/lrm_resource") if state is not None else []
    has_left = state is not None and HOLDING in state.attrib
    return tuple(
        each.get("id", "")
        for each in found
        if each.get("class") != "stonith"
        and (may_run(each) or is_sought(each) and (has_left or not _is_probed(cib, each.get("id", ""))))
    )


def host_of(cib: Cib, remote: str) -> str:
    """The member that has the connection to a remote or guest node; "" for one that is not connected."""
    names = (
        state.get("uname", "") for state in cib.status.iterchildren("node_state") if state.get("remote_node") != "true"
    )
    return next(
        (name for name in names if (history := find_history(cib, name, remote)) is not None and may_run(history)), ""
    )


def mark_holding(cib: Cib, node: str, boot: str | None) -> None:
    """Mark that the node has left the cluster in this boot of it, and that what its history has may still run. None removes the mark. It is
    for readers of the status section, and for the disk."""
    state = find_node_state(cib, node)
    if state is None:
        return
    if boot is not None:
        state.set(HOLDING, boot or UNKNOWN_BOOT)
    elif HOLDING in state.attrib:
        del state.attrib[HOLDING]


def mark_awaited(cib: Cib, node: str) -> None:
    state = find_node_state(cib, node)
    if state is not None:
        state.set(AWAITED, "true")


def holders(cib: Cib) -> dict[str, str]:
    """Nodes that have left while something ran there -> the boot in which they did, "" if that is not known."""
    marked = {state.get("uname", ""): state.get(HOLDING) for state in cib.status.iterchildren("node_state")}
    return {node: "" if boot == UNKNOWN_BOOT else boot for node, boot in marked.items() if boot is not None}


def forget_all_but_holders(cib: Cib) -> None:
    """The status is volatile, but for what nobody can find out again."""
    for child in list(cib.status):
        if child.get(HOLDING) is None:
            cib.status.remove(child)


def keep_only(cib: Cib, node: str, resources: Collection[str]) -> None:
    """Forget what else was known to run on the node."""
    state = find_node_state(cib, node)
    for each in state.findall("lrm/lrm_resources/lrm_resource") if state is not None else ():
        parent = each.getparent()
        if parent is not None and each.get("id") not in resources:
            parent.remove(each)


def forget_what_is_probed(cib: Cib, node: str, but: Collection[str] = ()) -> None:
    """The node's new manager does not know what runs, and has not been asked to leave: what is configured is looked for, also if it is
    deleted before it was found. What is not configured any more is remembered, to be stopped. What else was said of the node holds. `but`:
    resources whose history holds, too."""
    state = find_node_state(cib, node)
    for each in state.findall("lrm/lrm_resources/lrm_resource") if state is not None else ():
        id, parent = each.get("id", ""), each.getparent()
        if is_sought(each) or id in but:
            continue
        if parent is not None and (each.get("class") == "stonith" or not may_run(each)):
            parent.remove(each)
            continue
        is_connection = (
            each.get("class"),
            each.get("provider"),
            each.get("type"),
        ) == _CONNECTION  # the new manager has made it anew
        if not is_connection and _is_probed(cib, id):
            seek(each)
            continue
        for record in each.findall("lrm_rsc_op"):
            if record.get("interval", "0") != "0" or is_connection and "_last_failure_" in record.get("id", ""):
                each.remove(record)  # nobody watches it
    set_attribute(cib, node, "shutdown", None)


def _is_probed(cib: Cib, id: str) -> bool:
    """Whether the configuration has this very instance, as far as it can be told from the names."""
    base, _, number = id.rpartition(":")
    exact, plain = _primitive(cib, id), _primitive(cib, base) if number.isdecimal() else None
    if exact is not None:
        return not any(_is_unique(clone) for clone in exact.iterancestors("clone", "master"))
    if plain is not None:
        return any(True for _ in plain.iterancestors("clone", "master", "bundle"))
    resources = cib.section("resources")
    bundles = resources.iterfind("bundle") if resources is not None else ()
    return any(id.startswith(f"{bundle.get('id')}-") for bundle in bundles)


def _primitive(cib: Cib, id: str) -> Element | None:
    found = cib.ids().get(id, ())
    return next((each for each in found if each.tag == "primitive"), None)


def _is_unique(clone: Element) -> bool:
    pairs = clone.iterfind("meta_attributes/nvpair")
    return any(pair.get("name") == "globally-unique" and is_true(pair.get("value")) for pair in pairs)


def may_run(resource: Element) -> bool:
    """Whether it is not certainly stopped there. `resource`: its history, an `lrm_resource`."""
    if ARRIVING in resource.attrib or any(
        number_in(record, "op-status") == PENDING for record in resource.iterchildren("lrm_rsc_op")
    ):
        return True
    newest = newest_record(resource)
    if newest is None:
        return False
    rc, status = number_in(newest, "rc-code"), number_in(newest, "op-status")
    if newest.get("operation") == "stop":
        return rc != 0 or status != COMPLETE
    if newest.get("operation") == "monitor":
        return not (rc in (RC_NOT_INSTALLED, RC_NOT_RUNNING) or status == NOT_INSTALLED)
    return True


def found_running(record: Element) -> bool:
    """A probe that saw it active. That was not expected, but is no failure."""
    is_probe = record.get("operation") == "monitor" and record.get("interval", "0") == "0"
    return is_probe and number_in(record, "rc-code") in (0, 8) and number_in(record, "op-status") == COMPLETE


def forget(resource: Element) -> None:
    """Forget all that is known of it there, but that it may run. `resource`: its history, an `lrm_resource`."""
    parent = resource.getparent()
    if is_sought(resource) or may_run(resource) and not _counts_as_stopped(resource):
        seek(resource)
    elif parent is not None:
        parent.remove(resource)


def _counts_as_stopped(resource: Element) -> bool:
    """Whether the scheduler takes the resource for stopped: the agent could not even look, or not stop what was never begun."""
    newest = newest_record(resource)
    if newest is None:
        return False
    if newest.get("operation") == "monitor" and newest.get("interval", "0") == "0":
        return number_in(newest, "rc-code") == RC_INVALID
    return newest.get("operation") == "stop" and newest.get(NEVER_BEGUN) == "true"


def is_doubtful_stop(cib: Cib, node: str, resource: str, operation: str) -> bool:
    """Whether this operation stops what was never heard of as active there: no start was tried, no probe found it. Asked before
    the operation is recorded. Where nothing is known at all something may run."""
    if operation != "stop":
        return False
    found = _history(cib, node, resource)
    if found is None or len(found) == 0 or ARRIVING in found.attrib:
        return False
    return not any(_tells_of_life(each) for each in found.iterchildren("lrm_rsc_op"))


def mark_doubtful(cib: Cib, node: str, resource: str) -> None:
    """Mark a stop as one of what was never begun. That is kept with the stop, which takes the place of what it was seen by."""
    found = _history(cib, node, resource)
    for record in found.iterchildren("lrm_rsc_op") if found is not None else ():
        if record.get("operation") == "stop":
            record.set(NEVER_BEGUN, "true")


def is_first_probe(cib: Cib, request: ActionRequest) -> bool:
    """Whether this looks for what nobody knows anything of there. Asked before the operation is recorded."""
    is_probe = request.operation == "monitor" and not request.interval_ms
    return is_probe and _history(cib, request.node, request.resource) is None


def mark_first_probe(cib: Cib, request: ActionRequest) -> None:
    found = _history(cib, request.node, request.resource)
    for record in found.iterchildren("lrm_rsc_op") if found is not None else ():
        record.set(FIRST, "true")


def forget_first_probes(cib: Cib, node: str) -> None:
    """The node has left before it answered. That it was asked is no reason to think that anything runs there."""
    state = find_node_state(cib, node)
    for each in (
        state.findall(f"lrm/lrm_resources/lrm_resource[lrm_rsc_op]/lrm_rsc_op[@{FIRST}]/..")
        if state is not None
        else ()
    ):
        if (parent := each.getparent()) is not None:
            parent.remove(each)


def newest_record(resource: Element) -> Element | None:
    """The newest record of an operation on a resource. `resource`: its history, an `lrm_resource`."""
    records = resource.iterchildren("lrm_rsc_op")
    return max(
        records,
        key=lambda record: (number_in(record, "call-id"), record.get("id", "").endswith("_last_0")),
        default=None,
    )


def _history(cib: Cib, node: str, resource: str) -> Element | None:
    state = find_node_state(cib, node)
    found = state.findall("lrm/lrm_resources/lrm_resource") if state is not None else []
    return next((each for each in found if each.get("id") == resource), None)


def _tells_of_life(record: Element) -> bool:
    operation, rc, status = record.get("operation"), number_in(record, "rc-code"), number_in(record, "op-status")
    if operation == "monitor":
        return status in (COMPLETE, PENDING) and rc in ACTIVE_CODES
    if operation == "stop":
        return record.get(NEVER_BEGUN) != "true"
    if operation in _BEGINS:
        return not (
            has_failed(rc, status, record.get("transition-key", "")) and (rc in _NOT_ABLE or status == NOT_INSTALLED)
        )
    return True


def number_in(record: Element, name: str) -> int:
    """An attribute of a record; 0 for what is no number."""
    try:
        return int(record.get(name, "0"))
    except ValueError:
        return 0
