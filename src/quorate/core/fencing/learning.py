"""Copies the measured times of fence agents from the fence history into the configuration, where they last.

A time is stored only while the history has it. So the write does not change the fencing delay, and a split during the
write leaves both partitions with the same delay.
"""

from __future__ import annotations

from quorate.core.replication.refuted import is_refuted, refuted_devices
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.fencing.configuration import disabled_devices, read_devices
from quorate.model.fencing.stored_times import REFUTED, StoredFenceTime, fingerprint_of, stored_fence_times

from .race import measured_durations

# For each agent: the id of a successful fencing, and the fingerprint of the agent's devices at that time.
Measurements = dict[str, tuple[str, str]]


def measurement_of(result: entries.FenceResult, state: ReplicatedState) -> Measurements:
    """Return what a result has measured. It is empty unless a device has switched off a node that was on."""
    if not result.confirmed or result.is_obsolete or result.action == "on" or not isinstance(result.took_ms, int):
        return {}
    devices = (*read_devices(state.cib), *disabled_devices(state.cib))
    return {
        device.agent: (result.id, fingerprint_of(device.agent, devices))
        for device in devices
        if device.id == result.device
    }


def times_to_store(measurements: Measurements, state: ReplicatedState) -> dict[str, StoredFenceTime]:
    """Return the times that differ from the stored ones, by agent."""
    refuted_ids = refuted_devices(state)
    if not measurements and not refuted_ids:
        return {}
    devices = (*read_devices(state.cib), *disabled_devices(state.cib))
    stored_times, durations = stored_fence_times(state.cib), measured_durations(state, devices, counts_stored=True)
    times = {
        agent: StoredFenceTime(durations[agent], fingerprint)
        for agent, (fence_id, fingerprint) in measurements.items()
        if fence_id in state.fences and not is_refuted(state.fences[fence_id].result) and agent in durations
    }
    for device in devices:
        if device.id in refuted_ids and (time := times.get(device.agent) or stored_times.get(device.agent)):
            times[device.agent] = StoredFenceTime(time.longest_ms, REFUTED)
    return {agent: time for agent, time in times.items() if time != stored_times.get(agent)}
