"""Begins a partition's turns in a fence race, and delays each request so that its first command meets a turn."""

from __future__ import annotations

from collections.abc import Sequence

from quorate.model.cib import Cib
from quorate.model.fencing.devices import FenceDevice
from quorate.model.ids import MILLISECOND
from quorate.model.options import ClusterOptions
from quorate.model.settings.token_beyond_pace import token_beyond_pace_ms

from . import anchors
from .device_times import PowerOffTime, agent_delay_ms, is_passive
from .partitions import RacePartitions
from .plan import FenceLevel
from .race_times import RaceTimes, decisive_lead_ms, schedule_race, step_times
from .turns import AgentRun, Turns


def begin_turns(
    times: RaceTimes,
    partitions: RacePartitions,
    boot_id: str,
    now: int,
    *,
    contact: tuple[int, int] | None = None,
    is_first_attempt: bool = True,
    was_paused: bool = False,
) -> Turns:
    """Return this partition's turns. `contact` has the times of the last heartbeats, if the engine reports them.
    `was_paused` says that a pause of this node may have delayed its notice of the loss.

    A partition skips its first turn if it has a fault of its own, or cannot know for how long the race has been on. An
    administrator who names the winner by the devices' delays overrules loads and faults.
    """
    own, rivals = partitions.local_nodes, partitions.other_nodes
    is_favoured = bool(decisive_lead_ms(times, own, rivals)) or (
        partitions.is_heavier and not decisive_lead_ms(times, rivals, own)
    )
    schedule = schedule_race(times, own, rivals) if is_favoured else schedule_race(times, rivals, own)
    counts_faults = not schedule.is_set_by_devices
    began_at = now
    skips_turn = partitions.is_target_unseen or (counts_faults and partitions.is_faulty)
    beyond_pace_ns = token_beyond_pace_ms(times.token_ms) * MILLISECOND
    if contact is not None and schedule.is_anchored:
        anchor = anchors.anchor_of(contact, times.token_ms, is_favoured=is_favoured)
        # A restarted engine has no anchor, and may have given its peer up without waiting for a token timeout.
        began_at = anchor or (now if is_favoured else now + beyond_pace_ns)
        skips_turn |= is_favoured and not anchor
    elif was_paused and beyond_pace_ns:
        skips_turn |= is_favoured  # It may be late by the pause and a token timeout, for which the turn has no room.
    return Turns(
        boot_id=boot_id,
        began_at=began_at,
        schedule=schedule,
        first_turn=(not is_favoured) + 2 * skips_turn + 2 * (not is_first_attempt),
        rival_turn=int(is_favoured),
    )


def request_start(
    turns: Turns,
    levels: Sequence[FenceLevel],
    target: str,
    cib: Cib,
    options: ClusterOptions,
    earliest: int,
    *,
    is_first_attempt: bool,
) -> int:
    """Return when the first level should begin. Passive levels and the devices' own delays run before the turn."""
    lead_ns = 0
    for device in (device for level in levels for device in level.devices):
        step = step_times(device, target, options)
        lead_ns += (step.delay_ms + step.wait_ms) * MILLISECOND
        if not is_passive(device):
            lead_ns -= agent_delay_ms(device) * MILLISECOND  # The window allows for that part.
            run = AgentRun(device=device, is_first_try=is_first_attempt)
            return turns.window(run, cib, earliest + lead_ns)[0] - lead_ns
    return turns.command_window(turns.schedule.power_off_ms(PowerOffTime()), earliest)[0]


def has_room_for_retry(
    turns: Turns,
    device: FenceDevice,
    next_level: Sequence[FenceDevice],
    target: str,
    cib: Cib,
    *,
    now: int,
    try_ns: int,
) -> bool:
    """Return whether a device may be retried now, and the next level would still meet the turn after another failure."""
    if (next_level and is_passive(device)) or turns.window(AgentRun(device=device), cib, now)[0] > now:
        return False
    for run in (AgentRun(device=next_device) for next_device in next_level):
        starts_at = now + try_ns + run.device.delay_bounds_ms(target)[1] * MILLISECOND
        if turns.window(run, cib, starts_at) != (starts_at, turns.window(run, cib, now)[1]):
            return False
    return True


def order_after_failure(
    turns: Turns, levels: Sequence[FenceLevel], target: str, cib: Cib, now: int
) -> tuple[FenceLevel, ...]:
    """Put the levels first that a repair has added, because a turn has no room for them after those that have failed.

    A level that must wait for a later turn anyway keeps its place.
    """
    scheduled_ids = {step.device for step in turns.schedule.times.steps_by_target.get(target, ())}
    _, closes_at = turns.command_window(0, now)

    def goes_first(level: FenceLevel) -> bool:
        devices = first_active_devices([level])
        return any(device.id not in scheduled_ids and not device.self_fence_wait_ms for device in devices) and all(
            turns.window(AgentRun(device=device), cib, now)[0] <= closes_at for device in devices
        )

    return tuple(sorted(levels, key=goes_first, reverse=True))


def first_active_devices(levels: Sequence[FenceLevel]) -> list[FenceDevice]:
    """Return the devices that are not passive, of the first level that has any."""
    devices_by_level = ([device for device in level.devices if not is_passive(device)] for level in levels)
    return next(filter(None, devices_by_level), [])
