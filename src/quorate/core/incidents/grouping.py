"""Groups single cluster events (*facts*) into *incidents*, for `quorate explain --incident` and the web console.

An incident is something that went wrong or moved a resource. For example, the facts "node lost", "node fenced" and
"service started elsewhere" form one incident. All facts are as one node, the *reporting node*, recorded them. In the
code, a `gap` is a service interruption that later facts may still update (see `availability`).

An incident begins with a first cause. It is over when everything that should run does run, no lost node still needs
fencing, and no action is in flight. Until then, every fact about the same service or node belongs to it, however long
that takes. An unrelated fact that follows a quiet period starts a new incident.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

import msgspec

from quorate.model.agents.results import RC_TEXT
from quorate.model.cib.failures import is_fencing_requested
from quorate.model.ids import SECOND
from quorate.model.incidents import (
    ARRIVING_OPERATIONS,
    LEAVING_OPERATIONS,
    PROBLEM_KINDS,
    Fact,
    FactKind,
    Incident,
    IncidentCause,
    Interruption,
    is_problem,
    primitive_name,
)
from quorate.model.incidents.incident_reasons import is_startup_fencing
from quorate.model.return_codes import OCF_NOT_RUNNING, OCF_OK, OCF_PROMOTED

from .availability import AvailabilityTracker, ServiceKey, TrackedInterruption, sort_interruptions
from .entries import is_operator_request

SAME_COMMAND_WINDOW_NS = 3 * SECOND  # changes this close together count as one command
# the facts that resolve the loss of a node
LOSS_RESOLVED_KINDS = frozenset(
    {FactKind.FENCED, FactKind.CONFIRMED_OFF, FactKind.WAIT_EXPIRED, FactKind.NODE_REJOINED}
)
_NODE_LOSS_KINDS = frozenset({FactKind.NODE_LOST, FactKind.WAIT_EXPIRED, FactKind.FENCING_REQUESTED})


def _is_spontaneous(fact: Fact) -> bool:
    """Return whether a node went silent, or a recurring monitor found that its service had stopped."""
    return (
        fact.kind is FactKind.LINK_SILENT
        or fact.is_comeback
        or (fact.kind is FactKind.NODE_LOST and not fact.is_alive)
        or (fact.kind is FactKind.ACTION_FAILED and bool(fact.interval_ns))
    )


def _is_trigger(fact: Fact) -> bool:
    """Return whether a fact is a trigger: something that makes a healthy cluster act, such as a command or a node that
    rejoins.
    """
    return fact.kind in (
        FactKind.NODE_REJOINED,
        FactKind.SHUTDOWN_REQUESTED,
        FactKind.COMMAND,
        FactKind.ATTRIBUTE,
        FactKind.LINK_SILENT,
        FactKind.QUORUM_LOST,
    )


def find_first_cause(facts: Sequence[Fact]) -> tuple[int, IncidentCause]:
    """Return the index of the fact that is the first cause, and the kind of cause.

    A spontaneous event, such as a service failure or a lost node, is a cause itself. Any other failure or move is
    attributed to the last trigger before it. If there are several kinds of trigger, a loss of quorum ranks first, then
    a user's request, then a node that rejoined, then an attribute change.
    """
    first_index = next((index for index, fact in enumerate(facts) if is_problem(fact) or _is_leaving_action(fact)), 0)
    first_fact = facts[first_index]
    if (
        first_fact.kind in _NODE_LOSS_KINDS
        and (loss_index := _loss_start_index(facts[: first_index + 1], first_fact.node)) is not None
    ):
        return loss_index, IncidentCause.NODE_LOST
    if (cause := _inherent_cause(first_fact)) is not None:
        return first_index, cause
    for is_cause, cause in _TRIGGERS:
        if trigger_indexes := [index for index in range(first_index) if is_cause(facts[index])]:
            while len(trigger_indexes) > 1 and _is_same_command(facts[trigger_indexes[-2]], facts[trigger_indexes[-1]]):
                trigger_indexes.pop()
            return trigger_indexes[-1], cause
    return (
        first_index,
        IncidentCause.ACTION_FAILED
        if first_fact.kind is FactKind.ACTION_FAILED
        else IncidentCause.FENCING
        if first_fact.kind is FactKind.FENCING_REQUESTED
        else IncidentCause.UNKNOWN,
    )


_TRIGGERS = (  # (predicate, cause) for each kind of trigger, in order of precedence
    (lambda fact: fact.kind is FactKind.QUORUM_LOST, IncidentCause.QUORUM_LOST),
    (is_operator_request, IncidentCause.USER_REQUEST),
    (lambda fact: fact.kind is FactKind.NODE_REJOINED, IncidentCause.NODE_REJOINED),
    (lambda fact: fact.kind is FactKind.ATTRIBUTE, IncidentCause.ATTRIBUTE_CHANGED),
)


def _loss_start_index(facts: Sequence[Fact], node: str) -> int | None:
    """Return the index of the fact with which the loss of `node` began, or None if it was not lost."""
    if facts[-1].has_rebooted:  # What looked like an exit of its daemons was the end of its reboot.
        return len(facts) - 1
    indexes = [
        index
        for index, fact in enumerate(facts)
        if fact.node == node and fact.kind in (FactKind.NODE_LOST, FactKind.LINK_SILENT)
    ]
    return indexes[0] if any(facts[index].kind is FactKind.NODE_LOST for index in indexes) else None


def _inherent_cause(fact: Fact) -> IncidentCause | None:
    """Return the kind of cause if the fact is a root cause, such as a lost node. Otherwise return None."""
    match fact.kind:
        case FactKind.NODE_LOST | FactKind.WAIT_EXPIRED:
            return IncidentCause.NODE_LOST
        case FactKind.MULTIPLE_ACTIVE:
            return IncidentCause.MULTIPLE_ACTIVE
        case FactKind.CLUSTER_RESTARTED:
            return IncidentCause.CLUSTER_RESTARTED
        case FactKind.ATTRIBUTE if fact.is_expiry:
            return IncidentCause.ATTRIBUTE_CHANGED
        case FactKind.RECORDING_GAP:
            return IncidentCause.RECORDING_GAP
        case FactKind.ACTION_FAILED if fact.interval_ns or fact.operation == "monitor":
            return IncidentCause.SERVICE_FAILED
        case FactKind.MONITOR_RESULT:
            return IncidentCause.SERVICE_FAILED
        case FactKind.FENCING_REQUESTED if is_fencing_requested(fact.reason):
            return IncidentCause.USER_REQUEST
        case FactKind.FENCING_REQUESTED if is_startup_fencing(fact):
            return IncidentCause.FENCING
        case _:
            return None


def _is_leaving_action(fact: Fact) -> bool:
    return fact.kind is FactKind.ACTION_STARTED and fact.operation in LEAVING_OPERATIONS and not fact.is_device


def _is_same_command(earlier: Fact, later: Fact) -> bool:
    return (
        earlier.kind is later.kind
        and (earlier.actor, earlier.reason_text, earlier.node) == (later.actor, later.reason_text, later.node)
        and later.at - earlier.at < SAME_COMMAND_WINDOW_NS
    )


QUIET_PERIOD_NS = 15 * SECOND  # after this long without activity, an unrelated fact starts a new incident
IN_FLIGHT_MAX_NS = 600 * SECOND  # how long an action counts as in flight; its result may have been lost
_EXTERNAL_KINDS = frozenset(
    {
        FactKind.NODE_LOST,
        FactKind.MULTIPLE_ACTIVE,
        FactKind.RECORDING_GAP,
        FactKind.CLUSTER_RESTARTED,
        FactKind.COMMAND,
        FactKind.SHUTDOWN_REQUESTED,
        FactKind.NODE_REJOINED,
        FactKind.ATTRIBUTE,
        FactKind.LINK_SILENT,
    }
)
# these do not count as activity, because they can occur at any time
_BACKGROUND_KINDS = frozenset({FactKind.ATTRIBUTE, FactKind.CONFIGURATION, FactKind.LINK_SILENT})
# these began some time before they were reported
_LATE_REPORTED_KINDS = frozenset({FactKind.NODE_LOST, FactKind.RECORDING_GAP})
_FENCING_OPERATION = "fencing"


def group_into_incidents(facts: Iterable[Fact]) -> list[Incident]:
    """Group facts into incidents, and return these in the order in which they begin."""
    builder = IncidentBuilder()
    for fact in facts:
        builder.add_fact(fact)
    return sorted(builder.finish_all(), key=lambda incident: incident.started_at)


class IncidentDraft:
    """An incident that is still collecting facts."""

    def __init__(self) -> None:
        self.facts: list[Fact] = []
        self.gaps: list[TrackedInterruption] = []
        self.last_activity_at = 0
        # The start times of actions by resource, and of fencings under "", then by (node, operation).
        self.in_flight: dict[str, dict[tuple[str, str], int]] = {}
        self._latest_gaps: dict[ServiceKey, TrackedInterruption] = {}  # Closed ones are removed when they are met.
        self.heading: Incident | None = None  # In the record: the id, the cause and the counters, once it has them.
        self.lost_nodes: set[str] = set()  # lost nodes that are not yet known to be stopped
        self.stopped_nodes: set[str] = set()  # nodes known to be stopped, whose silence is therefore no new loss
        self.failed_devices: set[str] = set()  # fence devices that have failed

    def add_fact(self, fact: Fact, gaps: Sequence[TrackedInterruption]) -> None:
        self.facts.append(fact)
        self.add_gaps(gaps)
        if fact.kind not in _BACKGROUND_KINDS:
            self.last_activity_at = fact.at
        match fact.kind:
            case FactKind.ACTION_STARTED:
                self.in_flight.setdefault(primitive_name(fact.resource), {})[fact.node, fact.operation] = fact.at
            case FactKind.ACTION_COMPLETED | FactKind.ACTION_FAILED:
                self._end_work(primitive_name(fact.resource), fact.node, fact.operation)
            case FactKind.FENCING_REQUESTED:
                self.in_flight.setdefault("", {})[fact.node, _FENCING_OPERATION] = fact.at
            case FactKind.FENCING_FAILED:
                self._end_work("", fact.node, _FENCING_OPERATION)
            case FactKind.NODE_LOST if fact.node not in self.stopped_nodes:
                self.lost_nodes.add(fact.node)
            case _ if fact.kind in LOSS_RESOLVED_KINDS and not (fact.kind is FactKind.WAIT_EXPIRED and fact.is_alive):
                self.lost_nodes.discard(fact.node)
                (self.stopped_nodes.discard if fact.kind is FactKind.NODE_REJOINED else self.stopped_nodes.add)(
                    fact.node
                )
        is_node_down = fact.kind is FactKind.NODE_LOST and not fact.is_alive
        # no result will come from that node
        if is_node_down or fact.kind in (FactKind.FENCED, FactKind.CONFIRMED_OFF):
            self.keep_work(lambda name, node: node != fact.node or (is_node_down and not name))
        if fact.is_device and fact.kind is FactKind.ACTION_FAILED:
            self.failed_devices.add(fact.resource)
        elif fact.is_device and fact.kind is FactKind.ACTION_COMPLETED:
            self.failed_devices.discard(fact.resource)

    def add_gaps(self, gaps: Iterable[TrackedInterruption]) -> None:
        for gap in gaps:
            self.gaps.append(gap)
            if gap.is_open:
                self._latest_gaps[gap.service] = gap

    def keep_work(self, is_pending: Callable[[str, str], bool]) -> None:
        """Forget the work whose (resource, node) is not pending. The resource of a fencing is ""."""
        for name, work in list(self.in_flight.items()):
            for node, operation in list(work):
                if not is_pending(name, node):
                    self._end_work(name, node, operation)

    def _end_work(self, name: str, node: str, operation: str) -> None:
        work = self.in_flight.get(name, {})
        work.pop((node, operation), None)
        if not work:
            self.in_flight.pop(name, None)

    def has_open_gap(self) -> bool:
        while self._latest_gaps:
            if next(reversed(self._latest_gaps.values())).is_open:
                return True
            self._latest_gaps.popitem()
        return False

    def has_work_in_flight(self, now: int) -> bool:
        return any(now - at < IN_FLIGHT_MAX_NS for work in self.in_flight.values() for at in work.values())

    def is_over(self, now: int) -> bool:
        return not (self.lost_nodes or self.failed_devices or self.has_work_in_flight(now) or self.has_open_gap())

    def is_recent(self, now: int) -> bool:
        return bool(self.facts) and now - (self.last_activity_at or self.facts[-1].at) <= QUIET_PERIOD_NS

    def is_related_to(self, fact: Fact) -> bool:
        """Return whether a fact concerns a resource or node that keeps this incident open."""
        name = primitive_name(fact.resource)
        if name:
            gaps = self._latest_gaps.get((name, False)), self._latest_gaps.get((name, True))
            return name in self.in_flight or name in self.failed_devices or any(gap and gap.is_open for gap in gaps)
        return fact.node in self.lost_nodes or (fact.node, _FENCING_OPERATION) in self.in_flight.get("", ())

    def is_completed_request(self, now: int) -> bool:
        """Return whether a requested change has been completed and nothing went wrong."""
        return self.is_over(now) and not self.has_only_triggers and not any(map(is_problem, self.facts))

    @property
    def has_only_triggers(self) -> bool:
        """Return whether it holds only triggers, so that nothing has resulted from them yet."""
        return all(_is_trigger(fact) for fact in self.facts)


class IncidentBuilder:
    """Takes facts in time order and sorts them into incidents."""

    def __init__(self) -> None:
        self._availability = AvailabilityTracker()
        self._drafts: list[IncidentDraft] = []
        self._incidents: list[Incident] = []
        self._now = 0

    def add_fact(self, fact: Fact) -> None:
        self._now = max(self._now, fact.at)
        if fact.kind is FactKind.RECORDING_GAP:
            self._finish_drafts(lambda draft: True, is_truncated=True)
            self._availability = AvailabilityTracker()
        else:
            self._finish_drafts(lambda draft: self._is_complete(draft, fact.at))
        if (
            fact.kind is FactKind.MONITOR_RESULT
            and fact.rc in (OCF_OK, OCF_PROMOTED)
            and (other_nodes := self._availability.duplicate_nodes(fact))
        ):
            nodes = tuple(sorted((*other_nodes, fact.node)))
            fact = msgspec.structs.replace(
                fact, kind=FactKind.MULTIPLE_ACTIVE, reason_text=_format_nodes(nodes), nodes=nodes
            )
        gaps = self._availability.apply_fact(fact)
        if fact.kind is FactKind.MONITOR_RESULT and gaps and not fact.is_comeback:  # A probe found the service stopped.
            fact = msgspec.structs.replace(fact, kind=FactKind.ACTION_FAILED, reason_text=RC_TEXT[OCF_NOT_RUNNING])
        if gaps or fact.kind not in (FactKind.CONFIGURATION, FactKind.MONITOR_RESULT):
            self._add_to_draft(fact, gaps)

    def _is_complete(self, draft: IncidentDraft, now: int) -> bool:
        """Return whether no further fact can belong to a draft."""
        return not draft.is_recent(now) and draft.is_over(now)

    def _add_to_draft(self, fact: Fact, gaps: Sequence[TrackedInterruption]) -> None:
        self._draft_for(fact).add_fact(fact, gaps)

    def finish_all(self) -> list[Incident]:
        self._finish_drafts(lambda draft: True)
        return self._incidents

    def _draft_for(self, fact: Fact) -> IncidentDraft:
        """Return the draft that a fact belongs to.

        Prefer a draft about the same service or node, then a recently active draft. Otherwise create a new one.
        """
        draft = self._find_related(fact)
        if draft is None:
            draft = self._find_active(fact)
            if draft is None:
                self._drafts.append(draft := IncidentDraft())
        elif len(self._drafts) > 1 and not _is_trigger(fact):
            recent_draft = self._find_recent(fact.at)
            if recent_draft and recent_draft is not draft and not recent_draft.gaps and recent_draft.has_only_triggers:
                draft.facts += recent_draft.facts  # such as an operator's commands to fix the incident
                self._drafts.remove(recent_draft)
        return draft

    def _find_related(self, fact: Fact) -> IncidentDraft | None:
        found = next((draft for draft in reversed(self._drafts) if draft.is_related_to(fact)), None)
        if found is None and fact.kind is FactKind.FENCING_REQUESTED and _inherent_cause(fact) is None:
            return self._find_last_failure(fact.node, fact.at)
        return found

    def _find_last_failure(self, node: str, now: int) -> IncidentDraft | None:
        """Return the draft with the latest failed action on a node, among those that are recent or unresolved."""
        failure_times = {
            draft: fact.at
            for draft in self._drafts
            for fact in draft.facts
            if fact.kind is FactKind.ACTION_FAILED
            and fact.node == node
            and (now - fact.at <= QUIET_PERIOD_NS or draft.is_related_to(fact))
        }
        return max(failure_times, key=failure_times.__getitem__, default=None)

    def _find_recent(self, now: int) -> IncidentDraft | None:
        return next((draft for draft in reversed(self._drafts) if draft.is_recent(now)), None)

    def _find_active(self, fact: Fact) -> IncidentDraft | None:
        """Return the draft that takes a fact about a service or node that keeps no incident open."""
        recent_draft = self._find_recent(fact.at)
        if recent_draft is not None and _is_spontaneous(fact) and recent_draft.is_completed_request(fact.at):
            return None  # a new failure does not belong to a planned change that has already succeeded
        if recent_draft is None and not is_external(fact):
            return next((draft for draft in reversed(self._drafts) if draft.has_work_in_flight(fact.at)), None)
        return recent_draft

    def _finish_drafts(self, is_due: Callable[[IncidentDraft], bool], *, is_truncated: bool = False) -> None:
        for draft in [draft for draft in self._drafts if is_due(draft)]:
            self._drafts.remove(draft)
            self._finish_draft(draft, is_truncated)

    def _finish_draft(self, draft: IncidentDraft, is_truncated: bool) -> None:
        if (incident := _build_incident(draft, self._now)) is not None:
            is_unfinished = is_truncated and incident.ended_at is None
            self._incidents.append(msgspec.structs.replace(incident, is_truncated=is_unfinished))


def _format_nodes(nodes: Sequence[str]) -> str:
    *leading_nodes, last_node = nodes
    return f"{', '.join(leading_nodes)} and {last_node}"


def is_external(fact: Fact) -> bool:
    """Return whether a fact originates outside the cluster's own actions."""
    return fact.kind in _EXTERNAL_KINDS or _is_spontaneous(fact)


def _build_incident(draft: IncidentDraft, now: int) -> Incident | None:
    """Build the incident from a draft. Return None if nothing went wrong and nothing moved."""
    facts = draft.facts
    all_interruptions = [gap.interruption for gap in draft.gaps if not gap.is_retracted]
    if not (any(map(is_problem, facts)) or _has_moved(facts) or any(gap.until is None for gap in all_interruptions)):
        return None
    first_index, cause = find_first_cause(facts)
    facts = facts[first_index:]
    started_at = find_start_time(facts)
    interruptions = tuple(sort_interruptions(gap for gap in all_interruptions if gap.detected_at >= started_at))
    is_busy = draft.has_work_in_flight(now)
    is_over = not (
        is_busy or draft.lost_nodes or draft.failed_devices or any(gap.until is None for gap in interruptions)
    )
    return Incident(
        cause=cause,
        facts=tuple(facts),
        started_at=started_at,
        ended_at=find_end_time(facts, interruptions) if is_over else None,
        interruptions=interruptions,
        unfenced_nodes=tuple(sorted(draft.lost_nodes)),
        has_work_in_flight=is_busy,
    )


def find_start_time(facts: Sequence[Fact]) -> int:
    started_at = min(
        (
            fact.last_healthy_at
            for fact in facts
            if (fact.kind in _LATE_REPORTED_KINDS or fact.is_expiry) and fact.last_healthy_at
        ),
        default=facts[0].at,
    )
    return min(started_at, facts[0].at, *(fact.onset.at for fact in facts if fact.onset is not None))


def _has_moved(facts: Sequence[Fact]) -> bool:
    """Return whether a service has moved. A fence device serves nobody, so its move does not count."""
    completed_actions = [fact for fact in facts if fact.kind is FactKind.ACTION_COMPLETED and not fact.is_device]
    departures = {(fact.resource, fact.node) for fact in completed_actions if fact.operation in ("stop", "migrate_to")}
    arrivals = [(fact.resource, fact.node) for fact in completed_actions if fact.operation in ARRIVING_OPERATIONS]
    return any(
        name == resource and target_node != node for name, target_node in arrivals for resource, node in departures
    )


def find_end_time(facts: Sequence[Fact], interruptions: Iterable[Interruption]) -> int:
    """Return the time at which an incident ends, which is that of its last relevant fact or interruption.

    Actions on a node that has rebooted in the meantime do not count.
    """
    end_time, rebooted_nodes, stopped_nodes = facts[0].at, set(), set()
    for fact in facts:
        if fact.kind is FactKind.NODE_REJOINED:
            is_relevant = fact.node not in stopped_nodes
            stopped_nodes.discard(fact.node)
            if fact.has_rebooted:
                rebooted_nodes.add(fact.node)
        elif fact.kind in LOSS_RESOLVED_KINDS:
            is_relevant = True
            stopped_nodes.add(fact.node)
        elif fact.kind is FactKind.ACTION_COMPLETED:
            is_relevant = not fact.is_device and fact.node not in rebooted_nodes
        else:
            is_relevant = fact.kind in PROBLEM_KINDS and not (
                fact.kind is FactKind.NODE_LOST and fact.node in stopped_nodes
            )
        end_time = fact.at if is_relevant else end_time
    return max([end_time, *(interruption.until for interruption in interruptions if interruption.until is not None)])
