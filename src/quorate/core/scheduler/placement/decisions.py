# Derived from Pacemaker (pcmk_sched_resource.c, pcmk_sched_primitive.c): record.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""The fixed input of all decisions, and the record of those made so far. The rules only read both."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple, TypeVar

import msgspec

from ..cluster import PRIMITIVE, Cluster, Node, Resource, Role
from ..cluster.queries import instances_of, is_fenced_remote
from ..constraints.values import Constraints, Relation
from .scores import Scores, ScoreTable
from .values import Restrictions

_ValueT = TypeVar("_ValueT")


class Problem(msgspec.Struct, frozen=True, eq=False, kw_only=True):
    """What is to be placed."""

    cluster: Cluster
    constraints: Constraints
    restrictions: Restrictions
    followed: Relation  # For each resource, its colocations with primaries, including the inherited ones.
    influencing: Relation  # The same for the dependents whose preferences count.
    blocked: frozenset[Resource]
    unreliable: frozenset[Resource]  # The blocked primitives that do not serve, and their parents.
    unmanaged: frozenset[Resource]  # These include the blocked ones.


class Choice(NamedTuple):
    """The decision about a primitive. The role is UNKNOWN while nothing dictates it."""

    node: Node | None
    role: Role
    reported_scores: ScoreTable = {}


NOWHERE = Choice(None, Role.STOPPED)


class Decisions(msgspec.Struct, eq=False):
    """The scores and choices so far, and what they leave of the nodes."""

    problem: Problem
    scores: dict[Resource, Scores]
    choices: dict[Resource, Choice | None]  # Every primitive is a key.
    available: frozenset[Node]
    loads: dict[Node, int]  # The number of primitives assigned to each node.
    capacity: dict[Node, Mapping[str, int]]
    sequence: list[Resource]  # The primitives in the order of their choices.
    rankings: dict[Resource, Sequence[Resource]]  # The instances of each clone or bundle, best first.

    def node_of(self, rsc: Resource) -> Node | None:
        """Return the node of a primitive, or the one node that the placed members of a group share."""
        if rsc.kind is PRIMITIVE:
            return (self.choices[rsc] or NOWHERE).node
        nodes = {self.node_of(member) for member in rsc.children} - {None}
        return nodes.pop() if len(nodes) == 1 else None

    def host_of(self, instance: Resource) -> Node | None:
        """Return the node of an instance, or that of its container in a bundle."""
        return self.node_of(instance.replica.container if instance.replica else instance)

    def role_of(self, rsc: Resource) -> Role:
        if rsc.kind is not PRIMITIVE:
            return max(map(self.role_of, rsc.children), default=Role.STOPPED)
        choice = self.choices[rsc]
        return rsc.role_limit if choice is None else choice.role

    def instances_of(self, collective: Resource) -> Sequence[Resource]:
        return instances_of(collective) if collective.bundle else self.rankings.get(collective, ())

    def is_decided(self, rsc: Resource) -> bool:
        """Return whether all primitives in the resource have their choice."""
        if rsc.kind is PRIMITIVE:
            return self.choices[rsc] is not None
        return all(map(self.is_decided, rsc.children))

    def open_nodes(self, table: ScoreTable) -> list[Node]:
        available = self.available
        return [node for node, score in table.items() if score >= 0 and node in available]

    def has_open_node(self, table: ScoreTable) -> bool:
        for node, score in table.items():  # This runs for every colocation, and a generator is slower.
            if score >= 0 and node in self.available:
                return True
        return False

    def record(self, rsc: Resource, choice: Choice) -> None:
        """Record the choice for a primitive, which replaces any earlier one."""
        node, earlier = choice.node, self.choices[rsc]
        self.choices[rsc] = choice
        if earlier is None:
            self.sequence.append(rsc)
        elif earlier.node is not None:
            self._load(earlier.node, rsc, -1)
        if node is not None:
            self._load(node, rsc, 1)
        if rsc.is_remote_connection and (remote := self.problem.cluster.node_by_name.get(rsc.id)) is not None:
            is_usable = node is not None and choice.role is not Role.STOPPED and self._is_usable_if_connected(remote)
            self.available = self.available | {remote} if is_usable else self.available - {remote}

    def branch(self) -> Decisions:
        """Return a record that continues this one without changing it. The cost does not grow with the resources."""
        return msgspec.structs.replace(
            self,
            scores=_Overlay(self.scores),
            choices=_Overlay(self.choices),
            loads=dict(self.loads),
            capacity=dict(self.capacity),
            sequence=[],
        )

    def adopt(self, branch: Decisions) -> None:
        self.scores.update(branch.scores)
        self.choices.update(branch.choices)
        self.sequence += branch.sequence
        self.available, self.loads, self.capacity = branch.available, branch.loads, branch.capacity

    def _load(self, node: Node, rsc: Resource, count: int) -> None:
        self.loads[node] += count
        if rsc.utilization:
            amounts = self.capacity[node].items()
            self.capacity[node] = {name: amount - count * rsc.utilization.get(name, 0) for name, amount in amounts}

    def _is_usable_if_connected(self, node: Node) -> bool:
        if not node.online and is_fenced_remote(self.problem.cluster, node):
            return False
        return not (
            node.is_holding
            or node.shutdown
            or node.standby
            or node.maintenance
            or (node.unclean and not node.lacks_status_entry)
        )


class _Overlay(dict[Resource, _ValueT]):
    """Holds changes to a table, and reads all other keys from that table."""

    def __init__(self, table: Mapping[Resource, _ValueT]) -> None:
        self._table = table

    def __missing__(self, rsc: Resource) -> _ValueT:
        return self._table[rsc]
