# Derived from Pacemaker (pcmk_sched_instances.c): spread, confine, _find_home, _evaluate_stay.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Spreads the instances of a clone, or the containers of a bundle. See "Instances" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

import msgspec

from quorate.model.values import INFINITY

from ..cluster import GROUP, Cause, Node, Resource
from ..cluster.queries import current_node, is_colocated, primitives_below
from .decisions import Decisions
from .following import instances_per_node
from .scores import Scores


class Vacancies(msgspec.Struct, frozen=True):
    """How many more instances fit, on each node and in all. A full node is left out."""

    by_node: Mapping[Node, int]
    total: int

    def take(self, node: Node, count: int = 1) -> Vacancies:
        by_node = dict(self.by_node)
        if (remainder := by_node.pop(node, 0) - count) > 0:
            by_node[node] = remainder
        return Vacancies(by_node if self.total > count else {}, self.total - count)


class Outcome(NamedTuple):
    """Where an instance would go, and the branch of the decisions in which it does."""

    node: Node | None
    branch: Decisions


Evaluator = Callable[[Resource, Vacancies, Node | None], Outcome]  # The node wins a tie.


def spread(decisions: Decisions, collective: Resource, evaluate: Evaluator) -> Iterator[Decisions]:
    """Yield a branch for each instance. The caller adopts it before the next is made."""
    table, instances = decisions.scores[collective].by_node, decisions.rankings[collective]
    total = collective.clone.clone_max if collective.clone else len(instances)
    limit = instances_per_node(collective)
    vacancies = Vacancies(dict.fromkeys(decisions.open_nodes(table) if limit else (), limit), total)
    shares = dict.fromkeys(table, max(1, total // max(1, len(decisions.available.intersection(table)))))
    movers = []
    for instance in instances:
        home = _find_home(decisions, instance)
        if home and shares.get(home) and (outcome := _evaluate_stay(evaluate, instance, vacancies, home)):
            shares[home] -= 1
            vacancies = vacancies.take(home)
            yield outcome.branch
        else:
            movers.append(instance)
    # A blocked instance will keep its node whatever its rank is, so no other may be started in its place.
    is_kept = collective.unique and decisions.problem.cluster.policy.blocked_instance
    for instance in sorted(movers, key=lambda rsc: not (is_kept and rsc in decisions.problem.unreliable)):
        node, branch = evaluate(instance, vacancies, None)
        vacancies = vacancies if node is None else vacancies.take(node)
        yield branch


def confine(decisions: Decisions, instance: Resource, vacancies: Vacancies) -> Iterator[tuple[Resource, Scores]]:
    """Yield the scores of the instance and its members, with bans on the nodes that have no vacancy."""
    table = decisions.scores[instance].by_node
    bans = {node: -INFINITY for node in table if instance.removed or node not in vacancies.by_node}
    counts_members = decisions.problem.cluster.policy.scattered_group and is_scattered(instance)
    for part in (instance, *instance.children):
        scores = decisions.scores[part]
        table = {**scores.by_node, **bans}
        if counts_members:
            table |= dict.fromkeys(_list_full_nodes(decisions, part), -INFINITY)
        yield part, scores.replace(table, Cause.CLONE_LIMIT, instance.top_with_bundle.id)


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
            if (home := current_node(instance)) is not None and home in newcomers:
                yield from zip(parts, primitives_below(newcomers.pop(home)), strict=True)


def _list_full_nodes(decisions: Decisions, member: Resource) -> list[Node]:
    """Return the nodes that have `clone-node-max` instances of a cloned group's member."""
    counts = Counter(
        decisions.node_of(peer) for peer in primitives_below(member.top) if peer.definition is member.definition
    )
    return [node for node, count in counts.items() if node and count >= instances_per_node(member.top)]


def _find_home(decisions: Decisions, instance: Resource) -> Node | None:
    """Return the current node if it is open to the instance, which has not failed."""
    node = current_node(instance)
    is_open = node in decisions.available and decisions.scores[instance].by_node.get(node, -1) >= 0
    return node if is_open and not instance.failed else None


def _evaluate_stay(evaluate: Evaluator, instance: Resource, vacancies: Vacancies, home: Node) -> Outcome | None:
    """Return the outcome on the current node, if a vacancy remains there when other instances fill all better nodes."""
    while vacancies.total > 0:
        outcome = evaluate(instance, vacancies, home)
        if outcome.node is home:
            return outcome
        if outcome.node is None or outcome.node not in vacancies.by_node:
            break
        vacancies = vacancies.take(outcome.node, vacancies.by_node[outcome.node])
    return None
