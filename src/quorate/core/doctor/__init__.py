"""How the cluster stands (`verdict`), and what is missing for it to be safe: findings with remedies. Pure: others gather the facts."""

from __future__ import annotations

from .bonds import left_behind
from .condition import UNDER_WAY, State, serves, state_of, with_failures
from .departure import Cost, cost_of_leaving, objection_to_reload, services_lost_by_rest
from .examination import CODES, Diagnosis, examine, meaning
from .facts import Card, Facts, MachineFacts, MachineProblem, Peer, Running
from .findings import Finding, Severity
from .fit import Crowded, crowded, sizes_of
from .live import problem_of_room
from .point import Point, Rank, as_line, in_full
from .seen import NodeState, being_fenced, state_beside, state_of_node
from .services import unwatched
from .standing import verdict

__all__ = [
    "CODES",
    "UNDER_WAY",
    "Card",
    "Cost",
    "Crowded",
    "Diagnosis",
    "Facts",
    "Finding",
    "MachineFacts",
    "NodeState",
    "Peer",
    "Point",
    "MachineProblem",
    "Rank",
    "Running",
    "Severity",
    "State",
    "as_line",
    "being_fenced",
    "cost_of_leaving",
    "crowded",
    "examine",
    "in_full",
    "left_behind",
    "meaning",
    "objection_to_reload",
    "problem_of_room",
    "serves",
    "services_lost_by_rest",
    "sizes_of",
    "state_beside",
    "state_of",
    "state_of_node",
    "unwatched",
    "verdict",
    "with_failures",
]
