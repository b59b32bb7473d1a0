"""Predicts what an action or a fault would do to the services of a running cluster (docs/decisions/0640).

`predict` is the only place that answers this question. It takes the `LiveState` and an event from `events`, and returns
a `Prediction`. It runs the real quorum rules and the real scheduler, and does no I/O.
"""

from __future__ import annotations

from .estimates import estimate_outages, predict_with_estimates
from .events import (
    CibChanges,
    Event,
    NodeFails,
    NodeIsConfirmedOff,
    NodesStandBy,
    NodesStop,
    PlannedEvent,
    ServiceMoves,
    StopFails,
)
from .leaders import LeaderKey, leader_keys, resources_following, rules_following
from .predictor import predict, predict_with_transitions
from .results import Fate, OrderLoop, OutageTimer, Prediction, PrimaryImpact, ServiceImpact
from .state import LiveState

__all__ = [
    "CibChanges",
    "Event",
    "Fate",
    "LeaderKey",
    "LiveState",
    "NodeFails",
    "NodeIsConfirmedOff",
    "NodesStandBy",
    "NodesStop",
    "OrderLoop",
    "OutageTimer",
    "PlannedEvent",
    "Prediction",
    "PrimaryImpact",
    "ServiceImpact",
    "ServiceMoves",
    "StopFails",
    "estimate_outages",
    "leader_keys",
    "predict",
    "predict_with_estimates",
    "predict_with_transitions",
    "resources_following",
    "rules_following",
]
