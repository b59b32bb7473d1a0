"""Reads the incident record for the health summary: since when a service is down, and what began that."""

from __future__ import annotations

from collections.abc import Collection, Sequence

import msgspec

from quorate.core.scheduler.cluster import Operation
from quorate.model.ids import SECOND
from quorate.model.incident_text.losses import describe_briefly, has_ended_services
from quorate.model.incidents import Fact, FactKind, Incident, primitive_name
from quorate.model.incidents.incident_reasons import list_clause_keys, list_started_resources
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.words import in_words, message_or_fallback

from .point_text import join_sentences

_SHOWN_CHANGES_MAX = 3


class RecordedOutage(msgspec.Struct, frozen=True, kw_only=True):
    """A service's part in an open incident."""

    incident: Incident
    since: int  # wall-clock seconds


def recorded_outages(incidents: Sequence[Incident], services: Collection[str]) -> dict[str, RecordedOutage]:
    """Return the outage of each of these top-level resources that an open incident has interrupted.

    An unplanned incident takes precedence. One whose list of interruptions is incomplete stands for all other services.
    """
    outages: dict[str, RecordedOutage] = {}
    open_incidents = sorted(
        (incident for incident in incidents if incident.is_ongoing), key=lambda incident: incident.is_planned
    )
    for incident in open_incidents:
        for interruption in sorted(incident.open_interruptions, key=lambda interruption: interruption.detected_at):
            outage = RecordedOutage(
                incident=incident, since=(interruption.detected_at + interruption.uptime_ns) // SECOND
            )
            outages.setdefault(interruption.service or interruption.resource, outage)
    for incident in open_incidents:
        for service in services if incident.omitted_interruptions else ():
            outages.setdefault(service, RecordedOutage(incident=incident, since=incident.started_at // SECOND))
    return outages


def action_start(incidents: Sequence[Incident], operation: Operation) -> int | None:
    """Return when a pending operation was requested, in wall-clock seconds, or None if no incident has it."""
    key = operation.xml.get("transition-key")
    facts = (fact for incident in incidents for fact in incident.facts if fact.kind is FactKind.ACTION_STARTED)
    return next((fact.at // SECOND for fact in facts if fact.key == key), None)


def format_cause(incident: Incident, *, with_failure: bool = True, with_reason: bool = True) -> LocalizedText:
    """Return the change or event that began an incident, and its first failure, in that order."""
    failure = incident.first_failure
    trigger = incident.change or (incident.cause_fact if incident.facts else None)
    trigger = None if trigger == failure else trigger
    if failure is not None and not with_reason:
        failure = msgspec.structs.replace(failure, reason_text="", reason_message="")
    facts = (trigger, failure if with_failure else None)
    messages = [message for fact in facts if fact is not None and (message := _format_fact(fact, incident)) is not None]
    return join_sentences(*messages) if len(messages) == 2 else next(iter(messages), "")


def has_same_reason(fact: Fact, reason: LocalizedText) -> bool:
    """Return whether the reason of a fact begins with the same clause as `reason`."""
    return list_clause_keys(in_words(_reason_of(fact)))[0] == list_clause_keys(in_words(reason))[0]


def _reason_of(fact: Fact) -> LocalizedText:
    return message_or_fallback(fact.reason, fact.reason if isinstance(fact.reason, str) else fact.reason_text)


def _format_fact(fact: Fact, incident: Incident) -> Sentence | None:
    name, node = primitive_name(fact.resource), fact.node
    reason = _reason_of(fact)
    reason = reason.rstrip(" .") if isinstance(reason, str) else reason  # More text follows it.
    detail = say("outage.detail", text=reason) if reason else ""
    match fact.kind:
        case FactKind.ACTION_FAILED if fact.operation == "monitor" and not fact.is_timed_out:
            return say("outage.failed", name=name, node=node, detail=detail)
        case FactKind.ACTION_FAILED:
            action = say("outage.action", operation=fact.operation, name=name, node=node)
            return say("outage.action-failed", action=action, detail=detail)
        case FactKind.NODE_LOST:
            return say("outage.daemons-exited", node=node) if fact.is_alive else describe_briefly(fact, incident)
        case FactKind.MULTIPLE_ACTIVE:
            return say("cluster.was-twice", name=name, nodes=fact.nodes)
        case FactKind.FENCING_REQUESTED:
            return say("outage.fencing-requested", node=node, detail=detail)
        case FactKind.QUORUM_LOST:
            return say("outage.quorum-lost", nodes=fact.nodes)
        case FactKind.CLUSTER_RESTARTED:
            return fact.reason if isinstance(fact.reason, Sentence) else say("outage.restarted")
        case FactKind.NODE_REJOINED if has_ended_services(fact, incident):
            return say("losses.left-running", node=node)
        case FactKind.SHUTDOWN_REQUESTED:
            return say("outage.shutdown", node=node)
        case FactKind.ATTRIBUTE:
            return say("outage.attribute", node=node, detail=detail) if node else say("outage.property", detail=detail)
        case FactKind.COMMAND if fact.actor and (names := list_started_resources(fact)):
            return say("outage.start-requested", by=fact.actor, names=names)
        case FactKind.COMMAND:
            # Each value keeps its name here, because a report contains this line and masks it by name.
            changes = (*fact.changes[:_SHOWN_CHANGES_MAX], *(["..."] if fact.changes[_SHOWN_CHANGES_MAX:] else []))
            detail = say("outage.detail", text="; ".join(changes)) if changes else detail
            return say("outage.changed", by=fact.actor, detail=detail) if fact.actor else None
        case _:
            return None
