"""Reads from the CIB which DRBD nodes cannot safely be promoted, for the status, `quorate explain` and `quorate prove`.

The CIB has the bans of DRBD's fence handler, and the promotion scores from the agent's last monitor. It does not show
whether a handler is configured, or why a peer is disconnected; `quorate doctor` asks DRBD for that. No decision of the
scheduler depends on this module. Source: the agent `ocf:linbit:drbd` of drbd-utils 9.22.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Literal

import msgspec

from quorate.model.sentences import Sentence, say
from quorate.model.storage.drbd import AGENT, is_fence_ban, promotion_scores_of
from quorate.model.values import INFINITY, is_true, parse_score

from .cluster import Cluster, Node, Resource, Role
from .cluster.queries import parameters, primitives_below
from .constraints import Constraints, Location


class DrbdObstacle(msgspec.Struct, frozen=True, kw_only=True):
    """Why a node on which DRBD runs cannot be promoted, or only at the risk of losing writes."""

    kind: Literal["banned", "no-score", "behind", "disconnected"]
    clone_id: str
    primitive_id: str
    node: str
    ban_id: str = ""
    exempt_nodes: tuple[str, ...] = ()  # The nodes to which the ban does not apply.

    @property
    def message(self) -> Sentence:
        """The obstacle in words."""
        return say(f"drbd.node-{self.kind}", node=self.node, constraint=self.ban_id)


def is_drbd(rsc: Resource) -> bool:
    return (rsc.agent_class, rsc.agent_provider, rsc.agent_type) == AGENT


def find_obstacles(cluster: Cluster, constraints: Constraints, clone: Resource) -> list[DrbdObstacle]:
    """Return the obstacles of a clone's DRBD instances, by node name."""
    instances = [
        (part, node)
        for part in (primitives_below(clone) if clone.promotable else ())
        if is_drbd(part)
        for node in part.running_on
        if node.online and not node.unclean
    ]
    if not instances:
        return []
    locations = constraints.locations.get(clone, ())
    has_primary = any(part.role is Role.PROMOTED for part, _ in instances)
    # The agent lowers the score if any peer is away. With a third node away, the primary may well be connected.
    node_count = len({node.index for _, node in instances})
    has_absent_peer = clone.clone is not None and node_count < min(
        clone.clone.clone_max, _allowed_node_count(clone, locations)
    )
    obstacles = []
    for part, node in sorted(instances, key=lambda instance: instance[1].name):
        obstacle = next(_bans(cluster, locations, clone, part, node), None)
        if obstacle is None and part.role is not Role.PROMOTED:
            obstacle = _low_score(clone, part, node, has_primary=has_primary)
        if obstacle is not None and not (obstacle.kind == "disconnected" and has_absent_peer):
            obstacles.append(obstacle)
    return obstacles


def _allowed_node_count(clone: Resource, locations: Sequence[Location]) -> int:
    """Return on how many nodes the location constraints allow an instance, whether they are online or not."""
    scores = [pair for location in locations if location.role is not Role.PROMOTED for pair in location.scores.items()]
    allowed_indexes = {*clone.base_scores, *(node.index for node, _ in scores)}
    return len(allowed_indexes - {node.index for node, score in scores if score <= -INFINITY})


def _bans(
    cluster: Cluster, locations: Sequence[Location], clone: Resource, part: Resource, node: Node
) -> Iterator[DrbdObstacle]:
    locations = [location for location in locations if location.scores.get(node, 0) <= -INFINITY]
    if not locations:
        return  # This spares every status of a healthy cluster the search through all constraints.
    for constraint in filter(is_fence_ban, cluster.cib.iterfind("configuration/constraints/rsc_location")):
        ids = {element.get("id") for element in constraint.iter("rsc_location", "rule")}
        for location in locations:
            if location.id in ids:
                yield DrbdObstacle(
                    kind="banned",
                    clone_id=clone.id,
                    primitive_id=part.xml.get("id", ""),
                    node=node.name,
                    ban_id=constraint.get("id", ""),
                    exempt_nodes=tuple(other.name for other in cluster.ordered_nodes if other not in location.scores),
                )


def _low_score(clone: Resource, part: Resource, node: Node, *, has_primary: bool) -> DrbdObstacle | None:
    """Return what the promotion score of a secondary reveals."""
    values = parameters(part, node)
    scores = promotion_scores_of(values)
    score = parse_score(node.attributes.get(f"master-{part.history_id}"), 0) or 0
    kind: Literal["no-score", "behind", "disconnected"]
    if score <= 0:
        if not scores.best or (has_primary and is_true(values.get("remove_master_score_if_peer_primary"), False)):
            return None  # Then a healthy secondary has no score either.
        kind = "no-score"
    elif score >= scores.best or score > scores.peer_unknown:  # A diskless node gets one point less than others.
        return None
    elif score <= scores.remote_data < scores.peer_unknown:
        kind = "behind"
    elif has_primary:
        kind = "disconnected"
    else:
        return None  # This is the normal state of the survivor in a failover.
    return DrbdObstacle(kind=kind, clone_id=clone.id, primitive_id=part.xml.get("id", ""), node=node.name)
