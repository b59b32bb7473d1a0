"""The incident record of one node: the builder of `grouping`, with ids, bounds, and a way to go on from stored incidents.

A draft is *published* at its first problem or interruption. It then gets an id and a cause, which never change. The id
is a digest of the *origin* of that fact, which is a text that all members derive alike.

Source: docs/decisions/0800-one-record-of-incidents.md.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Collection, Sequence
from itertools import filterfalse

from msgspec.structs import replace

from quorate.core.replication.refuted import STILL_RUNNING_REASON
from quorate.model.bounded import put_bounded
from quorate.model.cib.failures import is_fencing_requested
from quorate.model.ids import SECOND
from quorate.model.incidents import (
    ARRIVING_OPERATIONS,
    Fact,
    FactKind,
    Incident,
    IncidentCause,
    Interruption,
    is_failure,
    is_problem,
    primitive_name,
)
from quorate.model.incidents.crashes import CRASH_GAP_NS_MAX, find_crash_loop, find_loop_end, is_crash, is_same_crash
from quorate.model.incidents.incident_reasons import is_control_change, is_startup_fencing, was_unmonitored
from quorate.model.state.incidents import StoredRecord

from . import bounds
from .availability import AvailabilityTracker, TrackedInterruption, sort_interruptions
from .configuration import LiveConfiguration
from .entries import is_operator_request
from .grouping import (
    QUIET_PERIOD_NS,
    IncidentBuilder,
    IncidentDraft,
    find_end_time,
    find_first_cause,
    find_start_time,
    is_external,
)
from .triggers import is_untested, list_possible_causes

DRAFTS_MAX = 32  # With so many open incidents, a further failure joins the latest one.
STALL_NS = 10 * SECOND  # A planned move is an outage once a service is down and nothing was done for this long.
SLOW_START_NS = 30 * SECOND  # A requested start is shown as an outage after this time, as a planned move is.
CHANGES_MAX = 64
RETRIED_INCIDENTS = 4  # The failed start of a fence device is no news if one of so many latest incidents has it.
_PROGRESS_KINDS = (FactKind.FENCED, FactKind.CONFIRMED_OFF, FactKind.WAIT_EXPIRED)


def is_active(incident: Incident, now: int) -> bool:
    """Return whether further facts can belong to an incident."""
    return (
        incident.is_ongoing
        or abs(now - incident.last_activity_at) <= QUIET_PERIOD_NS
        or _may_crash_again(incident.facts, now)
    )


def _may_crash_again(facts: Sequence[Fact], now: int) -> bool:
    """Return whether the latest failure is a crash that may yet turn out to be part of a loop."""
    failure = next(filter(is_failure, reversed(facts)), None)
    return failure is not None and is_crash(failure) and abs(now - failure.at) <= CRASH_GAP_NS_MAX


class IncidentRecord(IncidentBuilder):
    """Takes the facts as they happen. The work for one fact does not grow with the number of resources or failures."""

    def __init__(self, configuration: LiveConfiguration, stored: StoredRecord) -> None:
        """Go on from `stored` at its time."""
        super().__init__()
        self._configuration = configuration
        self.availability = self._availability = AvailabilityTracker(configuration)
        self.availability.set_placements(stored.running)
        self._now = self._resumed_at = stored.at
        self._origin = ""
        self.serial = max((incident.serial for incident in stored.incidents), default=0)
        self._untested_changes: dict[str, Fact] = {}  # By resource: its last change, until a monitor has succeeded.
        self._incidents = bounds.trim_incidents(
            bounds.trim_interruptions(incident) for incident in stored.incidents if not is_active(incident, stored.at)
        )
        for incident in stored.incidents:
            if is_active(incident, stored.at):
                self._resume(incident)
        draft = IncidentDraft()
        for fact in stored.triggers:
            draft.add_fact(fact, ())
        self._drafts += [draft] if draft.facts else []

    def add(self, fact: Fact, origin: str) -> None:
        self._origin = origin
        self._note_stalls(fact.at)
        for line in filterfalse(is_control_change, fact.changes):
            put_bounded(self._untested_changes, line.partition(":")[0], fact, CHANGES_MAX)
        if fact.kind is FactKind.MONITOR_RESULT:
            if fact.interval_ns:
                self._untested_changes.pop(primitive_name(fact.resource), None)
            for draft in self._drafts if fact.is_device else ():
                draft.failed_devices.discard(fact.resource)
        self.add_fact(fact)

    def adopt(self, failure: Fact, origin: str) -> None:
        """Open an incident for a failure from before the record, if its service is still down and has none."""
        if len(self._drafts) < DRAFTS_MAX and (gaps := self.availability.open_unseen_gap(failure)):
            self._drafts.append(draft := IncidentDraft())
            draft.add_fact(failure, gaps)
            draft.heading = self._make_heading(draft.facts, origin)
            self.serial = draft.heading.serial

    def keep_work(self, pending: Collection[tuple[str, str]]) -> None:
        """Forget the work that is not pending. `pending` is as for `IncidentDraft.keep_work`."""
        for draft in self._drafts:
            draft.keep_work(lambda name, node: (name, node) in pending)

    def settle(self, now: int, pending: Collection[tuple[str, str]], is_lost: Callable[[str], bool]) -> None:
        """Stop waiting for what the cluster no longer waits for."""
        self.keep_work(pending)
        for draft in self._drafts:
            draft.lost_nodes = set(filter(is_lost, draft.lost_nodes))
            draft.failed_devices = {name for name in draft.failed_devices if self._configuration.is_wanted(name, False)}
            draft.gaps = bounds.fold_gaps(draft.gaps)
        self._note_stalls(now)

    def refute_fencings(self, is_refuted: Callable[[Fact], bool]) -> None:
        """Mark the fencings whose target turns out to have kept running."""

        def correct(fact: Fact) -> Fact:
            is_wrong = fact.kind is FactKind.FENCED and not fact.is_self_fencing_wait_over and is_refuted(fact)
            return replace(fact, reason_text=STILL_RUNNING_REASON, reason_message="") if is_wrong else fact

        self._incidents = [replace(incident, facts=tuple(map(correct, incident.facts))) for incident in self._incidents]
        for draft in self._drafts:
            draft.facts = list(map(correct, draft.facts))

    def list_incidents(self, now: int) -> list[Incident]:
        return bounds.sort_incidents([*self._incidents, *self.list_active(now)])

    def list_active(self, now: int) -> list[Incident]:
        incidents = (_build(draft, draft.heading, now) for draft in self._drafts if draft.heading is not None)
        return [replace(item, ended_at=None) if self._is_looping(item, now) else item for item in incidents]

    def list_slow_starts(self, now: int) -> list[Incident]:
        """Return an open incident for each slow start of a service that was not interrupted, but stopped or new.

        These are only shown and never stored. If such a start fails, its failure opens an incident.
        """
        facts_by_name = {  # Of the starts of a clone, the earliest remains.
            primitive_name(fact.resource): draft.facts[: index + 1]
            for draft in reversed(self._drafts)
            for index, fact in reversed(list(enumerate(draft.facts)))
            if fact.kind is FactKind.ACTION_STARTED and fact.operation == "start" and not fact.is_device
            if now - fact.at > SLOW_START_NS
            and draft.in_flight.get(primitive_name(fact.resource), {}).get((fact.node, "start")) == fact.at
            and self.availability.is_awaited(primitive_name(fact.resource))
        }
        return [self._describe_start(facts) for facts in reversed(facts_by_name.values())]

    def _describe_start(self, facts: Sequence[Fact]) -> Incident:
        """Return the incident of the last fact, which is a start that has not ended."""
        start, name = facts[-1], primitive_name(facts[-1].resource)
        causes = reversed(list_possible_causes(facts, self._configuration))
        command = next((fact for fact in causes if fact.kind is FactKind.COMMAND), None)
        service = self._configuration.find_service(name)
        gap = Interruption(resource=name, is_promoted=False, since=start.at, detected_at=start.at, service=service)
        return Incident(
            id=self._make_id(start.key),
            serial=self.serial + 1,
            cause=IncidentCause.UNKNOWN if command is None else IncidentCause.USER_REQUEST,
            facts=(start,) if command is None else (command, start),
            started_at=(command or start).at,
            ended_at=None,
            interruptions=(gap,),
            has_work_in_flight=True,
            is_planned=True,
            change=command,
        )

    def _is_looping(self, incident: Incident, now: int) -> bool:
        """Return whether a resource keeps crashing, and is neither disabled nor running on another node by now."""
        crash = find_crash_loop(incident.facts)
        return (
            crash is not None
            and now < find_loop_end(incident.facts)
            and self._configuration.is_wanted(primitive_name(crash.resource), False)
            and not self.availability.duplicate_nodes(crash)
        )

    def list_triggers(self, now: int) -> tuple[Fact, ...]:
        """Return the recent facts that may yet turn out to be the cause of an incident."""
        drafts = [
            draft for draft in self._drafts if draft.heading is None and (draft.lost_nodes or draft.is_recent(now))
        ]
        return bounds.fit_facts([fact for draft in drafts for fact in draft.facts if not fact.resource])

    def list_lost_nodes(self) -> dict[str, str]:
        """Return the boot id of each node whose loss is not resolved."""
        return {
            node: next((fact.boot_id for fact in reversed(draft.facts) if fact.node == node and fact.boot_id), "")
            for draft in self._drafts
            for node in sorted(draft.lost_nodes)
        }

    @property
    def has_active_incident(self) -> bool:
        return any(draft.heading is not None for draft in self._drafts)

    def find_id(self, resource: str, node: str, now: int) -> str:
        """Return the id of the incident that a resource, or else a node, is in right now. Return "" if there is none."""
        subject = Fact(at=now, kind=FactKind.MONITOR_RESULT, resource=resource, node=node)
        for draft in reversed(self._drafts):
            last = draft.facts[-1]
            is_last = last.at == now and (last.resource == resource if resource else last.node == node)
            if draft.heading is not None and (is_last or draft.is_related_to(subject)):
                return draft.heading.id
        return ""

    def predict_heading(self, failure: Fact, origin: str) -> Incident:
        """Return the id and cause of the incident that a failure will belong to once it is in the log."""
        draft = self._find_related(failure) or self._find_active(failure) or IncidentDraft()
        return draft.heading or self._make_heading([*draft.facts, failure], origin)

    def _resume(self, incident: Incident) -> None:
        draft = IncidentDraft()
        for fact in incident.facts:
            draft.add_fact(fact, ())
        gaps = map(self.availability.resume_gap, incident.interruptions)
        draft.add_gaps(gap for gap in gaps if not gap.is_retracted)
        draft.keep_work(lambda name, node: incident.has_work_in_flight)
        draft.lost_nodes, draft.failed_devices = set(incident.unfenced_nodes), set(incident.failed_devices)
        failure = incident.first_failure
        draft.heading = replace(incident, facts=(incident.cause_fact, *filter(None, [failure])), interruptions=())
        self._drafts.append(draft)

    def _is_complete(self, draft: IncidentDraft, now: int) -> bool:
        return super()._is_complete(draft, now) and not (
            len(self._drafts) < DRAFTS_MAX // 2 and _may_crash_again(draft.facts, now)
        )

    def _is_repeat(self, draft: IncidentDraft, fact: Fact) -> bool:
        """Return whether a crash repeats one of an incident, and nothing else may explain it."""
        return (
            is_crash(fact)
            and not was_unmonitored(fact)
            and primitive_name(fact.resource) not in self._untested_changes
            and _may_crash_again(draft.facts, fact.at)
            and any(is_same_crash(step, fact) for step in reversed(draft.facts))
        )

    def _find_related(self, fact: Fact) -> IncidentDraft | None:
        found = super()._find_related(fact)
        if found is None and is_startup_fencing(fact):  # It holds up whatever is down.
            return next((draft for draft in reversed(self._drafts) if draft.has_open_gap()), None)
        return found

    def _find_active(self, fact: Fact) -> IncidentDraft | None:
        """Keep a new cause out of a closed incident, unless it is the same failure again."""
        if len(self._drafts) >= DRAFTS_MAX:
            return self._drafts[-1]
        if is_problem(fact) and is_external(fact):
            for draft in reversed(self._drafts):
                is_sequel = draft.is_recent(fact.at) and _is_sequel(draft, fact)
                if draft.heading is not None and (is_sequel or self._is_repeat(draft, fact)):
                    return draft
        found = super()._find_active(fact)
        if found is not None and found.heading is not None and fact.resource and len(self._drafts) > 1:
            found = self._find_service_outage(fact) or found
        if found is None or found.heading is None:
            return found
        is_new_cause = is_external(fact) or (
            fact.kind is FactKind.FENCING_REQUESTED and is_fencing_requested(fact.reason)
        )
        if fact.kind is FactKind.ATTRIBUTE and not is_operator_request(fact) and not found.heading.is_planned:
            return found  # Agents write attributes in the middle of a recovery.
        if fact.kind is FactKind.ACTION_FAILED and fact.operation == "monitor":
            # Only the members of one service, and what the incident has moved, are taken to fail together.
            service = self._configuration.find_service(primitive_name(fact.resource))
            first = found.facts[0]
            is_akin = (service and service == self._configuration.find_service(primitive_name(first.resource))) or (
                not first.resource and any(step.resource == fact.resource for step in found.facts)
            )
            return found if is_akin and not found.is_over(fact.at) else None
        is_busy = found.lost_nodes or found.has_work_in_flight(fact.at)
        return None if is_new_cause and not is_busy else found

    def _find_service_outage(self, fact: Fact) -> IncidentDraft | None:
        """Return the recent, open incident that began with a member of the same group or clone as the fact's resource."""
        service = self._configuration.find_service(primitive_name(fact.resource))
        for draft in reversed(self._drafts) if service else ():
            if draft.heading is not None and draft.is_recent(fact.at) and draft.has_open_gap():
                if self._configuration.find_service(primitive_name(draft.heading.facts[-1].resource)) == service:
                    return draft
        return None

    def _add_to_draft(self, fact: Fact, gaps: Sequence[TrackedInterruption]) -> None:
        draft = self._draft_for(fact)
        if draft.heading is not None and fact.kind is FactKind.ATTRIBUTE and not (gaps or is_operator_request(fact)):
            return
        if draft.heading is not None and is_crash(fact) and draft.is_over(fact.at):
            self._make_latest(draft, draft.heading)
        draft.add_fact(fact, gaps)
        if gaps and fact.onset is not None and fact.operation == "start":
            draft.gaps = bounds.fold_gaps(draft.gaps)
        has_arrived = fact.kind is FactKind.ACTION_COMPLETED and fact.operation in ARRIVING_OPERATIONS
        if draft.heading is None and (gaps or self._is_new_problem(fact) or fact.operation == "migrate_to"):
            draft.heading = self._make_heading(draft.facts, self._origin)
            self.serial = draft.heading.serial
            del draft.facts[: draft.facts.index(draft.heading.facts[0])]
        count = len(draft.facts)
        if count > 2 * bounds.FACTS_MAX:
            draft.facts = bounds.trim_facts(draft.facts)
        if (heading := draft.heading) is not None:
            draft.heading = replace(
                heading,
                is_planned=heading.is_planned and not is_problem(fact),
                progress=heading.progress + (has_arrived or fact.kind in _PROGRESS_KINDS),
                omitted_facts=heading.omitted_facts + count - len(draft.facts),
            )

    def _make_latest(self, draft: IncidentDraft, heading: Incident) -> None:
        """Put an incident that opens again after those that came in between, so that it gets the next steps."""
        self._drafts.remove(draft)
        self._drafts.append(draft)
        self.serial += heading.serial != self.serial
        draft.heading = replace(heading, serial=self.serial)

    def _is_new_problem(self, fact: Fact) -> bool:
        """Return whether a fact is a problem, and not the retry of a fence device or a harmless service that has
        failed as before. Endless retries would push all other failures out of the record.
        """
        if fact.kind is not FactKind.ACTION_FAILED or fact.interval_ns:
            return is_problem(fact)
        if fact.is_device:
            incidents = bounds.sort_incidents(self._incidents)[-RETRIED_INCIDENTS:]
        elif self._configuration.is_reported_down(fact.resource, fact.node):
            incidents = self._incidents
        else:
            return True
        failure = fact.kind, fact.resource, fact.node, fact.operation, fact.rc
        steps = (step for incident in incidents for step in incident.facts)
        return all((step.kind, step.resource, step.node, step.operation, step.rc) != failure for step in steps)

    def _make_heading(self, facts: Sequence[Fact], origin: str) -> Incident:
        """Return what is known of an incident when the last of `facts` makes it one."""
        last = facts[-1]
        candidates = [*list_possible_causes(facts, self._configuration), last]
        if last.kind is FactKind.NODE_REJOINED or last.kind in (FactKind.FENCED, FactKind.CONFIRMED_OFF):
            index, cause = len(candidates) - 1, IncidentCause.NODE_LOST
        elif last.kind is FactKind.ACTION_COMPLETED:  # It is a stop that no DC has requested.
            index, cause = find_first_cause([*candidates[:-1], replace(last, kind=FactKind.ACTION_STARTED)])
        else:
            index, cause = find_first_cause(candidates)
        first = candidates[index]
        change = self._untested_changes.get(primitive_name(last.resource))
        if change is None or not is_problem(last) or not is_untested(change, facts):
            change = first if first.kind is FactKind.COMMAND else None
        is_return = cause is IncidentCause.ATTRIBUTE_CHANGED and first.node not in ("", last.node)
        is_requested = cause in (IncidentCause.USER_REQUEST, IncidentCause.NODE_REJOINED)
        start_duration_ns = last.duration_ns if last.operation == "start" else 0
        is_scheduled = cause is IncidentCause.UNKNOWN and last.kind is FactKind.ACTION_STARTED
        return Incident(
            id=self._make_id(origin),
            serial=self.serial + 1,
            cause=cause,
            facts=(first, last),
            started_at=min(find_start_time(candidates[index:]), last.at - start_duration_ns),
            ended_at=None,
            change=change,
            is_planned=is_requested or is_return or is_scheduled,
        )

    def _make_id(self, origin: str) -> str:
        incidents = [*self._incidents, *(draft.heading for draft in self._drafts)]
        used = {incident.id for incident in incidents if incident is not None}
        while (digest := hashlib.sha256(origin.encode()).hexdigest()[:8]) in used:
            origin += "+"
        return digest

    def _note_stalls(self, now: int) -> None:
        for draft in self._drafts:
            if draft.heading is not None and draft.heading.is_planned and not draft.in_flight:
                if now - max(draft.last_activity_at, self._resumed_at) >= STALL_NS and draft.has_open_gap():
                    draft.heading = replace(draft.heading, is_planned=False)

    def _finish_draft(self, draft: IncidentDraft, is_truncated: bool) -> None:
        if draft.heading is not None:
            incident = bounds.trim_interruptions(_build(draft, draft.heading, self._now))
            self._incidents = bounds.trim_incidents([*self._incidents, incident])


def _is_sequel(draft: IncidentDraft, fact: Fact) -> bool:
    """Return whether a resource of the incident fails again, or a node that it has fenced falls silent."""
    if fact.resource:
        return any(
            (step.kind is FactKind.ACTION_FAILED or step.is_comeback) and step.resource == fact.resource
            for step in draft.facts
        )
    return any(
        step.kind is FactKind.FENCED and (step.node, step.boot_id) == (fact.node, fact.boot_id) for step in draft.facts
    )


def _build(draft: IncidentDraft, heading: Incident, now: int) -> Incident:
    facts = bounds.fit_facts(draft.facts)
    interruptions = tuple(sort_interruptions(gap.interruption for gap in draft.gaps))
    return replace(
        heading,
        facts=facts,
        omitted_facts=heading.omitted_facts + len(draft.facts) - len(facts),
        ended_at=find_end_time(draft.facts, interruptions) if draft.is_over(now) else None,
        interruptions=interruptions,
        unfenced_nodes=tuple(sorted(draft.lost_nodes)),
        failed_devices=tuple(sorted(draft.failed_devices)),
        has_work_in_flight=draft.has_work_in_flight(now),
    )
