"""Orders to a power switch that strike a target which has booted since they were given.

A virtual machine boots within seconds after a crash, and the interface of its hypervisor may need longer. The healthy node is then switched
off, and is lost. Were it fenced for that, the next order would strike its next boot, and so on without an end.

Decided here: that a node is not fenced while an order for a former boot of it is being carried out, and that one which is lost in the
moment in which such an order ends is given the time to boot again. If it does not come, it is fenced after all. How long both waits
last is in `arbitration/lost_node_waits`.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.core.arbitration import lost_node_waits as waits
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.fencing.devices import read_devices

from .race import shot_ms


class _Late(msgspec.Struct):
    """A fencing order for a former boot of its target that has worked. `boot_id` is the boot that was lost in the moment in which the order
    ended, or None if none was."""

    ended_at: int
    back_by: int
    boot_id: str | None = None


class LateOrders:
    def __init__(self, token_ms: int) -> None:
        self._notice_ns = waits.late_order_notice_ns(token_ms)
        self._orders: dict[str, _Late] = {}

    def ended(self, target: str, began: int, now: int) -> None:
        """An order for a former boot of the target has worked."""
        self._orders[target] = _Late(now, waits.late_order_boot_until(began, now))

    def back_by(self, target: str, boot_id: str, now: int) -> int:
        """The time until which this boot of the target, which is lost, need not be fenced; 0 if it is not lost because of a late order."""
        late = self._orders.get(target)
        if late is None:
            return 0
        if late.boot_id is None and now <= late.ended_at + self._notice_ns:
            late.boot_id = boot_id
        return late.back_by if late.boot_id == boot_id else 0


def _late(target: str, boot_id: str, state: ReplicatedState) -> list[entries.FenceRequest]:
    """Orders for a former boot of the target that are still being carried out."""
    requests = (fence.request for fence in state.fences.values() if fence.is_open)
    return [each for each in requests if each.target == target and each.action != "on" and each.boot_id not in ("", boot_id)]


def struck_by(target: str, boot_id: str, state: ReplicatedState, begun: Mapping[str, int], now: int) -> int:
    """The time until which an order for a former boot may strike the target; 0 if there is none, or it hangs. `begun` says since when each
    request is known."""
    requests = _late(target, boot_id, state)
    devices = read_devices(state.cib) if requests else ()
    latest = 0
    for request in requests:
        needed_ms = max((shot_ms(state, device, devices) for device in devices if device.id in request.devices), default=0)
        latest = max(latest, waits.late_order_until(begun.get(request.id, now), needed_ms, request.delay_ms))
    return latest if now < latest else 0


def occupied(target: str, boot_id: str, state: ReplicatedState) -> set[str]:
    """Nodes on which such an order hangs: the next one would wait there until the device has room."""
    return {request.executor for request in _late(target, boot_id, state)}
