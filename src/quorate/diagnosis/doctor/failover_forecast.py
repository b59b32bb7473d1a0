"""Collects the facts of a supposed loss from what the doctor knows (see `core/lost_nodes/forecast`)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import msgspec

from quorate.core.arbitration import disk_timing
from quorate.core.fencing.device_times import is_passive, power_off_time
from quorate.core.fencing.last_owners import load_of_node
from quorate.core.fencing.plan import levels_for
from quorate.core.fencing.race import RacePartitions
from quorate.core.fencing.race_prediction import first_command_ms
from quorate.core.fencing.race_times import step_times
from quorate.core.fencing.watchdog_fencing import DISK_AGENT, SelfFenceWaits
from quorate.core.lost_nodes.forecast import Fencing, Forecast, SupposedLoss, forecast_loss
from quorate.core.quorum import last_man
from quorate.core.quorum.conditions import Presence
from quorate.core.quorum.rights import ArbiterAnswers, QuorumFacts, compute_rights
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import Cib
from quorate.model.fencing.devices import FenceDevice
from quorate.model.fencing.stored_times import longest_stored_ms
from quorate.model.messages.protocol import StatusReply
from quorate.model.self_fencing.promises import wait_ms
from quorate.model.settings import Settings

from .facts import DoctorFacts, node_promises, split_brain_protection, timing_of
from .fencing_delay import race_times_of
from .timing import pill_timeout_ms

if TYPE_CHECKING:
    from quorate.core.manager.configuration import ManagerConfiguration


def forecast_failover(facts: DoctorFacts, node: str) -> Forecast | None:
    """Return how long it would take until a node counts as stopped if it fell silent now.

    The result is None if that is unknown: there is no CIB, or the node is no cluster node, such as a remote node.
    """
    # The console loads this module, and must not load the manager with it.
    from quorate.core.manager.configuration import ManagerConfiguration
    from quorate.core.manager.safety import is_split_brain_accepted

    settings, cib, options = facts.settings, facts.cib, facts.options
    names = [member.name for member in settings.nodes]
    if cib is None or node not in names:
        return None
    status = facts.present_status
    online_nodes = names if status is None else [member.name for member in status.nodes if member.has_manager]
    survivors = tuple(name for name in online_nodes if name != node)
    configuration = ManagerConfiguration.from_settings(settings, "")
    arbiter_votes = _answering_votes(settings, status)
    has_quorum = bool(survivors) and _may_fence(facts, cib, configuration, survivors, arbiter_votes)

    entry = next((entry for entry in node_promises(facts) if entry.node == node), None)
    is_enforced = entry is not None and (entry.promise.has_watchdog or not options.stonith_enabled)
    loss = loss_with_promise(
        settings,
        entry.promise.off_ms if entry is not None and is_enforced else 0,
        is_assumed=entry is not None and entry.is_assumed,
    )
    has_no_proof = not configuration.can_self_fence or configuration.electorate.allows_dual_quorum
    loss = msgspec.structs.replace(
        loss,
        has_quorum=has_quorum,
        needs_grant=not _may_fence(facts, cib, configuration, survivors, 0),
        is_presumed_off=not options.stonith_enabled
        and (has_no_proof or is_split_brain_accepted(configuration, options)),
    )
    if has_quorum and options.stonith_enabled:
        loss = _with_fencing(loss, facts, cib, node, survivors)
    return forecast_loss(loss)


def loss_with_promise(settings: Settings, off_ms: int, *, is_assumed: bool = False) -> SupposedLoss:
    """Return the loss of a node that has promised `off_ms`, in a cluster that keeps quorum and uses no fence device."""
    timing = timing_of(settings)
    return SupposedLoss(
        token_ms=settings.token_ms,
        node_count=len(settings.nodes),
        arbiters=settings.arbiters,
        promise_wait_ms=wait_ms(off_ms, timing.drift_ppm) if off_ms else 0,
        counts_from_silence=timing.counts_from_silence and not is_assumed,
    )


def _answering_votes(settings: Settings, status: StatusReply | None) -> int:
    silent_names = {arbiter.name for arbiter in status.arbiters if arbiter.is_silent} if status is not None else set()
    return sum(arbiter.quorum_votes for arbiter in settings.arbiters if arbiter.name not in silent_names)


def _may_fence(
    facts: DoctorFacts, cib: Cib, configuration: ManagerConfiguration, survivors: Sequence[str], arbiter_votes: int
) -> bool:
    electorate = last_man.current_electorate(configuration.electorate, cib)
    quorum_facts = QuorumFacts(
        presences={name: Presence.ONLINE if name in survivors else Presence.LOST for name in electorate.votes},
        has_seen_all_nodes=True,
        synced=True,
        writable=True,
        policy=facts.options.effective_no_quorum_policy,
        arbiter_answers=ArbiterAnswers(granted_votes=arbiter_votes),
    )
    return compute_rights(electorate, quorum_facts).may_fence


def _with_fencing(
    loss: SupposedLoss, facts: DoctorFacts, cib: Cib, node: str, survivors: tuple[str, ...]
) -> SupposedLoss:
    """Add the first fencing level that can stop a silent node. The levels before it only cost their delays."""
    options, pill_ms = facts.options, _pill_wait_ms(facts.settings)
    watchdog_ms = (
        loss.promise_wait_ms and options.watchdog_wait_ms and max(options.watchdog_wait_ms, loss.promise_wait_ms)
    )
    self_fencing = SelfFenceWaits(watchdog_ms=watchdog_ms, reads_poison_pills=pill_ms > 0)
    own_delay_ms = 0
    for level in levels_for(cib, node, facts.fence_agents, self_fencing, executor=survivors[0], wall_time=facts.now):
        if any(device.banned_nodes >= set(survivors) for device in level.devices):
            continue
        steps = [step_times(device, node, options) for device in level.devices]
        own_delay_ms += sum(step.delay_ms + step.random_ms + step.wait_ms for step in steps)
        if devices := [device for device in level.devices if not is_passive(device)]:
            power_devices = [device for device in devices if device.agent != DISK_AGENT]
            pills_ms = [max(pill_ms, pill_timeout_ms(device)) for device in devices if device.agent == DISK_AGENT]
            fencing = Fencing(
                delay_ms=own_delay_ms + _rival_delay_ms(facts, cib, node, survivors),
                power_off_ms=sum(pills_ms) + sum(_power_off_ms(cib, device) for device in power_devices),
                is_estimate=not all(longest_stored_ms(cib, device) for device in power_devices),
                is_poison_pill=not power_devices,
            )
            return msgspec.structs.replace(loss, fencing=fencing)
        if any(device.self_fence_wait_ms for device in level.devices):
            return msgspec.structs.replace(loss, promise_wait_ms=watchdog_ms)
    return loss


def _power_off_ms(cib: Cib, device: FenceDevice) -> int:
    """Return the device's slowest power-off, or else the time that a fence race would allow it."""
    return longest_stored_ms(cib, device) or power_off_time(cib, device).bound_ms()


def _pill_wait_ms(settings: Settings) -> int:
    """Return when a silent node counts as off after a poison pill, or 0 if its silence proves nothing."""
    disk_times = (disk_timing.times_of(settings, arbiter) for arbiter in settings.arbiters if arbiter.kind == "disk")
    return max(
        (
            disk_timing.pill_wait_ms(disk_timing.death_ms(times), times.drift_ppm)
            for times in disk_times
            if times.watchdog_ms
        ),
        default=0,
    )


def _rival_delay_ms(facts: DoctorFacts, cib: Cib, node: str, survivors: tuple[str, ...]) -> int:
    """Return how long the survivors hold back in case the node is alive, beyond the delays of their devices."""
    state = ReplicatedState(cib=cib)
    load, survivor_loads = load_of_node(state, node), [load_of_node(state, name) for name in survivors]
    if not split_brain_protection(facts).both_may_continue:
        # Without a race, the scheduler's rule for priority-fencing-delay applies.
        has_majority = 2 * len(survivors) > len(facts.settings.nodes)
        priorities = [load[0], *(survivor_load[0] for survivor_load in survivor_loads)]
        is_delayed = not has_majority and min(priorities) < load[0] == max(priorities)
        return (facts.options.priority_fencing_delay_ms or 0) if is_delayed else 0
    times, status = race_times_of(facts, cib), facts.present_status
    if status is not None and (race := status.fence_race) is not None:  # It knows of faults.
        command_ms = race.second_after_ms if node == race.first else race.first_after_ms
    else:
        is_heavier = tuple(map(sum, zip(*survivor_loads, strict=True))) > load
        partitions = RacePartitions(local_nodes=survivors, other_nodes=(node,), is_heavier=is_heavier, is_faulty=False)
        command_ms = first_command_ms(times, partitions, node)
    return max(0, command_ms - times.lead_in_ms(node))
