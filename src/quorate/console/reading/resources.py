"""Builds the web console's values for resources: their states, locations and failures, and the explanation of their
placement.

`Known` is the scheduler's resource type, and `Resource` is the console's. The state of a resource comes from
`quorate.core.doctor.resource_state`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Literal

from quorate.core.doctor import State, failed_resource_ids, state_of
from quorate.core.scheduler import schedule
from quorate.core.scheduler.outcome import primitives
from quorate.core.scheduler.working_set import Resource as Known
from quorate.core.scheduler.working_set import ResourceVariant
from quorate.model.sentences import Sentence
from quorate.tools.explain import causes, text, trials
from quorate.tools.explain.command import is_held_up
from quorate.tools.monitor.formatting import rc_text, result_message, status_text
from quorate.tools.monitor.resources import bundle_parts, display_id, is_bundle_connection, shown_state
from quorate.tools.monitor.status import ShownFailure as Failed
from quorate.tools.monitor.status import failures

from ..values import Failure, NodeReasons, Place, Reason, Resource, Text, Why
from .snapshot import ClusterSnapshot, parse_cib
from .texts import cluster_text, explanation_text, manager_text, mask_message, mask_secrets

_KINDS: dict[ResourceVariant, Literal["primitive", "group", "clone", "bundle"]] = {
    ResourceVariant.PRIMITIVE: "primitive",
    ResourceVariant.GROUP: "group",
    ResourceVariant.CLONE: "clone",
    ResourceVariant.BUNDLE: "bundle",
}
# No operation is in progress, and the state is not an error in itself.
STABLE_STATES = ("running", "disabled", "stopped")


def is_service(resource: Resource) -> bool:
    """Return whether a resource is a service rather than a fence device."""
    return not resource.agent.startswith("stonith:")


def resources(snapshot: ClusterSnapshot) -> Iterator[Resource]:
    """Yield the top-level resources in configuration order, followed by removed resources that are still running."""
    recorded_failures, failed_names = all_failures(snapshot), failed_resource_ids(snapshot.ws)
    for rsc in snapshot.ws.resources:
        if not rsc.removed or rsc.running_on:
            yield _resource(rsc, recorded_failures, failed_names)


def all_failures(snapshot: ClusterSnapshot) -> list[Failure]:
    return [_failure(failed) for failed in failures(snapshot.status)]


def _failure(failed: Failed) -> Failure:
    return Failure(
        resource=failed.resource,
        node=failed.node,
        operation=failed.task,
        interval_ms=failed.interval_ms,
        code=failed.rc,
        reason=rc_text(failed.rc) if failed.status == 0 else status_text(failed.status),
        said=mask_secrets(failed.reason),
        at=failed.last_change,
        said_reason=result_message(failed.rc, failed.status),
        told=mask_message(failed.localized_reason) if isinstance(failed.localized_reason, Sentence) else None,
    )


def _resource(rsc: Known, recorded_failures: list[Failure], failed_names: Collection[str]) -> Resource:
    parts = list(bundle_parts(rsc)) if rsc.kind is ResourceVariant.BUNDLE else rsc.children
    children = tuple(
        _resource(part, recorded_failures, failed_names) for part in parts if not is_bundle_connection(part)
    )
    name = display_id(rsc)
    own_failures = (
        tuple(failure for failure in recorded_failures if failure.resource in (name, rsc.id))
        if rsc.kind is ResourceVariant.PRIMITIVE
        else ()
    )
    inner = (place for child in children for place in child.places)
    places = tuple(_places(rsc)) if rsc.kind is ResourceVariant.PRIMITIVE else tuple(dict.fromkeys(inner))
    state = state_of(rsc, failed_names)
    return Resource(
        id=rsc.id if rsc.unique else name,
        kind=_KINDS[rsc.kind],
        agent=rsc.agent if rsc.kind is ResourceVariant.PRIMITIVE else "",
        state=state,
        is_managed=rsc.managed,
        is_maintenance=rsc.maintenance,
        places=places,
        children=_without_idle_instances(rsc, children),
        failures=own_failures,
        text=_problem_text(rsc, state, own_failures, children),
    )


def _without_idle_instances(rsc: Known, children: tuple[Resource, ...]) -> tuple[Resource, ...]:
    """Drop the anonymous clone instances that run nowhere. If none is left, keep one to show what the clone consists
    of.
    """
    if rsc.kind is not ResourceVariant.CLONE or rsc.unique:
        return children
    active = tuple(child for child in children if child.places or child.state not in STABLE_STATES)
    return active or children[:1]


def _places(rsc: Known) -> Iterator[Place]:
    for node in rsc.running_on:
        yield Place(node=node.name, role=shown_state(rsc))
    if not rsc.running_on and rsc.pending_node is not None and rsc.pending_task:
        yield Place(node=rsc.pending_node.name, role=rsc.pending_task)


def _problem_text(
    rsc: Known, state: State, own_failures: tuple[Failure, ...], children: tuple[Resource, ...]
) -> Text | None:
    """Return why the resource is not in its desired state, or None if there is nothing to say."""
    if state == "disabled":
        return cluster_text("notice", "disabled")
    if inner := [child.text for child in children if child.state == state and child.text is not None]:
        return inner[0]
    if state == "unknown":
        return cluster_text("error", "where-unknown", nodes=tuple(node.name for node in rsc.running_on))
    if own_failures and state in ("failed", "blocked", "stopped"):
        last = max(own_failures, key=lambda failure: failure.at or 0)
        reason = last.told or last.said or last.said_reason or last.reason
        return cluster_text(
            "error",
            "failed-there",
            operation=last.operation,
            node=last.node,
            nodes=(last.node,),
            last="",
            reason=reason,
        )
    if state == "blocked":
        return cluster_text("error", "blocked", command=f"crm resource cleanup {display_id(rsc)}")
    return (
        cluster_text("warning", "nowhere")
        if state == "stopped" and rsc.kind is ResourceVariant.PRIMITIVE and rsc.parent is None
        else None
    )


# The explanation of a resource's placement: the findings of `quorate explain`, as console values.


def explain_placement(snapshot: ClusterSnapshot, name: str) -> Why | None:
    """Explain why a resource runs where it does, or nowhere. Return None if there is no such resource.

    For a clone, each node is described by the instance that fits it best.
    """
    waiting = snapshot.reply.waiting
    if causes.find(snapshot.ws, name) is None:
        return None
    if (
        scheduler_failure := next((reason for reason in waiting if reason.code == "scheduler"), None)
    ) is not None:  # The scheduler would fail here too.
        return Why(resource=name, text=manager_text(scheduler_failure.text, scheduler_failure.said, "error"))
    schedule_result = schedule(parse_cib(snapshot.reply).root, snapshot.now, explained=True)
    ws = schedule_result.working_set
    assert ws is not None
    rsc = causes.find(ws, name)
    assert rsc is not None
    views = [causes.explain(schedule_result, part) for part in primitives(rsc)]
    move_trials = trials.find_moves(schedule_result, rsc, views, snapshot.now)
    for view in views:
        if is_held_up(view, waiting):
            view.not_running.append(causes.Because(kind="waiting", resource=view.resource))
    obstacles = [
        cause for view in views for cause in (*view.blocked, *view.failures, *view.not_running, *view.not_promoted)
    ]
    return Why(
        resource=name,
        text=_placement_summary(name, views),
        nodes=tuple(_node(node.name, views, move_trials) for node in ws.ordered_nodes),
        reasons=_reasons(obstacles),
    )


def _placement_summary(name: str, views: Sequence[causes.Explanation]) -> Text:
    current_nodes = tuple(dict.fromkeys(node for view in views for node in view.running_on))
    planned_nodes = tuple(dict.fromkeys(view.node for view in views if view.node is not None and not view.not_running))
    if current_nodes and all(text.lost_node_state(view) for view in views if view.running_on):
        target_nodes = [
            view.node
            for view in views
            if view.node is not None and all(cause.kind == "waiting" for cause in view.not_running)
        ]
        others = tuple(dict.fromkeys(node for node in target_nodes if node not in current_nodes))
        return (
            cluster_text("warning", "why-lost-moves", name=name, nodes=current_nodes, others=others)
            if others
            else (cluster_text("error", "why-lost", name=name, nodes=current_nodes))
        )
    if not current_nodes and not planned_nodes:
        return cluster_text("error", "why-nowhere", name=name)
    if not current_nodes:
        return cluster_text("notice", "why-will-start", name=name, nodes=planned_nodes)
    if set(current_nodes) == set(planned_nodes):
        return cluster_text("ok", "why-stays", name=name, nodes=current_nodes)
    return (
        cluster_text("notice", "why-moves", name=name, nodes=current_nodes, others=planned_nodes)
        if planned_nodes
        else cluster_text("warning", "why-ends", name=name, nodes=current_nodes)
    )


_ORDER = ("chosen", "possible", "forbidden", "unavailable")


def _node(name: str, views: Sequence[causes.Explanation], move_trials: Sequence[trials.Trial]) -> NodeReasons:
    best = min(
        (candidate for view in views for candidate in view.nodes if candidate.node == name),
        key=lambda candidate: _ORDER.index(candidate.verdict),
    )
    is_here = any(view.node == name for view in views)
    helpful_trials = [
        trial for trial in move_trials if not is_here and any(place.partition(" ")[0] == name for place in trial.places)
    ]
    return NodeReasons(
        node=name,
        verdict=best.verdict,  # type: ignore[arg-type]  # one of the four
        score=best.score,
        reasons=_reasons(best.because),
        moves=tuple(
            explanation_text(text.change_message(trial), _command(trial.remedy or "")) for trial in helpful_trials
        ),
    )


def _command(remedy: str) -> str:
    """Return the command in a remedy, or "" if the remedy is prose."""
    return remedy if remedy.startswith("crm") else ""


def _reasons(explanations: Iterable[causes.Because]) -> tuple[Reason, ...]:
    return tuple(
        Reason(
            kind=cause.kind,
            text=explanation_text(text.cause_message(cause)),
            subject=cause.subject or "",
            resource=cause.resource or "",
            node=cause.node or "",
            score=cause.score,
        )
        for cause in dict.fromkeys(explanations)
    )
