"""Fencing without a device: the target self-fences, and the other nodes wait until it must have done so.

A *promise* is a node's guarantee that all its services are stopped within a given time of losing contact with a
majority of the voters. `lost_nodes/promise_expiry` decides when a promise expires.

The wait is modelled as a fence device that runs no agent, a *virtual device*. There are two. The device "watchdog"
(`stonith-watchdog-timeout`) confirms that the node was reset. The device `SELF_FENCING_DEVICE`, shown as "(lapse)",
waits for the promise to expire. It comes after all other devices and confirms only that the node runs no service. If no other
device can fence a member, the request itself orders that member to reset. The order proves nothing: the wait begins
when the member's renewals have ended, as for any lost node.

Source: Pacemaker Explained, "Fencing" (watchdog-based self-fencing); docs/decisions/0500-self-fencing-promises.md.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import msgspec

from quorate.core import events as ev
from quorate.core.quorum.conditions import Presence, is_present, stop_evidence
from quorate.core.replication.apply import SELF_FENCING_DEVICE
from quorate.model.cib import Cib, status
from quorate.model.fencing.agents import DISK_AGENT as DISK_AGENT
from quorate.model.fencing.agents import WATCHDOG_AGENT as WATCHDOG_AGENT
from quorate.model.fencing.configuration import read_devices
from quorate.model.fencing.devices import FenceDevice
from quorate.model.ids import MILLISECOND
from quorate.model.options import ClusterOptions
from quorate.model.sentences import Sentence, say
from quorate.model.state.fencings import WATCHDOG_DEVICE as WATCHDOG_DEVICE

# The devices of a request that orders a member to reset. The target obeys the first.
RESET_ORDER = (WATCHDOG_DEVICE, SELF_FENCING_DEVICE)
_ORDER_OPTION = "orders-reset"
# The transient attribute of a node whose watchdog could not be armed. It is used for nodes that state no promise of
# their own.
WATCHDOG_UNARMED_ATTRIBUTE = "#watchdog-unarmed"


class SelfFenceWaits(msgspec.Struct, frozen=True, kw_only=True):
    """The waits after which a target has certainly self-fenced.

    A duration of 0 means that the method is not available.
    """

    watchdog_ms: int = 0  # After this wait the watchdog has reset the target.
    promise_wait_ms: int = 0  # After this wait the target's promise has expired, and its services are stopped.
    watchdog_ends_at: int = 0  # When the watchdog wait ends, in BOOTTIME ns; 0 while the target is still a member.
    promise_expires_at: int = 0  # When the promise expires, likewise.
    ordered_wait_ms: int = 0  # The wait that would follow if the target, a member, were ordered to reset.
    reads_poison_pills: bool = True  # The target reads poison pills on the quorum disk, or else its watchdog resets it.

    def watchdog_device(self) -> FenceDevice | None:
        return virtual_device(WATCHDOG_DEVICE, self.watchdog_ms) if self.watchdog_ms else None

    def promise_expiry_device(self) -> FenceDevice | None:
        return virtual_device(SELF_FENCING_DEVICE, self.promise_wait_ms) if self.promise_wait_ms else None

    def ordered_reset_device(self) -> FenceDevice | None:
        if not self.ordered_wait_ms:
            return None
        device = virtual_device(SELF_FENCING_DEVICE, self.ordered_wait_ms)
        return msgspec.structs.replace(device, options={_ORDER_OPTION: "true"})

    def wait_ms(self, device: FenceDevice) -> int:
        """Return the current wait of a virtual device, or 0 if the device cannot be relied on."""
        return self.promise_wait_ms if device.id == SELF_FENCING_DEVICE else self.watchdog_ms

    def ends_at(self, device: FenceDevice) -> int:
        """Return when the wait of a virtual device ends, or 0 if it has not begun."""
        return self.promise_expires_at if device.id == SELF_FENCING_DEVICE else self.watchdog_ends_at


NO_SELF_FENCING = SelfFenceWaits()


def virtual_device(name: str, wait_ms: int) -> FenceDevice:
    return FenceDevice(id=name, agent="", priority=0, options={}, parameters={}, self_fence_wait_ms=wait_ms)


def usable_devices_by_id(devices: Mapping[str, FenceDevice], waits: SelfFenceWaits) -> dict[str, FenceDevice]:
    """Return the usable devices by id.

    Watchdog devices become virtual devices that wait, or are left out while the watchdog cannot be relied on.
    Poison-pill devices are left out if the target does not read its mailbox.
    """
    usable_devices: dict[str, FenceDevice] = {}
    for name, device in devices.items():
        if device.agent == DISK_AGENT and not waits.reads_poison_pills:
            continue
        if device.agent != WATCHDOG_AGENT:
            usable_devices[name] = device
        elif waits.watchdog_ms:
            usable_devices[name] = msgspec.structs.replace(device, self_fence_wait_ms=waits.watchdog_ms)
    return usable_devices


def request_device_ids(devices: Sequence[FenceDevice]) -> tuple[str, ...]:
    """Return the names that a request lists for these devices."""
    if any(device.id == SELF_FENCING_DEVICE and _ORDER_OPTION in device.options for device in devices):
        return RESET_ORDER
    return tuple(dict.fromkeys(device.id for device in devices))


def relies_on_self_fencing(cib: Cib, devices: Sequence[str]) -> bool:
    """Return whether one of these devices relies on the target to self-fence, by its watchdog or by a poison pill on
    the quorum disk.
    """
    self_fencing_ids = {device.id for device in read_devices(cib) if device.agent in (WATCHDOG_AGENT, DISK_AGENT)}
    return any(name == WATCHDOG_DEVICE or name in self_fencing_ids for name in devices)


def no_reset_reason(presence: Presence, target: str) -> Sentence:
    """Return why the watchdog cannot fence a node that has no other device, and what to do."""
    if stop_evidence(presence) is not None:
        return say("reasons.no-reset-stopped", node=target)
    return say("reasons.no-reset-member" if is_present(presence) else "reasons.no-reset-absent", node=target)


def may_be_armed(cib: Cib, node: str) -> bool:
    """Return whether the node's watchdog may be armed. This is False if the node has reported that it is not."""
    return status.get_attribute(cib, node, WATCHDOG_UNARMED_ATTRIBUTE) is None


def self_fence_waits(
    options: ClusterOptions, situation: ev.ClusterSituation | None, presence: Presence, target: str
) -> SelfFenceWaits:
    """Return the self-fencing waits that can be relied on for this target now."""
    if situation is None:
        return NO_SELF_FENCING
    # The node left with its watchdog disarmed and its services running, so its silence proves nothing.
    if presence is Presence.LEFT_WITH_SERVICES:
        return SelfFenceWaits(reads_poison_pills=False)
    promise_wait_ms = 0 if is_present(presence) else dict(situation.self_fence_waits_ms).get(target, 0)
    promise_expires_at = dict(situation.self_fence_deadlines).get(target, 0) if promise_wait_ms else 0
    has_watchdog = (
        options.watchdog_wait_ms > 0
        and target in situation.watchdog_nodes
        and (is_present(presence) or promise_wait_ms > 0)
    )
    watchdog_ms = max(options.watchdog_wait_ms, promise_wait_ms) if has_watchdog else 0
    watchdog_ends_at = promise_expires_at + (watchdog_ms - promise_wait_ms) * MILLISECOND if promise_wait_ms else 0
    return SelfFenceWaits(
        watchdog_ms=watchdog_ms,
        promise_wait_ms=promise_wait_ms,
        ordered_wait_ms=dict(situation.reset_waits_ms).get(target, 0) if is_present(presence) else 0,
        watchdog_ends_at=watchdog_ends_at,
        promise_expires_at=promise_expires_at,
    )
