"""Builds the web console's values for resources: their states, locations and failures, and the explanation of their
placement.

The state of a resource comes from `quorate.diagnosis.doctor.resource_state`. A
short string such as "failed-there" is the code of a message in `quorate.model.words.english.cluster`.

A placement explanation gives each node a *verdict*, which says whether the resource can run there. A *trial* is a
possible change that would move the resource to another node.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Literal

from msgspec.structs import replace

from quorate.core.scheduler import schedule
from quorate.core.scheduler.cluster import Resource as ScheduledResource
from quorate.core.scheduler.cluster import ResourceVariant
from quorate.core.scheduler.cluster.queries import parameters
from quorate.core.scheduler.outcome import primitives
from quorate.diagnosis.doctor import (
    HealthStatement,
    OverallState,
    failed_resource_ids,
    state_of,
    unreachable_notes,
    unreachable_resources,
)
from quorate.diagnosis.doctor.wrong_addresses import LOCAL_ADDRESS_PARAMETERS
from quorate.model.sentences import Sentence
from quorate.model.words import in_words
from quorate.tools.explain import causes, drbd, text, trials
from quorate.tools.explain.command import is_start_delayed_by_wait
from quorate.tools.explain.promotion import InstanceRating, explain_promotion
from quorate.tools.monitor.formatting import rc_text, result_message, status_text
from quorate.tools.monitor.resources import bundle_parts, display_id, is_bundle_connection, shown_state
from quorate.tools.monitor.status import ShownFailure, failed_actions

from ..values import Failure, NodeReasons, Place, Reason, Resource, Text, Why
from .snapshot import ClusterSnapshot, parse_cib
from .texts import cluster_text, explanation_text, manager_text, mask_message, mask_secrets, message_text

_KINDS: dict[ResourceVariant, Literal["primitive", "group", "clone", "bundle"]] = {
    ResourceVariant.PRIMITIVE: "primitive",
    ResourceVariant.GROUP: "group",
    ResourceVariant.CLONE: "clone",
    ResourceVariant.BUNDLE: "bundle",
}
# The states in which no operation is in progress, and which are not errors in themselves.
STABLE_STATES = ("running", "disabled", "stopped")


def is_service(resource: Resource) -> bool:
    """Return whether a resource is a service rather than a fence device."""
    return not resource.agent.startswith("stonith:")


def top_level_resources(snapshot: ClusterSnapshot) -> Iterator[Resource]:
    """Yield the top-level resources in configuration order, followed by removed resources that are still running."""
    recorded_failures, failed_names = all_failures(snapshot), failed_resource_ids(snapshot.cluster)
    unreachable = unreachable_resources(snapshot.cluster)
    for rsc in snapshot.cluster.resources:
        if not rsc.removed or rsc.running_on:
            yield _resource(rsc, recorded_failures, failed_names, unreachable)


def with_crash_loop(resource: Resource, points: Iterable[HealthStatement]) -> Resource:
    """Mark a service that the health summary finds in a crash loop, also in the seconds in which it runs."""
    for point in points:
        if point.is_crash_loop and resource.id in point.services and isinstance(point.cause, Sentence):
            state = "failed" if point.is_service_down else "partly"
            reason, name = message_text(point.cause, point.level), point.cause.fields["name"]
            children = tuple(
                replace(child, state=state, text=reason) if resource.kind == "group" and child.id == name else child
                for child in resource.children
            )
            return replace(resource, state=state, text=reason, children=children)
    return resource


def all_failures(snapshot: ClusterSnapshot) -> list[Failure]:
    return [_failure(failed) for failed in failed_actions(snapshot.status)]


def _failure(failed_operation: ShownFailure) -> Failure:
    return Failure(
        resource=failed_operation.resource,
        node=failed_operation.node,
        operation=failed_operation.task,
        interval_ms=failed_operation.interval_ms,
        code=failed_operation.rc,
        reason=rc_text(failed_operation.rc) if failed_operation.status == 0 else status_text(failed_operation.status),
        exit_reason=mask_secrets(failed_operation.reason),
        at=failed_operation.last_change,
        # `said_reason` is `reason` as a localized message.
        said_reason=result_message(failed_operation.rc, failed_operation.status),
        localized_exit_reason=mask_message(failed_operation.localized_reason)
        if isinstance(failed_operation.localized_reason, Sentence)
        else None,
    )


def _resource(
    rsc: ScheduledResource,
    recorded_failures: list[Failure],
    failed_names: Collection[str],
    unreachable: Mapping[str, Sentence],
) -> Resource:
    """Convert a resource of the scheduler to the console's value."""
    parts = list(bundle_parts(rsc)) if rsc.kind is ResourceVariant.BUNDLE else rsc.children
    children = tuple(
        _resource(part, recorded_failures, failed_names, unreachable)
        for part in parts
        if not is_bundle_connection(part)
    )
    name = display_id(rsc)
    own_failures = (
        tuple(failure for failure in recorded_failures if failure.resource in (name, rsc.id))
        if rsc.kind is ResourceVariant.PRIMITIVE
        else ()
    )
    child_places = (place for child in children for place in child.places)
    places = tuple(_places(rsc)) if rsc.kind is ResourceVariant.PRIMITIVE else tuple(dict.fromkeys(child_places))
    state, reason = state_of(rsc, failed_names), unreachable.get(rsc.id)
    unreachable_text = None if reason is None else manager_text(in_words(reason), reason, "error")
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
        text=_problem_text(rsc, state, own_failures, children) or unreachable_text,
        addresses=tuple(dict.fromkeys([*_own_addresses(rsc), *(ip for child in children for ip in child.addresses)])),
    )


def _own_addresses(rsc: ScheduledResource) -> Iterator[str]:
    """Yield the virtual IP of a primitive. A rule can make it depend on the node."""
    if rsc.kind is ResourceVariant.PRIMITIVE and (name := LOCAL_ADDRESS_PARAMETERS.get(rsc.agent.rpartition(":")[2])):
        nodes = tuple(rsc.running_on) or (None,)
        addresses = (parameters(rsc, node).get(name) for node in nodes)
        yield from (mask_secrets(address) for address in addresses if address)


def _without_idle_instances(rsc: ScheduledResource, children: tuple[Resource, ...]) -> tuple[Resource, ...]:
    """Drop the anonymous clone instances that run nowhere. If none is left, keep one to show what the clone consists
    of.
    """
    if rsc.kind is not ResourceVariant.CLONE or rsc.unique:
        return children
    active_children = tuple(child for child in children if child.places or child.state not in STABLE_STATES)
    return active_children or children[:1]


def _places(rsc: ScheduledResource) -> Iterator[Place]:
    for node in rsc.running_on:
        yield Place(node=node.name, role=shown_state(rsc), is_unconfirmed=node.unclean and not node.online)
    if not rsc.running_on and rsc.pending_node is not None and rsc.pending_task:
        yield Place(node=rsc.pending_node.name, role=rsc.pending_task)


def _problem_text(
    rsc: ScheduledResource, state: OverallState, own_failures: tuple[Failure, ...], children: tuple[Resource, ...]
) -> Text | None:
    """Return why the resource is not in its desired state, or None if no explanation is needed."""
    if state == "disabled":
        return cluster_text("notice", "disabled")
    if child_texts := [child.text for child in children if child.state == state and child.text is not None]:
        return child_texts[0]
    if state == "unknown":
        return cluster_text("error", "where-unknown", nodes=tuple(node.name for node in rsc.running_on))
    if own_failures and state in ("failed", "blocked", "stopped"):
        last_failure = max(own_failures, key=lambda failure: failure.at or 0)
        # Prefer the agent's exit reason to the name of the result
        # (`said_reason` is localized, `reason` is plain text).
        reason = (
            last_failure.localized_exit_reason
            or last_failure.exit_reason
            or last_failure.said_reason
            or last_failure.reason
        )
        return cluster_text(
            "error",
            "failed-there",
            operation=last_failure.operation,
            node=last_failure.node,
            nodes=(last_failure.node,),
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
    wait_reasons = snapshot.reply.wait_reasons  # What the cluster is waiting for before it can act.
    if causes.find_resource_or_clone(snapshot.cluster, name) is None:
        return None
    if (
        scheduler_failure := next((reason for reason in wait_reasons if reason.code == "scheduler"), None)
    ) is not None:  # The cluster's last scheduler run failed, so a run here would fail too.
        return Why(resource=name, text=manager_text(scheduler_failure.text, scheduler_failure.localized_text, "error"))
    schedule_result = schedule(parse_cib(snapshot.reply).root, snapshot.now)
    cluster = schedule_result.cluster
    rsc = causes.find_resource_or_clone(cluster, name)
    assert rsc is not None
    explanations = [causes.explain_placement(schedule_result, part) for part in primitives(rsc)]
    move_trials = trials.find_moves(schedule_result, rsc, explanations, snapshot.now)
    follows_group = not rsc.managed or any(explanation.node is not None for explanation in explanations)
    if rsc.parent is not None and rsc.parent.kind is ResourceVariant.GROUP and follows_group:
        _adopt_group_ratings(explanations[0], causes.explain_placement(schedule_result, rsc.parent.children[0]))
    for explanation in explanations:
        if is_start_delayed_by_wait(cluster, explanation, wait_reasons):
            explanation.not_running.append(causes.ExplainedCause(kind="waiting", resource=explanation.resource))
    obstacles = [
        cause
        for explanation in explanations
        for cause in (*explanation.blocked, *explanation.failures, *explanation.not_running, *explanation.not_promoted)
    ]
    promotion = explain_promotion(schedule_result, rsc)
    return Why(
        resource=name,
        promotion=tuple(_promotion_reasons(rating, move_trials) for rating in promotion.instances) if promotion else (),
        text=_placement_summary(name, explanations),
        nodes=tuple(_node_reasons(node.name, explanations, move_trials) for node in cluster.ordered_nodes),
        reasons=(
            *_reasons_from_causes(obstacles),
            *(Reason(kind="address", text=explanation_text(note)) for note in unreachable_notes(cluster, rsc)),
            *(
                Reason(kind="drbd-advice", text=explanation_text(advice))
                for advice in drbd.ways_out(schedule_result, rsc)
                if isinstance(advice, Sentence)
            ),
        ),
    )


def _adopt_group_ratings(member: causes.Explanation, first_member: causes.Explanation) -> None:
    """Rate a node as for the whole group if the member is kept from it only because the group is placed elsewhere."""
    group_ratings = {rating.node: rating for rating in first_member.nodes if rating.verdict != "chosen"}
    for index, rating in enumerate(member.nodes):
        objections = [cause for cause in rating.causes if cause.score is None or cause.score < 0]
        if rating.verdict == "forbidden" and objections and all(cause.detail == "implied" for cause in objections):
            member.nodes[index] = group_ratings.get(rating.node, rating)


def _placement_summary(name: str, explanations: Sequence[causes.Explanation]) -> Text:
    current_nodes = tuple(dict.fromkeys(node for explanation in explanations for node in explanation.running_on))
    planned_nodes = tuple(
        dict.fromkeys(
            explanation.node
            for explanation in explanations
            if explanation.node is not None and not explanation.not_running
        )
    )
    if current_nodes and all(
        text.lost_node_state(explanation) for explanation in explanations if explanation.running_on
    ):
        target_nodes = [
            explanation.node
            for explanation in explanations
            if explanation.node is not None and all(cause.kind == "waiting" for cause in explanation.not_running)
        ]
        other_nodes = tuple(dict.fromkeys(node for node in target_nodes if node not in current_nodes))
        return (
            # Its node was lost, and it will start on another.
            cluster_text("warning", "why-lost-moves", name=name, nodes=current_nodes, others=other_nodes)
            if other_nodes
            else (cluster_text("error", "why-lost", name=name, nodes=current_nodes))
        )
    if current_nodes and all(explanation.has_failed for explanation in explanations if explanation.running_on):
        return cluster_text("error", "incident-failure", resource=name, node=", ".join(current_nodes))
    if all(explanation.is_starting for explanation in explanations if explanation.running_on):
        current_nodes = ()
    if not current_nodes and not planned_nodes:
        return cluster_text("error", "why-nowhere", name=name)
    if not current_nodes:
        return cluster_text("notice", "why-will-start", name=name, nodes=planned_nodes)
    if set(current_nodes) == set(planned_nodes):
        return cluster_text("ok", "why-stays", name=name, nodes=current_nodes)
    return (
        cluster_text("notice", "why-moves", name=name, nodes=current_nodes, others=planned_nodes)
        if planned_nodes
        # It will be stopped, and will run nowhere.
        else cluster_text("warning", "why-ends", name=name, nodes=current_nodes)
    )


_VERDICTS_BEST_FIRST = ("chosen", "possible", "forbidden", "unavailable")


def _node_reasons(
    name: str, explanations: Sequence[causes.Explanation], move_trials: Sequence[trials.Trial]
) -> NodeReasons:
    best_candidate = min(
        (candidate for explanation in explanations for candidate in explanation.nodes if candidate.node == name),
        key=lambda candidate: _VERDICTS_BEST_FIRST.index(candidate.verdict),
    )
    is_assigned_node = any(explanation.node == name for explanation in explanations)
    helpful_trials = [
        trial
        for trial in move_trials
        if not is_assigned_node and any(place.partition(" ")[0] == name for place in trial.target_nodes)
    ]
    return NodeReasons(
        node=name,
        verdict=best_candidate.verdict,  # type: ignore[arg-type]  # one of the four
        score=best_candidate.score,
        reasons=_reasons_from_causes(best_candidate.causes),
        moves=tuple(map(_trial_text, helpful_trials)),
    )


def _promotion_reasons(rating: InstanceRating, move_trials: Sequence[trials.Trial]) -> NodeReasons:
    place = f"{rating.node} (promoted)"
    helpful_trials = [trial for trial in move_trials if rating.verdict != "chosen" and place in trial.target_nodes]
    return NodeReasons(
        node=rating.node,
        verdict=rating.verdict,  # type: ignore[arg-type]  # one of the four
        score=rating.score,
        reasons=_reasons_from_causes(rating.causes),
        moves=tuple(map(_trial_text, helpful_trials)),
    )


def _trial_text(trial: trials.Trial) -> Text:
    return explanation_text(text.change_message(trial), _remedy_command(trial.remedy or ""))


def _remedy_command(remedy: str) -> str:
    """Return the command in a remedy, or "" if the remedy is prose."""
    return remedy if remedy.startswith("crm") else ""


def _reasons_from_causes(explained_causes: Iterable[causes.ExplainedCause]) -> tuple[Reason, ...]:
    return tuple(
        Reason(
            kind=cause.kind,
            text=explanation_text(text.cause_message(cause)),
            subject=cause.subject or "",
            resource=cause.resource or "",
            node=cause.node or "",
            score=cause.score,
        )
        for cause in dict.fromkeys(explained_causes)
    )
