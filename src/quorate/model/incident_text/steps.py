"""Formats the steps of an incident, for `quorate explain --incident` and `crm history`.

A node's *promise* is its guarantee to stop its services or self-fence within a known time after it loses contact.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import takewhile

from quorate.model.entries import ServiceEvent
from quorate.model.ids import SECOND
from quorate.model.incidents import Fact, FactKind
from quorate.model.incidents.incident_reasons import list_started_resources
from quorate.model.state.fencings import STILL_RUNNING_REASON, WATCHDOG_DEVICE
from quorate.model.words import in_words, message_or_fallback

COMMAND_LENGTH_MAX = 100
NAMED_MAX = 3  # Further actions or changes in one line are only counted.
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


def format_seconds(ns: int) -> str:
    return f"{ns / SECOND:.1f} s"


def format_step(fact: Fact, *, is_fence_target: bool, is_cause: bool) -> str:
    """Return the timeline text for a fact, or "" if it is not worth showing.

    `is_fence_target` means that the node is to be fenced, so that its silence is expected. An attribute is shown
    only if it `is_cause`, that is, if it made the cluster act.
    """
    match fact.kind:
        case FactKind.LINK_SILENT:
            return "" if is_fence_target else f"{fact.node} is not heard on {fact.reason_text}"
        case FactKind.NODE_LOST if fact.is_alive:
            return f"quorate has exited on {fact.node}, but the machine is still running"
        case FactKind.NODE_LOST if fact.sides and fact.sides[0].has_own_fault and not is_fence_target:
            return f"{fact.sides[0].nodes[0]} LOST CONTACT with {fact.node}"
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
                f"{fact.operation} of {fact.resource} on {fact.node} FAILED after {format_seconds(fact.duration_ns)}: "
                f"{format_reason(fact)}"
            )
        case FactKind.MONITOR_RESULT if fact.is_comeback:
            return f"{fact.resource} was down on {fact.node}, and was restarted outside the cluster"
        case FactKind.SERVICE_EVENT if fact.event is not None:
            return format_event(fact, fact.event) + (
                "" if fact.event.is_confirmed else "; no monitor ran at once to confirm a failure"
            )
        case FactKind.ACTION_COMPLETED:
            return (
                ""
                if fact.is_device
                else f"{fact.resource} {_PAST_TENSE[fact.operation]} on {fact.node} (it took {format_seconds(fact.duration_ns)})"
            )
        case FactKind.MULTIPLE_ACTIVE:
            return f"{fact.resource} WAS FOUND RUNNING on {fact.reason_text} at once"
        case FactKind.FENCING_REQUESTED:
            delay_text = (
                f". {fact.actor or 'The other node'} waits up to {format_seconds(fact.fencing_delay_ns)} first, "
                f"unless it finds {fact.node} off: "
                "they must not fence each other"
            )
            delay_suffix = delay_text if fact.fencing_delay_ns > 0 else ""
            details = (f" by {fact.actor}" if fact.actor else "") + (
                f", because {format_reason(fact)}" if fact.reason else ""
            )
            return f"{fact.node} is to be fenced ({fact.operation}){details}{delay_suffix}"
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
                f"{format_reason(fact) or 'no reason was given'}"
            )
        case FactKind.CONFIRMED_OFF:
            return f"a person has confirmed that {fact.node} is off"
        case FactKind.FAILOVER_DECISION:
            return format_operator_decision(fact)
        case FactKind.WAIT_EXPIRED if fact.reason_text == "stonith-disabled":
            return f"{fact.node} is assumed to be off without proof, because fencing is disabled"
        case FactKind.WAIT_EXPIRED:
            return f"{fact.node} counts as lost: {fact.reason_text}"
        case FactKind.SHUTDOWN_REQUESTED:
            return f"{fact.node} is to be stopped{format_stop_cause(fact)}"
        case FactKind.COMMAND:
            return format_change(fact)
        case FactKind.QUORUM_LOST:
            return f"the partition of {', '.join(fact.nodes) or fact.node} LOST QUORUM, and may not keep its services"
        case FactKind.CLUSTER_RESTARTED if fact.reason:
            return format_reason(fact)
        case FactKind.CLUSTER_RESTARTED:
            return f"{', '.join(fact.nodes)} BOOTED WITHOUT A CLEAN SHUTDOWN, and reached no node that had kept running"
        case FactKind.ATTRIBUTE if is_cause:
            return format_attribute(fact) + (f", by {fact.actor}" if fact.actor else "")
        case FactKind.RECORDING_GAP:
            hint = f". To see what happened, run this command on {fact.actor}" if fact.actor else ""
            return f"{fact.node} has booted. It has no record of the last {format_seconds(fact.duration_ns)}{hint}"
        case _:
            return ""


def format_event(fact: Fact, event: ServiceEvent) -> str:
    template = _EVENT_TEMPLATES.get(event.kind, _EVENT_TEMPLATES["service"])  # A later release may know more kinds.
    return template.format(name=event.name, resource=fact.resource, node=fact.node)


def format_stop_cause(fact: Fact) -> str:
    """Describe what made a node leave. Log entries from earlier releases do not record it."""
    if fact.signal is not None:
        return f" by a signal, {fact.signal.format()}"
    return f" by a person ({fact.actor})" if fact.actor else ""


def format_pending_actions(fact: Fact, timeline: Sequence[Fact]) -> str:
    """Name the actions that were in flight on a node when it got a signal or was lost. One of those actions may be the
    cause.
    """
    if fact.signal is None and fact.kind is not FactKind.NODE_LOST:
        return ""
    earlier_facts = list(takewhile(lambda other: other is not fact, timeline))
    actions = [
        f"the {action.operation} of {action.resource}"
        for action in pending_actions(earlier_facts)
        if action.node == fact.node
    ]
    if len(actions) > NAMED_MAX + 1:
        actions[NAMED_MAX:] = [f"{len(actions) - NAMED_MAX} more actions"]
    return f", during {' and '.join(actions)}" if actions else ""


def pending_actions(facts: Sequence[Fact]) -> list[Fact]:
    """Return the actions on services that have begun and have no result after these facts."""
    actions: dict[tuple[str, str, str], Fact] = {}
    for fact in facts:
        key = fact.node, fact.operation, fact.resource
        if fact.kind is FactKind.ACTION_STARTED and not fact.is_device:
            actions[key] = fact
        elif fact.kind in (FactKind.ACTION_COMPLETED, FactKind.ACTION_FAILED):
            actions.pop(key, None)
        elif fact.kind in (FactKind.FENCED, FactKind.CONFIRMED_OFF, FactKind.NODE_REJOINED):
            actions = {key: action for key, action in actions.items() if action.node != fact.node}
    return list(actions.values())


def format_operator_decision(fact: Fact) -> str:
    decision = "allowed the failover from" if fact.reason_text == "now" else "refused the failover from"
    return f"{fact.actor or 'a person'} {decision} {fact.node}"


def format_attribute(fact: Fact) -> str:
    if fact.reason_message:
        return format_reason(fact)
    return f"attribute {fact.reason_text}" + (f" on {fact.node}" if fact.node else "")


def format_reason(fact: Fact) -> str:
    """Return the reason in this release's words, or as it was stored if this release lacks the message."""
    return in_words(message_or_fallback(fact.reason_message, fact.reason_text))


def format_change(fact: Fact) -> str:
    """Say who changed the configuration, with which command, and what changed."""
    command = "in the console" if fact.reason_text.startswith("staged change ") else shorten(fact.reason_text)
    actor, source = fact.actor or "somebody", f" ({command})" if command else ""
    if names := list_started_resources(fact):
        return f"{actor} asked to start {', '.join(names)}{source}"
    changes = [_drop_repeated_name(line) for line in fact.changes[:NAMED_MAX]]
    if len(fact.changes) > NAMED_MAX:
        changes.append(f"and {len(fact.changes) - NAMED_MAX} more")
    text = f"{actor} changed the configuration{source}"
    return f"{text}: {'; '.join(changes)}" if changes else text


def shorten(text: str, length_max: int = COMMAND_LENGTH_MAX) -> str:
    return text if len(text) <= length_max else f"{text[: length_max - 3]}..."


def _drop_repeated_name(change: str) -> str:
    """Turn "vip: ip=A (was ip=B)" into "vip: ip=A (was B)", unless the former value is empty."""
    name = change.partition("=")[0].rpartition(" ")[2]
    new, separator, former = change.rpartition(f" (was {name}=")
    return f"{new} (was {former}" if separator and former != ")" else change
