"""Finds out, for `quorate explain`, which changes would move a resource.

Each likely change, such as removing a constraint, is applied to a copy of the CIB, and the scheduler is run again. One
such run is a *trial*. Nothing is guessed: a change is reported only if the scheduler decides differently with it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from copy import deepcopy

import msgspec
from lxml import etree

from quorate.core.scheduler import schedule
from quorate.core.scheduler.cluster import Cluster, Resource, Role
from quorate.core.scheduler.outcome import final_node, primitives, will_run
from quorate.core.scheduler.pipeline import Schedule
from quorate.core.scheduler.prospects import is_node_available
from quorate.model.dates.zones import LocalTime, zone_of
from quorate.model.options.cluster import ACCEPTED
from quorate.model.storage.drbd import is_fence_ban
from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import INFINITY

from . import changes, drbd, explanation, promotion, stopped
from .causes import explain_placement, find_resource_or_clone
from .explanation import ExplainedCause, Explanation, find_constraint

TRIALS_MAX = 48
WORK_MAX = 250_000  # nodes x resources x trials; about ten seconds
COMBINED_CHANGES_MAX = 6  # the most changes that are tried in combination
RECHECKS_MAX = 3  # the most future recheck times at which the outcome is tested
CLEANUP_KIND = "cleaned-up"
# changes that steer the placement without removing a cause; tried last
_PLACEMENT_CHANGE_KINDS = ("preference", "promotion-preference", "standby")
FAILURE_KINDS = ("fail-count", "failure", "blocked", "on-fail")  # causes that a cleanup removes
# constraints of `crm_resource --ban` and `--move`
CLI_CONSTRAINT_PREFIXES = ("cli-ban-", "cli-prefer-", "cli-standby-")


class Trial(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A change that was tried, and where the resource would run with it. `kind` and `subject` identify the change."""

    kind: str
    subject: str
    node: str | None
    remedy: str | None  # The command or advice for making the change.
    target_nodes: tuple[str, ...] = msgspec.field(name="places")  # The nodes on which the resource would run.
    resource: str = ""  # For a location preference: the resource that prefers `node`.
    score: int = 0  # For a location preference: its score.
    # For a cleanup: the cause that must be fixed first, or the failure will recur.
    cause: ExplainedCause | None = None
    unblocks: bool = msgspec.field(default=False, name="frees")  # The cluster would act on the resource again.
    # Nodes that the resource could use again, although it stays where it is.
    reopened_nodes: tuple[str, ...] = msgspec.field(default=(), name="opens")
    parts: tuple[Trial, ...] = ()  # For kind "together": changes that help only in combination.


class _CandidateChange(msgspec.Struct, frozen=True):
    """A change to try. `apply` makes it in a copy of the CIB; the other fields are as in `Trial`."""

    kind: str
    subject: str
    node: str | None
    remedy: str | None
    apply: Callable[[etree._Element], None]
    resource: str = ""
    score: int = 0
    cause: ExplainedCause | None = None


class _Placement(msgspec.Struct, frozen=True):
    """What the scheduler decided for a resource."""

    target_nodes: tuple[str, ...]  # The nodes on which it will run.
    running_count: int  # How many of its primitives will run.
    is_blocked: bool  # Some of it is blocked or unmanaged.
    allowed_nodes: frozenset[str]  # The available nodes on which it is allowed.


def _placement(plan: Schedule, rsc: Resource | None) -> _Placement:
    parts = list(primitives(rsc)) if rsc is not None else []
    nodes = {
        node.name
        for node in plan.cluster.nodes
        if is_node_available(node) and any(plan.placement.scores_of(part).get(node, -1) >= 0 for part in parts)
    }
    is_blocked = any(
        plan.placement.assignments[part].blocked or stopped.why_unmanaged(plan.cluster, part) is not None
        for part in parts
    )
    running_count = sum(will_run(plan, part) for part in parts)
    return _Placement(_target_nodes(plan, rsc) if rsc is not None else (), running_count, is_blocked, frozenset(nodes))


def _target_nodes(plan: Schedule, rsc: Resource) -> tuple[str, ...]:
    """Return the nodes on which the resource's primitives will run, with the role added if it is promoted."""
    names = []
    for part in primitives(rsc):
        if (node := final_node(plan, part)) is not None:
            role_suffix = " (promoted)" if plan.placement.role_of(part) is Role.PROMOTED else ""
            names.append(f"{node.name}{role_suffix}")
    return tuple(sorted(set(names)))


def find_moves(
    plan: Schedule, rsc: Resource, explanations: list[Explanation], now: int, node: str | None = None
) -> list[Trial]:
    """Return the changes that lead to a different decision.

    With `node`, return only those that move the resource or its promoted role to or from that node, or allow it there
    again. A change that would make it use a DRBD copy that may be outdated is left out.
    """
    cluster = plan.cluster
    max_trials = max(6, min(TRIALS_MAX, WORK_MAX // max(1, len(cluster.nodes) * len(cluster.all_resources))))
    current_placement = _placement(plan, rsc)
    trials: list[Trial] = []
    tried_changes: dict[tuple[str, str, str | None], _CandidateChange] = {}
    has_found_fix = False
    # that node must be fenced first, so neither waiting nor steering the placement would help
    is_on_unclean_node = any(active_node.unclean for part in primitives(rsc) for active_node in part.running_on)
    if not is_on_unclean_node and (time_trial := _try_waiting(plan, rsc, now, current_placement)) is not None:
        trials.append(time_trial)
    for change in _candidate_changes(plan, rsc, explanations):
        if (has_found_fix or is_on_unclean_node) and change.kind in _PLACEMENT_CHANGE_KINDS:
            break
        key = (change.kind, change.subject, change.node)
        if key in tried_changes:
            continue
        if len(tried_changes) >= max_trials:
            break
        tried_changes[key] = change
        outcome = _placement_after([change], cluster, rsc, now)
        unblocks = current_placement.is_blocked and not outcome.is_blocked
        reopened_nodes = {change.node if change.kind == CLEANUP_KIND else node} & (
            outcome.allowed_nodes - current_placement.allowed_nodes - _without_roles(outcome.target_nodes)
        )
        if (
            (outcome.target_nodes, outcome.running_count)
            == (current_placement.target_nodes, current_placement.running_count)
            and not unblocks
            and not reopened_nodes
        ):
            continue
        if (
            node is not None
            and node not in reopened_nodes
            and _places_on(node, outcome) == _places_on(node, current_placement)
        ):
            continue
        has_found_fix |= outcome.running_count > current_placement.running_count
        trial = _make_trial(change, rsc, outcome.target_nodes)
        trials.append(
            msgspec.structs.replace(
                trial, unblocks=unblocks, reopened_nodes=tuple(name for name in reopened_nodes if name)
            )
        )
    if not trials and not current_placement.target_nodes and node is None:
        trials += _try_combined(
            [candidate for candidate in tried_changes.values() if candidate.kind not in _PLACEMENT_CHANGE_KINDS],
            cluster,
            rsc,
            now,
        )
    unsafe_targets = drbd.unsafe_targets(plan, rsc) - {*current_placement.target_nodes}
    return [trial for trial in trials if unsafe_targets.isdisjoint(trial.target_nodes)]


def _try_waiting(plan: Schedule, rsc: Resource, now: int, current_placement: _Placement) -> Trial | None:
    """Return what the passing of time changes: a failure expires, a start is retried, or a date rule ends."""
    recheck_at = plan.recheck_at
    for _ in range(RECHECKS_MAX):
        if recheck_at is None:
            return None
        later_plan = schedule(deepcopy(plan.cluster.cib), LocalTime(recheck_at, zone_of(now)))
        outcome = _placement(later_plan, find_resource_or_clone(later_plan.cluster, rsc.id))
        if (outcome.target_nodes, outcome.running_count) != (
            current_placement.target_nodes,
            current_placement.running_count,
        ):
            return Trial(
                kind="time", subject=str(recheck_at - now), node=None, remedy=None, target_nodes=outcome.target_nodes
            )
        recheck_at = later_plan.recheck_at
    return None


def _make_trial(change: _CandidateChange, rsc: Resource, nodes: tuple[str, ...]) -> Trial:
    remedy = change.remedy if is_shell_safe(rsc.id, change.subject, change.resource, change.node or "") else None
    return Trial(
        kind=change.kind,
        subject=change.subject,
        node=change.node,
        remedy=remedy,
        target_nodes=nodes,
        resource=change.resource,
        score=change.score,
        cause=change.cause,
    )


def _placement_after(change_set: Sequence[_CandidateChange], cluster: Cluster, rsc: Resource, now: int) -> _Placement:
    cib_copy = deepcopy(cluster.cib)
    for change in change_set:
        change.apply(cib_copy)
    new_plan = schedule(cib_copy, now)
    return _placement(new_plan, find_resource_or_clone(new_plan.cluster, rsc.id))


def _try_combined(change_set: list[_CandidateChange], cluster: Cluster, rsc: Resource, now: int) -> Iterator[Trial]:
    """Try several changes together, for a resource that is stopped for more than one reason.

    If the resource then runs, drop each change that is not needed, and yield one trial with the rest.
    """
    change_set = change_set[:COMBINED_CHANGES_MAX]
    nodes = _placement_after(change_set, cluster, rsc, now).target_nodes if len(change_set) > 1 else ()
    if not nodes:
        return
    for change in list(change_set):
        smaller_set = [other for other in change_set if other is not change]
        if nodes_with_fewer := _placement_after(smaller_set, cluster, rsc, now).target_nodes:
            change_set, nodes = smaller_set, nodes_with_fewer
    parts = tuple(_make_trial(change, rsc, nodes) for change in change_set)
    yield Trial(kind="together", subject=rsc.id, node=None, remedy=None, target_nodes=nodes, parts=parts)


def _without_roles(names: tuple[str, ...]) -> set[str]:
    return {name.partition(" ")[0] for name in names}


def _places_on(node: str, placement: _Placement) -> set[str]:
    return {name for name in placement.target_nodes if name.partition(" ")[0] == node}


def _candidate_changes(plan: Schedule, rsc: Resource, explanations: list[Explanation]) -> Iterator[_CandidateChange]:
    """Yield the changes to try, the likeliest first.

    First remove the obstacles for the resource and for those that it needs, then what decides its promotion. Then add
    preferences, then put the current node into standby.
    """
    cluster = plan.cluster
    dependencies = [
        dependency
        for primitive_explanation in explanations
        for cause in primitive_explanation.not_running
        if cause.kind == "needs" and (dependency := find_resource_or_clone(cluster, cause.resource or ""))
    ]
    dependency_explanations = [
        explain_placement(plan, part) for dependency in dependencies for part in primitives(dependency)
    ]
    for primitive_explanation in (*dependency_explanations, *explanations):
        for node_cause in primitive_explanation.not_running + primitive_explanation.blocked:
            yield from _changes_for_cause(cluster, rsc, node_cause, node_cause.node, dependencies)
    decision = promotion.explain_promotion(plan, rsc)
    if decision is not None:
        yield from _promotion_changes(plan, rsc, decision)
    for primitive_explanation in (*dependency_explanations, *explanations):
        for rating in primitive_explanation.nodes:
            if rating.verdict != "chosen":
                for node_cause in rating.causes:
                    yield from _changes_for_cause(cluster, rsc, node_cause, rating.node, dependencies)
    for primitive_explanation in explanations:
        for rating in primitive_explanation.nodes:
            if rating.verdict == "chosen":
                for node_cause in rating.causes:
                    if node_cause.kind in ("location", "colocation", "stickiness"):
                        yield from _changes_for_cause(cluster, rsc, node_cause, rating.node, dependencies)
    instance_nodes = {instance.node for instance in decision.instances} if decision is not None else set()
    for primitive_explanation in explanations:
        best_score = primitive_explanation.score if primitive_explanation.score is not None else 0
        for rating in primitive_explanation.nodes:
            is_open = rating.verdict == "possible" and rating.node not in instance_nodes
            if is_open and rating.score is not None and best_score < INFINITY:
                yield _preference_change(rsc, rating.node, best_score - rating.score + 1)
    if decision is not None:
        yield from _promotion_preferences(decision)
    for primitive_explanation in explanations:
        if primitive_explanation.node is not None:
            yield _CandidateChange(
                "standby",
                "standby",
                primitive_explanation.node,
                f"crm node standby {primitive_explanation.node}",
                changes.standby_edit(primitive_explanation.node, True),
            )


def _promotion_changes(plan: Schedule, rsc: Resource, decision: promotion.Promotion) -> Iterator[_CandidateChange]:
    """Yield the changes that remove what speaks for a promoted instance, or against another.

    The colocation of a dependent stays, because that resource would lose its primary without it.
    """
    cluster = plan.cluster
    for rating in decision.instances:
        for cause in rating.causes:
            if cause.score is not None and (cause.score > 0) != (rating.verdict == "chosen"):
                continue
            if cause.kind == promotion.DEPENDENT:
                yield from _dependent_changes(plan, cluster.resource_by_id[cause.resource or ""], rating.node)
            elif cause.kind == "promotion-target-role" and (
                owner := find_resource_or_clone(cluster, cause.resource or "")
            ):
                yield _meta_change(owner, "target-role", "Started")
            else:
                yield from _changes_for_cause(cluster, rsc, cause, rating.node, [])


def _dependent_changes(plan: Schedule, dependent: Resource, node: str) -> Iterator[_CandidateChange]:
    """Yield the changes that remove what a dependent of the promoted role has for or against a node."""
    for part in primitives(dependent):
        ratings = (rating for rating in explain_placement(plan, part).nodes if rating.node == node)
        for cause in (cause for rating in ratings for cause in rating.causes):
            if cause.kind in ("location", "stickiness", *FAILURE_KINDS):
                yield from _changes_for_cause(plan.cluster, dependent, cause, node, [])


def _promotion_preferences(decision: promotion.Promotion) -> Iterator[_CandidateChange]:
    """Yield a preference for each instance that has only lost by its total, and whose agent allows its promotion."""
    weakest = next((rating for rating in reversed(decision.instances) if rating.verdict == "chosen"), None)
    if weakest is None or weakest.score >= INFINITY:
        return
    for rating in decision.instances:
        if rating.verdict == "possible" and _agent_score(rating) >= 0:
            name, score = decision.resource, weakest.score - rating.score + 1
            remedy = f"crm resource move {name} {rating.node}"
            if _agent_score(rating) < _agent_score(weakest):
                remedy = f"its agent rates that instance lower, so check its data first: {remedy}"
            edit = changes.preference_edit(name, rating.node, score, role="Promoted")
            subject = f"{name} prefers {rating.node} by {score}"
            yield _CandidateChange("promotion-preference", subject, rating.node, remedy, edit, name, score)


def _agent_score(rating: promotion.InstanceRating) -> int:
    return next((cause.score or 0 for cause in rating.causes if cause.kind == promotion.AGENT_SCORE), -1)


def _changes_for_cause(
    cluster: Cluster, rsc: Resource, cause: ExplainedCause, node: str | None, dependencies: list[Resource]
) -> Iterator[_CandidateChange]:
    """Yield the changes that remove one cause."""
    if cause.kind in ("location", "colocation", "ordering", "ticket"):
        yield from _constraint_changes(cluster, cause, node, dependencies)
    elif cause.kind in FAILURE_KINDS and node is not None:
        yield from _cleanup_change(cluster, rsc, cause, node)
    elif (
        change := _resource_change(cluster, rsc, cause) or _node_change(cluster, cause, node) or _cluster_change(cause)
    ):
        yield change


def _constraint_changes(
    cluster: Cluster, cause: ExplainedCause, node: str | None, dependencies: list[Resource]
) -> Iterator[_CandidateChange]:
    """Yield the changes that satisfy or remove the constraint behind a cause.

    `dependencies` are the resources that the explained one needs and that do not run. A constraint may tie it to
    another resource that does not run. If that resource is disabled, enabling it is tried before removing the
    constraint. If it has failed, removing the constraint is not suggested.

    Constraints that protect data are never removed. DRBD's ban of an outdated node gets no suggestion, and for a ticket
    constraint the only suggestion is to grant the ticket.
    """
    kind, subject, other_id = cause.kind, cause.subject, cause.resource
    stopped_resource = None
    if kind in ("colocation", "ordering") and (other := cluster.resource_by_id.get(other_id or "")):
        stopped_resource = stopped.disabling_resource(other)
        if stopped_resource is not None:
            yield _meta_change(stopped_resource, "target-role", "Started")
    if kind == "location" and node is not None and cause.detail and subject is not None:
        remedy = f"see why: {cause.detail}"
        yield _CandidateChange(
            "attribute", cause.detail, node, remedy, lambda root: changes.exempt_node(root, subject, node)
        )
    elif kind == "ticket" and other_id is not None:
        flags = "--activate" if cause.detail == "in standby" else "--grant --force"
        remedy = f"only when no other site has it: crm_ticket --ticket {other_id} {flags}"
        yield _CandidateChange(
            "ticket-granted", other_id, None, remedy, lambda root: changes.grant_ticket(root, other_id)
        )
    elif kind != "ticket" and subject is not None:
        is_due_to_failed_dependency = kind != "location" and stopped_resource is None and bool(dependencies)
        element = None if is_due_to_failed_dependency else find_constraint(cluster, subject)
        if element is not None and not is_fence_ban(element):
            remedy = _format_removal(element, subject)
            yield _CandidateChange(
                "constraint-removed", subject, None, remedy, lambda root: changes.remove_constraint(root, subject)
            )


def _resource_change(cluster: Cluster, rsc: Resource, cause: ExplainedCause) -> _CandidateChange | None:
    """Return the change for a cause that lies in a meta attribute."""
    named = cluster.resource_by_id.get(cause.resource or "", rsc)
    match cause.kind:
        case "stickiness":
            return _meta_change(rsc, "resource-stickiness", "0")
        case "target-role":
            return _meta_change(stopped.option_owner(named, "target-role"), "target-role", "Started")
        case "unmanaged":
            option = cause.subject or "is-managed"
            return _meta_change(
                stopped.option_owner(named, option), option, "false" if option == "maintenance" else "true"
            )
        case "clone-limit" if cause.subject == "clone-max" and cause.resource is not None:
            return _meta_change(named, "clone-max", str(len(cluster.nodes)))
    return None


def _node_change(cluster: Cluster, cause: ExplainedCause, node: str | None) -> _CandidateChange | None:
    """Return the change for a cause that lies in a node's state."""
    if node is None:
        return None
    match cause.kind:
        case "health" if cause.detail:
            remedy = f"see why: {cause.detail}"
            return _CandidateChange(
                "attribute", cause.detail, node, remedy, lambda root: changes.clear_health_attributes(root, node)
            )
        case "standby":
            remedy = f"crm node online {node}"
            return _CandidateChange("not-standby", "standby", node, remedy, changes.standby_edit(node, False))
        case "node-offline":
            remedy = f"start the cluster on {node}"
            return _CandidateChange(
                "node-online", "node", node, remedy, lambda root: changes.mark_online(cluster, root, node)
            )
    return None


def _cluster_change(cause: ExplainedCause) -> _CandidateChange | None:
    """Return the change for a cause that concerns the whole cluster."""
    match cause.kind, cause.subject:
        case ("option", str(option)) | ("maintenance", "maintenance-mode" as option):
            return _option_change(option, "false")
        case "undefended", str(option):  # A two-node cluster has no protection against split brain.
            return _option_change(
                option, ACCEPTED, "configure fencing or an arbiter; or accept that it may run twice: "
            )
        case "quorum", _:
            remedy = "bring back enough nodes"
            return _CandidateChange("quorum", "have-quorum", None, remedy, lambda root: root.set("have-quorum", "1"))
        case "fencing", str():
            remedy = "configure a fencing device: `quorate doctor` shows how"
            return _CandidateChange("fencing-device", "fencing", None, remedy, changes.add_fence_device)
    return None


def _option_change(name: str, value: str, preface: str = "") -> _CandidateChange:
    remedy = f"{preface}crm configure property {name}={value}"
    return _CandidateChange(
        "option", f"{name}={value}", None, remedy, lambda root: changes.set_cluster_option(root, name, value)
    )


def _format_removal(element: etree._Element, constraint_id: str) -> str:
    """Return the advice for removing a constraint. For a ban it includes a warning, because the ban may have a good
    reason.
    """
    is_ban = (element.get("score") or "").upper() == "-INFINITY" or any(
        (rule.get("score") or "").upper() == "-INFINITY" for rule in element.iterchildren("rule")
    )
    command, resource = f"crm configure delete {constraint_id}", element.get("rsc", "")
    if is_ban and constraint_id.startswith(CLI_CONSTRAINT_PREFIXES) and is_shell_safe(resource):
        command = f"crm resource clear {resource}"
    return f"somebody has set this ban: ask why before you lift it: {command}" if is_ban else command


def _cleanup_change(
    cluster: Cluster, rsc: Resource, failure_cause: ExplainedCause, node: str
) -> Iterator[_CandidateChange]:
    """Yield the change that cleans up a failure on a node. Yield nothing if the node is offline or unclean.

    The failed resource is `rsc`, a part of it, or a resource that it needs.
    """
    target = cluster.node_by_name.get(node)
    if target is None or not target.online or target.unclean:
        return
    failed_resource = find_resource_or_clone(cluster, failure_cause.resource or "") or rsc
    if stopped.is_within(failed_resource, rsc) or stopped.is_within(rsc, failed_resource):
        failed_resource = rsc
    latest_failures = explanation.newest_failures(primitives(failed_resource), target.index)
    cause = latest_failures[0] if latest_failures and latest_failures[0].is_permanent else None
    yield _CandidateChange(
        CLEANUP_KIND,
        failed_resource.id,
        node,
        f"crm resource cleanup {failed_resource.id} {node}",
        lambda root: changes.simulate_cleanup(cluster, root, failed_resource, node),
        cause=cause,
    )


def _meta_change(rsc: Resource, name: str, value: str) -> _CandidateChange:
    configured_id = rsc.definition.id  # An instance has no settings of its own.
    if (name, value) == ("target-role", "Started"):
        remedy = f"crm resource start {configured_id}"
    else:
        remedy = f"crm resource meta {configured_id} set {name} {value}"
    return _CandidateChange(
        "meta", f"{name}={value} of {configured_id}", None, remedy, changes.meta_attribute_edit(rsc, name, value)
    )


def _preference_change(rsc: Resource, node: str, score: int) -> _CandidateChange:
    subject = rsc.top_with_bundle.id
    remedy = f"crm resource move {subject} {node}"
    return _CandidateChange(
        "preference",
        f"{subject} prefers {node} by {score}",
        node,
        remedy,
        changes.preference_edit(subject, node, score),
        subject,
        score,
    )


# The suggested command lines contain names from the configuration, which may come from an untrusted source. With
# `validate-with="none"` an id can be any text, so a user who copies such a line could make the shell execute part of
# the id.


_SHELL_METACHARACTERS = lazy_pattern(r"[$`;|&<>(){}\\\x00-\x1f\x7f]")


def is_shell_safe(*texts: str) -> bool:
    """Return whether the texts are free of shell metacharacters and control characters."""
    return not any(map(_SHELL_METACHARACTERS.search, texts))
