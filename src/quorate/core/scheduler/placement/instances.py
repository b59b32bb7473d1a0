"""Spreads the instances of a clone, or the containers of a bundle. See "Instances" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence

from quorate.model.values import INFINITY

from ..cluster import Cause, Node, Resource
from ..cluster.queries import current_node, primitives_below
from .decisions import Decisions
from .following import instances_per_node

# Places an instance in a branch of the decisions, and prefers the given node.
Evaluator = Callable[[Decisions, Resource, Node | None], None]


def instance_rank(decisions: Decisions, instance: Resource, priority: int, pull: int) -> tuple[int, ...]:
    """Return a key by which the instance with the best claim to its node sorts first."""
    node = current_node(instance)
    number = instance.replica.offset if instance.replica else instance.instance_number
    if node is None:
        return False, 1, -priority, True, number
    is_banned = decisions.scores[instance].by_node.get(node, -1) < 0
    fitness = (0, 0, 0) if is_banned else (node not in decisions.available, _has_failed(instance), -pull)
    return is_banned, len(instance.running_on), -priority, False, *fitness, number


def spread(
    decisions: Decisions, collective: Resource, instances: Sequence[Resource], evaluate: Evaluator
) -> Iterator[Decisions]:
    """Yield a branch with the outcome for each of the ranked instances. The caller adopts it before the next is made."""
    table = decisions.scores[collective].by_node
    nodes = decisions.open_nodes(table)
    vacancies = collective.clone.clone_max if collective.clone else len(instances)
    share = max(1, vacancies // max(1, len(decisions.available.intersection(table))))
    limit = instances_per_node(collective)
    counts: Counter[Node] = Counter()

    def try_instance(instance: Resource, excluded: Sequence[Node] = (), home: Node | None = None) -> Decisions:
        usable = (
            set()
            if instance.removed or vacancies <= 0
            else {node for node in nodes if counts[node] < limit}.difference(excluded)
        )
        branch = decisions.branch()
        unusable = [node for node in branch.scores[instance].by_node if node not in usable]
        for part in (instance, *instance.children):
            scores = branch.scores[part]
            branch.scores[part] = scores.replace(
                {**scores.by_node, **dict.fromkeys(unusable, -INFINITY)}, Cause.CLONE_LIMIT, collective.id
            )
        evaluate(branch, instance, home)
        return branch

    def try_staying(instance: Resource, home: Node) -> Decisions | None:
        """Return the outcome on the current node, unless better nodes have room for all remaining instances."""
        better: list[Node] = []
        while sum(limit - counts[node] for node in better) < vacancies:
            branch = try_instance(instance, better, home)
            node = _lead_node(branch, instance)
            if node is None or node is home or node in better:
                return branch if node is home else None
            better.append(node)
        return None

    movers = []
    for instance in instances:
        home = current_node(instance)
        may_stay = home in decisions.available and decisions.scores[instance].by_node.get(home, -1) >= 0
        if (
            home
            and may_stay
            and counts[home] < share
            and not instance.failed
            and (branch := try_staying(instance, home))
        ):
            counts[home] += 1
            vacancies -= 1
            yield branch
        else:
            movers.append(instance)
    for instance in movers:
        branch = try_instance(instance)
        if (node := _lead_node(branch, instance)) is not None:
            counts[node] += 1
            vacancies -= 1
        yield branch


def _lead_node(decisions: Decisions, instance: Resource) -> Node | None:
    return next(filter(None, map(decisions.node_of, primitives_below(instance))), None)


def _has_failed(instance: Resource) -> bool:
    return any(part.failed for part in primitives_below(instance))
