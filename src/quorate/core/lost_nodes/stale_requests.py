"""Tracks the *stale requests*: fencing requests that hit a target which has rebooted since they were issued.

A virtual machine reboots within seconds of a crash, and its hypervisor's API may take longer than that. The healthy node
is then powered off and is lost. If it were fenced for that, the next command would hit its next boot, and so on forever.
So a node is not fenced while a request for an earlier boot is still open, and a node that is lost just as such a request
ends gets time for a second boot. If it does not rejoin, it is fenced after all.
"""

from __future__ import annotations

import msgspec

from . import waits
from .outlook import Hold, HoldReason


class _StaleRequest(msgspec.Struct):
    """A successful fencing request for an earlier boot of its target."""

    ended_at: int
    rejoin_deadline: int = msgspec.field(name="back_by")  # When the target should have rejoined.
    boot_id: str | None = None  # The boot id of the target if it was lost just as the request ended; otherwise None.


class StaleRequests:
    """Remembers the last successful stale request for each target."""

    def __init__(self, token_ms: int) -> None:
        self.set_token_timeout(token_ms)
        self._request_by_target: dict[str, _StaleRequest] = {}

    def set_token_timeout(self, token_ms: int) -> None:
        self._notice_ns = waits.loss_notice_ns(token_ms)

    def on_request_succeeded(self, target: str, began_at: int, now: int) -> None:
        """Record that a request for an earlier boot of the target has succeeded."""
        self._request_by_target[target] = _StaleRequest(now, waits.second_boot_until(began_at, now))

    def second_boot_hold(self, target: str, boot_id: str, now: int) -> Hold | None:
        """Return the hold for a target that a stale request has taken down, or None if none caused its loss."""
        request = self._request_by_target.get(target)
        if request is None or now >= request.rejoin_deadline:
            return None
        is_cause = now <= request.ended_at + self._notice_ns if request.boot_id is None else request.boot_id == boot_id
        return Hold(node=target, reason=HoldReason.SECOND_BOOT, ends_at=request.rejoin_deadline) if is_cause else None

    def attribute_loss(self, target: str, boot_id: str) -> None:
        """Record that the target's stale request has taken this boot down, so that the hold lasts its full time."""
        self._request_by_target[target].boot_id = boot_id
