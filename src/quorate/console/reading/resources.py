"""Builds the console's values for resources: their states, locations and failures, and the explanation of their
placement.

The state of a resource comes from `quorate.core.doctor.condition`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Literal

from quorate.core.doctor import State, state_of, with_failures
from quorate.core.scheduler import schedule
from quorate.core.scheduler.outcome import primitives
from quorate.core.scheduler.working_set import Resource as Known
from quorate.core.scheduler.working_set import ResourceVariant
from quorate.model.sentences import Sentence
from quorate.tools.explain import causes, text, trials
from quorate.tools.explain.command import holds_up
from quorate.tools.monitor.resources import bundle_parts, display_id, is_bundle_connection, shown_state
from quorate.tools.monitor.status import ShownFailure as Failed
from quorate.tools.monitor.status import failures
from quorate.tools.monitor.words import rc_text, result, status_text

from ..values import Failure, NodeReasons, Place, Reason, Resource, Text, Why
from .look import ClusterSnapshot, document
from .texts import masked, of_explain, of_manager, quoted, told

_KINDS: dict[ResourceVariant, Literal["primitive", "group", "clone", "bundle"]] = {
    ResourceVariant.PRIMITIVE: "primitive",
    ResourceVariant.GROUP: "group",
    ResourceVariant.CLONE: "clone",
    ResourceVariant.BUNDLE: "bundle",
}
# No operation is in progress, and the state is not an error in itself.
SETTLED = ("running", "disabled", "stopped")


def is_service(resource: Resource) -> bool:
    """Return whether a resource is a service rather than a fence device."""
    return not resource.agent.startswith("stonith:")


def resources(look: ClusterSnapshot) -> Iterator[Resource]:
    """Yield the top-level resources in configuration order, followed by removed resources that are still running."""
    found, names = all_failures(look), with_failures(look.ws)
    for rsc in look.ws.resources:
        if not rsc.removed or rsc.running_on:
            yield _resource(rsc, found, names)


def all_failures(look: ClusterSnapshot) -> list[Failure]:
    return [_failure(each) for each in failures(look.status)]


def _failure(failed: Failed) -> Failure:
    return Failure(
        resource=failed.resource,
        node=failed.node,
        operation=failed.task,
        interval_ms=failed.interval_ms,
        code=failed.rc,
        reason=rc_text(failed.rc) if failed.status == 0 else status_text(failed.status),
        said=masked(failed.reason),
        at=failed.last_change,
        said_reason=result(failed.rc, failed.status),
        told=quoted(failed.said) if isinstance(failed.said, Sentence) else None,
    )


def _resource(rsc: Known, found: list[Failure], names: Collection[str]) -> Resource:
    parts = list(bundle_parts(rsc)) if rsc.kind is ResourceVariant.BUNDLE else rsc.children
    children = tuple(_resource(part, found, names) for part in parts if not is_bundle_connection(part))
    name = display_id(rsc)
    own = (
        tuple(each for each in found if each.resource in (name, rsc.id))
        if rsc.kind is ResourceVariant.PRIMITIVE
        else ()
    )
    inner = (place for child in children for place in child.places)
    places = tuple(_places(rsc)) if rsc.kind is ResourceVariant.PRIMITIVE else tuple(dict.fromkeys(inner))
    state = state_of(rsc, names)
    return Resource(
        id=rsc.id if rsc.unique else name,
        kind=_KINDS[rsc.kind],
        agent=rsc.agent if rsc.kind is ResourceVariant.PRIMITIVE else "",
        state=state,
        is_managed=rsc.managed,
        is_maintenance=rsc.maintenance,
        places=places,
        children=_without_idle_instances(rsc, children),
        failures=own,
        text=_text(rsc, state, own, children),
    )


def _without_idle_instances(rsc: Known, children: tuple[Resource, ...]) -> tuple[Resource, ...]:
    """Drop the anonymous clone instances that run nowhere. If none is left, keep one to show what the clone consists
    of.
    """
    if rsc.kind is not ResourceVariant.CLONE or rsc.unique:
        return children
    active = tuple(child for child in children if child.places or child.state not in SETTLED)
    return active or children[:1]


def _places(rsc: Known) -> Iterator[Place]:
    for node in rsc.running_on:
        yield Place(node=node.name, role=shown_state(rsc))
    if not rsc.running_on and rsc.pending_node is not None and rsc.pending_task:
        yield Place(node=rsc.pending_node.name, role=rsc.pending_task)


def _text(rsc: Known, state: State, own: tuple[Failure, ...], children: tuple[Resource, ...]) -> Text | None:
    """Return why the resource is not in its desired state, or None if there is nothing to say."""
    if state == "disabled":
        return told("notice", "disabled")
    if inner := [child.text for child in children if child.state == state and child.text is not None]:
        return inner[0]
    if state == "unknown":
        return told("error", "where-unknown", nodes=tuple(node.name for node in rsc.running_on))
    if own and state in ("failed", "blocked", "stopped"):
        last = max(own, key=lambda each: each.at or 0)
        reason = last.told or last.said or last.said_reason or last.reason
        return told(
            "error",
            "failed-there",
            operation=last.operation,
            node=last.node,
            nodes=(last.node,),
            last="",
            reason=reason,
        )
    if state == "blocked":
        return told("error", "blocked", command=f"crm resource cleanup {display_id(rsc)}")
    return (
        told("warning", "nowhere")
        if state == "stopped" and rsc.kind is ResourceVariant.PRIMITIVE and rsc.parent is None
        else None
    )


# The explanation of a resource's placement: the findings of `quorate explain`, as console values.


def why(look: ClusterSnapshot, name: str) -> Why | None:
    """Explain why a resource runs where it does, or nowhere. Return None if there is no such resource.

    For a clone, each node is described by the instance that fits it best.
    """
    waiting = look.reply.waiting
    if causes.find(look.ws, name) is None:
        return None
    if (
        fails := next((each for each in waiting if each.code == "scheduler"), None)
    ) is not None:  # The scheduler would fail here too.
        return Why(resource=name, text=of_manager(fails.text, fails.said, "error"))
    done = schedule(document(look.reply).root, look.now, explained=True)
    ws = done.working_set
    assert ws is not None
    rsc = causes.find(ws, name)
    assert rsc is not None
    views = [causes.explain(done, part) for part in primitives(rsc)]
    found = trials.moves(done, rsc, views, look.now)
    for view in views:
        if holds_up(view, waiting):
            view.not_running.append(causes.Because(kind="waiting", resource=view.resource))
    against = [
        each for view in views for each in (*view.blocked, *view.failures, *view.not_running, *view.not_promoted)
    ]
    return Why(
        resource=name,
        text=_answer(name, views),
        nodes=tuple(_node(node.name, views, found) for node in ws.ordered_nodes),
        reasons=_reasons(against),
    )


def _answer(name: str, views: Sequence[causes.Explanation]) -> Text:
    here = tuple(dict.fromkeys(node for view in views for node in view.running_on))
    there = tuple(dict.fromkeys(view.node for view in views if view.node is not None and not view.not_running))
    if here and all(text.lost_how(view) for view in views if view.running_on):
        settled = [
            view.node
            for view in views
            if view.node is not None and all(each.kind == "waiting" for each in view.not_running)
        ]
        others = tuple(dict.fromkeys(node for node in settled if node not in here))
        return (
            told("warning", "why-lost-moves", name=name, nodes=here, others=others)
            if others
            else (told("error", "why-lost", name=name, nodes=here))
        )
    if not here and not there:
        return told("error", "why-nowhere", name=name)
    if not here:
        return told("notice", "why-will-start", name=name, nodes=there)
    if set(here) == set(there):
        return told("ok", "why-stays", name=name, nodes=here)
    return (
        told("notice", "why-moves", name=name, nodes=here, others=there)
        if there
        else told("warning", "why-ends", name=name, nodes=here)
    )


_ORDER = ("chosen", "possible", "forbidden", "unavailable")


def _node(name: str, views: Sequence[causes.Explanation], found: Sequence[trials.Trial]) -> NodeReasons:
    best = min(
        (one for view in views for one in view.nodes if one.node == name), key=lambda one: _ORDER.index(one.verdict)
    )
    is_here = any(view.node == name for view in views)
    bringing = [
        trial for trial in found if not is_here and any(place.partition(" ")[0] == name for place in trial.places)
    ]
    return NodeReasons(
        node=name,
        verdict=best.verdict,  # type: ignore[arg-type]  # one of the four
        score=best.score,
        reasons=_reasons(best.because),
        moves=tuple(of_explain(text.said_change(trial), _command(trial.remedy or "")) for trial in bringing),
    )


def _command(remedy: str) -> str:
    """Return the command in a remedy, or "" if the remedy is prose."""
    return remedy if remedy.startswith("crm") else ""


def _reasons(found: Iterable[causes.Because]) -> tuple[Reason, ...]:
    return tuple(
        Reason(
            kind=each.kind,
            text=of_explain(text.said(each)),
            subject=each.subject or "",
            resource=each.resource or "",
            node=each.node or "",
            score=each.score,
        )
        for each in dict.fromkeys(found)
    )
