"""Checks that two planned actions keep the sequence that an order of any kind, or an ordered clone, gives them.

A start or promotion that comes too early breaks `Rule.NEEDS`, and a stop or demotion `Rule.DEPENDENTS`.
"""

from __future__ import annotations

from itertools import combinations, product

from quorate.model.values import is_true

from .constraints import Ordering
from .plan import Plan, Step
from .state import ROLE_TAKEN_BY
from .verdict import Exemption, Finding, Rule, Unjudged, Verdict


def check_orderings(plan: Plan, verdict: Verdict) -> None:
    for ordering in plan.cluster.configuration.constraints.orderings:
        firsts = [step for id in ordering.first for step in plan.find_steps(id, ordering.first_operation)]
        thens = [step for id in ordering.then for step in plan.find_steps(id, ordering.then_operation)]
        rule = Rule.NEEDS if ordering.then_operation in ROLE_TAKEN_BY else Rule.DEPENDENTS
        for first, then in product(firsts, thens):
            is_related = first.instance.node == then.instance.node or not ordering.is_local
            if is_related and first is not then and not then.is_in_flight and first not in plan.external_steps:
                verdict.record(rule, then.instance, _judge_pair(plan, ordering, first, then))


def check_ordered_clones(plan: Plan, verdict: Verdict) -> None:
    """The instances of a clone with `ordered=true` start one at a time."""
    for resource in plan.cluster.resources.values():
        if resource.clone and not resource.is_in_bundle and resource.id == resource.siblings[0]:
            if is_true(resource.definition.lineage[-1].meta.get("ordered")):
                starts = [
                    step for id in resource.siblings for step in plan.find_steps(id, "start") if not step.is_in_flight
                ]
                for one, other in combinations(starts, 2):
                    verdict.record(Rule.NEEDS, one.instance, _judge_siblings(plan, one, other))


def _judge_siblings(plan: Plan, one: Step, other: Step) -> Finding:
    if plan.is_before(one, other) or plan.is_before(other, one):
        return None
    if any(plan.is_group_incomplete(start.instance) for start in plan.find_steps(one.instance.resource, "start")):
        return Exemption.INCOMPLETE_GROUP
    return f"can start together with {other.instance} in an ordered clone"


def _judge_pair(plan: Plan, ordering: Ordering, first: Step, then: Step) -> Finding:
    if plan.is_before(first, then) or (ordering.kind == "Serialize" and plan.is_before(then, first)):
        return None
    if ordering.kind == "Optional" and plan.find_arrival(first) is not None:
        return Exemption.OPTIONAL_ORDER_OF_MIGRATION
    if ordering.kind == "Optional" and plan.is_before(then, first) and _are_on_cycle(plan, first, then):
        return Unjudged.CYCLE  # Other orders ask for the opposite sequence, so no plan can keep them all.
    is_dispensable = ordering.kind in ("Optional", "Serialize") or plan.cluster.resources[first.instance.resource].clone
    if is_dispensable and first.operation == "start":
        if plan.is_group_incomplete(first.instance) or plan.is_group_incomplete(then.instance):
            return Exemption.INCOMPLETE_GROUP
    return f"can {then.operation} before the {first.operation} of {first.instance} has ended ({ordering.source})"


def _are_on_cycle(plan: Plan, one: Step, other: Step) -> bool:
    ids = one.instance.resource, other.instance.resource
    return all(then in plan.cluster.configuration.later_ids(first) for first, then in (ids, ids[::-1]))
