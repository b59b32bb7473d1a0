"""Counts the turns of a pair's fence race from the last heartbeats, which allows a shorter fencing delay.

The favored node counts from when it *sent* the last heartbeat that its peer echoed. The other node counts from when it
last *heard* its peer. That cannot be earlier, however the links failed and however busy either node is. So the other
node may begin as soon as a fencing from the end of the favored node's first turn would be over.

Source: docs/decisions/0122-how-long-the-head-start-is.md.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice

import msgspec

from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import Cib
from quorate.model.engine import group
from quorate.model.fencing.configuration import disabled_devices, read_devices
from quorate.model.fencing.devices import UNKNOWN_AGENT, FenceDevice
from quorate.model.ids import MILLISECOND
from quorate.model.options import ClusterOptions
from quorate.model.settings.agreed import AgreedSettingsError, agreed_settings

from .plan import host_check_actions
from .race import DETECTION_SKEW_TOKENS, RacePosition, are_all_agents_measured
from .turns import FenceRaceTurns

# The favored node's first turn. It has room for a heartbeat interval and a retry, or for a loss that is noticed late.
FIRST_TURN_TOKENS = 1.2
# The turns of the other node. They are short, because its anchor may be more than a token timeout later.
OTHER_TURN_TOKENS = 0.5
# The other node counts from at most this long after its own last echo. The favored node's last echo is not later: its
# heartbeats carry echoes too, and it gives a silent peer up after a token. Without this limit, a pause would shift the
# other node's turns onto those of the favored node, because an engine that wakes takes its peer as just heard.
HEARD_AFTER_ECHO_TOKENS = 1.25
# With more primitives, the scheduler alone may use up so much of the first turn that the favored node would miss it.
PRIMITIVES_MAX = 200
TOKEN_MS_MIN = 1_000  # With a shorter token timeout, the first turn is too short for the same reason.

# For each peer outside the view: when it was last heard, and when the last heartbeat that it echoed was sent.
LastContacts = dict[int, tuple[int, int]]


def contacts_at_loss(known_contacts: LastContacts, event: group.ViewChanged) -> LastContacts:
    """Return the last contacts as they were when each absent peer left the view."""
    return {
        peer: known_contacts.get(peer, (heard_at, echoed_at)) for peer, heard_at, echoed_at in event.last_contacts or ()
    }


def can_anchor_turns(state: ReplicatedState, options: ClusterOptions) -> bool:
    """Return whether both nodes can be expected to ask for the fencing promptly, and the delay is a measured one.

    This reads only what both nodes share. An arbiter may hold a request back, so it rules anchored turns out.
    """
    try:
        settings = agreed_settings(state.cib)
    except AgreedSettingsError:
        return False  # The manager reports such settings itself.
    if settings is None or len(settings.nodes) != 2 or settings.arbiters or settings.previous_settings is not None:
        return False
    devices = (*read_devices(state.cib), *disabled_devices(state.cib))
    return (
        options.priority_fencing_delay_ms is None
        and settings.token_ms >= TOKEN_MS_MIN
        and bool(devices)
        and _is_one_agent_run(state.cib, devices)
        and are_all_agents_measured(state, devices, counts_stored=True)
        and next(islice(state.cib.configuration.iter("primitive"), PRIMITIVES_MAX, None), None) is None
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
    heard_at, echoed_at = contact
    if echoed_at:
        heard_at = min(heard_at, echoed_at + round(HEARD_AFTER_ECHO_TOKENS * token_ms) * MILLISECOND)
    contact_at = echoed_at if position.is_favoured else heard_at
    if not contact_at:
        return msgspec.structs.replace(position, is_faulty=position.is_faulty or position.is_favoured)
    return msgspec.structs.replace(
        position,
        anchor=contact_at + token_ms * MILLISECOND,
        turn_length_ms=position.turn_length_ms if position.is_favoured else round(OTHER_TURN_TOKENS * token_ms),
    )


def first_turns(
    position: RacePosition, boot_id: str, token_ms: int, now: int, *, is_first_attempt: bool
) -> tuple[FenceRaceTurns, int]:
    """Return the turns of a new race, and the delay of its first request in milliseconds."""
    turns = position.make_turns(boot_id, position.anchor or now, is_first_attempt=is_first_attempt)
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
