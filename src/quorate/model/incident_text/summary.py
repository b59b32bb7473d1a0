"""The first lines of the report on an incident: what was down and for how long, the cause, and the change before it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from quorate.model.agents import error_output
from quorate.model.ids import SECOND
from quorate.model.incidents import Fact, FactKind, Incident, IncidentCause, Interruption, is_failure, primitive_name
from quorate.model.incidents.incident_reasons import (
    drop_known_clauses,
    is_startup_fencing,
    list_clause_keys,
    was_unmonitored,
)
from quorate.model.sentences import Sentence, say
from quorate.model.state.fencings import STILL_RUNNING_REASON
from quorate.model.words import in_words

from .downtimes import OUTAGE_TOLERANCE_NS, ServiceOutage, describe_uncertainty, list_service_outages
from .losses import describe_consequences, describe_loss, has_ended_services, list_joint_losses
from .steps import (
    format_event,
    format_pending_actions,
    format_reason,
    format_seconds,
    format_step,
)

NAMES_MAX = 4  # Further services in one line are only counted.
OUTPUT_LINES_MAX, OUTPUT_LINE_LENGTH_MAX = 3, 160
_EXIT_CODES = ("failures.killed", "failures.exited", "failures.gone", "failures.out-of-memory")


def format_summary(incident: Incident, now: int | None, waiting_members: Sequence[str] = ()) -> Iterator[str]:
    """Yield at most six lines. `now` is None if it is not known whether the open interruptions have ended."""
    waiting = f"; also {format_names(waiting_members)} (later in the group)" if waiting_members else ""
    yield f"Unavailable: {format_downtime(incident, now)}{_format_range_note(incident, now)}{waiting}"
    cause = root_fact(incident)
    yield f"Cause: {format_cause(incident)}"
    yield from _format_output(cause)
    if (change := leading_change(incident)) is not None and change != cause:
        text = format_step(change, is_fence_target=False, is_cause=True)
        yield f"Change: {format_duration(max(0, cause.at - change.at))} earlier, {text}"
    joint_losses = list_joint_losses(cause, incident)
    failures = [fact for fact in incident.independent_failures if fact not in joint_losses]
    outcomes = _format_quorum_loss(incident), _format_fencing(incident), in_words(describe_consequences(incident))
    outcome = ". ".join(filter(None, outcomes))
    if later_failures := [fact for fact in failures if _failure_key(fact) != _failure_key(cause)]:
        text = _format_failure(later_failures[-1], incident, format_reason(cause))
        yield f"Then: {text.removesuffix('.')}. {outcome}" if outcome else f"Then: {text}"
        if later_failures[-1].agent_output != cause.agent_output:
            yield from _format_output(later_failures[-1])
    elif outcome:
        yield f"Then: {outcome}"


def _format_quorum_loss(incident: Incident) -> str:
    """Name a loss of quorum that followed from the cause."""
    losses = (fact for fact in incident.facts if fact.kind is FactKind.QUORUM_LOST and fact is not incident.cause_fact)
    return next((f"{format_names(loss.nodes)} lost quorum" for loss in losses if loss.nodes), "")


def _format_fencing(incident: Incident) -> str:
    """Name the nodes that were fenced. A fencing after which the node kept running does not count."""
    nodes = dict.fromkeys(
        fact.node
        for fact in incident.facts
        if fact.kind is FactKind.FENCED
        and fact.operation != "on"
        and fact.reason_text != STILL_RUNNING_REASON
        and not fact.is_self_fencing_wait_over
    )
    if not nodes:
        return ""
    is_at_startup = nodes.keys() <= {fact.node for fact in incident.facts[1:] if is_startup_fencing(fact)}
    reason = " for being absent when the cluster started" if is_at_startup else ""
    return f"{format_names(list(nodes))} {'was' if len(nodes) == 1 else 'were'} fenced{reason}"


def format_open_incidents(incidents: Sequence[Incident], names: Sequence[str], now: int) -> Iterator[str]:
    """Yield the lines with which `quorate explain RESOURCE` begins. `names` are the resource and its primitives."""
    for incident in reversed(incidents):
        outages = [outage for outage in incident.open_interruptions if outage.resource in names]
        if outages and incident.is_ongoing and not incident.is_planned:
            age = format_duration(max(outage.downtime_ns(now)[0] for outage in outages))
            state = "in an unknown state" if all(outage.unconfirmed_node for outage in outages) else "down"
            yield f"{names[0]} has been {state} for {age}: {format_cause(incident)}"
            yield f"  see: quorate explain --incident {incident.id}"
            yield ""


def root_fact(incident: Incident) -> Fact:
    """Return the fact to name as the cause: the first thing that broke, or else what made the cluster act."""
    cause = incident.cause_fact
    is_trigger = cause.kind in (FactKind.COMMAND, FactKind.ATTRIBUTE, FactKind.NODE_REJOINED, FactKind.ACTION_STARTED)
    is_trigger |= incident.cause is IncidentCause.UNKNOWN
    if is_trigger or cause.is_device or (cause.kind is FactKind.SHUTDOWN_REQUESTED and cause.signal is None):
        failures = incident.independent_failures
        return next((fact for fact in failures if not (fact.is_device and incident.interruptions)), cause)
    return cause


def leading_change(incident: Incident) -> Fact | None:
    """Return the command or other deliberate event that led to the incident, if there was one."""
    if incident.cause_fact.kind is FactKind.COMMAND:
        return incident.cause_fact
    triggers = (FactKind.ATTRIBUTE, FactKind.NODE_REJOINED, FactKind.SHUTDOWN_REQUESTED)
    return incident.change or (incident.cause_fact if incident.cause_fact.kind in triggers else None)


def format_cause(incident: Incident) -> str:
    cause = root_fact(incident)
    if incident.cause is IncidentCause.UNKNOWN and not is_failure(cause):
        return "unknown. The record shows no failure or change that led to this"
    return _format_failure(cause, incident) or "it was not recorded"


def _failure_key(fact: Fact) -> tuple[object, ...]:
    """Return the key under which failures are told as one. An action can fail in the same way on several nodes."""
    subject = primitive_name(fact.resource) if fact.kind is FactKind.ACTION_FAILED else fact.node
    return fact.kind, subject, fact.operation, list_clause_keys(format_reason(fact))


def _names_exit(reason: object) -> bool:
    """Return whether a reason, or a part of it, says that a process has exited."""
    if isinstance(reason, Sentence):
        return reason.code in _EXIT_CODES or any(map(_names_exit, reason.fields.values()))
    return isinstance(reason, tuple | list) and any(map(_names_exit, reason))


def _format_failure(fact: Fact, incident: Incident, earlier_reason: str = "") -> str:
    if fact.kind is FactKind.ACTION_FAILED:
        repeats = [other for other in incident.facts if _failure_key(other) == _failure_key(fact)]
        nodes = list(dict.fromkeys(other.node for other in repeats))
        count = (
            f" {'at least ' if incident.omitted_facts else ''}{len(repeats)} times" if len(repeats) > len(nodes) else ""
        )
        subject = f"the fence device {fact.resource}" if fact.is_device else fact.resource
        reason = format_reason(fact)
        if earlier_reason and list_clause_keys(reason)[0] == list_clause_keys(earlier_reason)[0]:
            reason = f"as above; {drop_known_clauses(reason, earlier_reason)}".removesuffix("; ")
        text = f"{fact.operation} of {subject} failed{count} on {format_names(nodes)}: {reason}"
        onset = fact.onset
        if onset is not None and onset.event is not None and onset.event.is_confirmed and not _names_exit(fact.reason):
            return f"{format_event(onset, onset.event)}, and {text}"
        return text
    during = format_pending_actions(fact, incident.facts)
    if fact.kind is FactKind.NODE_LOST and (fact.has_rebooted or not fact.is_alive):
        return in_words(describe_loss(fact, incident, during))
    if fact.kind is FactKind.NODE_REJOINED and has_ended_services(fact, incident):
        return in_words(say("losses.left-running", node=fact.node))
    if fact.kind is FactKind.FENCING_REQUESTED:
        return f"the fencing of {fact.node} was requested: {format_reason(fact)}"
    return format_step(fact, is_fence_target=False, is_cause=True) + during


def _format_output(fact: Fact) -> Iterator[str]:
    """Yield one line with the end of the agent's output, unless the reason has said it all."""
    reason = format_reason(fact)
    lines = (line.strip().removeprefix("ocf-exit-reason:") for line in fact.agent_output.splitlines())
    if new_lines := [line for line in dict.fromkeys(lines) if line not in reason]:
        yield "  output: " + " | ".join(
            error_output.shorten(line, OUTPUT_LINE_LENGTH_MAX) for line in new_lines[-OUTPUT_LINES_MAX:]
        )


def format_names(names: Sequence[str]) -> str:
    return ", ".join(names[:NAMES_MAX]) + (f" and {len(names) - NAMES_MAX} more" if len(names) > NAMES_MAX else "")


def format_duration(ns: int) -> str:
    minutes, seconds = divmod(ns // SECOND, 60)
    if minutes < 2:
        return format_seconds(ns)
    return f"{minutes} min {seconds} s" if minutes < 120 else f"{minutes // 60} h {minutes % 60} min"


def service_label(outage: Interruption) -> str:
    name = outage.service or outage.resource
    return f"{name} (promoted)" if outage.is_promoted else name


def format_downtime(incident: Incident, now: int | None) -> str:
    """Name each service with the total length of its outages. Those that are still down come first."""
    is_end_unknown = now is None or not incident.is_ongoing
    outages = [outage for outage in list_service_outages(incident, now) if not outage.has_never_stopped]
    parts = [_format_outage(outage, is_end_unknown=is_end_unknown) for outage in outages]
    if omitted_count := len(parts[NAMES_MAX:]) + incident.omitted_interruptions:
        parts[NAMES_MAX:] = [f"and {omitted_count} more"]
    is_unknown = incident.cause in (IncidentCause.RECORDING_GAP, IncidentCause.CLUSTER_RESTARTED)
    return "; ".join(parts) or ("not known" if is_unknown else "no service")


def _format_outage(outage: ServiceOutage, *, is_end_unknown: bool) -> str:
    least, length = format_duration(outage.least_ns), format_duration(outage.most_ns)
    if outage.is_open:
        length = f"at least {least}" if is_end_unknown else f"{least} so far"
    elif outage.is_range:
        length = f"{least if 'min' in length else least.removesuffix(' s')} to {length}"
    return f"{service_label(outage.gaps[0])} for {length}" + (f" in {outage.count} parts" if outage.count > 1 else "")


def _format_range_note(incident: Incident, now: int | None) -> str:
    """Say why a downtime is a range, or is not certain."""
    nodes = sorted({outage.unconfirmed_node for outage in incident.open_interruptions} - {""})
    notes = (
        f"unless still running on {format_names(nodes)}" if nodes else _format_detection_note(incident),
        in_words(describe_uncertainty(incident, list_service_outages(incident, now))),
    )
    return f" ({'; '.join(filter(None, notes))})" if any(notes) else ""


def _format_detection_note(incident: Incident) -> str:
    start_times = {outage.since for outage in incident.interruptions}
    for fact in incident.facts:
        if fact.is_estimated and fact.last_healthy_at in start_times:
            return f"estimated: it is unknown when {fact.node} was last heard"
    uncertain_resources = {
        outage.resource
        for outage in incident.interruptions
        if outage.until is not None and outage.detected_at - outage.since > OUTAGE_TOLERANCE_NS * outage.count
    }
    for fact in incident.facts:
        if fact.kind is not FactKind.ACTION_FAILED or primitive_name(fact.resource) not in uncertain_resources:
            continue
        if fact.operation == "migrate_to":
            return f"it is unknown how long {fact.resource} served during its failed migration"
        if was_unmonitored(fact) and fact.onset is None:
            return f"{fact.resource} failed at an unknown time while it was not monitored"
        if fact.interval_ns:
            if fact.onset is None:
                return f"{fact.resource} failed at an unknown time between two monitors"
            if fact.failed_at == fact.at:
                return "the longer time counts from the event, the shorter one from the failed monitor"
    return ""
