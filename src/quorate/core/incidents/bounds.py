"""Bounds the incident record: its texts, the steps and interruptions of an incident, and the number of incidents."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import msgspec
from msgspec.structs import replace

from quorate.model.agents.error_output import without_middle
from quorate.model.cib.crash_loops import LOOP_CRASHES
from quorate.model.ids import SECOND
from quorate.model.incidents import Fact, FactKind, Incident, is_failure
from quorate.model.incidents.crashes import list_loop_crashes
from quorate.model.masking.masks import mask_secrets
from quorate.model.sentences import Sentence, map_texts

from .availability import ServiceKey, TrackedInterruption

TEXT_CHARACTERS_MAX = 600
MESSAGE_BYTES_MAX = 2_000  # A longer localized reason is dropped, and its English text stays.
FACTS_MAX = 64
FACTS_BYTES_MAX = 20_000
GAPS_PER_SERVICE_MAX = 4
INTERRUPTIONS_MAX = 100  # This holds for a closed incident. An open one has those of all its services.
LATEST_MAX, LONGEST_MAX, PLANNED_MAX = 30, 10, 10


def clean_text(text: str) -> str:
    """Mask a text, and then shorten it. In the other order, a secret could lose the name that gives it away."""
    return text and without_middle(mask_secrets(text), TEXT_CHARACTERS_MAX)


def clean_fact(fact: Fact) -> Fact:
    """Return a fact without its log entry, secrets or long texts."""
    if not (fact.reason_text or fact.agent_output or fact.actor):
        return fact
    message = map_texts(fact.reason_message, clean_text) if isinstance(fact.reason_message, Sentence) else ""
    return replace(
        fact,
        change=None,
        actor=fact.actor[:TEXT_CHARACTERS_MAX],
        operation=fact.operation[:TEXT_CHARACTERS_MAX],
        reason_text=clean_text(fact.reason_text),
        reason_message=message if len(msgspec.msgpack.encode(message)) <= MESSAGE_BYTES_MAX else "",
        agent_output=clean_text(fact.agent_output),
    )


def trim_facts(facts: Sequence[Fact], limit: int = FACTS_MAX) -> list[Fact]:
    """Return at most `limit` facts: the first and the last ones, of all, of the failures, and of those about nodes."""
    if len(facts) <= limit:
        return list(facts)
    failures = [index for index, fact in enumerate(facts) if is_failure(fact)]
    events = [index for index, fact in enumerate(facts) if not fact.resource and fact.kind is not FactKind.ATTRIBUTE]
    count, indexes = limit // 8, range(len(facts))
    kept = {*indexes[: 2 * count], *indexes[-2 * count :]}
    kept.update(failures[:count], failures[-count:], events[:count], events[-count:])
    return [facts[index] for index in sorted(kept)]


def fit_facts(facts: Sequence[Fact]) -> tuple[Fact, ...]:
    """Trim the facts to `FACTS_BYTES_MAX`, or else to eight."""
    limit = FACTS_MAX
    while len(msgspec.msgpack.encode(facts := trim_facts(facts, limit))) > FACTS_BYTES_MAX and limit > 8:
        limit //= 2
    return tuple(facts)


def fold_gaps(gaps: Iterable[TrackedInterruption]) -> list[TrackedInterruption]:
    """Join adjacent interruptions, and the oldest ones of a service that has too many. The downtime stays the same."""
    by_service: dict[ServiceKey, list[TrackedInterruption]] = {}
    for gap in gaps:
        kept = by_service.setdefault(gap.service, [])
        if kept and kept[-1].interruption.until == gap.interruption.detected_at:  # It did not run in between.
            earlier, later = kept.pop().interruption, gap.interruption
            gap.interruption = replace(
                later,
                since=earlier.since,
                detected_at=earlier.detected_at,
                count=earlier.count,
                uptime_ns=earlier.uptime_ns,
                uncertain_ns=earlier.uncertain_ns + later.uncertain_ns,
            )
        kept.append(gap)
        if len(kept) > GAPS_PER_SERVICE_MAX:
            first, second = kept[0].interruption, kept.pop(1).interruption
            kept[0].interruption = replace(
                first,
                until=second.until,
                node=second.node,
                count=first.count + second.count,
                uptime_ns=first.uptime_ns + second.uptime_ns + second.since - (first.until or second.since),
                uncertain_ns=first.uncertain_ns + second.uncertain_ns + second.detected_at - second.since,
            )
    return [gap for kept in by_service.values() for gap in kept]


def trim_interruptions(incident: Incident) -> Incident:
    """Keep the longest interruptions of a closed incident."""
    excess = len(incident.interruptions) - INTERRUPTIONS_MAX
    if excess <= 0:
        return incident
    longest = set(sorted(incident.interruptions, key=lambda gap: gap.downtime_ns(0)[1])[excess:])
    return replace(
        incident,
        interruptions=tuple(gap for gap in incident.interruptions if gap in longest),
        omitted_interruptions=incident.omitted_interruptions + excess,
    )


def sort_incidents(incidents: Iterable[Incident]) -> list[Incident]:
    return sorted(incidents, key=lambda incident: (incident.serial, incident.id))


def trim_incidents(closed: Iterable[Incident]) -> list[Incident]:
    """Keep the latest failures, the longest outages before them, and the latest planned moves."""
    ordered = sort_incidents(closed)
    planned = [incident for incident in ordered if incident.is_planned]
    failures = [incident for incident in ordered if not incident.is_planned]
    # Only the magnitude counts, because the nodes measure slightly different times and should keep the same incidents.
    older = sorted(
        failures[:-LATEST_MAX], key=lambda incident: (incident.downtime_ns(0)[1] // (16 * SECOND)).bit_length()
    )
    return sort_incidents([*older[-LONGEST_MAX:], *failures[-LATEST_MAX:], *planned[-PLANNED_MAX:]])


def summarize_incident(incident: Incident) -> Incident:
    """Keep the cause, the first and the latest failure, a crash loop, the actions in flight and the last step."""
    latest = {(fact.resource, fact.node): fact for fact in incident.facts}
    begun = [fact for fact in latest.values() if fact.kind in (FactKind.ACTION_STARTED, FactKind.FENCING_REQUESTED)]
    kept = [incident.cause_fact, incident.first_failure, incident.latest_failure, incident.facts[-1]]
    kept += list_loop_crashes(incident.facts)[-LOOP_CRASHES:]
    kept += begun if incident.has_work_in_flight else ()
    facts = tuple(fact for fact in incident.facts if fact in kept)
    return replace(incident, facts=facts, omitted_facts=incident.omitted_facts + len(incident.facts) - len(facts))
