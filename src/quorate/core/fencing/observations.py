"""Observes how long a fence device takes to stop a running node, and says which times to store in the configuration.

Only a target that was in the view when the agent started, and then left it, was seen to go from on to off. The time
ends when it leaves or when the agent exits, whichever is first. So it includes no earlier level and no power-on.
"""

from __future__ import annotations

import msgspec

from quorate.model.cib import Cib
from quorate.model.fencing.devices import FenceDevice
from quorate.model.fencing.stored_times import StoredFenceTime, fingerprint_of, observed_name, stored_fence_times
from quorate.model.ids import MILLISECOND

from .device_times import agent_delay_ms, is_passive


class PowerOffWatch(msgspec.Struct):
    """The runs of one level's agents against a target that was in the view when they began."""

    runs: list[tuple[FenceDevice, int]] = msgspec.field(
        default_factory=list
    )  # Each device, and when its agent started.
    left_at: int = 0  # When the target left the view; 0 while it has not.

    def observed_times(self, succeeded_at: int, notice_ns: int) -> dict[str, StoredFenceTime]:
        """Return what the successful level has shown, by the names under which it is stored.

        An agent may exit before the power is gone. The target then ran until at least `notice_ns` before it left.
        """
        if not self.left_at or not self.runs:
            return {}
        off_at = max(min(self.left_at, succeeded_at), self.left_at - notice_ns)
        ends = [began_at for _, began_at in self.runs[1:]] + [off_at]
        return {
            observed_name(device): StoredFenceTime(took_ms, fingerprint_of(device.agent, [device]))
            for (device, began_at), ended_at in zip(self.runs, ends, strict=True)
            if (took_ms := (ended_at - began_at) // MILLISECOND - agent_delay_ms(device)) > 0 and not is_passive(device)
        }


def times_to_store(observed_times: dict[str, StoredFenceTime], cib: Cib) -> dict[str, StoredFenceTime]:
    """Return the times that differ from the stored ones. None gets shorter, even if its device was changed."""
    stored_times = stored_fence_times(cib)
    longest_times = {
        name: StoredFenceTime(max(time.longest_ms, stored_times.get(name, time).longest_ms), time.fingerprint)
        for name, time in observed_times.items()
    }
    return {name: time for name, time in longest_times.items() if time != stored_times.get(name)}
