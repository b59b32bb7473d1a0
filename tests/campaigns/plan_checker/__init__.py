"""Judges a transition graph by the documented meaning of the configuration (docs/dev/plan-checker.md).

The checker shares no decision code with the scheduler. `verdict` lists the rules, their exceptions and what cannot be
judged. The predicates that take a `State` let the simulator apply the same rules to what really runs.
"""

from __future__ import annotations

from quorate.model.cib.document import Element
from quorate.model.graph import Graph

from .causes import check_causes
from .cluster import Cluster
from .configuration import Configuration, active_dependents, read_configuration, rival_instances, unmet_needs
from .constraints import Dependency
from .dependents import check_dependents
from .exclusion import check_exclusion
from .fencing import check_fencing, has_fencing_cause, is_fencing_due
from .graph_xml import parse_graph
from .needs import check_needs
from .orderings import check_ordered_clones, check_orderings
from .placement import find_ban
from .plan import Plan
from .progress import check_progress, check_stuck_steps
from .resources import Resource
from .state import Instance, Phase, Role, State
from .verdict import Exemption, Rule, Unjudged, Verdict, Violation

__all__ = [
    "Cluster",
    "Configuration",
    "Dependency",
    "Exemption",
    "Instance",
    "Phase",
    "Resource",
    "Role",
    "Rule",
    "State",
    "Unjudged",
    "Verdict",
    "Violation",
    "active_dependents",
    "check_plan",
    "check_settled",
    "find_ban",
    "has_fencing_cause",
    "is_fencing_due",
    "parse_graph",
    "read_configuration",
    "rival_instances",
    "unmet_needs",
]


def check_plan(cib: Element, now: int, graph: Graph) -> Verdict:
    """Judge the plan for a CIB at the wall-clock second `now`, in every order that it allows."""
    plan, verdict = Plan(Cluster(cib, now), graph), Verdict()
    if invalid_count := plan.cluster.configuration.constraints.invalid_count:
        verdict.unjudged[Unjudged.INVALID_CONSTRAINT] = invalid_count
    if plan.stuck_steps:
        check_stuck_steps(plan, verdict)
        return verdict  # The graph has a cycle or a missing input, so it has no order to judge.
    check_needs(plan, verdict)
    check_orderings(plan, verdict)
    check_ordered_clones(plan, verdict)
    check_dependents(plan, verdict)
    check_exclusion(plan, verdict)
    check_causes(plan, verdict)
    check_fencing(plan, verdict)
    check_progress(plan, plan.final_state, verdict)
    return _set_aside_undocumented(plan.cluster, verdict)


def check_settled(cib: Element, now: int, state: State | None = None) -> Verdict:
    """Judge a cluster that plans nothing more. `state` is what really runs, by default what the CIB says."""
    plan, verdict = Plan(Cluster(cib, now), Graph(synapses=())), Verdict()
    check_progress(plan, plan.final_state if state is None else state, verdict)
    return _set_aside_undocumented(plan.cluster, verdict)


def _set_aside_undocumented(cluster: Cluster, verdict: Verdict) -> Verdict:
    """Count the findings about resources that the meta attribute `container` ties together as not judged."""
    ids = {
        id
        for resource in cluster.resources.values()
        if (container := resource.meta.get("container"))
        for id in (resource.id, container)
    }
    for violation in [violation for violation in verdict.violations if violation.resource in ids]:
        verdict.violations.remove(violation)
        verdict.judged[violation.rule] -= 1
        verdict.unjudged[Unjudged.CONTAINER_META] += 1
    return verdict
