# Derived from Pacemaker (pcmk_sched_instances.c): place_all, _try_retaining, ban_other_nodes, Distribution.__init__,
# may_stay.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Spreads the instances of a clone, or the containers of a bundle. See "Instances" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Container, Iterator

from quorate.model.values import INFINITY

from ..cluster import GROUP, Cause, Node, Resource
from ..cluster.queries import current_node, is_colocated, primitives_below
from .decisions import Decisions
from .following import instances_per_node
from .scores import Scores

# This returns a branch in which the instance is placed within the nodes. The last argument is the preferred node.
Trial = Callable[[Resource, Container[Node], Node | None], Decisions]


class Distribution:
    """Hands out the slots of a clone or bundle: a limited number on each node, and a limited number in all."""

    def __init__(self, decisions: Decisions, collective: Resource, try_placing: Trial) -> None:
        self._decisions, self._collective, self._try_placing = decisions, collective, try_placing
        table = decisions.scores[collective].by_node
        self._remaining = collective.clone.clone_max if collective.clone else len(decisions.rankings[collective])
        self._slots = +Counter(dict.fromkeys(decisions.open_nodes(table), instances_per_node(collective)))
        # A node retains at most an even share of the instances.
        nodes = [node for node in table if node in decisions.available]
        self._shares = Counter({node: max(1, self._remaining // len(nodes)) for node in nodes})

    def place_all(self) -> None:
        """Place the instances that keep their nodes, and then the others, both by rank."""
        problem, others = self._decisions.problem, []
        for instance in self._decisions.rankings[self._collective]:
            if branch := self._try_retaining(instance):
                self._adopt(instance, branch)
            else:
                others.append(instance)
        if self._collective.unique and problem.cluster.policy.blocked_instance:  # None may start in their place.
            others.sort(key=lambda instance: instance not in problem.unreliable)
        for instance in others:
            self._adopt(instance, self._try_placing(instance, self._slots, None))

    def _try_retaining(self, instance: Resource) -> Decisions | None:
        """Return a branch in which the instance stays, unless the nodes that it prefers can hold all that remain."""
        current = current_node(instance)
        if current is None or self._shares[current] <= 0 or not may_stay(self._decisions, instance):
            return None
        slots, surplus = dict(self._slots), self._remaining
        while surplus > 0:
            branch = self._try_placing(instance, slots, current)
            node = _find_slot_node(branch, instance)
            if node is current:
                return branch
            if node not in slots:
                break
            surplus -= slots.pop(node)
        return None

    def _adopt(self, instance: Resource, branch: Decisions) -> None:
        self._decisions.adopt(branch)
        if node := _find_slot_node(branch, instance):
            self._remaining -= 1
            self._shares[node] -= 1
            self._slots[node] -= 1
            self._slots = +self._slots if self._remaining > 0 else Counter()


def may_stay(decisions: Decisions, instance: Resource) -> bool:
    """Return whether the instance is healthy, and its node is open to it."""
    node, table = current_node(instance), decisions.scores[instance].by_node
    return node in decisions.available and table.get(node, -INFINITY) >= 0 and not instance.failed


def ban_other_nodes(
    decisions: Decisions, instance: Resource, nodes: Container[Node]
) -> Iterator[tuple[Resource, Scores]]:
    """Yield the instance and its members, each with the scores that keep it within these nodes."""
    others = [node for node in decisions.scores[instance].by_node if instance.removed or node not in nodes]
    counts_members = decisions.problem.cluster.policy.scattered_group and is_scattered(instance)
    for rsc in (instance, *instance.children):
        scores = decisions.scores[rsc]
        bans = dict.fromkeys(others + _list_full_nodes(decisions, rsc) if counts_members else others, -INFINITY)
        yield rsc, scores.replace({**scores.by_node, **bans}, Cause.CLONE_LIMIT, instance.top_with_bundle.id)


def is_scattered(instance: Resource) -> bool:
    """Return whether the instance has no node of its own, because its members need not share one."""
    return instance.kind is GROUP and not is_colocated(instance)


def list_needless_swaps(decisions: Decisions, clone: Resource) -> Iterator[tuple[Resource, Resource]]:
    """Yield each anonymous primitive that would stop only for a new instance to start on its node, with that one."""
    if clone.unique or not decisions.problem.cluster.policy.needless_restart:
        return
    newcomers = {decisions.node_of(instance): instance for instance in clone.children if not instance.running_on}
    for instance in clone.children:
        parts = list(primitives_below(instance))
        if not instance.removed and not any(part.failed or decisions.node_of(part) for part in parts):
            if (current := current_node(instance)) is not None and current in newcomers:
                yield from zip(parts, primitives_below(newcomers.pop(current)), strict=True)


def _find_slot_node(decisions: Decisions, instance: Resource) -> Node | None:
    """Return the node towards whose limit the placed instance counts."""
    nodes = filter(None, map(decisions.node_of, primitives_below(instance)))
    return None if is_scattered(instance) else next(nodes, None)


def _list_full_nodes(decisions: Decisions, member: Resource) -> list[Node]:
    """Return the nodes that have `clone-node-max` instances of a cloned group's member."""
    counts = Counter(
        decisions.node_of(peer) for peer in primitives_below(member.top) if peer.definition is member.definition
    )
    return [node for node, count in counts.items() if node and count >= instances_per_node(member.top)]
