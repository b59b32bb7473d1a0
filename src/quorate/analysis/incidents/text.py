"""Formats an incident for `quorate explain --incident`.

The output says whether the incident is over. It then has a timeline with one line per step, the outages, and a one-line
summary of the chain of events.

An incident is a chain of related facts. A `Fact` is one event from the recording of a node's inputs. An `Interruption`
is an outage of a service. The outage began between the time when the service was last known to work and the time when
its failure was noticed, so its length may be shown as a range.

A node's *promise* is its guarantee to stop its services or self-fence within a known time after it loses contact.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import takewhile

from msgspec.structs import replace

from quorate.analysis.replay.terminal import format_date_time, format_time_of_day
from quorate.core.fencing.watchdog_fencing import WATCHDOG_DEVICE
from quorate.core.incidents.entries import is_operator_request
from quorate.core.replication.refuted import STILL_RUNNING_REASON
from quorate.model.entries import ServiceEvent
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.incidents import Fact, FactKind, Incident, IncidentCause, Interruption, primitive_name

AGENT_OUTPUT_LINES_MAX = 8
COMMAND_LENGTH_MAX = 100
REPEATS_MAX = 3  # more repeats of an attempt are collapsed, with their count
OUTAGE_TOLERANCE_NS = 200 * MILLISECOND  # two estimates of an outage that differ by no more than this are shown as one
_PAST_TENSE = {
    "start": "started",
    "stop": "stopped",
    "promote": "promoted",
    "demote": "demoted",
    "migrate_to": "left by migration",
    "migrate_from": "came by migration",
}
# A node can notice a service's failure before the next monitor runs, for example when a process exits. These are the
# texts for each kind of such event.
_EVENT_TEMPLATES = {
    "process": "a process of {resource} ended on {node}",
    "unit": "the systemd unit {name} of {resource} ended on {node}",
    "service": "{resource} ended on {node}",
    "address": "the address {name} was removed on {node}",
    "mount": "{name} was unmounted on {node}",
}
_ACTIVATING_OPERATIONS = frozenset({"start", "promote", "migrate_from"})


def format_incident(incident: Incident, recording_node: str) -> Iterator[str]:
    """Yield the lines of the report on an incident. Times are by the clock of `recording_node`."""
    started_at = incident.started_at
    yield f"Incident of {format_date_time(started_at)}, {_format_state(incident)}, as {recording_node} has recorded it"
    yield ""
    timeline = incident.timeline
    if started_at < timeline[0].at and incident.cause is IncidentCause.NODE_LOST:
        yield _format_line(started_at, started_at, f"{incident.cause_fact.node} was heard for the last time")
    fence_targets: set[str] = set()  # nodes that are to be fenced
    previous_step_text = ""
    for fact, count in _without_repeats(timeline):
        if fact.kind is FactKind.FENCING_REQUESTED:
            fence_targets.add(fact.node)
        step_text = _format_step(
            _without_unused_delay(fact, incident),
            is_fence_target=fact.node in fence_targets,
            is_cause=fact is incident.cause_fact,
        )
        step_text += "" if fact.node in fence_targets else _format_pending_actions(fact, timeline)
        if step_text and step_text != previous_step_text:  # one command may change several things
            yield _format_line(fact.at, started_at, f"{step_text} ({count} times until now)" if count else step_text)
            yield from (f"{'':27}output: {line}" for line in _agent_output(fact))
            previous_step_text = step_text
    if incident.interruptions:
        yield ""
        yield "Unavailable: " + "; ".join(_format_outages(incident.interruptions))
        reported_events = {
            (primitive_name(fact.resource), fact.at) for fact in timeline if fact.kind is FactKind.SERVICE_EVENT
        }
        starts_at_event = [
            (outage.resource, outage.since) in reported_events
            for outage in incident.interruptions
            if _has_uncertain_start(outage)
        ]
        # Explain the outages that are shown as a range ("Two times"), such as "2.0 to 11.5 s".
        if any(starts_at_event):
            yield "Two times: the longer one counts from the event, the shorter one from the monitor that failed."
        if not all(starts_at_event):
            yield "Two times: the service failed at an unknown time between two runs of its monitor."
    yield ""
    yield "In short: " + ", then ".join(_summary_clauses(incident))


def _format_line(at: int, started_at: int, text: str) -> str:
    return f"  {format_time_of_day(at)}  {'+' + _format_seconds(at - started_at):>9}  {text}"


def _format_seconds(ns: int) -> str:
    return f"{ns / SECOND:.1f} s"


def _format_names_with_verb(names: Sequence[str]) -> str:
    """Return the names followed by "is" or "are"."""
    return f"{', '.join(names)} {'is' if len(names) == 1 else 'are'}"


def _format_state(incident: Incident) -> str:
    if incident.cause is IncidentCause.RECORDING_GAP:
        return f"while {incident.cause_fact.node} was off"
    if incident.ended_at is not None:
        return f"over after {_format_seconds(incident.ended_at - incident.started_at)}"
    if incident.is_truncated:
        return "whose end is not known"
    return "NOT OVER: " + "; ".join(_ongoing_reasons(incident))


def _ongoing_reasons(incident: Incident) -> Iterator[str]:
    open_outages = incident.open_interruptions
    if open_outages:
        names = list(dict.fromkeys(_service_label(outage) for outage in open_outages))
        yield f"{_format_names_with_verb(names)} down since {format_time_of_day(min(outage.detected_at for outage in open_outages))}"
    if incident.unfenced_nodes:
        yield f"{_format_names_with_verb(incident.unfenced_nodes)} lost and not fenced"
    if incident.has_work_in_flight and not open_outages:
        yield "the cluster is still running actions"
    if not (open_outages or incident.unfenced_nodes or incident.has_work_in_flight):
        yield "a fence device does not work"


def _without_repeats(facts: Sequence[Fact]) -> Iterator[tuple[Fact, int]]:
    """Yield (fact, count) with repeats collapsed.

    Of many identical attempts, only the first and the last are kept. The last has their number as its count, and all
    other facts have 0.
    """
    total_counts = Counter(map(_attempt_key, facts))
    seen_counts: Counter[tuple[FactKind, str, str, str]] = Counter()
    for fact in facts:
        attempt = _attempt_key(fact)
        seen_counts[attempt] += 1
        if total_counts[attempt] <= REPEATS_MAX or seen_counts[attempt] == 1:
            yield fact, 0
        elif seen_counts[attempt] == total_counts[attempt]:
            yield fact, total_counts[attempt]


def _without_unused_delay(fact: Fact, incident: Incident) -> Fact:
    """Return a fencing fact without its fencing delay if the node was fenced before the delay ended.

    In that case the delay did not hold anything up, so the timeline should not mention it.
    """
    if fact.kind is not FactKind.FENCING_REQUESTED:
        return fact
    fenced_times = (
        other_fact.at
        for other_fact in incident.facts
        if other_fact.kind is FactKind.FENCED and other_fact.node == fact.node
    )
    return (
        replace(fact, fencing_delay_ns=0)
        if any(fact.at <= at < fact.at + fact.fencing_delay_ns for at in fenced_times)
        else fact
    )


def _attempt_key(fact: Fact) -> tuple[FactKind, str, str, str]:
    """Return the key under which facts count as repeats of the same attempt."""
    return fact.kind, fact.node, fact.resource, fact.operation or fact.reason_text


def _format_step(fact: Fact, *, is_fence_target: bool, is_cause: bool) -> str:
    """Return the timeline text for a fact, or "" if it is not worth showing.

    `is_fence_target` means that the node is to be fenced, so that its silence is expected.
    """
    match fact.kind:
        case FactKind.LINK_SILENT:
            return "" if is_fence_target else f"{fact.node} is not heard on {fact.reason_text}"
        case FactKind.NODE_LOST if fact.is_alive:
            return f"quorate has exited on {fact.node}, but the machine is still running"
        case FactKind.NODE_LOST:
            return (
                f"{fact.node} is silent"
                if is_fence_target
                else f"{fact.node} IS LOST" + (f". {fact.reason_text}" if fact.reason_text else "")
            )
        case FactKind.NODE_REJOINED:
            return f"{fact.node} is a member again" + (", after a boot" if fact.has_rebooted else "")
        case FactKind.ACTION_FAILED:
            return (
                f"{fact.operation} of {fact.resource} on {fact.node} FAILED after {_format_seconds(fact.duration_ns)}: "
                f"{fact.reason_text}"
            )
        case FactKind.SERVICE_EVENT if fact.event is not None:
            return _format_event(fact, fact.event) + (
                "" if fact.event.is_confirmed else "; no monitor ran at once to confirm a failure"
            )
        case FactKind.ACTION_COMPLETED:
            return (
                ""
                if fact.is_device
                else f"{fact.resource} {_PAST_TENSE[fact.operation]} on {fact.node} (it took {_format_seconds(fact.duration_ns)})"
            )
        case FactKind.MULTIPLE_ACTIVE:
            return f"{fact.resource} WAS FOUND RUNNING on {fact.reason_text} at once"
        case FactKind.FENCING_REQUESTED:
            delay_text = (
                f". {fact.actor} waits up to {_format_seconds(fact.fencing_delay_ns)} first, unless it finds {fact.node} off: "
                "they must not fence each other"
            )
            delay_suffix = delay_text if fact.fencing_delay_ns > 0 else ""
            return f"{fact.node} is to be fenced ({fact.operation}) by {fact.actor}, because {fact.reason_text}{delay_suffix}"
        # the device confirmed the fencing, but the node kept running
        case FactKind.FENCED if fact.reason_text == STILL_RUNNING_REASON:
            return f"the device {fact.actor} REPORTED THAT {fact.node} IS OFF, BUT {fact.node} KEPT RUNNING"
        case FactKind.FENCED if fact.actor == WATCHDOG_DEVICE:
            return f"{fact.node} HAS SELF-FENCED: the time in which its watchdog resets it is over"
        case FactKind.FENCED | FactKind.WAIT_EXPIRED if fact.is_self_fencing_wait_over:
            return f"THE PROMISE OF {fact.node} HAS EXPIRED: it has stopped its services or self-fenced"
        case FactKind.FENCED:
            return f"{fact.node} IS FENCED ({fact.operation}{f', by the device {fact.actor}' if fact.actor else ''})"
        case FactKind.FENCING_FAILED:
            return (
                f"fencing of {fact.node}{f' with {fact.actor}' if fact.actor else ''} FAILED: "
                f"{fact.reason_text or 'no reason was given'}"
            )
        case FactKind.CONFIRMED_OFF:
            return f"a person has confirmed that {fact.node} is off"
        case FactKind.FAILOVER_DECISION:
            return _format_operator_decision(fact)
        case FactKind.WAIT_EXPIRED if fact.reason_text == "stonith-disabled":
            return f"{fact.node} is assumed to be off without proof, because fencing is disabled"
        case FactKind.WAIT_EXPIRED:
            return f"{fact.node} counts as lost: {fact.reason_text}"
        case FactKind.SHUTDOWN_REQUESTED:
            return f"{fact.node} is to be stopped{_format_stop_cause(fact)}"
        case FactKind.COMMAND:
            return f"{fact.actor} typed: {_shorten(fact.reason_text)}"
        case FactKind.ATTRIBUTE if is_cause or is_operator_request(fact):
            return _format_attribute(fact) + (f", by {fact.actor}" if fact.actor else "")
        case FactKind.RECORDING_GAP:
            hint = f". To see what happened, run this command on {fact.actor}" if fact.actor else ""
            return f"{fact.node} has booted. It has no record of the last {_format_seconds(fact.duration_ns)}{hint}"
        case _:
            return ""


def _format_event(fact: Fact, event: ServiceEvent) -> str:
    template = _EVENT_TEMPLATES.get(event.kind, _EVENT_TEMPLATES["service"])  # A later release may know more kinds.
    return template.format(name=event.name, resource=fact.resource, node=fact.node)


def _format_stop_cause(fact: Fact) -> str:
    """Describe what made a node leave. Log entries from earlier releases do not record it."""
    if fact.signal is not None:
        return f" by a signal, {fact.signal.format()}"
    return f" by a person ({fact.actor})" if fact.actor else ""


def _format_pending_actions(fact: Fact, timeline: Sequence[Fact]) -> str:
    """Name the actions that were in flight on a node when it got a signal or was lost. One of those actions may be the
    cause.
    """
    if fact.signal is None and fact.kind is not FactKind.NODE_LOST:
        return ""
    pending_actions: dict[tuple[str, str], None] = {}
    for earlier_fact in takewhile(lambda other: other is not fact, timeline):
        if earlier_fact.node != fact.node or earlier_fact.is_device:
            continue
        if earlier_fact.kind is FactKind.ACTION_STARTED:
            pending_actions[earlier_fact.operation, earlier_fact.resource] = None
        elif earlier_fact.kind in (FactKind.ACTION_COMPLETED, FactKind.ACTION_FAILED):
            pending_actions.pop((earlier_fact.operation, earlier_fact.resource), None)
        elif earlier_fact.kind in (FactKind.FENCED, FactKind.NODE_REJOINED):
            pending_actions.clear()
    actions = [f"the {operation} of {resource}" for operation, resource in pending_actions]
    if len(actions) > REPEATS_MAX + 1:
        actions[REPEATS_MAX:] = [f"{len(actions) - REPEATS_MAX} more actions"]
    return f", during {' and '.join(actions)}" if actions else ""


def _format_operator_decision(fact: Fact) -> str:
    decision = "allowed the failover from" if fact.reason_text == "now" else "refused the failover from"
    return f"{fact.actor or 'a person'} {decision} {fact.node}"


def _format_attribute(fact: Fact) -> str:
    return f"attribute {fact.reason_text}" + (f" on {fact.node}" if fact.node else "")


def _shorten(command: str) -> str:
    return command if len(command) <= COMMAND_LENGTH_MAX else f"{command[: COMMAND_LENGTH_MAX - 3]}..."


def _agent_output(fact: Fact) -> list[str]:
    """Return the last lines of a failed action's output, which are the most informative."""
    return (
        [line.strip() for line in fact.agent_output.splitlines() if line.strip()][-AGENT_OUTPUT_LINES_MAX:]
        if fact.kind is FactKind.ACTION_FAILED
        else []
    )


def _service_label(outage: Interruption) -> str:
    return f"{outage.resource} (promoted)" if outage.is_promoted else outage.resource


def _has_uncertain_start(outage: Interruption) -> bool:
    """Return whether the outage may have begun noticeably earlier than it was detected."""
    return outage.detected_at - outage.since > OUTAGE_TOLERANCE_NS


def _format_outages(interruptions: Sequence[Interruption]) -> Iterator[str]:
    """Yield each service once, with the total length of its outages."""
    for service in dict.fromkeys(map(_service_label, interruptions)):
        outages = [outage for outage in interruptions if _service_label(outage) == service]
        duration_bounds = [
            (outage.until - outage.detected_at, outage.until - outage.since)
            for outage in outages
            if outage.until is not None
        ]
        parts = []
        if duration_bounds:
            min_ns, max_ns = (sum(lengths) for lengths in zip(*duration_bounds, strict=True))
            duration_text = (
                _format_seconds(max_ns)
                if max_ns - min_ns <= OUTAGE_TOLERANCE_NS * len(duration_bounds)
                else f"{min_ns / SECOND:.1f} to {_format_seconds(max_ns)}"
            )
            parts.append(
                f"for {duration_text}" + (f" in {len(duration_bounds)} parts" if len(duration_bounds) > 1 else "")
            )
        parts += [f"since {format_time_of_day(outage.detected_at)}" for outage in outages if outage.until is None]
        yield f"{service} {', and '.join(parts)}"


def _summary_clauses(incident: Incident) -> Iterator[str]:
    """Yield the chain of causes in brief, without duplicates, and then where the services ended up."""
    clauses: dict[str, None] = {}
    fence_targets: set[str] = set()  # the loss of these nodes is a result of their fencing
    timeline = incident.timeline
    for fact in timeline:
        if fact.kind is FactKind.FENCING_REQUESTED:
            fence_targets.add(fact.node)
        if clause := _summary_clause(
            fact, is_fence_target=fact.node in fence_targets, is_cause=fact is incident.cause_fact
        ):
            clauses[clause + _format_pending_actions(fact, timeline)] = None
    yield from clauses
    resources_by_node: dict[str, list[str]] = {}
    for name, node in _final_locations(incident).items():
        resources_by_node.setdefault(node, []).append(name)
    for node, resources in resources_by_node.items():
        if node:
            yield f"{', '.join(resources)} {'runs' if len(resources) == 1 else 'run'} on {node}"
        else:
            yield f"{_format_names_with_verb(resources)} down"


def _summary_clause(fact: Fact, *, is_fence_target: bool, is_cause: bool) -> str:
    match fact.kind:
        case FactKind.COMMAND:
            return f"{fact.actor} typed `{_shorten(fact.reason_text)}`"
        case FactKind.SHUTDOWN_REQUESTED:
            return f"{fact.node} was stopped{_format_stop_cause(fact) if fact.signal else ''}"
        case FactKind.ATTRIBUTE if is_cause or is_operator_request(fact):
            return _format_attribute(fact)
        case FactKind.NODE_REJOINED if not is_fence_target:
            return f"{fact.node} came back"
        case FactKind.SERVICE_EVENT if fact.event is not None and fact.event.is_confirmed:
            return _format_event(fact, fact.event)
        case FactKind.ACTION_FAILED:
            return f"{fact.operation} of {fact.resource} failed on {fact.node}"
        case FactKind.MULTIPLE_ACTIVE:
            return f"{fact.resource} was found running on {fact.reason_text} at once"
        case FactKind.NODE_LOST if not is_fence_target:
            return f"{fact.node} was lost"
        case FactKind.FENCED if fact.reason_text == STILL_RUNNING_REASON:
            return f"the device {fact.actor} reported that {fact.node} was off, but it kept running"
        case FactKind.FENCED if fact.actor == WATCHDOG_DEVICE:
            return f"{fact.node} self-fenced"
        case FactKind.FENCED | FactKind.WAIT_EXPIRED if fact.is_self_fencing_wait_over:
            return f"the promise of {fact.node} to self-fence expired"
        case FactKind.FENCED:
            return f"{fact.node} was fenced"
        case FactKind.FENCING_FAILED:
            return f"{fact.node} could not be fenced"
        case FactKind.CONFIRMED_OFF:
            return f"a person confirmed that {fact.node} is off"
        case FactKind.FAILOVER_DECISION:
            return _format_operator_decision(fact)
        case FactKind.RECORDING_GAP:
            return f"{fact.node} had booted"
        case _:
            return ""


def _final_locations(incident: Incident) -> dict[str, str]:
    """Return the node on which each interrupted service now runs, or "" if it is down.

    If no service was interrupted, return the locations of the services that were started.
    """
    locations = {outage.resource: outage.node if outage.until is not None else "" for outage in incident.interruptions}
    if locations:
        return {
            name: node
            for name, node in locations.items()
            if node or any(outage.resource == name for outage in incident.open_interruptions)
        }
    start_facts = (
        fact
        for fact in incident.facts
        if fact.kind is FactKind.ACTION_COMPLETED and fact.operation in _ACTIVATING_OPERATIONS and not fact.is_device
    )
    return {primitive_name(fact.resource): fact.node for fact in start_facts}
