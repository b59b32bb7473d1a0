"""What placement is given besides the cluster and its constraints, and what it returns."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import msgspec

from ..cluster import Node, Reason, Resource, Role
from .scores import Scores


class Restrictions(msgspec.Struct, frozen=True, kw_only=True):
    """What earlier plans for the same input have shown. Resources are named by ID, and nodes by name."""

    futile_bans: frozenset[tuple[str, str]] = frozenset()  # The resource could not start, or not stay, on the node.
    # Each is a service, a node to which it does not move, and its clone that only a blocked resource keeps there.
    needless_moves: frozenset[tuple[str, str, str]] = frozenset()
    disk_bans: frozenset[tuple[str, str]] = frozenset()  # The resource uses a failed disk of the node.
    waived_bans: frozenset[str] = frozenset()  # Late start failures under these fail count names are ignored.
    # Each pair is a resource and "start" or "promote". A pinned one may take that role only where it has it already,
    # and a withheld one nowhere.
    pinned: frozenset[tuple[str, str]] = frozenset()
    withheld: frozenset[tuple[str, str]] = frozenset()
    withheld_retries: frozenset[str] = frozenset()  # The failed starts of these primitives are not tried again.
    kept: frozenset[str] = frozenset()  # These primitives are blocked, because a blocked resource needs them.


class Assignment(msgspec.Struct, frozen=True, eq=False):
    """The wanted state of one primitive. An unmanaged one is assigned to where it runs."""

    node: Node | None
    role: Role  # It is STOPPED if there is no node.
    scores: Scores
    blocked: bool = False  # No action may be scheduled for it.
    managed: bool = True  # False if it is unmanaged or blocked, for whatever reason.
    reported_scores: Mapping[Node, int] = {}  # See `Placement.reported_scores_of`.


class Placement(msgspec.Struct, frozen=True, eq=False, kw_only=True):
    """Where each primitive should run, and in which role."""

    resources: Sequence[Resource]  # The top-level resources, by their claim to capacity.
    assignments: Mapping[Resource, Assignment]  # Every primitive has one. They are in the order of the decisions.
    collective_scores: Mapping[Resource, Scores]  # The scores of groups, clones and bundles.
    promotion_scores: Mapping[Resource, int]  # By instance of a promotable clone, in the order of their rank.
    # The terms of the claim of each of them that has a node. The agent's term has no subject if it has set no score.
    promotion_claims: Mapping[Resource, Sequence[Reason]]
    remaining_capacity: Mapping[Node, Mapping[str, int]]
    awaited_clones: Sequence[Resource]  # The next start of one of these may change the placement.

    def node_of(self, primitive: Resource) -> Node | None:
        return self.assignments[primitive].node

    def nodes_of(self, rsc: Resource) -> list[Node]:
        """Return the nodes of all primitives in the resource, without duplicates."""
        if (assignment := self.assignments.get(rsc)) is not None:
            return [] if assignment.node is None else [assignment.node]
        return list(dict.fromkeys(node for child in rsc.children for node in self.nodes_of(child)))

    def role_of(self, rsc: Resource) -> Role:
        """Return the highest role of a primitive in the resource."""
        if (assignment := self.assignments.get(rsc)) is not None:
            return assignment.role
        return max(map(self.role_of, rsc.children), default=Role.STOPPED)

    def scores_of(self, rsc: Resource) -> Mapping[Node, int]:
        """Return the final scores. A node that is missing was never allowed."""
        return self._scores(rsc).by_node

    def reported_scores_of(self, rsc: Resource) -> Mapping[Node, int]:
        """Return the scores as `crm_simulate` shows them, which is before capacity and readiness narrow the choice."""
        assignment = self.assignments.get(rsc)
        return self.scores_of(rsc) if assignment is None else assignment.reported_scores

    def reasons_of(self, rsc: Resource) -> list[Reason]:
        """Return what has changed the resource's scores, oldest first."""
        return self._scores(rsc).list_reasons()

    def _scores(self, rsc: Resource) -> Scores:
        assignment = self.assignments.get(rsc)
        return self.collective_scores[rsc] if assignment is None else assignment.scores
