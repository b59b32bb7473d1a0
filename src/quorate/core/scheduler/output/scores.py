"""Lists the final scores and the use of capacity, for `crm_simulate --show-scores` and `--show-utilization`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import msgspec

from quorate.model.values import format_score

from ..cluster import Cluster, Resource
from ..placement import Placement

UTILIZATION_FUNCTION = "pcmk__assign_resource"  # Scripts select the lines by the names of Pacemaker's functions.


class AssignmentScore(msgspec.Struct, frozen=True):
    function: str
    resource: str
    node: str
    score: str

    @property
    def text(self) -> str:
        return f"{self.function}: {self.resource} allocation score on {self.node}: {self.score}"


class PromotionScore(msgspec.Struct, frozen=True):
    resource: str
    node: str | None
    score: str

    @property
    def text(self) -> str:
        return f"{self.resource} promotion score {f'on {self.node}' if self.node else '(inactive)'}: {self.score}"


class Capacity(msgspec.Struct, frozen=True):
    comment: str  # "Original" or "Remaining"
    node: str
    amounts: Mapping[str, str | int]

    @property
    def text(self) -> str:
        return f"{self.comment}: {self.node} capacity:{_format_amounts(self.amounts)}"


class Utilization(msgspec.Struct, frozen=True):
    resource: str
    node: str
    amounts: Mapping[str, str | int]

    @property
    def text(self) -> str:
        return f"{UTILIZATION_FUNCTION}: {self.resource} utilization on {self.node}:{_format_amounts(self.amounts)}"


ScoreLine = AssignmentScore | PromotionScore | Capacity | Utilization


def list_score_lines(
    cluster: Cluster, placement: Placement, *, with_scores: bool = True, with_utilization: bool = False
) -> Iterator[ScoreLine]:
    """Yield the lines in the order of the decisions. A collective resource comes before its first member."""
    if with_utilization:
        yield from (Capacity("Original", node.name, node.utilization) for node in cluster.ordered_nodes)
    listed: set[Resource] = set()
    for rsc, assignment in placement.assignments.items():
        if with_scores and not rsc.removed:
            for owner in _lineage(rsc):
                if owner not in listed:
                    listed.add(owner)
                    yield from _list_assignment_scores(cluster, placement, owner)
        if with_utilization and assignment.node is not None:
            yield Utilization(rsc.id, assignment.node.name, rsc.utilization)
    if with_scores:
        for instance, score in placement.promotion_scores.items():
            nodes = placement.nodes_of(instance)
            yield PromotionScore(instance.id, nodes[0].name if nodes else None, format_score(score))
    if with_utilization:
        for node in cluster.ordered_nodes:
            yield Capacity("Remaining", node.name, placement.remaining_capacity.get(node, node.utilization))


def _lineage(rsc: Resource) -> list[Resource]:
    return [rsc] if rsc.parent is None else [*_lineage(rsc.parent), rsc]


def _list_assignment_scores(cluster: Cluster, placement: Placement, rsc: Resource) -> Iterator[AssignmentScore]:
    scores, function = placement.reported_scores_of(rsc), f"pcmk__{rsc.kind.name.lower()}_assign"
    for node in cluster.ordered_nodes:
        if node in scores:
            yield AssignmentScore(function, rsc.id, node.name, format_score(scores[node]))


def _format_amounts(amounts: Mapping[str, str | int]) -> str:
    return "".join(f" {name}={value}" for name, value in amounts.items())
