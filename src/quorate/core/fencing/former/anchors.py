"""Counts the former turns from the last heartbeats, and lets the node that is not favored begin early."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import Cib
from quorate.model.fencing.configuration import disabled_devices, read_devices
from quorate.model.fencing.devices import UNKNOWN_AGENT, FenceDevice
from quorate.model.ids import MILLISECOND
from quorate.model.options import ClusterOptions
from quorate.model.settings.agreed import agreed_settings

from ..anchors import anchor_of, can_use_anchors
from ..plan import host_check_actions
from .delay import DETECTION_SKEW_TOKENS, RacePosition, are_all_agents_measured
from .turns import FenceRaceTurns

# The favored node's first turn. It has room for a heartbeat interval and a retry, or for a loss that is noticed late.
FIRST_TURN_TOKENS = 1.2
# The turns of the other node. They are short, because its anchor may be more than a token timeout later.
OTHER_TURN_TOKENS = 0.5
TOKEN_MS_MIN = 1_000  # With a shorter token timeout, the first turn is too short for the scheduler.


def can_anchor_turns(state: ReplicatedState, options: ClusterOptions) -> bool:
    """Return whether both nodes can be expected to ask for the fencing promptly, and the delay is a measured one."""
    if not can_use_anchors(state.cib) or (settings := agreed_settings(state.cib)) is None:
        return False
    devices = (*read_devices(state.cib), *disabled_devices(state.cib))
    return (
        options.priority_fencing_delay_ms is None
        and settings.token_ms >= TOKEN_MS_MIN
        and bool(devices)
        and _is_one_agent_run(state.cib, devices)
        and are_all_agents_measured(state, devices, counts_stored=True)
    )


def _is_one_agent_run(cib: Cib, devices: Iterable[FenceDevice]) -> bool:
    """Return whether the first agent run of every try is the one that switches the target off.

    Only that run has a deadline. After a host check or another device, a node that stalls could begin too late.
    """
    levels = cib.configuration.iterfind("fencing-topology/fencing-level")
    return not any(host_check_actions(device, UNKNOWN_AGENT) for device in devices) and all(
        len(level.get("devices", "").replace(",", " ").split()) <= 1 for level in levels
    )


def anchor_position(position: RacePosition, contact: tuple[int, int], token_ms: int) -> RacePosition:
    """Return the position with turns that count from the last contact with the target.

    After a restart of the engine, that time is unknown. The favored node may then have missed its first turn, so it
    skips it.
    """
    anchor = anchor_of(contact, token_ms, is_favoured=position.is_favoured)
    if not anchor:
        return msgspec.structs.replace(position, is_faulty=position.is_faulty or position.is_favoured)
    return msgspec.structs.replace(
        position,
        anchor=anchor,
        turn_length_ms=position.turn_length_ms if position.is_favoured else round(OTHER_TURN_TOKENS * token_ms),
    )


def first_turns(
    position: RacePosition, boot_id: str, token_ms: int, now: int, *, is_first_attempt: bool
) -> tuple[FenceRaceTurns, int]:
    """Return the turns of a new race, and the delay of its first request in milliseconds."""
    turns = position.make_turns(boot_id, position.anchor or now)
    # A retry without recorded turns means that another node made the first attempt, so skip one round.
    delay_ms = position.first_delay_ms + (0 if is_first_attempt else 2 * position.delay_ms)
    if not position.anchor:
        return turns, delay_ms
    turns = msgspec.structs.replace(
        turns,
        first_turn_length_ns=round(FIRST_TURN_TOKENS * token_ms) * MILLISECOND,
        early_ns=round((DETECTION_SKEW_TOKENS - FIRST_TURN_TOKENS) * token_ms) * MILLISECOND,
    )
    skips_first_turn = position.is_faulty or not is_first_attempt
    return turns, turns.delay_ms(now, position.anchor + delay_ms * MILLISECOND if skips_first_turn else now)
