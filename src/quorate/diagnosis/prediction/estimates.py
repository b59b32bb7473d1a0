"""Estimates outages from the execution times in the CIB, for commands that cannot wait for the simulator."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from quorate.model.cib.cores import recorded_cores

from .events import PlannedEvent
from .predictor import predict_with_transitions
from .results import Fate, Prediction, ServiceImpact
from .state import LiveState
from .timetable import FENCING_MS, Timetable, recorded_durations

if TYPE_CHECKING:
    from quorate.core.scheduler.pipeline import Schedule


def predict_with_estimates(state: LiveState, event: PlannedEvent) -> Prediction:
    """Return the prediction, with an estimated outage for each service whose start has been measured.

    Nothing is timed if a primary is elected or a node is fenced, because the CIB does not say how long that takes.
    """
    prediction, transitions = predict_with_transitions(state, event)
    if prediction.fenced_nodes or any(primary.successor != primary.node for primary in prediction.primaries):
        return prediction
    measured = {name for name, operation in recorded_durations(state.cib.root) if operation in ("start", "promote")}
    estimated_services = estimate_outages(state, prediction, transitions).services
    return replace(
        prediction,
        services=tuple(
            service if service.primitive in measured else replace(service, outage_ms=None)
            for service in estimated_services
        ),
    )


def estimate_outages(
    state: LiveState,
    prediction: Prediction,
    transitions: Sequence[Schedule],
    lost_node: str = "",
    fencing_ms: int = FENCING_MS,
) -> Prediction:
    """Time each untimed service from its first demotion or stop to its last promotion or start.

    A service on `lost_node` is down from the beginning.
    """
    durations = recorded_durations(state.cib.root)  # the live CIB still has the history of a node that will be fenced
    begin_ms: dict[tuple[str, str], int] = {}  # by (service, operation)
    # The console loads this module, and needs the controller only for an estimate.
    from quorate.core.controller.slots import ActionSlots
    from quorate.core.controller.waves import assign_waves

    end_ms: dict[tuple[str, str], int] = {}
    for transition in transitions:
        slots = ActionSlots(
            configured_limit=transition.cluster.options.node_action_limit,
            cores=recorded_cores(state.cib),
            waves=assign_waves(transition.graph, 0, {}, state.cib, is_planned=not lost_node),
        )
        timetable, offset_ms = (
            Timetable(transition.graph, durations, slots, fencing_ms),
            max(end_ms.values(), default=0),
        )
        bundle_by_container = {
            replica.container.id: resource.id
            for resource in transition.cluster.resources
            for replica in (resource.bundle.replicas if resource.bundle is not None else ())
        }
        for operation in ("demote", "stop", "start", "promote"):
            last_times = timetable.last_end_times((operation,))
            for name, first_ms in timetable.first_start_times((operation,)).items():
                key = (bundle_by_container.get(name, name.partition(":")[0]), operation)
                begin_ms[key] = min(offset_ms + first_ms, begin_ms.get(key, offset_ms + first_ms))
                end_ms[key] = max(offset_ms + last_times[name], end_ms.get(key, 0))

    def add_duration(impact: ServiceImpact) -> ServiceImpact:
        name = impact.primitive
        end = end_ms.get((name, "promote"), end_ms.get((name, "start")))
        if end is None or impact.outage_ms is not None or impact.fate not in (Fate.MOVES, Fate.RESTARTS):
            return impact
        begin = (
            0 if lost_node in impact.origin_nodes else begin_ms.get((name, "demote"), begin_ms.get((name, "stop"), 0))
        )
        return replace(impact, outage_ms=end - begin)

    return replace(
        prediction,
        services=tuple(map(add_duration, prediction.services)),
        pending=tuple(map(add_duration, prediction.pending)),
    )
