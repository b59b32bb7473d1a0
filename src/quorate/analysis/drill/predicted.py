"""Predicts what a drill (a test failover) interrupts on the way there and on the way back, and for how long.

A service's *home* is the node on which it runs before the drill.
"""

from __future__ import annotations

from msgspec.structs import replace

from quorate.analysis.prediction import EventSimulation
from quorate.diagnosis.prediction import Event, LiveState, NodeFails, Prediction, ServiceMoves, predict
from quorate.model.cib import parse_fragment, status
from quorate.model.cib.drill_constraint import RULE_ID_PREFIX, build_drill_constraint

from .services import DrilledService, possible_targets
from .trial import HOME_PREFERENCE_SECONDS, DrillPlan

_MARKER_ATTRIBUTE = f"{RULE_ID_PREFIX}predicted"


def with_predictions(plan: DrillPlan, state: LiveState, simulation: EventSimulation) -> DrillPlan:
    """Return the plan with its predictions, and with their range if the measured durations disagree."""
    usual_plan = _predict_both_ways(plan, state, simulation)
    extremes = [_predict_both_ways(plan, state, extreme) for extreme in simulation.at_extremes()]
    return replace(
        usual_plan,
        failover_range_ms=tuple(extreme.failover_ms for extreme in extremes),
        failback_range_ms=tuple(extreme.failback_ms for extreme in extremes),
    )


def _predict_both_ways(plan: DrillPlan, state: LiveState, simulation: EventSimulation) -> DrillPlan:
    """Return the plan with its predictions. The way back starts from the simulated state after the way there."""
    service = plan.service
    event: Event = ServiceMoves(resource=service.id, node=plan.target)
    if plan.is_hard:
        event = NodeFails(node=plan.home, requester=state.status.node if state.status is not None else plan.target)
        state = state if plan.is_one_way else _with_drill_constraint(state, plan)
    there = predict(state, event, simulation.time_outages)
    plan = replace(
        plan,
        there=there,
        failover_ms=_longest_outage_ms(there, service),
        is_ruinous=simulation.is_ruined(service.primitive_ids),
    )
    if plan.failover_ms < 0:
        return plan
    failbacks = simulation.simulate_failbacks() if plan.is_hard else ()
    plan = replace(plan, back=Prediction(services=failbacks)) if failbacks else plan
    later_state = None if plan.is_one_way else simulation.state_afterwards(state)
    if later_state is None or plan.home not in possible_targets(service, plan.target, later_state.cib, state.now):
        return plan
    back = predict(later_state, ServiceMoves(resource=service.id, node=plan.home), simulation.time_outages)
    return replace(
        plan,
        back=replace(back, services=(*failbacks, *back.services)),
        failback_ms=_longest_outage_ms(back, service),
        is_ruinous=plan.is_ruinous or simulation.is_ruined(service.primitive_ids),
    )


def _with_drill_constraint(state: LiveState, plan: DrillPlan) -> LiveState:
    """Return the state with the constraint that a hard drill commits before the power cut, which selects the target."""
    cib, return_at = state.cib.copy(), state.now + plan.time_limit_s
    constraint = build_drill_constraint(
        plan.service.id,
        plan.home,
        plan.target,
        return_at=return_at,
        end_at=return_at + HOME_PREFERENCE_SECONDS,
        promoted=plan.service.is_promotable,
        marker_attribute=_MARKER_ATTRIBUTE,
    )
    constraints = cib.section("constraints")
    assert constraints is not None
    constraints.append(parse_fragment(constraint))
    status.set_attribute(cib, plan.home, _MARKER_ATTRIBUTE, plan.service.id)
    cib.invalidate_caches()
    return replace(state, cib=cib)


def _longest_outage_ms(prediction: Prediction, service: DrilledService) -> int:
    """Return the longest outage of the service's primitives: -1 if one is not timed, or 0 if it migrates live."""
    impacts = [impact for impact in prediction.services if impact.resource == service.id]
    outages_ms = [impact.outage_ms for impact in impacts if impact.is_interrupted]
    return -1 if not impacts or None in outages_ms else max((ms or 0 for ms in outages_ms), default=0)
