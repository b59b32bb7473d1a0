"""Words the steps and the outcome of an incident, for `quorate explain --incident` and for alerts."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from quorate.model.incident_text.losses import describe_briefly
from quorate.model.incident_text.steps import (
    format_attribute,
    format_event,
    format_operator_decision,
    format_pending_actions,
    format_step,
    format_stop_cause,
)
from quorate.model.incident_text.summary import format_names
from quorate.model.incidents import Fact, FactKind, Incident, primitive_name
from quorate.model.incidents.sides import find_observers, list_silences
from quorate.model.state.fencings import STILL_RUNNING_REASON, WATCHDOG_DEVICE
from quorate.model.words import in_words

from .entries import is_operator_request

AGENT_OUTPUT_LINES_MAX = 8
REPEATS_MAX = 3  # more repeats of an attempt are collapsed, with their count
_ACTIVATING_OPERATIONS = frozenset({"start", "promote", "migrate_from"})


def format_outcome(incident: Incident) -> str:
    return "In short: " + ", then ".join(_summary_clauses(incident))


def timeline_steps(incident: Incident) -> Iterator[tuple[int, str, list[str]]]:
    """Yield the time, the text and the agent's output for each step that is worth showing."""
    started_at, change = incident.started_at, incident.change
    if change is not None and change.at < started_at:
        yield change.at, format_step(change, is_fence_target=False, is_cause=True), []
    timeline = incident.timeline
    losses = (fact for fact in timeline if fact.kind is FactKind.NODE_LOST and fact.last_healthy_at == started_at)
    if started_at < timeline[0].at and (loss := next(losses, None)) is not None and not loss.actor:
        yield started_at, _format_last_contact(loss), []
    fence_targets: set[str] = set()  # nodes that are to be fenced
    previous_step_text = ""
    for fact, count in _without_repeats(timeline):
        if fact.kind is FactKind.FENCING_REQUESTED:
            fence_targets.add(fact.node)
        step_text = format_step(
            _without_unused_delay(fact, incident),
            is_fence_target=fact.node in fence_targets,
            is_cause=fact is incident.cause_fact or is_operator_request(fact),
        )
        step_text += "" if fact.node in fence_targets else format_pending_actions(fact, timeline)
        if step_text and step_text != previous_step_text:  # one command may change several things
            yield fact.at, f"{step_text} ({count} times until now)" if count else step_text, _agent_output(fact)
            previous_step_text = step_text


def _format_last_contact(loss: Fact) -> str:
    if loss.has_rebooted:
        return f"{loss.node} went down at this time or later"
    if loss.is_estimated:
        return f"{loss.node} may have gone silent at about this time (estimated: one token timeout before its loss)"
    return f"{loss.node} was heard for the last time"


def format_names_with_verb(names: Sequence[str]) -> str:
    """Return the names followed by "is" or "are"."""
    return f"{format_names(names)} {'is' if len(names) == 1 else 'are'}"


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


def _agent_output(fact: Fact) -> list[str]:
    """Return the last lines of a failed action's output, which are the most informative."""
    return (
        [line.strip() for line in fact.agent_output.splitlines() if line.strip()][-AGENT_OUTPUT_LINES_MAX:]
        if fact.kind is FactKind.ACTION_FAILED
        else []
    )


def _summary_clauses(incident: Incident) -> Iterator[str]:
    """Yield the first and the last link of the chain of causes, and then where the services ended up."""
    clauses: dict[str, None] = {}
    fence_targets: set[str] = set()  # the loss of these nodes is a result of their fencing
    timeline = incident.timeline
    for fact in timeline:
        if fact.kind is FactKind.FENCING_REQUESTED:
            fence_targets.add(fact.node)
        if clause := _summary_clause(fact, incident, is_fence_target=fact.node in fence_targets):
            clauses[clause + format_pending_actions(fact, timeline)] = None
    chain = list(clauses)
    yield from (*chain[:1], *chain[1:][-1:])
    resources_by_node: dict[str, list[str]] = {}
    for name, node in _name_services(_final_locations(incident), incident).items():
        resources_by_node.setdefault(node, []).append(name)
    for node, resources in resources_by_node.items():
        if node:
            yield f"{format_names(resources)} {'runs' if len(resources) == 1 else 'run'} on {node}"
        elif incident.is_truncated or all(outage.unconfirmed_node for outage in incident.open_interruptions):
            yield f"the state of {format_names(resources)} is unknown"
        else:
            yield f"{format_names_with_verb(resources)} down"


def _summary_clause(fact: Fact, incident: Incident, *, is_fence_target: bool) -> str:
    match fact.kind:
        case FactKind.COMMAND:
            return f"{fact.actor or 'somebody'} changed the configuration"
        case FactKind.QUORUM_LOST:
            return "quorum was lost"
        case FactKind.CLUSTER_RESTARTED:
            return f"{format_names(fact.nodes)} went down"
        case FactKind.SHUTDOWN_REQUESTED:
            return f"{fact.node} was stopped{format_stop_cause(fact) if fact.signal else ''}"
        case FactKind.ATTRIBUTE if fact is incident.cause_fact or is_operator_request(fact):
            return format_attribute(fact)
        case FactKind.NODE_REJOINED if not is_fence_target:
            has_stayed = any(fact.node in find_observers(loss).nodes for loss in list_silences(incident))
            return "" if has_stayed and not fact.has_rebooted else f"{fact.node} came back"
        case FactKind.SERVICE_EVENT if fact.event is not None and fact.event.is_confirmed:
            return format_event(fact, fact.event)
        case FactKind.ACTION_FAILED:
            return f"{fact.operation} of {fact.resource} failed on {fact.node}"
        case FactKind.MULTIPLE_ACTIVE:
            return f"{fact.resource} was found running on {fact.reason_text} at once"
        case FactKind.NODE_LOST if not is_fence_target:
            return in_words(describe_briefly(fact, incident))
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
            return format_operator_decision(fact)
        case FactKind.RECORDING_GAP:
            return f"{fact.node} had booted"
        case _:
            return ""


def _name_services(locations: dict[str, str], incident: Incident) -> dict[str, str]:
    """Put each service in place of its members. It is down if one of them is."""
    services = {outage.resource: outage.service for outage in incident.interruptions if outage.service}
    named: dict[str, str] = {}
    for name, node in locations.items():
        service = services.get(name, name)
        named[service] = named.get(service, node) and node
    return named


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
