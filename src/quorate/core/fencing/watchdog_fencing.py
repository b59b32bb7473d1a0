"""Fencing without a device: the target ends itself, and the others wait until that is certain.

Decided here: when the watchdog counts as a device (`stonith-watchdog-timeout`, `have-watchdog`) and when a right that has
lapsed does (0120: the arbitration says for which node and after how long); when a node ends itself because the others
count on it. Both are waits and nothing else, so they are worth something only where no other partition can have the right
to fence at the same time (`Situation.exclusive`), and a wait that a change of view interrupts begins anew: the target may
have been back meanwhile.

Source: Pacemaker Explained, "Fencing" (watchdog-based self-fencing); the project's decision 0120, point 8.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.quorum.conditions import Presence, is_present
from quorate.core.replication.apply import LAPSE
from quorate.model.cib import Cib, status
from quorate.model.fencing.devices import Device, read_devices
from quorate.model.ids import MILLISECOND
from quorate.model.options import ClusterOptions

WATCHDOG = "watchdog"  # the name that Pacemaker's fencing topology knows
DISK_AGENT = "fence_quorate_disk"
WATCHDOG_AGENT = "fence_watchdog"  # Pacemaker's: a device that stands for the watchdogs of the nodes in its list
SELF_TIMER = "fencing-self"
UNARMED = "#watchdog-unarmed"  # transient attribute of a node whose watchdog could not be armed: nobody counts on that


class Ways(msgspec.Struct, frozen=True, kw_only=True):
    """Milliseconds after which the target is surely down by its watchdog, or has surely stopped; 0: no such way."""

    watchdog_ms: int = 0
    lapse_ms: int = 0
    listens: bool = True  # the target reads letters on the quorum disk, or its watchdog strikes

    def watchdog(self) -> Device | None:
        return virtual_device(WATCHDOG, self.watchdog_ms) if self.watchdog_ms else None

    def lapse(self) -> Device | None:
        return virtual_device(LAPSE, self.lapse_ms) if self.lapse_ms else None

    def wait_ms(self, device: Device) -> int:
        """How long to wait at present for a virtual device; 0 if it cannot be counted on."""
        return self.lapse_ms if device.id == LAPSE else self.watchdog_ms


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


def ways(
    cib: Cib, options: ClusterOptions, situation: ev.Situation | None, presence: Presence, target: str
) -> Ways:
    """What may be counted on for this target now."""
    if situation is None:
        return NO_WAYS
    if presence is Presence.HOLDING:  # it left, its watchdog was disarmed, and its services run on: its silence says nothing
        return Ways(listens=False)
    here = is_present(presence)
    hears = presence is not Presence.JOINING  # a member without the view's state may not hear that it is to end
    counted = hears and (here or situation.exclusive) and may_be_armed(cib, target)
    return Ways(
        watchdog_ms=options.watchdog_wait_ms if counted else 0,
        lapse_ms=dict(situation.lapses).get(target, 0) if not here and situation.exclusive else 0,
    )


class HadQuorum(msgspec.Struct, frozen=True):
    """Whether this node has had quorum, and since when it is outvoted. `ever`: it has had quorum since it booted. `outvoted_since`:
    BOOTTIME ns since when it has none, and another partition may have it."""

    ever: bool = False
    outvoted_since: int | None = None


class SelfFence:
    """Ends this node when it has lost the quorum that it had and the others count on its watchdog. It does so after half
    of their wait, so that a short interruption costs nothing and a late notice of the loss does no harm. While its view holds
    the majority there are no such others, however long its disks take to agree. `wait_ms`: theirs; 0: nobody counts on it."""

    def __init__(self, node: str) -> None:
        self.node = node
        self.quorum = HadQuorum()

    def recall(self, quorum: HadQuorum, now: int, wait_ms: int) -> list[fx.Effect]:
        """What an earlier manager of this boot counted goes on: the others wait only once."""
        self.quorum = quorum
        return self._set_timer(now, wait_ms)

    def situation(self, situation: ev.Situation, now: int, wait_ms: int) -> list[fx.Effect]:
        if situation.synced and situation.rights.quorate:
            self.quorum = HadQuorum(ever=True)
        elif situation.unrivalled:
            self.quorum = HadQuorum(ever=self.quorum.ever)
        elif self.quorum.ever and self.quorum.outvoted_since is None:
            self.quorum = HadQuorum(ever=True, outvoted_since=now)
            return self._set_timer(now, wait_ms)
        return []

    def _set_timer(self, now: int, wait_ms: int) -> list[fx.Effect]:
        due = self._due(wait_ms)
        return [] if due is None else [fx.SetTimer(name=SELF_TIMER, at=max(now, due))]

    def _due(self, wait_ms: int) -> int | None:
        since = self.quorum.outvoted_since
        return None if since is None or not wait_ms else since + wait_ms * MILLISECOND // 2

    def timer(self, now: int, wait_ms: int) -> list[fx.Effect]:
        due = self._due(wait_ms)
        if due is None or now < due:
            return []
        cause = f"no quorum for {wait_ms // 2} ms, and the others count on this node's end (stonith-watchdog-timeout)"
        return [
            fx.Report(severity="critical", code="self-fencing", fields={"cause": cause}),
            fx.StopNode(how="reboot", cause=cause),
        ]
