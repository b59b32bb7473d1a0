# Derived from Pacemaker (pcmk_sched_actions.c, actions.c): write_result, operation_values, is_failed_result.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Read and write the status section in Pacemaker's format: node states, operation history, transient attributes and
fail counts.

The nodes replicate the CIB through a log of changes. Each node (a *replica*) calls these functions when it applies a
log entry, so their outcome must depend only on the document and the arguments. They return whether something changed,
and the caller increments the CIB's version.

Elements are reached by ID from the status section downwards, never by searching the document, because IDs repeat from
node to node.

`mark_awaiting_probe` replaces a resource's history on a node with a mark that says "may be running here, must be
probed".

Source: status sections of Pacemaker 2.1.5 clusters; Pacemaker Explained, "Status"; Pacemaker Administration.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from typing import TYPE_CHECKING, cast

from lxml import etree

from quorate.model.dates.time import parse_interval_ms
from quorate.model.options import operation_option_value
from quorate.model.posix import PatternError, compile_pattern
from quorate.model.return_codes import (
    OCF_REFUSED,
    OCF_UNKNOWN,
    OP_STATUS_CANCELLED,
    OP_STATUS_COMPLETE,
    OP_STATUS_ERROR,
    OP_STATUS_NO_SECRETS,
    OP_STATUS_NOT_INSTALLED,
    OP_STATUS_NOT_SUPPORTED,
    OP_STATUS_PENDING,
    OP_STATUS_TIMEOUT,
)
from quorate.model.text.patterns import lazy_pattern

from . import bundles, status_marks
from .digests import META_TIMEOUT, operation_digest
from .document import Cib, Element, detach, parse_fragment
from .options import options_at
from .status_marks import PENDING_ORIGIN, clear_sought, is_awaiting_probe, mark_awaiting_probe

if TYPE_CHECKING:
    from quorate.model.entries import ActionCancel, ActionRequest, ActionResult

FEATURE_SET = "3.16.1"  # That of Pacemaker 2.1.5. Agents see it, and it is stored with each operation.

INFINITY = 1_000_000
HISTORY_CACHE_SIZE_MAX = 20_000
SET_TYPES = ("instance_attributes", "utilization")
PRIVATE_SET_TAG = "private_attributes"  # See the module `private`.
# The children of a node_state that hold the node's history and attributes.
_NODE_REPORTED_TAGS = ("lrm", "transient_attributes", PRIVATE_SET_TAG)

_RESULT_ORIGIN = "do_update_resource"  # The crm-debug-origin of a completed operation, as Pacemaker writes it.
_UNRECORDED_OPERATIONS = frozenset({"notify", "cancel", "delete", "meta-data"})
_MIGRATIONS = frozenset({"migrate_to", "migrate_from"})
# With these statuses, the agent gave no answer, so the return code means nothing.
_UNANSWERED = frozenset(
    {
        OP_STATUS_TIMEOUT,
        OP_STATUS_NOT_SUPPORTED,
        OP_STATUS_ERROR,
        *range(OP_STATUS_NOT_INSTALLED, OP_STATUS_NO_SECRETS + 1),
    }
)


def _compile_query(path: str) -> Callable[..., list[Element]]:
    xpath = cast("Callable[..., list[Element]]", etree.XPath(path, smart_strings=False))
    return lambda top, **names: xpath(top, **{name: xml_text(value) for name, value in names.items()})


_NON_XML_CHARACTER = lazy_pattern("[^\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")


def xml_text(text: str) -> str:
    """Replace the characters that XML cannot hold with question marks. Agents and clients may send any characters."""
    return _NON_XML_CHARACTER.sub("?", text)


_resource_by_id = _compile_query("lrm/lrm_resources/lrm_resource[@id=$id]")
_operation_by_id = _compile_query("lrm_rsc_op[@id=$id]")
_pair_by_name = _compile_query("transient_attributes/*[local-name()=$set]/nvpair[@name=$name]")
_sets_by_tag = _compile_query("transient_attributes/*[local-name()=$set]")
_configured_node = _compile_query("configuration/nodes/node[@uname=$name]")


def find_node_state(cib: Cib, name: str) -> Element | None:
    for state in cib.status.iterchildren("node_state"):
        if state.get("uname") == name:
            return state
    return None


def node_names(cib: Cib) -> list[str]:
    """Return the nodes in the status section, in document order."""
    return [name for state in cib.status.iterchildren("node_state") if (name := state.get("uname"))]


def set_node_state(
    cib: Cib,
    name: str,
    id: str | None = None,
    *,
    in_ccm: bool | None = None,
    crmd: str | None = None,
    join: str | None = None,
    expected: str | None = None,
    origin: str | None = None,
) -> bool:
    """Create or change a node's state. None leaves an attribute unchanged.

    As in Pacemaker 2.1.5, `crmd` is online or offline, `join` is member, down or pending, and `expected` is member or
    down.
    """
    state, changed = _get_or_create_node_state(cib, name, id)
    new_values = (
        ("in_ccm", None if in_ccm is None else ("true" if in_ccm else "false")),
        ("crmd", crmd),
        ("crm-debug-origin", origin),
        ("join", join),
        ("expected", expected),
    )
    for attribute, value in new_values:
        changed |= _set_if_changed(state, attribute, value)
    return changed


def erase_node_history_and_attributes(cib: Cib, name: str) -> bool:
    """Remove a node's history and transient attributes, because it was fenced, has left, or has rebooted."""
    state = find_node_state(cib, name)
    if state is None:
        return False
    parts = [part for tag in _NODE_REPORTED_TAGS for part in state.findall(tag)]
    for part in parts:
        state.remove(part)
    return bool(parts)


def replace_node_state(cib: Cib, element: Element | bytes) -> bool:
    """Replace a node's history and transient attributes with those in `element`, its node_state. Its membership state
    is unchanged.

    Raises CibError or ValueError if `element` is not a node_state.
    """
    source = parse_fragment(element) if isinstance(element, bytes) else element
    name = source.get("uname")
    if source.tag != "node_state" or not name:
        raise ValueError(f"<{source.tag}> is not a node_state with a uname")
    state, changed = _get_or_create_node_state(cib, name, source.get("id"))
    old_xml = [etree.tostring(part) for part in _history_and_attributes(state)]
    if not changed and old_xml == [etree.tostring(part) for part in _history_and_attributes(source)]:
        return False
    for part in _history_and_attributes(state):
        state.remove(part)
    for part in _history_and_attributes(source):
        state.append(parse_fragment(etree.tostring(part)))
    return True


def node_state_bytes(cib: Cib, name: str) -> bytes | None:
    """Return a node's node_state as XML, or None if there is none. It is sent to the peers after a membership
    change.
    """
    state = find_node_state(cib, name)
    return None if state is None else etree.tostring(state)


def _history_and_attributes(state: Element) -> list[Element]:
    return [part for part in state if part.tag in _NODE_REPORTED_TAGS]


def ensure_node_state(cib: Cib, name: str) -> Element:
    return _get_or_create_node_state(cib, name)[0]


def _get_or_create_node_state(cib: Cib, name: str, id: str | None = None) -> tuple[Element, bool]:
    """Return a node's node_state, creating it if necessary, and whether that changed anything."""
    state = find_node_state(cib, name)
    if state is not None:
        if id is not None and state.get("id") != id:
            state.set("id", id)
            return state, True
        return state, False
    state = etree.SubElement(cib.status, "node_state")
    state.set("id", id or _configured_id(cib, name))
    state.set("uname", name)
    return state, True


def _configured_id(cib: Cib, name: str) -> str:
    """Return a node's ID. That of a cluster node is in the configuration, and that of a remote node is its name."""
    nodes = _configured_node(cib.root, name=name)
    return (nodes[0].get("id") if nodes else None) or name


def _set_if_changed(element: Element, attribute: str, value: str | None) -> bool:
    if value is None or element.get(attribute) == value:
        return False
    element.set(attribute, value)
    return True


def expected_rc_of(key: str) -> int | None:
    """Return the expected return code from a transition key "ACTION:TRANSITION:TARGETRC:UUID", or None if the key is
    malformed.
    """
    parts = key.split(":", 3)
    try:
        return int(parts[2]) if len(parts) == 4 else None
    except ValueError:
        return None


def effective_rc(rc: int) -> int:
    """Map the degraded codes (OCF 190, 191) to their healthy ones. A degraded service is reported, but does not count
    as failed.
    """
    return {190: 0, 191: 8}.get(rc, rc)


def is_failed_result(rc: int, status: int, transition_key: str) -> bool:
    """Return whether an operation has ended without the answer that its transition key expects."""
    has_ended = status not in (OP_STATUS_PENDING, OP_STATUS_CANCELLED)
    return has_ended and (status in _UNANSWERED or rc != (expected_rc_of(transition_key) or 0))


def record_pending(cib: Cib, request: ActionRequest, feature_set: str = FEATURE_SET, requested_at: int = 0) -> bool:
    """Record that an operation is pending.

    Unlike in Pacemaker, this ignores `record-pending`, because the scheduler needs the record for the next transition.
    `requested_at` is the time in wall-clock seconds. It is 0 if the replicas have no common value for it.
    """
    if request.operation in _UNRECORDED_OPERATIONS:
        return False
    if request.agent_class == "" or request.operation == "" or _is_monitor_awaiting_probe(cib, request):
        return False
    digest = request_digest(request)
    values = operation_values(
        resource=request.resource,
        operation=request.operation,
        interval_ms=request.interval_ms,
        key=request.key,
        feature_set=feature_set,
        rc=OCF_UNKNOWN,
        status=OP_STATUS_PENDING,
        reason="",
        executor=request.executor,
        call_id=-1,
    )
    if requested_at:
        values |= {"last-rc-change": str(requested_at)}
    values |= {"exec-time": "0", "queue-time": "0"}
    values |= migration_attributes(
        request.operation, request.meta.get("migrate_source"), request.meta.get("migrate_target")
    )
    values |= {"op-digest": digest}
    history = ensure_history(cib, request.node, request.resource, request.agent_class, request.provider, request.agent)
    # Remember the container of a bundle's connection. Once the replica is deleted, nothing else names it.
    if bundles.NODE in request.meta and "container" in request.meta:
        history.set("container", request.meta["container"])
    record_id = success_record_id(request.resource, request.operation, request.interval_ms)
    return write_operation(history, record_id, values)


def record_result(cib: Cib, result: ActionResult, feature_set: str = FEATURE_SET) -> bool:
    """Record the result of an operation, replacing the record that it supersedes."""
    if result.status == OP_STATUS_CANCELLED:
        return _forget_recurring(cib, result.node, result.resource, result.operation, result.interval_ms)
    if result.operation in _UNRECORDED_OPERATIONS:
        return False
    if _is_monitor_awaiting_probe(cib, result):
        return False
    if result.rc == OCF_REFUSED:
        return _forget_pending(cib, result.node, result.resource, result.key)
    history = ensure_history(cib, result.node, result.resource, result.agent_class, result.provider, result.agent)
    return _store_result(history, result, feature_set)


def _store_result(history: Element, result: ActionResult, feature_set: str) -> bool:
    """Store a result in the operation's own record, and a failure also where no later success overwrites it."""
    operation, has_failed = _recorded_operation(result), is_failed_result(result.rc, result.status, result.key)
    values = _result_values(result, operation, feature_set, with_reason=has_failed)
    own_id = success_record_id(result.resource, operation, result.interval_ms)
    if not has_failed or operation in _MIGRATIONS:
        return write_operation(history, own_id, values)
    changed = write_operation(history, f"{result.resource}_last_failure_0", values)
    if not result.interval_ms:
        return write_operation(history, own_id, values) or changed
    # The record of a recurring operation keeps its last success, if there was one.
    pending = [record for record in _operation_by_id(history, id=own_id) if _is_pending(record)]
    for record in pending:
        history.remove(record)
    return changed or bool(pending)


def _recorded_operation(result: ActionResult) -> str:
    """Return the name under which a result is stored. A reload that ran to its end takes the place of the start."""
    if result.operation not in ("reload", "reload-agent"):
        return result.operation
    return "start" if result.status == OP_STATUS_COMPLETE else "monitor"


def _result_values(result: ActionResult, operation: str, feature_set: str, *, with_reason: bool) -> dict[str, str]:
    """Return the attributes of a result's record. Their order is part of the format, which all replicas must share."""
    localized = status_marks.localized_reason_attribute(result.localized_reason) if with_reason else {}
    return {
        **operation_values(
            resource=result.resource,
            operation=operation,
            interval_ms=result.interval_ms,
            key=result.key,
            feature_set=feature_set,
            rc=result.rc,
            status=result.status,
            reason=result.reason if with_reason else "",
            executor=result.executor,
            call_id=result.call_id,
        ),
        "last-rc-change": str((result.interval_ms and result.changed_at) or result.started_at or result.changed_at),
        "exec-time": str(result.execution_ms),
        "queue-time": str(result.queue_ms),
        **migration_attributes(operation, result.migrate_source, result.migrate_target),
        "op-digest": result.digest,
        **(
            {"op-force-restart": result.restart_parameters or "", "op-restart-digest": result.restart_digest}
            if result.restart_digest is not None
            else {}
        ),
        **{name: xml_text(text) for name, text in localized.items()},
        **(
            {"op-secure-params": result.secure_parameters or "", "op-secure-digest": result.secure_digest}
            if result.secure_digest is not None
            else {}
        ),
    }


def record_cancel(cib: Cib, cancel: ActionCancel) -> bool:
    """Remove the record of a cancelled recurring operation."""
    return _forget_recurring(cib, cancel.node, cancel.resource, cancel.operation, cancel.interval_ms)


def drop_pending_records(cib: Cib, node: str, running_keys: Collection[str] = ()) -> bool:
    """Drop a node's pending records, except those whose transition key is in `running_keys`.

    The dropped requests became void at a membership change, or were lost when the node's manager daemon exited. The
    state of their resources is then unknown, so the resources are probed.
    """
    state = find_node_state(cib, node)
    changed = False
    for record in list(state.iter("lrm_rsc_op")) if state is not None else []:
        if _is_pending(record) and record.get("transition-key") not in running_keys:
            _forget_record(record)
            changed = True
    return changed


def _is_pending(record: Element) -> bool:
    return record.get("op-status") == str(OP_STATUS_PENDING)


def _forget_record(record: Element) -> None:
    """Remove the record of an operation.

    If it is the `_last_0` record, clear the resource's whole history and mark it for probing, because an older monitor
    record alone would be misleading.
    """
    history = record.getparent()
    if history is not None and record.get("id", "").endswith("_last_0"):
        mark_awaiting_probe(history)
    else:
        detach(record)


def pending_transition_keys(cib: Cib, node: str) -> tuple[str, ...]:
    """Return the transition keys of a node's pending operations, in document order."""
    state = find_node_state(cib, node)
    if state is None:
        return ()
    records = state.iter("lrm_rsc_op")
    return tuple(record.get("transition-key", "") for record in records if _is_pending(record))


def request_digest(request: ActionRequest, excluded_names: Collection[str] = ()) -> str:
    """Return the `op-digest` of a request. Pass the secret parameters in `excluded_names` to leave them out of the
    digest.
    """
    parameters = {name: value for name, value in request.parameters.items() if name not in excluded_names}
    if request.interval_ms:
        parameters[META_TIMEOUT] = request.meta.get("timeout") or str(request.timeout_ms)
    return operation_digest(parameters, interval_ms=request.interval_ms)


def operation_values(
    *,
    resource: str,
    operation: str,
    interval_ms: int,
    key: str,
    feature_set: str,
    rc: int,
    status: int,
    reason: str,
    executor: str,
    call_id: int,
) -> dict[str, str]:
    """Return the attributes with which every operation record begins, in the order of the format."""
    key = xml_text(key)
    return {
        "operation_key": f"{resource}_{operation}_{interval_ms}",
        "operation": operation,
        "crm-debug-origin": PENDING_ORIGIN if status == OP_STATUS_PENDING else _RESULT_ORIGIN,
        "crm_feature_set": feature_set,
        "transition-key": key,
        "transition-magic": f"{status}:{rc};{key}",
        "exit-reason": reason and xml_text(reason),
        "on_node": executor,
        "call-id": str(call_id),
        "rc-code": str(rc),
        "op-status": str(status),
        "interval": str(interval_ms),
    }


def migration_attributes(operation: str, source: str | None, target: str | None) -> dict[str, str]:
    if operation not in _MIGRATIONS:
        return {}
    return {name: value for name, value in (("migrate_source", source), ("migrate_target", target)) if value}


def success_record_id(resource: str, operation: str, interval_ms: int) -> str:
    """Return the record ID for an operation that has not failed.

    That is RESOURCE_last_0. Only recurring operations and migrations have records of their own.
    """
    if interval_ms or operation in _MIGRATIONS:
        return f"{resource}_{operation}_{interval_ms}"
    return f"{resource}_last_0"


def write_operation(history: Element, record_id: str, values: dict[str, str]) -> bool:
    """Write a record, replacing all attributes of an existing one. Return whether anything changed."""
    existing = _operation_by_id(history, id=record_id)
    record = existing[0] if existing else etree.SubElement(history, "lrm_rsc_op")
    new_attributes = {"id": record_id, **values}
    if existing:
        if dict(record.items()) == new_attributes:
            return False
        record.attrib.clear()
    for name, value in new_attributes.items():
        record.set(name, value)
    return True


def ensure_history(cib: Cib, node: str, resource: str, agent_class: str, provider: str | None, agent: str) -> Element:
    state, _ = _get_or_create_node_state(cib, node)
    history = _lookup_history(cib, state, node, resource)
    if history is not None:
        clear_sought(history)
        _set_if_changed(history, "type", agent)
        _set_if_changed(history, "class", agent_class)
        _set_if_changed(history, "provider", provider)
        return history
    history = etree.SubElement(_ensure_lrm_resources(state, node), "lrm_resource", id=resource, type=agent)
    history.set("class", agent_class)
    if provider:
        history.set("provider", provider)
    return history


def _ensure_lrm_resources(state: Element, node: str) -> Element:
    lrm = state.find("lrm")
    if lrm is None:
        lrm = etree.Element("lrm", id=state.get("id", node))
        state.insert(0, lrm)  # It comes before the transient attributes.
    resources = lrm.find("lrm_resources")
    return etree.SubElement(lrm, "lrm_resources") if resources is None else resources


def put_history(cib: Cib, node: str, history: Element) -> Element:
    """Replace a node's history of a resource with `history`, an `lrm_resource`."""
    state, _ = _get_or_create_node_state(cib, node)
    existing = _lookup_history(cib, state, node, history.get("id", ""))
    if existing is not None:
        detach(existing)
    _ensure_lrm_resources(state, node).append(history)
    return history


def find_history(cib: Cib, node: str, resource: str) -> Element | None:
    """Return a node's history of a resource, an `lrm_resource`, or None."""
    state = find_node_state(cib, node)
    return None if state is None else _lookup_history(cib, state, node, resource)


def _lookup_history(cib: Cib, state: Element, node: str, resource: str) -> Element | None:
    """Return a node's history of a resource from the cache if that is still valid, or else by searching the node's
    resources.
    """
    cached = cib.history_cache.get((node, resource))
    if cached is not None and cached.get("id") == resource:
        resources = cached.getparent()
        lrm = resources.getparent() if resources is not None else None
        if lrm is not None and lrm.getparent() is state:
            return cached
    matches = _resource_by_id(state, id=resource)
    if not matches:
        cib.history_cache.pop((node, resource), None)
        return None
    if len(cib.history_cache) >= HISTORY_CACHE_SIZE_MAX:
        cib.history_cache.clear()
    elif len(cib.history_cache).bit_count() == 1:  # Each doubling frees the XML of the histories that were deleted.
        cib.history_cache = {
            key: history for key, history in cib.history_cache.items() if cib.root in history.iterancestors()
        }
    cib.history_cache[(node, resource)] = matches[0]
    return matches[0]


def _is_monitor_awaiting_probe(cib: Cib, operation: ActionRequest | ActionResult) -> bool:
    """Return whether this is a recurring monitor of a resource that is waiting for a probe (a sought one).

    Such a monitor was requested before the history was cleared, and does not show with which parameters the resource
    runs.
    """
    history = find_history(cib, operation.node, operation.resource) if operation.interval_ms else None
    return history is not None and is_awaiting_probe(history)


def _forget_recurring(cib: Cib, node: str, resource: str, operation: str, interval_ms: int) -> bool:
    history = find_history(cib, node, resource)
    if history is None or not interval_ms:
        return False
    records = _operation_by_id(history, id=f"{resource}_{operation}_{interval_ms}")
    for record in records:
        history.remove(record)
    if records and len(history) == 0:
        mark_awaiting_probe(history)
    return bool(records)


def _forget_pending(cib: Cib, node: str, resource: str, transition_key: str) -> bool:
    """Drop the pending record of a refused operation. That is no failure, but the resource's state is then unknown, so
    it is probed.
    """
    history = find_history(cib, node, resource)
    if history is None:
        return False
    records = [record for record in history if record.get("transition-key") == transition_key]
    records = [record for record in records if _is_pending(record)]
    for record in records:
        _forget_record(record)
    return bool(records)


def drop_pending_monitors(cib: Cib, node: str, resource: str) -> None:
    """Drop the records of a resource's pending monitors. Once its monitors are stopped, these will never get a result."""
    history = find_history(cib, node, resource)
    for record in list(history) if history is not None else ():
        if _is_pending(record) and record.get("interval", "0") != "0":
            detach(record)


def is_known_failure(cib: Cib, result: ActionResult) -> bool:
    """Return whether this failure of a recurring operation is already recorded, and differs only in its message."""
    history = find_history(cib, result.node, result.resource) if result.interval_ms else None
    records = [] if history is None else _operation_by_id(history, id=f"{result.resource}_last_failure_0")
    magic = f"{result.status}:{result.rc};{xml_text(result.key)}"
    return any(
        (record.get("transition-magic"), record.get("last-rc-change")) == (magic, str(result.changed_at))
        for record in records
    )


def increment_fail_count(cib: Cib, result: ActionResult) -> bool:
    """Increment the fail count of a failed operation, as Pacemaker's controller does.

    Recurring operations, promote and demote add one. A start adds one, or sets INFINITY with start-failure-is-fatal. A
    stop sets INFINITY. Probes, migrations, reloads and operations with on-fail=ignore do not count.
    """
    if result.rc == OCF_REFUSED or not is_failed_result(effective_rc(result.rc), result.status, result.key):
        return False
    is_fatal = False
    if result.operation == "start" and not result.interval_ms:
        # Evaluated at the result's time, so every replica agrees.
        is_fatal = options_at(cib, result.changed_at).start_failure_is_fatal
    elif result.operation == "stop":
        is_fatal = True
    elif not result.interval_ms and result.operation not in ("promote", "demote", "asyncmon"):
        return False
    if operation_option_value("on-fail", _configured_on_fail(cib, result)) == "ignore":
        return False
    suffix = failure_suffix(result.resource, result.operation, result.interval_ms)
    count = INFINITY if is_fatal else _parse_score(get_attribute(cib, result.node, f"fail-count-{suffix}")) + 1
    # The failure dates from the end of the operation.
    failed_at = str((result.started_at or result.changed_at) + result.execution_ms // 1000)
    changed = set_attribute(cib, result.node, f"fail-count-{suffix}", _format_score(count))
    return set_attribute(cib, result.node, f"last-failure-{suffix}", failed_at) or changed


def failure_suffix(resource: str, operation: str, interval_ms: int) -> str:
    return f"{resource}#{operation}_{interval_ms}"


def _parse_score(text: str | None) -> int:
    if not text:
        return 0
    if text.lstrip("+").upper() == "INFINITY":
        return INFINITY
    try:
        return int(text)
    except ValueError:
        return 0


def _format_score(score: int) -> str:
    return "INFINITY" if score >= INFINITY else str(score)


def _configured_on_fail(cib: Cib, result: ActionResult) -> str | None:
    """Return the configured on-fail of an operation: its own, or else its template's, or else the operation default."""
    primitive = _configured_primitive(cib, result.resource)
    while primitive is not None:
        for operation in primitive.iterfind("operations/op"):
            if operation.get("name") == result.operation and _has_interval(operation, result.interval_ms):
                value = operation.get("on-fail") or _pair_value(operation.iterfind("meta_attributes/nvpair"), "on-fail")
                if value is not None:
                    return value
        template = primitive.get("template")
        primitive = cib.find_id(template) if template else None
    defaults = cib.section("op_defaults")
    return None if defaults is None else _pair_value(defaults.iterfind("meta_attributes/nvpair"), "on-fail")


def _configured_primitive(cib: Cib, resource: str) -> Element | None:
    element = next(iter(cib.ids().get(resource) or cib.ids().get(resource.rpartition(":")[0]) or ()), None)
    return element if element is not None and element.tag == "primitive" else None


def _pair_value(pairs: Iterator[Element], name: str) -> str | None:
    return next((pair.get("value") for pair in pairs if pair.get("name") == name), None)


def _has_interval(operation: Element, interval_ms: int) -> bool:
    try:
        return parse_interval_ms(operation.get("interval"), 0) == interval_ms
    except ValueError:
        return False


def get_attribute(cib: Cib, node: str, name: str, set_type: str = "instance_attributes") -> str | None:
    state = find_node_state(cib, node)
    pairs = _pair_by_name(state, set=set_type, name=name) if state is not None else []
    return pairs[0].get("value") if pairs else None


def transient_attributes(cib: Cib, node: str, set_type: str = "instance_attributes") -> dict[str, str]:
    """Return a node's transient attributes, in document order."""
    state = find_node_state(cib, node)
    sets = _sets_by_tag(state, set=set_type) if state is not None else []
    return {pair.get("name", ""): pair.get("value", "") for part in sets for pair in part.iterchildren("nvpair")}


def set_attribute(
    cib: Cib,
    node: str,
    name: str,
    value: str | None,
    set_type: str = "instance_attributes",
    set_id: str | None = None,
) -> bool:
    """Set a transient attribute, or delete it if `value` is None. `set_type` is instance_attributes or utilization."""
    if value is None:
        state = find_node_state(cib, node)
        return state is not None and _delete_pairs(state, set_type, lambda pair_name: pair_name == name)
    state, _ = _get_or_create_node_state(cib, node)
    pairs = _pair_by_name(state, set=set_type, name=name)
    if pairs:
        return _set_if_changed(pairs[0], "value", xml_text(value))
    if set_type not in SET_TYPES:
        return False
    parent = _ensure_attribute_set(state, set_type, set_id)
    pair = etree.SubElement(parent, "nvpair", id=_sanitize_id(f"{parent.get('id')}-{name}"), name=xml_text(name))
    pair.set("value", xml_text(value))
    return True


def delete_attributes(cib: Cib, node: str, pattern: str, set_type: str = "instance_attributes") -> bool:
    """Delete the attributes whose names match a regular expression anywhere. A malformed expression matches nothing."""
    try:
        expression = compile_pattern(pattern)
    except PatternError:
        return False
    state = find_node_state(cib, node)
    return state is not None and _delete_pairs(state, set_type, lambda name: expression.search(name) is not None)


def _ensure_attribute_set(state: Element, set_type: str, set_id: str | None) -> Element:
    top = state.find("transient_attributes")
    if top is None:
        top = etree.SubElement(state, "transient_attributes", id=state.get("id", ""))
    for attribute_set in top.iterchildren(set_type):
        if set_id is None or attribute_set.get("id") == set_id:
            return attribute_set
    base_id = f"status-{state.get('id')}"
    default_id = base_id if set_type == "instance_attributes" else f"{base_id}-{set_type}"
    return etree.SubElement(top, set_type, id=_sanitize_id(set_id or default_id))


def _sanitize_id(id: str) -> str:
    """Make an ID valid for XML as Pacemaker does, by replacing forbidden characters with dots."""
    return xml_text(id).replace(":", ".").replace("#", ".")


def _delete_pairs(state: Element, set_type: str, should_delete: Callable[[str], bool]) -> bool:
    changed = False
    for attribute_set in _sets_by_tag(state, set=set_type):
        for pair in attribute_set.findall("nvpair"):
            if should_delete(pair.get("name", "")):
                attribute_set.remove(pair)
                changed = True
    return changed
