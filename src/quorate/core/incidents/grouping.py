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

from .availability import AvailabilityTracker, TrackedInterruption, sort_interruptions
from .entries import RC_NOT_RUNNING, RC_RUNNING, RC_RUNNING_PROMOTED, is_operator_request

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
    )


def _first_cause(facts: Sequence[Fact]) -> tuple[int, IncidentCause]:
    """Return the index of the fact that is the first cause, and the kind of cause.

    A spontaneous event, such as a service failure or a lost node, is a cause itself. Any other failure or move is
    attributed to the last trigger before it. If there are several kinds of trigger, a user's request ranks first, then
    a node that rejoined, then an attribute change.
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
    (is_operator_request, IncidentCause.USER_REQUEST),
    (lambda fact: fact.kind is FactKind.NODE_REJOINED, IncidentCause.NODE_REJOINED),
    (lambda fact: fact.kind is FactKind.ATTRIBUTE, IncidentCause.ATTRIBUTE_CHANGED),
)


def _loss_start_index(facts: Sequence[Fact], node: str) -> int | None:
    """Return the index of the fact with which the loss of `node` began, or None if it was not lost."""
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
        case FactKind.RECORDING_GAP:
            return IncidentCause.RECORDING_GAP
        case FactKind.ACTION_FAILED if fact.interval_ns or fact.operation == "monitor":
            return IncidentCause.SERVICE_FAILED
        case FactKind.FENCING_REQUESTED if is_fencing_requested(fact.reason):
            return IncidentCause.USER_REQUEST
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
        FactKind.COMMAND,
        FactKind.SHUTDOWN_REQUESTED,
        FactKind.NODE_REJOINED,
        FactKind.ATTRIBUTE,
        FactKind.LINK_SILENT,
    }
)
# these do not count as activity, because they can occur at any time
_BACKGROUND_KINDS = frozenset(
    {FactKind.ATTRIBUTE, FactKind.CONFIGURATION, FactKind.MONITOR_RESULT, FactKind.LINK_SILENT}
)
# these began some time before they were reported
_LATE_REPORTED_KINDS = frozenset({FactKind.NODE_LOST, FactKind.RECORDING_GAP})
_FENCING_OPERATION = "fencing"


def group_into_incidents(facts: Iterable[Fact]) -> list[Incident]:
    """Group facts into incidents, and return these in the order in which they begin."""
    builder = _IncidentBuilder()
    for fact in facts:
        builder.add_fact(fact)
    return sorted(builder.finish_all(), key=lambda incident: incident.started_at)


class _IncidentDraft:
    """An incident that is still collecting facts."""

    def __init__(self) -> None:
        self.facts: list[Fact] = []
        self.gaps: list[TrackedInterruption] = []
        self.last_activity_at = 0
        # start times of actions and fencings, by (resource, node, operation)
        self.in_flight: dict[tuple[str, str, str], int] = {}
        self.lost_nodes: set[str] = set()  # lost nodes that are not yet known to be stopped
        self.stopped_nodes: set[str] = set()  # nodes known to be stopped, whose silence is therefore no new loss
        self.failed_devices: set[str] = set()  # fence devices that have failed

    def add_fact(self, fact: Fact, gaps: Sequence[TrackedInterruption]) -> None:
        self.facts.append(fact)
        self.gaps += gaps
        if fact.kind not in _BACKGROUND_KINDS:
            self.last_activity_at = fact.at
        match fact.kind:
            case FactKind.ACTION_STARTED:
                self.in_flight[primitive_name(fact.resource), fact.node, fact.operation] = fact.at
            case FactKind.ACTION_COMPLETED | FactKind.ACTION_FAILED:
                self.in_flight.pop((primitive_name(fact.resource), fact.node, fact.operation), None)
            case FactKind.FENCING_REQUESTED:
                self.in_flight["", fact.node, _FENCING_OPERATION] = fact.at
            case FactKind.FENCING_FAILED:
                self.in_flight.pop(("", fact.node, _FENCING_OPERATION), None)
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
            self.in_flight = {
                key: at
                for key, at in self.in_flight.items()
                if key[1] != fact.node or (is_node_down and key[2] == _FENCING_OPERATION)
            }
        if fact.is_device and fact.kind is FactKind.ACTION_FAILED:
            self.failed_devices.add(fact.resource)
        elif fact.is_device and fact.kind is FactKind.ACTION_COMPLETED:
            self.failed_devices.discard(fact.resource)

    def has_work_in_flight(self, now: int) -> bool:
        return any(now - at < IN_FLIGHT_MAX_NS for at in self.in_flight.values())

    def is_over(self, now: int) -> bool:
        return not (
            self.lost_nodes
            or self.failed_devices
            or self.has_work_in_flight(now)
            or any(gap.is_open for gap in self.gaps)
        )

    def is_recent(self, now: int) -> bool:
        return bool(self.facts) and now - (self.last_activity_at or self.facts[-1].at) <= QUIET_PERIOD_NS

    def is_related_to(self, fact: Fact) -> bool:
        """Return whether a fact concerns a resource or node that keeps this incident open."""
        name = primitive_name(fact.resource)
        if name:
            is_open = name in self.failed_devices or any(
                gap.is_open and gap.interruption.resource == name for gap in self.gaps
            )
            return is_open or any(name == key[0] for key in self.in_flight)
        return bool(fact.node) and (
            fact.node in self.lost_nodes
            or any(fact.node == key[1] for key in self.in_flight if key[2] == _FENCING_OPERATION)
        )

    def is_completed_request(self, now: int) -> bool:
        """Return whether a requested change has been completed and nothing went wrong."""
        return self.is_over(now) and not self.has_only_triggers and not any(map(is_problem, self.facts))

    @property
    def has_only_triggers(self) -> bool:
        """Return whether it holds only triggers, so that nothing has resulted from them yet."""
        return all(_is_trigger(fact) for fact in self.facts)


class _IncidentBuilder:
    """Takes facts in time order and sorts them into incidents."""

    def __init__(self) -> None:
        self._availability = AvailabilityTracker()
        self._drafts: list[_IncidentDraft] = []
        self._incidents: list[Incident] = []
        self._now = 0

    def add_fact(self, fact: Fact) -> None:
        self._now = max(self._now, fact.at)
        if fact.kind is FactKind.RECORDING_GAP:
            self._finish_drafts(lambda draft: True, is_truncated=True)
            self._availability = AvailabilityTracker()
        else:
            self._finish_drafts(lambda draft: draft.is_over(fact.at) and not draft.is_recent(fact.at))
        if (
            fact.kind is FactKind.MONITOR_RESULT
            and fact.rc in (RC_RUNNING, RC_RUNNING_PROMOTED)
            and (other_nodes := self._availability.duplicate_nodes(fact))
        ):
            nodes = tuple(sorted((*other_nodes, fact.node)))
            fact = msgspec.structs.replace(
                fact, kind=FactKind.MULTIPLE_ACTIVE, reason_text=_format_nodes(nodes), nodes=nodes
            )
        gaps = self._availability.apply_fact(fact)
        if fact.kind is FactKind.MONITOR_RESULT and gaps:  # a probe found the service unexpectedly stopped
            fact = msgspec.structs.replace(fact, kind=FactKind.ACTION_FAILED, reason_text=RC_TEXT[RC_NOT_RUNNING])
        if fact.kind not in (FactKind.CONFIGURATION, FactKind.MONITOR_RESULT):
            self._draft_for(fact).add_fact(fact, gaps)

    def finish_all(self) -> list[Incident]:
        self._finish_drafts(lambda draft: True)
        return self._incidents

    def _draft_for(self, fact: Fact) -> _IncidentDraft:
        """Return the draft that a fact belongs to.

        Prefer a draft about the same service or node, then a recently active draft. Otherwise create a new one.
        """
        related_draft = next((draft for draft in reversed(self._drafts) if draft.is_related_to(fact)), None)
        recent_draft = next((draft for draft in reversed(self._drafts) if draft.is_recent(fact.at)), None)
        if related_draft is not None:
            if (
                recent_draft is not None
                and recent_draft is not related_draft
                and recent_draft.has_only_triggers
                and not _is_trigger(fact)
            ):
                related_draft.facts += recent_draft.facts  # such as an operator's commands to fix the incident
                self._drafts.remove(recent_draft)
            return related_draft
        if recent_draft is not None and _is_spontaneous(fact) and recent_draft.is_completed_request(fact.at):
            recent_draft = None  # a new failure does not belong to a planned change that has already succeeded
        elif recent_draft is None and not _is_external(fact):
            recent_draft = next((draft for draft in reversed(self._drafts) if draft.has_work_in_flight(fact.at)), None)
        if recent_draft is None:
            recent_draft = _IncidentDraft()
            self._drafts.append(recent_draft)
        return recent_draft

    def _finish_drafts(self, is_due: Callable[[_IncidentDraft], bool], *, is_truncated: bool = False) -> None:
        for draft in [draft for draft in self._drafts if is_due(draft)]:
            self._drafts.remove(draft)
            if (incident := _build_incident(draft, self._now)) is not None:
                is_unfinished = is_truncated and incident.ended_at is None
                self._incidents.append(
                    msgspec.structs.replace(incident, is_truncated=True) if is_unfinished else incident
                )


def _format_nodes(nodes: Sequence[str]) -> str:
    *leading_nodes, last_node = nodes
    return f"{', '.join(leading_nodes)} and {last_node}"


def _is_external(fact: Fact) -> bool:
    """Return whether a fact originates outside the cluster's own actions."""
    return fact.kind in _EXTERNAL_KINDS or (fact.kind is FactKind.ACTION_FAILED and bool(fact.interval_ns))


def _build_incident(draft: _IncidentDraft, now: int) -> Incident | None:
    """Build the incident from a draft. Return None if nothing went wrong and nothing moved."""
    facts = draft.facts
    all_interruptions = [gap.interruption for gap in draft.gaps if not gap.is_retracted]
    if not (any(map(is_problem, facts)) or _has_moved(facts) or any(gap.until is None for gap in all_interruptions)):
        return None
    first_index, cause = _first_cause(facts)
    facts = facts[first_index:]
    started_at = min(
        (fact.last_healthy_at for fact in facts if fact.kind in _LATE_REPORTED_KINDS and fact.last_healthy_at),
        default=facts[0].at,
    )
    started_at = min(started_at, facts[0].at, *(fact.onset.at for fact in facts if fact.onset is not None))
    interruptions = tuple(sort_interruptions(gap for gap in all_interruptions if gap.detected_at >= started_at))
    is_busy = draft.has_work_in_flight(now)
    is_over = not (
        is_busy or draft.lost_nodes or draft.failed_devices or any(gap.until is None for gap in interruptions)
    )
    return Incident(
        cause=cause,
        facts=tuple(facts),
        started_at=started_at,
        ended_at=_end_time(facts, interruptions) if is_over else None,
        interruptions=interruptions,
        unfenced_nodes=tuple(sorted(draft.lost_nodes)),
        has_work_in_flight=is_busy,
    )


def _has_moved(facts: Sequence[Fact]) -> bool:
    """Return whether a service has moved. A fence device serves nobody, so its move does not count."""
    completed_actions = [fact for fact in facts if fact.kind is FactKind.ACTION_COMPLETED and not fact.is_device]
    departures = {(fact.resource, fact.node) for fact in completed_actions if fact.operation in ("stop", "migrate_to")}
    arrivals = [(fact.resource, fact.node) for fact in completed_actions if fact.operation in ARRIVING_OPERATIONS]
    return any(
        name == resource and target_node != node for name, target_node in arrivals for resource, node in departures
    )


def _end_time(facts: Sequence[Fact], interruptions: Iterable[Interruption]) -> int:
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
