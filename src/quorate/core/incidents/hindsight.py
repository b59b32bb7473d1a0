"""Completes the record from the replicated state where no member has recorded what happened."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from msgspec.structs import replace

from quorate.core.replication.state import ReplicatedState
from quorate.model.agents.results import result_message
from quorate.model.cib import Cib, status
from quorate.model.cib.document import Element
from quorate.model.cib.holdings import numeric_attribute
from quorate.model.cib.status_marks import exit_reason
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.incidents import (
    Fact,
    FactKind,
    Incident,
    IncidentCause,
    Interruption,
    Placement,
    Side,
    primitive_name,
)
from quorate.model.incidents.sides import find_observers, list_silences
from quorate.model.return_codes import OCF_NOT_INSTALLED, OCF_OK, OCF_PROMOTED, OP_STATUS_TIMEOUT
from quorate.model.state.incidents import StoredRecord
from quorate.model.words import in_words

from .bounds import clean_fact
from .entries import facts_of_entry


def list_past_failures(cib: Cib, now: int) -> list[Fact]:
    """Return the failed actions of services that the status still shows, oldest first."""
    failures = (
        _read_failure(state.get("uname", ""), history.get("id", ""), record, now)
        for state in cib.status.iterchildren("node_state")
        for history in state.iterfind("lrm/lrm_resources/lrm_resource")
        if history.get("class") != "stonith"
        for record in history.iterchildren("lrm_rsc_op")
        if record.get("id", "").endswith("_last_failure_0")
    )
    return sorted(filter(_shows_outage, failures), key=lambda fact: (fact.at, fact.node))


def _shows_outage(failure: Fact) -> bool:
    if failure.operation == "monitor" and not failure.interval_ns:
        return failure.rc not in (OCF_OK, OCF_PROMOTED, OCF_NOT_INSTALLED)
    return failure.operation != "stop"  # After a failed stop, the service may still run.


def _read_failure(node: str, resource: str, record: Element, now: int) -> Fact:
    rc, op_status = numeric_attribute(record, "rc-code"), numeric_attribute(record, "op-status")
    reason = exit_reason(record) or result_message(rc, op_status)
    return clean_fact(
        Fact(
            at=min(now, _read_end_time(record) or now),
            kind=FactKind.ACTION_FAILED,
            node=node,
            resource=resource,
            operation=record.get("operation", ""),
            key=record.get("transition-key", ""),
            rc=rc,
            is_timed_out=op_status == OP_STATUS_TIMEOUT,
            duration_ns=max(0, numeric_attribute(record, "exec-time")) * MILLISECOND,
            interval_ns=max(0, numeric_attribute(record, "interval")) * MILLISECOND,
            reason_text=in_words(reason),
            reason_message=reason,
        )
    )


def _read_end_time(record: Element) -> int:
    began_at = numeric_attribute(record, "last-rc-change") * SECOND
    return max(0, began_at + numeric_attribute(record, "exec-time") * MILLISECOND)


def mark_doubts(incident: Incident) -> Incident:
    """Say of what is down here that a lost node may run it. This is for a side that may be the one that was left out."""
    if not incident.unfenced_nodes:
        return incident
    gaps = (
        replace(gap, unconfirmed_node=gap.unconfirmed_node or incident.unfenced_nodes[0]) if gap.until is None else gap
        for gap in incident.interruptions
    )
    return replace(incident, interruptions=tuple(gaps))


def note_reset(stored: StoredRecord) -> StoredRecord:
    """Note in the record of the former boot that it ended while this node was alone, and bound by its watchdog."""

    def mark(incident: Incident) -> Incident:
        losses = list_silences(incident)
        if not (losses and find_observers(losses[0]).has_watchdog and incident.unfenced_nodes):
            return incident
        if all(fact.kind is not FactKind.QUORUM_LOST for fact in incident.facts):
            return incident
        sides = (replace(losses[0].sides[0], was_reset=True), *losses[0].sides[1:])
        facts = (replace(fact, sides=sides) if fact in losses else fact for fact in incident.facts)
        return replace(incident, facts=tuple(facts))

    return replace(stored, incidents=tuple(map(mark, stored.incidents)))


def correct_own_loss(
    stored: StoredRecord, state: ReplicatedState, own_boot: tuple[str, str], live_boots: Collection[tuple[str, str]]
) -> StoredRecord:
    """Retell the loss of peers that turn out to have gone on, while this node went down. A boot is (node, boot id).

    The result claims no progress, so the version of a member that has seen the recovery still replaces it.
    """
    incidents: list[Incident] = []
    is_corrected = False
    for incident in stored.incidents:
        loss = incident.cause_fact
        is_unresolved = incident.is_ongoing and not incident.progress
        is_silence = loss.kind is FactKind.NODE_LOST and not loss.is_alive
        if is_unresolved and is_silence and (loss.node, loss.boot_id) in live_boots:
            incidents.append(_retell_loss(incident, stored, state, own_boot))
            is_corrected = True
        elif not (is_corrected and is_unresolved and incident.cause is IncidentCause.CLUSTER_RESTARTED):
            incidents.append(incident)
    return replace(stored, incidents=tuple(incidents)) if is_corrected else stored


def _retell_loss(
    incident: Incident, stored: StoredRecord, state: ReplicatedState, own_boot: tuple[str, str]
) -> Incident:
    (node, boot_id), loss = own_boot, incident.cause_fact
    peers = Side(nodes=(loss.node,))  # Their own account says whether the other lost nodes were with it.
    own_side = find_observers(loss) if loss.sides else Side(nodes=(node,))
    facts = [replace(loss, node=node, boot_id=boot_id, actor="", nodes=(), sides=(peers, own_side))]
    for fence in state.fences.values():
        if (result := fence.result) is not None and (result.target, result.boot_id) == own_boot:
            facts += map(clean_fact, facts_of_entry(min(stored.at, max(facts[-1].at, result.at * SECOND)), result))
    placements = [item for item in (stored.former_boot.running if stored.former_boot else ()) if item.node == node]
    # What this node took for lost has in fact kept running on its peers.
    gaps = [gap for gap in incident.interruptions if not gap.unconfirmed_node]
    gaps += _list_own_gaps(placements, state.cib, incident.started_at)
    return replace(incident, facts=tuple(facts), interruptions=tuple(gaps), unfenced_nodes=(), has_work_in_flight=False)


def _list_own_gaps(placements: Collection[Placement], cib: Cib, lost_at: int) -> Iterator[Interruption]:
    """Yield the interruption of each service of this node that a peer has taken over since `lost_at`."""
    for placement in placements:
        operation = "promote" if placement.is_promoted else "start"
        arrivals = [
            (_read_end_time(record) + SECOND, node)  # The status has only whole seconds.
            for node in status.node_names(cib)
            if (history := status.find_history(cib, node, placement.resource)) is not None
            for record in history.iterfind(f"lrm_rsc_op[@operation='{operation}'][@rc-code='0']")
        ]
        until, node = min(arrivals, default=(0, ""))
        if until > lost_at:
            yield Interruption(
                resource=primitive_name(placement.resource),
                is_promoted=placement.is_promoted,
                since=lost_at,
                detected_at=lost_at,
                until=until,
                node=node,
                uncertain_ns=until - lost_at,
            )
