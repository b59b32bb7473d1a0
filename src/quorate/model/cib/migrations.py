"""Track live migrations in the status section.

A migration appears in the histories of two nodes, and the source records `migrate_to` before the target reports
anything. This module decides where the resource may be in between, and when the records of a migration can be dropped.
`core/scheduler/state/migrations` interprets the records.

From `migrate_to` until the target reports a result of its own, the target's history of the resource names the source in
`ARRIVING_FROM_ATTRIBUTE`. No clock is needed for this, because all nodes apply the results in the order of the
replicated log.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

from quorate.model.entries import ActionResult
from quorate.model.return_codes import OCF_REFUSED, OP_STATUS_COMPLETE, OP_STATUS_PENDING
from quorate.model.values import parse_integer

from .document import Cib, Element, element_xpath
from .holdings import ARRIVING_FROM_ATTRIBUTE, may_be_running
from .status import find_history, find_node_state
from .status_marks import is_awaiting_probe, mark_awaiting_probe

# The operations whose result shows whether a node has the resource.
_REPORTING_OPERATIONS = frozenset({"start", "stop", "monitor", "migrate_from"})
_departures = element_xpath("node_state/lrm/lrm_resources/lrm_resource/lrm_rsc_op[@operation='migrate_to']")


def mark_migration_target(cib: Cib, resource: str, operation: str, endpoints: Mapping[str, str | None]) -> None:
    """If the operation is `migrate_to`, mark the resource as arriving in the target's history, whose records are now
    out of date.

    `endpoints` holds migrate_source and migrate_target.
    """
    source, target = endpoints.get("migrate_source"), endpoints.get("migrate_target")
    if operation == "migrate_to" and source and target:
        target_history = find_history(cib, target, resource)
        if target_history is not None:
            target_history.set(ARRIVING_FROM_ATTRIBUTE, source)


def update_migration_marks(cib: Cib, result: ActionResult) -> None:
    """Update the marks of a migration after a result was recorded."""
    resource, operation = result.resource, result.operation
    if result.rc == OCF_REFUSED:  # The operation was never executed.
        target_history = find_history(cib, result.migrate_target or "", resource) if operation == "migrate_to" else None
        if target_history is not None and target_history.get(ARRIVING_FROM_ATTRIBUTE) == result.node:
            del target_history.attrib[ARRIVING_FROM_ATTRIBUTE]
        return
    mark_migration_target(
        cib, resource, operation, {"migrate_source": result.migrate_source, "migrate_target": result.migrate_target}
    )
    history = find_history(cib, result.node, resource)
    if history is None or result.interval_ms or operation not in _REPORTING_OPERATIONS:
        return
    source = history.get(ARRIVING_FROM_ATTRIBUTE)
    if source is not None:
        del history.attrib[ARRIVING_FROM_ATTRIBUTE]
        _finish_migration(cib, resource, source, result.node)
    if operation == "stop" and not may_be_running(history):
        for record in history.findall("lrm_rsc_op[@migrate_target]"):
            _finish_migration(cib, resource, record.get("migrate_source", ""), record.get("migrate_target", ""))


def is_outdated_probe_result(cib: Cib, result: ActionResult) -> bool:
    """Return whether a result is that of an abandoned probe, which began before the resource was migrated to this node."""
    history = find_history(cib, result.node, result.resource)
    return (
        history is not None
        and ARRIVING_FROM_ATTRIBUTE in history.attrib
        and result.operation == "monitor"
        and not result.interval_ms
    )


def unreported_arrivals(cib: Cib) -> set[tuple[str, str]]:
    """Return the target and the resource of each recorded migration whose target has lost its history."""
    arrivals = set()
    for target, resource in map(_read_arrival, _departures(cib.status)):
        target_history = find_history(cib, target, resource)
        if target_history is None or all(entry.get("op-status") == str(OP_STATUS_PENDING) for entry in target_history):
            arrivals.add((target, resource))
    return arrivals


def _finish_migration(cib: Cib, resource: str, source: str, target: str) -> None:
    """Forget a migration once it is over at both ends: the source has stopped the resource, and the target has
    reported.

    If the target's history is cleared later, no record may still suggest that the resource is on its way there.
    """
    source_history, target_history = find_history(cib, source, resource), find_history(cib, target, resource)
    departure, arrival = (
        _migration_record(source_history, "migrate_to", target),
        _migration_record(target_history, "migrate_from", source),
    )
    is_on_target = target_history is not None and may_be_running(target_history)
    if (
        source_history is not None
        and may_be_running(source_history)
        or target_history is not None
        and target_history.get(ARRIVING_FROM_ATTRIBUTE) == source
    ):
        return
    if (
        is_on_target
        and arrival is not None
        and (arrival.get("rc-code"), arrival.get("op-status")) != ("0", str(OP_STATUS_COMPLETE))
    ):
        return  # A failed migration is evaluated from both records.
    if source_history is not None and departure is not None:
        source_history.remove(departure)
    if target_history is not None and arrival is not None and not is_on_target:
        target_history.remove(arrival)


def _migration_record(history: Element | None, operation: str, peer_node: str) -> Element | None:
    """Return the record of one end of a migration from that node's history. `peer_node` is the node at the other end."""
    attribute = "migrate_target" if operation == "migrate_to" else "migrate_source"
    records = history.iterchildren("lrm_rsc_op") if history is not None else ()
    return next(
        (record for record in records if record.get("operation") == operation and record.get(attribute) == peer_node),
        None,
    )


def assume_migrations_arrived(cib: Cib, node: str) -> None:
    """Record that all resources that were migrating to `node` have arrived.

    This is for a node that has left the cluster before it reported the result. Assuming arrival is the safe choice.
    """
    state = find_node_state(cib, node)
    for history in (
        state.findall(f"lrm/lrm_resources/lrm_resource[@{ARRIVING_FROM_ATTRIBUTE}]") if state is not None else ()
    ):
        resource, source = history.get("id", ""), history.get(ARRIVING_FROM_ATTRIBUTE, "")
        departure = _migration_record(find_history(cib, source, resource), "migrate_to", node)
        del history.attrib[ARRIVING_FROM_ATTRIBUTE]
        if departure is None or _has_pending(history):
            continue  # There is no `migrate_to` record to copy, or a pending operation already shows possible activity.
        for old_record in history.findall("lrm_rsc_op[@operation='migrate_from']"):
            history.remove(old_record)
        highest_call = max((parse_integer(record.get("call-id", "")) or 0 for record in history), default=0)
        record_id = f"{resource}_migrate_from_0"
        values = {str(name): str(value) for name, value in departure.items()} | {
            "id": record_id,
            "operation_key": record_id,
            "operation": "migrate_from",
            "on_node": node,
            "call-id": str(highest_call + 1),
            "rc-code": "0",
            "op-status": str(OP_STATUS_COMPLETE),
            "exit-reason": "",
            "transition-magic": f"{OP_STATUS_COMPLETE}:0;{departure.get('transition-key', '')}",
        }
        history.append(history.makeelement("lrm_rsc_op", values))


def probe_after_split(
    cib: Cib, members: Collection[str], returned_nodes: Collection[str], arrivals: set[tuple[str, str]]
) -> None:
    """Probe wherever a guest may have arrived during a split. `arrivals` is the result of `find_split_arrivals`."""
    probe_split_migrations(cib, members, returned_nodes)  # This comes first, because a mark erases a `migrate_to`.
    probe_unrecorded_arrivals(cib, arrivals)


def probe_split_migrations(cib: Cib, members: Collection[str], returned_nodes: Collection[str]) -> None:
    """Probe a guest on its target if its `migrate_to` may have ended while the two ends were in different partitions.

    The guest may have arrived after the target stopped it for lack of quorum. No common log orders the two, and neither
    clocks nor transition numbers can. `returned_nodes` are those members whose histories come from another partition.
    """
    # A mark clears the target's history, which may hold the record of the guest's next migration.
    for departure, history in [(record, record.getparent()) for record in _departures(cib.status)]:
        source, target = departure.get("migrate_source", ""), departure.get("migrate_target", "")
        if history is None or target not in members:
            continue
        resource, was_split = history.get("id", ""), source in returned_nodes or target in returned_nodes
        has_left = (departure.get("rc-code"), departure.get("op-status")) == ("0", str(OP_STATUS_COMPLETE))
        is_abandoned = has_left and not may_be_running(history)  # No `migrate_from` is going to follow.
        target_history = find_history(cib, target, resource)
        if was_split and target_history is not None:
            if _has_pending([departure, *target_history]):
                continue
            is_unreported = is_abandoned and ARRIVING_FROM_ATTRIBUTE in target_history.attrib
            if is_unreported or not may_be_running(target_history):
                mark_awaiting_probe(target_history)
        if target_history is None or (is_abandoned and was_split):
            _finish_migration(cib, resource, source, target)  # The record would restart a guest that a probe finds.


def find_split_arrivals(cib: Cib, returned_nodes: Collection[str]) -> set[tuple[str, str]]:
    """Return each node and resource of a possible arrival that the histories of `returned_nodes` may not show.

    Call this before those histories are merged. A mark for probing counts, because `probe_unconfirmed_arrivals` leaves
    nothing else of a migration.
    """
    arrivals = {
        _read_arrival(record)
        for record in _departures(cib.status)
        if record.get("migrate_source") in returned_nodes or record.get("migrate_target") in returned_nodes
    }
    for node in returned_nodes:
        state = find_node_state(cib, node)
        for history in state.iterfind("lrm/lrm_resources/lrm_resource") if state is not None else ():
            if ARRIVING_FROM_ATTRIBUTE in history.attrib or is_awaiting_probe(history):
                arrivals.add((node, history.get("id", "")))
    return arrivals


def probe_unrecorded_arrivals(cib: Cib, arrivals: set[tuple[str, str]]) -> None:
    """Probe those of `find_split_arrivals` that count as stopped after the merge, and have no `migrate_to` any more."""
    for node, resource in sorted(arrivals.difference(map(_read_arrival, _departures(cib.status)))):
        history = find_history(cib, node, resource)
        if history is not None and not (may_be_running(history) or is_awaiting_probe(history)):
            mark_awaiting_probe(history)


def _read_arrival(departure: Element) -> tuple[str, str]:
    """Return the target and the resource of a `migrate_to` record."""
    history = departure.getparent()
    return departure.get("migrate_target", ""), "" if history is None else history.get("id", "")


def _has_pending(records: Iterable[Element]) -> bool:
    return any(record.get("op-status") == str(OP_STATUS_PENDING) for record in records)


def probe_unconfirmed_arrivals(cib: Cib) -> None:
    """Mark a resource for probing on its migration target if the source's record of the migration is gone.

    Call this after histories were cleared.
    """
    for state in cib.status.iterchildren("node_state"):
        for history in state.findall(f"lrm/lrm_resources/lrm_resource[@{ARRIVING_FROM_ATTRIBUTE}]"):
            resource = history.get("id", "")
            has_source_record = (
                _migration_record(
                    find_history(cib, history.get(ARRIVING_FROM_ATTRIBUTE, ""), resource),
                    "migrate_to",
                    state.get("uname", ""),
                )
                is not None
            )
            if not has_source_record and not _has_pending(history):
                mark_awaiting_probe(history)  # The resource may run there and must be probed.
