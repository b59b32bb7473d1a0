"""Says what would become of the services of a node that fell silent now, and after what time.

It joins three answers that exist: the prediction of the scheduler, the forecast of the waits for a lost node, and the
comparison of the nodes.
"""

from __future__ import annotations

import enum
from collections.abc import Collection, Iterator, Sequence

import msgspec

from quorate.core.lost_nodes.forecast import Forecast, StepKind
from quorate.core.scheduler.cluster import Resource
from quorate.diagnosis.prediction import (
    Fate,
    LiveState,
    NodeFails,
    Prediction,
    ServiceImpact,
    estimate_outages,
    predict_with_transitions,
)
from quorate.diagnosis.prediction.timetable import recorded_durations

from .cluster_states import primitives_of
from .facts import DoctorFacts
from .failover_forecast import forecast_failover
from .resource_state import is_unique_clone

# Even a service that needs no proof of the stop waits for these.
_EARLY_STEPS = (StepKind.DETECTION, StepKind.LEASE, StepKind.FAILOVER_DELAY)


class Obstacle(enum.Enum):
    """Why a service would stay down. The value is the code of the message that says so."""

    ALONE = "verdict.alone"
    NO_QUORUM = "verdict.no-quorum"
    NO_PROOF = "verdict.no-proof"
    FAILED_START = "verdict.failed-start"
    NO_NODE = "verdict.no-node"


class Takeover(msgspec.Struct, frozen=True, kw_only=True):
    """What becomes of one service if one of its nodes is lost."""

    lost_node: str
    obstacle: Obstacle | None = None
    keeps_running: bool = False  # Other instances serve without a pause.
    target_nodes: tuple[str, ...] = ()  # Where the service then serves, and does not now.
    failed_starts: tuple[tuple[str, str], ...] = ()  # The primitives and nodes on which it is tried in vain.
    outage_ms: int | None = None
    is_device_untimed: bool = False  # `outage_ms` includes an assumed time of the fence device.
    waits_for_proof: bool = False
    last_step: StepKind | None = None  # What ends the wait for the lost node. None for a remote node.
    needs_arbiter: bool = False
    is_settled: bool = True  # The prediction came to an end.


class NodeLoss:
    """The predicted loss of one node."""

    def __init__(self, facts: DoctorFacts, state: LiveState, node: str) -> None:
        self._node, self._is_fencing_enabled = node, facts.options.stonith_enabled
        self._is_pair = len(facts.settings.nodes) == 2
        members = state.status.nodes if state.status is not None else ()
        self._is_alone = [member.name for member in members if member.has_manager] == [node]
        self._forecast = forecast = forecast_failover(facts, node)
        steps = forecast.steps if forecast is not None else ()
        self._early_ms = sum(step.length_ms or 0 for step in steps if step.kind in _EARLY_STEPS)
        self._proof_ms = sum(step.length_ms or 0 for step in steps if step.kind not in _EARLY_STEPS)
        prediction, transitions = predict_with_transitions(state, NodeFails(node=node), separates_pending=False)
        final_resources = transitions[-1].cluster.all_resources if transitions else ()
        self._final_nodes = {
            rsc.id: tuple(host.name for host in rsc.running_on if not host.unclean)
            for rsc in final_resources
            if is_unique_clone(rsc.top)
        }
        self._prediction: Prediction = estimate_outages(state, prediction, transitions, node, self._proof_ms)
        durations = recorded_durations(state.cib.root)
        self._timed_ids = {name for name, operation in durations if operation in ("start", "promote")}

    def takeover_of(
        self, services: Sequence[Resource], needed_ids: Collection[str], *, waits_for_proof: bool
    ) -> Takeover:
        """Return what becomes of a top-level resource, which `services` lists with the guests in which it runs.

        `needed_ids` are its primitives and those that it depends on.
        """
        prediction, forecast = self._prediction, self._forecast
        impacts = [impact for rsc in services for impact in self._impacts_on(rsc)]
        interrupted = [impact for impact in impacts if impact.is_interrupted]
        unknown_codes = {getattr(message, "code", "") for message in prediction.unknowns}
        takeover = Takeover(
            lost_node=self._node,
            keeps_running=bool(impacts) and not interrupted,
            failed_starts=tuple(start for start in prediction.failed_starts if start[0] in needed_ids),
            waits_for_proof=waits_for_proof and bool(interrupted),
            last_step=forecast.steps[-1].kind if forecast is not None else None,
            needs_arbiter=bool(prediction.needed_arbiters),
            is_settled=bool(impacts) and "prediction.unsettled" not in unknown_codes,
        )
        stays_down = any(impact.fate in (Fate.STOPS, Fate.BLOCKED) for impact in interrupted)
        # With start-failure-is-fatal=false, the cluster tries again and again. In a pair, it has no other choice.
        stays_down |= bool(takeover.failed_starts) and not takeover.is_settled and self._is_pair
        lacks_proof = takeover.waits_for_proof and forecast is not None and forecast.total_ms is None
        if stays_down or lacks_proof:
            is_unfenced = takeover.waits_for_proof and "prediction.cannot-fence" in unknown_codes
            return msgspec.structs.replace(takeover, obstacle=self._obstacle(takeover, lacks_proof or is_unfenced))
        targets = {node for impact in interrupted for node in impact.target_nodes if node not in impact.origin_nodes}
        return msgspec.structs.replace(
            takeover,
            target_nodes=tuple(sorted(targets)),
            outage_ms=self._outage_ms(interrupted, forecast, takeover),
            is_device_untimed=takeover.waits_for_proof and forecast is not None and forecast.is_estimate,
        )

    def _impacts_on(self, rsc: Resource) -> Iterator[ServiceImpact]:
        """Yield the impacts on a top-level resource. No instance of a unique clone stands in for another."""
        if not is_unique_clone(rsc) or rsc.promotable:
            yield from (impact for impact in self._prediction.services if impact.resource == rsc.id)
            return
        for part in primitives_of(rsc):
            if any(node.name == self._node for node in part.running_on):
                targets = self._final_nodes.get(part.id, ())
                yield ServiceImpact(
                    primitive=part.id,
                    resource=rsc.id,
                    fate=Fate.MOVES if targets else Fate.STOPS,
                    origin_nodes=(self._node,),
                    target_nodes=targets,
                )

    def _obstacle(self, takeover: Takeover, lacks_proof: bool) -> Obstacle:
        if self._is_alone:
            return Obstacle.ALONE
        if self._prediction.loses_quorum and takeover.last_step in (StepKind.QUORUM, None):
            return Obstacle.NO_QUORUM
        if lacks_proof:
            return Obstacle.NO_QUORUM if takeover.last_step is StepKind.QUORUM else Obstacle.NO_PROOF
        return Obstacle.FAILED_START if takeover.failed_starts else Obstacle.NO_NODE

    def _outage_ms(self, impacts: list[ServiceImpact], forecast: Forecast | None, takeover: Takeover) -> int | None:
        """Return the time until the last part serves again, or None if a step has never been timed."""
        if takeover.keeps_running:
            return 0
        times_ms = [impact.outage_ms for impact in impacts if impact.primitive in self._timed_ids]
        if forecast is None or takeover.failed_starts or not impacts or len(times_ms) < len(impacts):
            return None
        if None in times_ms or any(primary.successor != primary.node for primary in self._prediction.primaries):
            return None  # The CIB does not say how long the election of a primary takes.
        # Without fencing, the plan has no action that stands for the wait.
        unplanned_ms = self._proof_ms if takeover.waits_for_proof and not self._is_fencing_enabled else 0
        return self._early_ms + unplanned_ms + max(time_ms or 0 for time_ms in times_ms)
