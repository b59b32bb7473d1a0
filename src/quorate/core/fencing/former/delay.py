"""The former fencing delay, which follows from the longest fencing by each agent in the fence history.

With `counts_stored`, the times in the configuration and disabled devices count too. That needs a peer that has shared
this configuration and does the same.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import msgspec

from quorate.core.replication.refuted import is_refuted, refuted_devices
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import Cib
from quorate.model.dates.time import INTERVAL_MS_MAX, parse_interval_ms
from quorate.model.fencing.configuration import disabled_devices, read_devices
from quorate.model.fencing.devices import FenceDevice
from quorate.model.fencing.stored_times import fingerprint_of, stored_fence_times
from quorate.model.ids import MILLISECOND
from quorate.model.options import ClusterOptions
from quorate.model.values import parse_digits

from ..partitions import RacePartitions
from ..race_rules import RaceRules
from .turns import FenceRaceTurns

DETECTION_SKEW_TOKENS = 2  # After a one-way failure, one partition notices the loss this many token timeouts later.
DEFAULT_POWER_OFF_MS = 5_000  # The longest time that a BMC normally needs once it has been reached.
# The part of `DETECTION_SKEW_TOKENS` that a retry may use up. The observed difference has never exceeded 1.1 token
# timeouts.
RETRY_TOKENS = 0.9
# Extra time for retries with a device that has never been seen to work, and may also be slow to fail.
UNMEASURED_RETRIES_MS = 3_000
# The next fencing may take longer than the slowest so far: by this factor or by this time, whichever is more.
MEASURED_FACTOR, MEASURED_MARGIN_MS = (
    1.5,
    500,
)


def required_lead_ms(
    state: ReplicatedState, devices: Sequence[FenceDevice], token_ms: int, *, counts_stored: bool = False
) -> int:
    """Return the lead that the favored node needs in order to be certain to fence first."""
    return DETECTION_SKEW_TOKENS * token_ms + max(
        (power_off_ms(state, device, devices, counts_stored=counts_stored) for device in devices),
        default=DEFAULT_POWER_OFF_MS,
    )


def are_all_agents_measured(
    state: ReplicatedState, devices: Sequence[FenceDevice], *, counts_stored: bool = False
) -> bool:
    """Return whether the agent of every device has been seen to power a node off."""
    durations = measured_durations(state, devices, counts_stored=counts_stored)
    return all(device.agent in durations for device in devices)


def power_off_ms(
    state: ReplicatedState, device: FenceDevice, devices: Sequence[FenceDevice], *, counts_stored: bool = False
) -> int:
    """Return the longest time that this kind of device may need from the command until the power is off."""
    longest_ms = measured_durations(state, devices, counts_stored=counts_stored).get(device.agent)
    if longest_ms is not None:
        return _with_margin_ms(longest_ms)
    own_delay_ms = parse_interval_ms(device.parameters.get("delay"), 0) or 0
    assumed_ms = DEFAULT_POWER_OFF_MS + 2 * _login_ms(state.cib, device.id) + max(0, own_delay_ms)
    # A device that was slow is not assumed to be faster because its parameters have changed.
    outdated_time = stored_fence_times(state.cib).get(device.agent) if counts_stored else None
    return assumed_ms if outdated_time is None else max(assumed_ms, _with_margin_ms(outdated_time.longest_ms))


def _with_margin_ms(longest_ms: int) -> int:
    return max(round(longest_ms * MEASURED_FACTOR), longest_ms + MEASURED_MARGIN_MS)


def _valid_stored_durations(state: ReplicatedState) -> dict[str, int]:
    """Return the stored times of the agents whose devices have neither changed nor falsely reported a success."""
    devices, refuted_ids = (*read_devices(state.cib), *disabled_devices(state.cib)), refuted_devices(state)
    refuted_agents = {device.agent for device in devices if device.id in refuted_ids}
    return {
        agent: time.longest_ms
        for agent, time in stored_fence_times(state.cib).items()
        if time.fingerprint == fingerprint_of(agent, devices) and agent not in refuted_agents
    }


def measured_durations(
    state: ReplicatedState, devices: Iterable[FenceDevice], *, counts_stored: bool = False
) -> dict[str, int]:
    """Return the duration of the slowest successful fencing for each agent, in milliseconds.

    Older quorate versions record only whole seconds, so one second is added for their results.
    """
    agents = {device.id: device.agent for device in devices}
    durations = _valid_stored_durations(state) if counts_stored else {}
    for fence in state.fences.values():
        request, result = fence.request, fence.result
        if (
            result is None
            or not result.confirmed
            or is_refuted(result)
            or result.by_hand
            or result.is_obsolete
            or result.action == "on"
        ):
            continue
        took_s = result.at - request.at - max(0, request.delay_ms) // 1000
        agent = agents.get(result.device)
        took_ms = result.took_ms if isinstance(result.took_ms, int) else 0
        if agent is None or not took_ms and (took_s < 0 or request.origin != result.executor):
            continue  # The target was already off, or the times come from two different clocks.
        durations[agent] = max(durations.get(agent, 0), took_ms or (took_s + 1) * 1000)
    return durations


def _login_ms(cib: Cib, device: str) -> int:
    """Return the longest recorded duration of the device's successful start or monitor, on any node."""
    status = cib.section("status")
    longest_ms = 0
    for resource in status.iter("lrm_resource") if status is not None else ():
        if resource.get("id") == device:
            for operation in resource.iterchildren("lrm_rsc_op"):
                text = operation.get("exec-time", "")
                if (
                    operation.get("operation") in ("start", "monitor")
                    and operation.get("rc-code") == "0"
                    and text.isdecimal()
                ):
                    longest_ms = max(longest_ms, min(parse_digits(text), INTERVAL_MS_MAX))
    return longest_ms


# The number of extra fencing delays for a partition that knows it is unhealthy. It should win only if the other
# partition is dead.
UNHEALTHY_DELAYS = 2


class RacePosition(msgspec.Struct, frozen=True, kw_only=True):
    """This partition's position in the fence race against a lost node."""

    delay_ms: int  # The fencing delay.
    turn_length_ms: int
    is_favoured: bool  # It was running more than the other partition.
    is_faulty: bool  # It knows of a fault of its own, or does not know what the target runs.
    anchor: int = 0  # The time from which the turns count (`anchors`), or 0 if they count from the first request.

    @property
    def first_delay_ms(self) -> int:
        """The delay of the first attempt."""
        wait_ms = 0 if self.is_favoured else self.delay_ms
        if self.is_faulty:
            return wait_ms + UNHEALTHY_DELAYS * self.delay_ms
        return wait_ms

    def make_turns(self, boot_id: str, now: int) -> FenceRaceTurns:
        """Return the turns for a race that begins now."""
        return FenceRaceTurns(
            boot_id=boot_id,
            began_at=now,
            delay_ns=self.delay_ms * MILLISECOND,
            turn_length_ns=self.turn_length_ms * MILLISECOND,
            is_favoured=self.is_favoured,
        )


def race_position(
    state: ReplicatedState,
    partitions: RacePartitions,
    options: ClusterOptions,
    token_ms: int,
    rules: RaceRules,
) -> RacePosition | None:
    """Return this partition's position in the fence race, or None if the delay is disabled or set on the devices."""
    devices, is_favoured = read_devices(state.cib), partitions.is_heavier
    counts_stored = rules.shares_fence_times
    delay_ms = fencing_delay_ms(
        state,
        options,
        devices,
        token_ms,
        has_older_version=rules.has_older_version,
        counts_stored=counts_stored,
    )
    if not delay_ms:
        return None
    spare_devices = disabled_devices(state.cib) if counts_stored else ()
    lead_ms = required_lead_ms(state, (*devices, *spare_devices), token_ms, counts_stored=counts_stored)
    # A disabled device runs no monitor, so nothing hints at its speed. It gets the time that is meant for retries.
    is_spare_time_needed = options.priority_fencing_delay_ms is None and not are_all_agents_measured(
        state, spare_devices, counts_stored=counts_stored
    )
    spare_ms = max(0, delay_ms - lead_ms) if is_favoured and not is_spare_time_needed else 0
    return RacePosition(
        delay_ms=delay_ms,
        turn_length_ms=spare_ms
        + min(round(RETRY_TOKENS * token_ms), delay_ms // 3),  # A manually set delay may be very short.
        is_favoured=is_favoured,
        is_faulty=partitions.is_faulty or partitions.is_target_unseen,
    )


def fencing_delay_ms(
    state: ReplicatedState,
    options: ClusterOptions,
    devices: Sequence[FenceDevice],
    token_ms: int,
    *,
    has_older_version: bool = False,
    counts_stored: bool = False,
) -> int:
    """Return how long the partition that should lose waits before it fences.

    The result is 0 if the configuration disables the delay or sets it on the devices. Both partitions must compute the
    same time, so if the other one runs an older quorate version, that version's formula is used.
    """
    if any(device.has_delay for device in devices):
        return 0
    if options.priority_fencing_delay_ms is not None:
        return options.priority_fencing_delay_ms
    devices = (*devices, *disabled_devices(state.cib)) if counts_stored else devices
    is_measured = are_all_agents_measured(state, devices, counts_stored=counts_stored)
    return required_lead_ms(state, devices, token_ms, counts_stored=counts_stored) + (
        0 if has_older_version or is_measured else UNMEASURED_RETRIES_MS
    )
