"""Fencing without a device: the target fences itself, and the other nodes wait until its promise has expired.

Two virtual devices stand for that wait. `watchdog` (`stonith-watchdog-timeout`) confirms that the node was reset. `(lapse)` comes after
all other devices, and confirms only that the node runs no service. When a promise expires is decided in `manager/watchdog_waits`.

Source: Pacemaker Explained, "Fencing" (watchdog-based self-fencing); docs/decisions/0500-self-fencing-promises.md.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import msgspec

from quorate.core import events as ev
from quorate.core.promises.choice import WATCHDOG_AGENT as WATCHDOG_AGENT
from quorate.core.quorum.conditions import Presence, is_present
from quorate.core.replication.apply import LAPSE
from quorate.model.cib import Cib, status
from quorate.model.fencing.devices import Device, read_devices
from quorate.model.ids import MILLISECOND
from quorate.model.options import ClusterOptions

WATCHDOG = "watchdog"  # the name that Pacemaker's fencing topology knows
DISK_AGENT = "fence_quorate_disk"
UNARMED = "#watchdog-unarmed"  # transient attribute of a node whose watchdog could not be armed, for assumed promises


class Ways(msgspec.Struct, frozen=True, kw_only=True):
    """Milliseconds after which the target is surely down by its watchdog, or has surely stopped; 0: no such way."""

    watchdog_ms: int = 0
    lapse_ms: int = 0
    watchdog_at: int = 0  # BOOTTIME ns at which that wait is over; 0 while the target is still a member
    lapse_at: int = 0
    listens: bool = True  # the target reads letters on the quorum disk, or its watchdog strikes

    def watchdog(self) -> Device | None:
        return virtual_device(WATCHDOG, self.watchdog_ms) if self.watchdog_ms else None

    def lapse(self) -> Device | None:
        return virtual_device(LAPSE, self.lapse_ms) if self.lapse_ms else None

    def wait_ms(self, device: Device) -> int:
        """How long to wait at present for a virtual device; 0 if it cannot be counted on."""
        return self.lapse_ms if device.id == LAPSE else self.watchdog_ms

    def over_at(self, device: Device) -> int:
        """Return when the wait for a virtual device is over, or 0 if it has not begun."""
        return self.lapse_at if device.id == LAPSE else self.watchdog_at


NO_WAYS = Ways()


def virtual_device(name: str, wait_ms: int) -> Device:
    return Device(id=name, agent="", priority=0, options={}, parameters={}, wait_ms=wait_ms)


def with_watchdogs(devices: Mapping[str, Device], ways: Ways) -> dict[str, Device]:
    """All devices by id: those that stand for watchdogs are waits, or are none while watchdogs cannot be counted on."""
    found: dict[str, Device] = {}
    for name, device in devices.items():
        if device.agent == DISK_AGENT and not ways.listens:
            continue
        if device.agent != WATCHDOG_AGENT:
            found[name] = device
        elif ways.watchdog_ms:
            found[name] = msgspec.structs.replace(device, wait_ms=ways.watchdog_ms)
    return found


def counts_on_target(cib: Cib, devices: Sequence[str]) -> bool:
    """Whether one of these devices only asks the target to end itself: by its watchdog, or by a letter on the quorum disk."""
    own = {device.id for device in read_devices(cib) if device.agent in (WATCHDOG_AGENT, DISK_AGENT)}
    return any(name == WATCHDOG or name in own for name in devices)


def may_be_armed(cib: Cib, node: str) -> bool:
    """Whether the node's watchdog may be armed. False when the node has said that it is not."""
    return status.get_attribute(cib, node, UNARMED) is None


def ways(options: ClusterOptions, situation: ev.Situation | None, presence: Presence, target: str) -> Ways:
    """What may be counted on for this target now."""
    if situation is None:
        return NO_WAYS
    if (
        presence is Presence.HOLDING
    ):  # it left, its watchdog was disarmed, and its services run on: its silence says nothing
        return Ways(listens=False)
    lapse_ms = 0 if is_present(presence) else dict(situation.lapses).get(target, 0)
    lapse_at = dict(situation.lapsed_at).get(target, 0) if lapse_ms else 0
    is_counted = (
        options.watchdog_wait_ms > 0 and target in situation.watchdogs and (is_present(presence) or lapse_ms > 0)
    )
    watchdog_ms = max(options.watchdog_wait_ms, lapse_ms) if is_counted else 0
    watchdog_at = lapse_at + (watchdog_ms - lapse_ms) * MILLISECOND if lapse_ms else 0
    return Ways(watchdog_ms=watchdog_ms, lapse_ms=lapse_ms, watchdog_at=watchdog_at, lapse_at=lapse_at)
