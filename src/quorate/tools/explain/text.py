"""Formats the result of `quorate explain` as sentences.

Each sentence is built from one cause (`Because`) or one `Trial`, a change that was tried on a copy of the CIB. This
module adds no information of its own.
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.sentences import Said, Sentence, say
from quorate.model.values import score_text
from quorate.model.words import in_words

from .explanation import Because, Explanation, NodeView
from .trials import Trial


def lines(name: str, views: list[Explanation], trials: list[Trial], node: str | None) -> Iterator[str]:
    """Yield the output lines for a resource: the explanation of each primitive, then the changes that would move it."""
    for position, view in enumerate(views):
        if position:
            yield ""
        yield from _one(view, node)
    yield ""
    if trials and trials[0].parts:
        yield f"No single change of those tried would bring {name} back, but these together would, to {_outcome(trials[0])}:"
        yield from (line for trial in trials[0].parts for line in _tried(trial, ""))
    elif trials:
        yield f"What would change where {name} is:"
        yield from (line for trial in trials for line in _tried(trial, f" -> {_outcome(trial)}"))
    else:
        yield f"No single change of those tried would {'bring ' + name + ' to or from ' + node if node else 'move ' + name}"


def _tried(trial: Trial, outcome: str) -> Iterator[str]:
    yield f"  * {change(trial)}{outcome}"
    if trial.remedy:
        yield f"      {trial.remedy}"


def _outcome(trial: Trial) -> str:
    opened = f"; {', '.join(trial.opens)} would be open to it again" if trial.opens else ""
    return (
        f"{', '.join(trial.places) or 'stopped'}{'; the cluster would act on it again' if trial.frees else ''}{opened}"
    )


def _one(view: Explanation, node: str | None) -> Iterator[str]:
    yield first_line(view)
    for because in (*view.blocked, *view.failures):
        yield f"  {sentence(because)}"
    for because in view.not_running:
        yield f"  {'does not go on' if view.running_on and not lost_how(view) else 'does not run'}: {sentence(because)}"
    for because in view.not_promoted:
        yield f"  is not promoted: {sentence(because)}"
    for because in view.awaited:
        what = f"{because.node} is fenced" if because.kind == "fencing" else sentence(because)
        yield f"  first {what}; where that fails, the start does not come"
    for one in sorted(view.nodes, key=lambda one: one.verdict != "chosen"):
        if node is None or one.node == node or one.verdict == "chosen":
            yield from _node(one)


def first_line(view: Explanation) -> str:
    """Return the line that says where a resource is and where it will be. For a lost node, it says only what ran there
    before.
    """
    now = f"{view.role} on {', '.join(view.running_on)}" if view.running_on else "Stopped"
    will = f"{view.next_role} on {view.node}" if view.node is not None and not view.not_running else "Stopped"
    will = now if any(because.kind == "waiting" for because in view.not_running) else will
    if lost := lost_how(view):
        return (
            f"{view.resource}: was {now}, which is {lost}{f'; will be {will}' if will not in (now, 'Stopped') else ''}"
        )
    return f"{view.resource}: is {now}, will be {will}" if now != will else f"{view.resource}: is and stays {now}"


def lost_how(view: Explanation) -> str:
    """Return "lost" or "offline" if that is the state of all nodes on which the resource ran, else ""."""
    kinds = {one.node: {each.kind for each in one.because} for one in view.nodes}
    found = [kinds.get(name, set()) for name in view.running_on]
    if not found or not all({"node-unclean", "node-offline"} & each for each in found):
        return ""
    return "lost" if any("node-unclean" in each for each in found) else "offline"


def _node(one: NodeView) -> Iterator[str]:
    score = "no score" if one.score is None else f"score {score_text(one.score)}"
    word = {"chosen": "chosen", "possible": "possible", "forbidden": "not possible", "unavailable": "not available"}
    follows = bool(one.because) and all(each.kind == "colocation" and each.detail == "implied" for each in one.because)
    yield f"  {one.node}: {word[one.verdict]}{' by itself' if follows and one.verdict == 'forbidden' else ''}, {score}"
    for because in one.because:
        yield f"    - {sentence(because)}"


def sentence(cause: Because) -> str:
    """Return one cause as text."""
    return in_words(said(cause))


def said(cause: Because) -> Sentence:
    """Return one cause as a localized message."""
    subject, resource, node = cause.subject or "", cause.resource or "", cause.node or ""
    points = "" if cause.score is None else f" ({'+' if cause.score > 0 else ''}{score_text(cause.score)})"
    told: Said = cause.said if isinstance(cause.said, Sentence) else cause.detail or ""
    detail: Said = say("reasons.detail", text=told) if told else ""
    match cause.kind:
        case "location" if told:
            return say("why.attribute", detail=told, node=node, subject=subject, points=points)
        case "health":
            value = told or say("why.no-attribute")
            return say("why.health", node=node, value=value, subject=subject, points=points)
        case "location":
            return say("why.location", subject=subject, points=points)
        case "colocation" if told == "implied":
            return say("why.together", resource=resource, points=points)
        case "colocation":
            return say("why.colocation", subject=subject, resource=resource, points=points)
        case "stickiness":
            return say("why.stickiness", subject=subject, resource=resource, points=points)
        case "fail-count":
            return say("why.fail-count", subject=subject, detail=detail)
        case "failure":
            return say("why.failure", subject=subject, node=node, detail=detail)
        case "best":
            return say("why.best", node=node, points=points)
        case "fencing":
            return say("why.fencing", detail=told, subject=subject)
        case "undefended":
            return say("why.undefended", subject=subject, detail=told)
        case "quorum":
            return say("why.quorum", subject=subject, detail=told)
        case "ticket":
            return say("why.ticket", resource=resource, detail=told, subject=subject)
        case "option":
            return say("why.option", subject=subject)
        case "asymmetric":
            return say("why.asymmetric", subject=subject)
        case "utilization":
            return say("why.utilization", detail=detail)
        case "promotion":
            return say("why.promotion", points=points)
        case "no-node":
            return say("why.no-node")
        case "waiting":
            return say("why.waiting")
        case "unsupported":
            return say("why.unsupported")
        case "connection":
            return say("why.connection", resource=resource)
        case "needs" if cause.behind is not None:
            return say("why.needs", resource=resource, cause=said(cause.behind))
        case "failed" if cause.behind is not None:
            return say("why.failed", resource=resource, cause=said(cause.behind))
        case "forbidden":
            return say("why.forbidden", resource=resource, subject=subject)
        case "on-fail":
            return say(
                "why.reconnect" if subject == "reconnect_interval" else "why.on-fail",
                subject=subject,
                resource=resource,
            )
    found = _of_node(cause.kind, node, subject, detail) or _of_resource(cause, subject, resource, points, detail)
    return found or say("why.other", text=f"{cause.kind}{' ' + subject if subject else ''}{points}{in_words(detail)}")


def _of_node(kind: str, node: str, subject: str, detail: Said) -> Sentence | None:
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


def _of_resource(cause: Because, subject: str, resource: str, points: str, detail: Said) -> Sentence | None:
    """Return the message for a cause that lies in the resource or in one that must start first, or None for other
    kinds.
    """
    told = cause.detail or ""
    named: Said = resource or say("why.it")
    match cause.kind:
        case "unmanaged":
            return say("why.unmanaged", subject=subject or "is-managed", resource=named, points=points)
        case "blocked":
            where: Said = say("why.on", node=cause.node) if cause.node else ""
            by: Said = say("why.by-failed", subject=subject, where=where) if subject else ""
            return say("why.blocked", resource=resource, by=by, detail=detail)
        case "target-role":
            return say("why.target-role", resource=named)
        case "ordering" if told:
            return say("why.clone-min", subject=subject, count=cause.score or 0, resource=resource, detail=told)
        case "ordering":
            return say("why.ordering", subject=subject, resource=resource)
        case "clone-limit" if subject == "clone-max":
            return say("why.clone-max", resource=resource, count=cause.score or 0)
        case "clone-limit":
            return say("why.clone-limit", resource=resource)
        case "not-promoted":
            return say("why.not-promoted", detail=told, resource=resource, subject=subject)
        case "removed":
            return say("why.removed", resource=resource)
        case "multiple-active":
            return say("why.multiple-active", resource=resource, detail=told, subject=subject)
    return None


def change(trial: Trial) -> str:
    return in_words(said_change(trial))


def said_change(trial: Trial) -> Sentence:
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
        case "cleaned-up" if trial.cause is not None:
            return say("why.if-mended", subject=subject, node=node, cause=said(trial.cause))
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
        case "quorum":
            return say("why.if-quorum")
        case "time":
            seconds = int(subject)
            return (
                say("why.by-itself", seconds=seconds)
                if seconds < 120
                else say("why.by-itself-later", minutes=seconds // 60)
            )
        case "together":
            first, *others = map(said_change, trial.parts)
            for other in others:
                first = say("why.if-both", first=first, second=other)
            return first
    return say("why.other", text=f"{trial.kind} {subject}")
