"""Formats the plan of a drill (a test failover): every service that it will interrupt, and for how long."""

from __future__ import annotations

import json
from collections.abc import Iterator

from msgspec.structs import replace

from quorate.diagnosis.prediction import Prediction
from quorate.diagnosis.prediction.text import format_services
from quorate.model.state.drills import Drill
from quorate.model.words import in_words

from .text import format_seconds
from .trial import DrillPlan


def format_plan(plan: DrillPlan) -> Iterator[str]:
    name, home, target = plan.service.id, plan.home, plan.target
    if plan.is_one_way:
        yield f"The power of {home} will be cut, and all its services fail over. {name} follows the primary to {target}."
    elif plan.is_hard:
        yield f"The power of {home} will be cut, and all its services fail over. {name} moves back when {home} has booted."
        yield f"Until then {name} has one node less to run on."
    else:
        yield f"{name} will move from {home} to {target}, and back."
    yield _format_outages(plan)
    for label, prediction in (("There", plan.there), ("Back", plan.back)):
        yield from (f"  {label + ':':<7}{line}" for line in (_format_impacts(prediction) if prediction else ()))
    unknowns = (unknown for prediction in (plan.there, plan.back) if prediction for unknown in prediction.unknowns)
    yield from (f"  Note:  {text}" for text in dict.fromkeys(map(in_words, unknowns)))
    if plan.is_one_way:
        yield f"{name} stays on {target} afterwards. To bring it back, switch the primary over, as with `patronictl switchover`."
    else:
        yield f"After {plan.time_limit_s} s it goes back to {home} by itself. Ctrl-C and `crm resource clear {name}` end the drill."


def _format_outages(plan: DrillPlan) -> str:
    if plan.failover_ms < 0:
        return "There is no prediction of how long clients will get no answer."
    if plan.failover_ms == plan.failback_ms == 0:
        return f"Predicted: {plan.service.id} migrates live, without stopping."
    there = f"Predicted: no answer for {_format_range(plan.failover_ms, plan.failover_range_ms)} on the way there"
    if plan.is_one_way:
        return f"{there}."
    if plan.failback_ms < 0:
        return f"{there}. There is no prediction for the way back."
    return f"{there}, {_format_range(plan.failback_ms, plan.failback_range_ms)} on the way back."


def _format_range(usual_ms: int, extremes_ms: tuple[int, ...]) -> str:
    known_ms = [ms for ms in (usual_ms, *extremes_ms) if ms >= 0]
    return " to ".join(dict.fromkeys(map(_format_predicted, (min(known_ms), max(known_ms)))))


def _format_predicted(ms: int) -> str:
    """Format a predicted outage, which is never rounded down to nothing."""
    return format_seconds(max(ms, 100) if ms else 0)


def _format_impacts(prediction: Prediction) -> Iterator[str]:
    for primary in prediction.primaries:
        if primary.successor != primary.node:
            ms = primary.outage_ms
            outage = "outage not timed" if ms is None else f"outage of about {_format_predicted(ms)}"
            yield (
                f"the primary that is elected through the store fails over from {primary.node} to "
                f"{primary.successor or 'no node'} ({outage})"
            )
    yield from map(in_words, format_services(replace(prediction, unknowns=())))


def format_plan_json(plan: DrillPlan, result: Drill | None, exit_code: int) -> str:
    """Return the plan as JSON, with the result if the drill was executed. Unknown durations are null."""
    return json.dumps(
        {
            "exit_code": exit_code,
            "service": plan.service.id,
            "from": plan.home,
            "to": plan.target,
            "hard": plan.is_hard,
            "there": _prediction_to_json(plan.there),
            "back": _prediction_to_json(plan.back),
            "steps": [
                {
                    "kind": step.kind,
                    "from": step.origin,
                    "to": step.target,
                    "predicted_ms": _known(step.predicted_ms),
                    "measured_ms": _known(step.measured_ms),
                    "took_ms": _known(step.took_ms),
                }
                for step in (result.steps if result is not None else ())
            ],
            "outcome": result.outcome if result is not None else "not begun",
        },
        indent=2,
        ensure_ascii=False,
    )


def _known(ms: int) -> int | None:
    return None if ms < 0 else ms


def _prediction_to_json(prediction: Prediction | None) -> dict[str, object] | None:
    if prediction is None:
        return None
    return {
        "services": [
            {
                "name": impact.primitive,
                "resource": impact.resource,
                "fate": impact.fate.value,
                "interrupted": impact.is_interrupted,
                "from": impact.origin_nodes,
                "to": impact.target_nodes,
                "outage_ms": impact.outage_ms,
            }
            for impact in prediction.services
        ],
        "primaries": [
            {"attribute": item.attribute, "from": item.node, "to": item.successor, "outage_ms": item.outage_ms}
            for item in prediction.primaries
        ],
        "unknowns": [in_words(unknown) for unknown in prediction.unknowns],
    }
