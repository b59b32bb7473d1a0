"""Formats the result of `quorate explain` as sentences.

Each sentence is built from one cause (`ExplainedCause`) or one `Trial`, a change that was tried on a copy of the CIB.
This module adds no information of its own.

`say` builds a localized message from its key in `model/words/english/why.py`, and `in_words` turns a message into text.
The placeholder `points` is a formatted score.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.values import format_score
from quorate.model.words import in_words

from . import drbd
from .explanation import ExplainedCause, Explanation, NodeRating
from .promotion import InstanceRating, Promotion
from .trials import Trial

_BAN_CODES = ("why.banned-by-failure", "why.banned-unless-last")


def format_lines(
    name: str,
    explanations: list[Explanation],
    trials: list[Trial],
    node: str | None,
    promotion: Promotion | None = None,
) -> Iterator[str]:
    """Yield the output lines for a resource: each primitive, the promotion, then the changes that would move it."""
    for position, explanation in enumerate(explanations):
        if position:
            yield ""
        yield from _format_primitive(explanation, node)
    yield ""
    if promotion is not None and promotion.instances:
        yield f"Promotion in {promotion.resource} (promoted-max={promotion.promoted_max}, the highest total wins):"
        yield from (line for rating in promotion.instances for line in _format_rating(rating, "total"))
        yield ""
    if trials and trials[0].parts:
        # The sentence ends with the nodes on which the resource would then run.
        yield f"No single change of those tried would bring {name} back, but these together would, to {_format_outcome(trials[0])}:"
        yield from (line for trial in trials[0].parts for line in _format_trial(trial, ""))
    elif trials:
        yield f"What would change where {name} is:"
        yield from (line for trial in trials for line in _format_trial(trial, f" -> {_format_outcome(trial)}"))
    else:
        yield f"No single change of those tried would {'bring ' + name + ' to or from ' + node if node else 'move ' + name}"


def _format_trial(trial: Trial, outcome: str) -> Iterator[str]:
    yield f"  * {format_change(trial)}{outcome}"
    if trial.remedy:
        yield f"      {trial.remedy}"


def _format_outcome(trial: Trial) -> str:
    reopened_text = f"; {', '.join(trial.reopened_nodes)} would be open to it again" if trial.reopened_nodes else ""
    return f"{', '.join(trial.target_nodes) or 'stopped'}{'; the cluster would act on it again' if trial.unblocks else ''}{reopened_text}"


def _format_primitive(explanation: Explanation, node: str | None) -> Iterator[str]:
    yield format_headline(explanation)
    for cause in (*explanation.blocked, *explanation.failures):
        yield f"  {format_cause(cause)}"
    for cause in explanation.not_running:
        is_running = explanation.running_on and not (explanation.has_failed or lost_node_state(explanation))
        label = "does not keep running" if is_running else "does not run"
        yield f"  {label}: {format_cause(cause)}"
    for cause in explanation.not_promoted:
        yield f"  is not promoted: {format_cause(cause)}"
    for cause in explanation.prerequisites:
        prerequisite = f"{cause.node} is fenced" if cause.kind == "fencing" else format_cause(cause)
        yield f"  first {prerequisite}; if that fails, it does not start"
    for rating in sorted(explanation.nodes, key=lambda rating: rating.verdict != "chosen"):
        if node is None or rating.node == node or rating.verdict == "chosen":
            yield from _format_rating(rating, "score")


def format_headline(explanation: Explanation) -> str:
    """Return the line that says where a resource is and where it will be. For a lost node, it says only what ran there
    before.
    """
    current = f"{explanation.role} on {', '.join(explanation.running_on)}" if explanation.running_on else "Stopped"
    planned = (
        f"{explanation.next_role} on {explanation.node}"
        if explanation.node is not None and not explanation.not_running
        else "Stopped"
    )
    planned = current if any(cause.kind == "waiting" for cause in explanation.not_running) else planned
    if node_state := lost_node_state(explanation):
        return (
            f"{explanation.resource}: was {current}, which is "
            f"{node_state}{f'; will be {planned}' if planned not in (current, 'Stopped') else ''}"
        )
    nodes = ", ".join(explanation.running_on)
    if explanation.has_failed:
        is_left_alone = any(cause.kind != "multiple-active" for cause in explanation.blocked)
        outlook = "the cluster does not act on it" if is_left_alone else f"will be {planned}"
        return f"{explanation.resource}: has FAILED on {nodes}, {outlook}"
    state = f"starting on {nodes}" if explanation.is_starting and nodes else current
    return f"{explanation.resource}: is {state}" + (f", will be {planned}" if current != planned else "")


def lost_node_state(explanation: Explanation) -> str:
    """Return "lost" or "offline" if that is the state of all nodes on which the resource ran, else ""."""
    kinds = {rating.node: {cause.kind for cause in rating.causes} for rating in explanation.nodes}
    kinds_per_node = [kinds.get(name, set()) for name in explanation.running_on]
    if not kinds_per_node or not all({"node-unclean", "node-offline"} & node_kinds for node_kinds in kinds_per_node):
        return ""
    return "lost" if any("node-unclean" in node_kinds for node_kinds in kinds_per_node) else "offline"


def _format_rating(rating: NodeRating | InstanceRating, score_label: str) -> Iterator[str]:
    score = "no score" if rating.score is None else f"{score_label} {format_score(rating.score)}"
    labels = {"chosen": "chosen", "possible": "possible", "forbidden": "not possible", "unavailable": "not available"}
    yield f"  {rating.node}: {labels[rating.verdict]}, {score}"
    for node_cause in rating.causes:
        yield f"    - {format_cause(node_cause)}"


def format_cause(cause: ExplainedCause) -> str:
    """Return one cause as text."""
    return in_words(cause_message(cause))


def cause_message(cause: ExplainedCause) -> Sentence:
    """Return one cause as a localized message."""
    subject, resource, node = cause.subject or "", cause.resource or "", cause.node or ""
    score_text = "" if cause.score is None else f" ({'+' if cause.score > 0 else ''}{format_score(cause.score)})"
    detail_text: LocalizedText = (
        cause.localized_detail if isinstance(cause.localized_detail, Sentence) else cause.detail or ""
    )
    detail: LocalizedText = say("reasons.detail", text=detail_text) if detail_text else ""
    if (cause.kind == "address" or cause.kind.startswith(drbd.CAUSE_KIND_PREFIX)) and isinstance(detail_text, Sentence):
        return detail_text
    return (
        _score_message(cause, score_text, detail_text, detail)
        or _promotion_message(cause, score_text)
        or _failure_message(cause, detail_text, detail)
        or _requirement_message(cause, detail_text)
        or _node_message(cause.kind, node, subject, detail)
        or _resource_message(cause, subject, resource, score_text, detail)
        or say("why.other", text=f"{cause.kind}{' ' + subject if subject else ''}{score_text}{in_words(detail)}")
    )


def _score_message(
    cause: ExplainedCause, score_text: str, detail_text: LocalizedText, detail: LocalizedText
) -> Sentence | None:
    """Return the message for a cause that rates or excludes nodes, or None for other kinds."""
    subject, resource, node = cause.subject or "", cause.resource or "", cause.node or ""
    match cause.kind:
        case "location" if detail_text:
            return say("why.attribute", detail=detail_text, node=node, subject=subject, points=score_text)
        case "health-check":
            return say("health.preference", points=score_text)
        case "files":
            return say("files.lacking", node=node)
        case "health":
            value = detail_text or say("why.no-attribute")
            return say("why.health", node=node, value=value, subject=subject, points=score_text)
        case "location":
            return say("why.location", subject=subject, points=score_text)
        case "colocation" if detail_text == "implied":  # For example, between the members of a group.
            return say("why.together", resource=resource, points=score_text)
        case "colocation":
            return say("why.colocation", subject=subject, resource=resource, points=score_text)
        case "stickiness":
            return say("why.stickiness", subject=subject, resource=resource, points=score_text)
        case "best":
            return say("why.best", node=node, points=score_text)
        case "asymmetric":
            return say("why.asymmetric", subject=subject)
        case "utilization":
            return say("why.utilization", detail=detail)
        case "no-node":
            return say("why.no-node")
        case "forbidden":
            return say("why.forbidden", resource=resource, subject=subject)
    return None


def _promotion_message(cause: ExplainedCause, score_text: str) -> Sentence | None:
    """Return the message for a cause that concerns the promoted role, or None for other kinds."""
    subject, resource, node = cause.subject or "", cause.resource or "", cause.node or ""
    match cause.kind:
        case "promotion" if subject:
            return say("why.promotion-attribute", subject=subject, points=score_text)
        case "promotion":
            return say("why.promotion", points=score_text)
        case "promotion-unscored":
            return say("why.promotion-unscored", subject=subject, points=score_text)
        case "promotion-dependent":
            return say("why.promotion-dependent", resource=resource, subject=subject, points=score_text)
        case "promotion-neighbour":
            return say("why.promotion-neighbour", resource=resource, points=score_text)
        case "promotion-target-role":
            return say("why.promotion-target-role", resource=resource, points=score_text)
        case "promotion-fixed":
            return say("why.promotion-fixed", points=score_text)
        case "promotion-tie":
            return say("why.promotion-tie", node=node)
        case "promotion-taken":
            return say("why.promotion-taken", resource=resource, node=node)
        case "promotion-limit":
            return say("why.promotion-limit", subject=subject, resource=resource)
        case "promotion-incomplete":
            return say("why.promotion-incomplete", resource=resource)
        case "promotion-held":
            return say("why.promotion-held")
        case "promotion-stickiness":
            return say("why.promotion-stickiness")
    return None


def _failure_message(cause: ExplainedCause, detail_text: LocalizedText, detail: LocalizedText) -> Sentence | None:
    """Return the message for a failure or its consequence, or None for other kinds."""
    subject, resource, node = cause.subject or "", cause.resource or "", cause.node or ""
    match cause.kind:
        case "fail-count" if isinstance(detail_text, Sentence) and detail_text.code in _BAN_CODES:
            return detail_text
        case "fail-count":
            return say("why.fail-count", subject=subject, detail=detail)
        case "failure":
            return say("why.failure", subject=_operation_name(subject), node=node, detail=detail)
        case "service-down":
            return say("healing.service-down", resource=resource, node=node)
        case "service-unstable":
            return say("healing.service-unstable", resource=resource, node=node)
        case "retry" if isinstance(cause.localized_detail, Sentence):
            return cause.localized_detail
        case "failed" if cause.underlying_cause is not None:
            return say("why.failed", resource=resource, cause=cause_message(cause.underlying_cause))
        case "on-fail":
            return say(
                "why.reconnect" if subject == "reconnect_interval" else "why.on-fail",
                subject=subject,
                resource=resource,
            )
    return None


def _requirement_message(cause: ExplainedCause, detail_text: LocalizedText) -> Sentence | None:
    """Return the message for an unmet requirement of a start, or None for other kinds."""
    subject, resource = cause.subject or "", cause.resource or ""
    match cause.kind:
        case "fencing":
            return say("why.fencing", detail=detail_text, subject=subject)
        case "undefended":  # a two-node cluster has no protection against split brain
            return say("why.undefended", subject=subject, detail=detail_text)
        case "quorum":
            return say("why.quorum", subject=subject, detail=detail_text)
        case "ticket":
            return say("why.ticket", resource=resource, detail=detail_text, subject=subject)
        case "option":
            return say("why.cluster-nodes-only") if subject == "remote-node" else say("why.option", subject=subject)
        case "waiting":
            return say("why.waiting")
        case "unsupported":
            return say("why.unsupported")
        case "connection":
            return say("why.connection", resource=resource)
        case "needs" if cause.underlying_cause is not None:
            return say("why.needs", resource=resource, cause=cause_message(cause.underlying_cause))
    return None


def _operation_name(key: str) -> LocalizedText:
    """Return "monitor of web" for an operation key such as `web_monitor_10000`. Other text is returned unchanged."""
    match = re.fullmatch(r"(.+?)_(migrate_to|migrate_from|[^_]+)_\d+", key)
    return say("why.operation", operation=match[2], resource=match[1]) if match else key


def _node_message(kind: str, node: str, subject: str, detail: LocalizedText) -> Sentence | None:
    """Return the message for a cause that lies in a node's state, or None for other kinds."""
    match kind:
        case "node-offline":
            return say("why.node-offline", node=node)
        case "node-unclean":
            return say("why.node-unclean", node=node, detail=detail)
        case "node-shutdown":
            return say("why.node-shutdown", node=node)
        case "standby":
            return say("why.standby", node=node, subject=subject)
        case "maintenance" if node:
            return say("why.node-maintenance", node=node)
        case "maintenance":
            return say("why.maintenance", subject=subject)
        case "shutdown-lock":
            return say("why.shutdown-lock", node=node)
    return None


def _resource_message(
    cause: ExplainedCause, subject: str, resource: str, score_text: str, detail: LocalizedText
) -> Sentence | None:
    """Return the message for a cause that lies in the resource or in one that must start first, or None for other
    kinds.
    """
    detail_text = cause.detail or ""
    resource_name: LocalizedText = resource or say("why.it")
    match cause.kind:
        case "unmanaged":
            return say("why.unmanaged", subject=subject or "is-managed", resource=resource_name, points=score_text)
        case "blocked":
            on_node: LocalizedText = say("why.on", node=cause.node) if cause.node else ""
            by_failure: LocalizedText = (
                say("why.by-failed", subject=_operation_name(subject), where=on_node) if subject else ""
            )
            return say("why.blocked", resource=resource, by=by_failure, detail=detail)
        case "target-role":
            return say("why.target-role", resource=resource_name)
        case "ordering" if detail_text:
            return say("why.clone-min", subject=subject, count=cause.score or 0, resource=resource, detail=detail_text)
        case "ordering":
            return say("why.ordering", subject=subject, resource=resource)
        case "clone-limit" if subject == "clone-max":
            return say("why.clone-max", resource=resource, count=cause.score or 0)
        case "clone-limit":
            return say("why.clone-limit", resource=resource)
        case "not-promoted":
            return say("why.not-promoted", detail=detail_text, resource=resource, subject=subject)
        case "removed":
            return say("why.removed", resource=resource)
        case "multiple-active":
            return say("why.multiple-active", resource=resource, detail=detail_text, subject=subject)
    return None


def format_change(trial: Trial) -> str:
    return in_words(change_message(trial))


def change_message(trial: Trial) -> Sentence:
    """Return a trial's change as a localized message."""
    subject, node = trial.subject, trial.node or ""
    match trial.kind:
        case "constraint-removed":
            return say("why.if-no-constraint", subject=subject)
        case "attribute":
            return say("why.if-attribute", subject=subject, node=node)
        case "ticket-granted":
            return say("why.if-ticket", subject=subject)
        case "fencing-device":
            return say("why.if-device")
        case "meta" | "option":
            return say("why.if-set", subject=subject)
        # the failure will recur unless its cause is fixed first
        case "cleaned-up" if trial.cause is not None:
            return say("why.if-mended", subject=subject, node=node, cause=cause_message(trial.cause))
        case "cleaned-up":
            return say("why.if-cleaned-up", subject=subject, node=node)
        case "not-standby":
            return say("why.if-not-standby", node=node)
        case "standby":
            return say("why.if-standby", node=node)
        case "node-online":
            return say("why.if-online", node=node)
        case "preference":
            return say("why.if-preferred", resource=trial.resource, node=node, score=trial.score)
        case "promotion-preference":
            return say("why.if-promotion-preferred", resource=trial.resource, node=node, score=trial.score)
        case "quorum":
            return say("why.if-quorum")
        case "time":  # the passing of time alone would change the placement
            seconds = int(subject)
            return (
                say("why.by-itself", seconds=seconds)
                if seconds < 120
                else say("why.by-itself-later", minutes=seconds // 60)
            )
        case "together":
            message, *other_messages = map(change_message, trial.parts)
            for other_message in other_messages:
                message = say("why.if-both", first=message, second=other_message)
            return message
    return say("why.other", text=f"{trial.kind} {subject}")
