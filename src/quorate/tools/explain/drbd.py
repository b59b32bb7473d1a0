"""The part of `quorate explain` about DRBD: why a node is not promoted, what that means for the resources that need the
promoted instance, and the safe way out.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING

from quorate.core.scheduler.cluster import Cluster, Resource, Role
from quorate.core.scheduler.cluster.queries import primitives_below
from quorate.core.scheduler.drbd import DrbdObstacle, find_obstacles, is_drbd
from quorate.core.scheduler.pipeline import Schedule
from quorate.model.sentences import LocalizedText, say
from quorate.model.values import INFINITY

from .explanation import ExplainedCause, Explanation, with_detail

if TYPE_CHECKING:
    from quorate.diagnosis.doctor import Finding

CAUSE_KIND_PREFIX = "drbd-"
# The doctor's findings that have another way out than the CIB alone suggests.
_DECISIVE_CODES = ("drbd-split-brain", "drbd-ban-left")

InspectDrbd = Callable[[str], "Sequence[Finding]"]
"""Returns the doctor's findings about the DRBD resources in a clone."""


def obstacles_for(plan: Schedule, rsc: Resource) -> list[DrbdObstacle]:
    """Return the obstacles of the resource's own clone, and of each DRBD clone whose promoted instance it must run with,
    directly or through other resources.
    """
    obstacles: list[DrbdObstacle] = []
    queue, visited_indexes = [(rsc.top, True)], set[tuple[int, bool]]()
    while queue:
        top, needs_promotion = queue.pop()
        if (top.index, needs_promotion) in visited_indexes:
            continue
        visited_indexes.add((top.index, needs_promotion))
        obstacles += find_obstacles(plan.cluster, plan.constraints, top) if needs_promotion else ()
        queue += [
            (colocation.primary.top, colocation.primary_role is Role.PROMOTED)
            for part in (top, *top.children)
            for colocation in plan.constraints.by_dependent.get(part, ())
            if colocation.score >= INFINITY and colocation.node_attribute == "#uname"
        ]
    return obstacles


def add_causes(plan: Schedule, rsc: Resource, placement: Explanation) -> None:
    """Add DRBD's obstacles to the explanation of a primitive."""
    if not has_drbd(plan.cluster):
        return
    for obstacle in obstacles_for(plan, rsc):
        cause = _cause(obstacle)
        if rsc.top.promotable:
            if obstacle.node == placement.node and plan.placement.role_of(rsc) is not Role.PROMOTED:
                placement.not_promoted.insert(0, cause)
        else:
            for rating in placement.nodes:
                if rating.node == obstacle.node:
                    rating.causes.insert(0, cause)


def has_drbd(cluster: Cluster) -> bool:
    return any(is_drbd(part) for top in cluster.resources if top.promotable for part in primitives_below(top))


def causes_of(plan: Schedule, clone: Resource) -> list[ExplainedCause]:
    """Return a cause for each obstacle of a clone."""
    return [_cause(obstacle) for obstacle in find_obstacles(plan.cluster, plan.constraints, clone)]


def _cause(obstacle: DrbdObstacle) -> ExplainedCause:
    cause = ExplainedCause(
        kind=f"{CAUSE_KIND_PREFIX}{obstacle.kind}",
        subject=obstacle.ban_id or f"master-{obstacle.primitive_id}",
        resource=obstacle.clone_id,
        node=obstacle.node,
    )
    return with_detail(cause, obstacle.message)


def unsafe_targets(plan: Schedule, rsc: Resource) -> set[str]:
    """Return the places, as a `Trial` names them, at which the resource would use data that may be outdated."""
    suffix = " (promoted)" if rsc.top.promotable else ""
    return {f"{obstacle.node}{suffix}" for obstacle in obstacles_for(plan, rsc)}


def ways_out(plan: Schedule, rsc: Resource, inspect: InspectDrbd | None = None) -> list[LocalizedText]:
    """Return the advice for the obstacles that concern a resource. DRBD is inspected only if there are any."""
    obstacles = obstacles_for(plan, rsc)
    advice: list[LocalizedText] = []
    for clone_id in dict.fromkeys(obstacle.clone_id for obstacle in obstacles):
        findings = inspect(clone_id) if inspect is not None else ()
        if any(finding.code in _DECISIVE_CODES for finding in findings):
            advice += _advice_from_findings(findings)
        else:
            advice += [_way_out(obstacle) for obstacle in obstacles if obstacle.clone_id == clone_id]
            advice.append(say("drbd.see-doctor"))
    return [text for position, text in enumerate(advice) if text not in advice[:position]]


def _advice_from_findings(findings: Sequence[Finding]) -> Iterator[LocalizedText]:
    for finding in findings:
        if finding.code in (*_DECISIVE_CODES, "drbd-peer-banned"):
            yield say("cluster.because", problem=finding.problem, why=finding.remedy)
            yield from (f"    {line}" for line in finding.remedy_lines)


def _way_out(obstacle: DrbdObstacle) -> LocalizedText:
    if obstacle.kind != "banned":
        return say(f"drbd.after-{obstacle.kind}", node=obstacle.node)
    if not obstacle.exempt_nodes:
        return say("drbd.ban-covers-all", constraint=obstacle.ban_id)
    return say("drbd.after-banned", node=obstacle.node, nodes=obstacle.exempt_nodes)
