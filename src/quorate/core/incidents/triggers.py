"""Decides which earlier events may be named as the cause of an incident. It is not enough that one came shortly before."""

from __future__ import annotations

from collections.abc import Sequence

from quorate.model.ids import SECOND
from quorate.model.incidents import LEAVING_OPERATIONS, Fact, FactKind, is_problem, primitive_name
from quorate.model.incidents.incident_reasons import is_control_change, was_unmonitored

from .configuration import LiveConfiguration
from .entries import is_operator_request

CHANGE_WINDOW_NS = 300 * SECOND  # An older change is not blamed for a failure.
PROMPT_NS = 3 * SECOND  # The cluster begins to act on an event within this time.


def list_possible_causes(facts: Sequence[Fact], configuration: LiveConfiguration) -> list[Fact]:
    """Return the events that can have led to the last fact, which is a failure or the first step of a move."""
    *earlier, last = facts
    events = [fact for fact in earlier if not fact.resource]
    if is_problem(last):
        return [event for event in events if _may_explain_failure(event, last, configuration)]
    causes = [event for event in events if _may_explain_move(event, last, configuration)]
    if not causes:  # Any change of the configuration can shift the balance between the nodes.
        return [event for event in events if event.kind is FactKind.COMMAND and last.at - event.at <= PROMPT_NS]
    verdicts = [event for event in causes if event.kind is FactKind.ATTRIBUTE and event.reason_message]
    if verdicts := [event for event in verdicts if event.node == last.node and last.at - event.at <= PROMPT_NS]:
        # The service leaves a node that has just become unfit, so an earlier command or boot has not moved it.
        return [
            event
            for event in causes
            if event in verdicts or (is_operator_request(event) and last.at - event.at <= PROMPT_NS)
        ]
    # A command on which the cluster did not act gives way to a later event on which it did.
    return [
        event
        for event in causes
        if event.kind is not FactKind.COMMAND
        or causes[-1].at - event.at <= PROMPT_NS
        or last.at - causes[-1].at > PROMPT_NS
        or any(step.resource and event.at <= step.at < causes[-1].at for step in earlier)
    ]


def is_untested(change: Fact, facts: Sequence[Fact]) -> bool:
    """Return whether no monitor can have succeeded between a change and the last fact, which is a failure.

    The log has only the first success of a recurring monitor, so the later ones follow from its interval.
    """
    failure = facts[-1]
    age_ns = failure.at - change.at
    has_just_started = any((step.operation, step.resource) == ("start", failure.resource) for step in facts)
    if failure.interval_ns and not (has_just_started or was_unmonitored(failure)):
        return age_ns <= min(CHANGE_WINDOW_NS, failure.interval_ns + failure.duration_ns + PROMPT_NS)
    return age_ns <= CHANGE_WINDOW_NS


def _may_explain_failure(event: Fact, failure: Fact, configuration: LiveConfiguration) -> bool:
    match event.kind:
        case FactKind.ATTRIBUTE:  # An agent's attribute can explain a move, but no failure.
            return is_operator_request(event)
        case FactKind.NODE_REJOINED:
            return event.node == failure.node
        case FactKind.COMMAND if event.changes and failure.resource:
            # A request to stop explains why a stop was tried. A request to start breaks nothing.
            is_leaving = failure.operation in LEAVING_OPERATIONS
            lines = [line for line in event.changes if is_leaving or not is_control_change(line)]
            return _may_affect(lines, failure, configuration)
        case _:
            return True


def _may_explain_move(event: Fact, step: Fact, configuration: LiveConfiguration) -> bool:
    match event.kind:
        case FactKind.ATTRIBUTE if not is_operator_request(event):
            # The agent of a promotable clone can turn any attribute into a promotion score.
            return step.operation == "demote" or configuration.is_attribute_used(event.operation)
        case FactKind.COMMAND if event.changes:
            return _may_affect(event.changes, step, configuration)
        case _:
            return True


def _may_affect(lines: Sequence[str], step: Fact, configuration: LiveConfiguration) -> bool:
    object_ids = dict.fromkeys(line.partition(":")[0] for line in lines)
    return any(configuration.may_affect(object_id, primitive_name(step.resource)) for object_id in object_ids)
