"""Delays a fencing request by the former turns."""

from __future__ import annotations

from quorate.core.replication.state import ReplicatedState
from quorate.model.options import ClusterOptions

from ..due_requests import PendingFenceRequest
from ..partitions import RacePartitions
from ..race_rules import RaceRules
from . import anchors, delay
from .turns import FenceRaceTurns


def turns_and_delay(
    due_request: PendingFenceRequest,
    turns: FenceRaceTurns | None,
    partitions: RacePartitions,
    contact: tuple[int, int] | None,
    attempt: int,
    now: int,
    state: ReplicatedState,
    options: ClusterOptions,
    token_ms: int,
    rules: RaceRules,
) -> tuple[FenceRaceTurns | None, int]:
    """Return this partition's turns, or None if the race has none, and the delay of the request in milliseconds."""
    position = delay.race_position(state, partitions, options, token_ms, rules)
    if position is not None and contact is not None and anchors.can_anchor_turns(state, options):
        position = anchors.anchor_position(position, contact, token_ms)
    if turns is not None:
        delay_ms = turns.retry_delay_ms(now, is_faulty=(position or partitions).is_faulty)
    elif position is not None:
        turns, delay_ms = anchors.first_turns(
            position, due_request.boot_id, token_ms, now, is_first_attempt=attempt == 1
        )
    else:
        return None, due_request.delay_ms
    return turns, delay_ms
