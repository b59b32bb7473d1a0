"""Decides when the supervisor kills a store or an etcd gateway that hangs. Each writes a liveness timestamp twice a second.

While the store hangs, neither node can change a value, and a primary on this node cannot renew its lease. So the limit
leaves time for a restart within Patroni's shortest supported `retry_timeout`, 5 s.
"""

from __future__ import annotations

from collections.abc import Callable

from quorate.model.ids import MILLISECOND

WATCHED_CHILDREN = ("store", "etcd")
HANG_LIMIT_NS = 2500 * MILLISECOND


class HangWatch:
    """Watches one child.

    `is_starved` says whether a process waits for a CPU or for its pages. Its successor would have to wait too, so it
    gets `starved_limit_ns`.
    """

    def __init__(self, starved_limit_ns: int, is_starved: Callable[[int], bool]) -> None:
        self._starved_limit_ns, self._is_starved = starved_limit_ns, is_starved
        self._stamp: tuple[int, int] | None = None
        self._changed_at = 0
        self._is_reported = False

    def hang_ns(self, pid: int, stamp: tuple[int, int] | None, now: int, awake_since: int) -> int:
        """Return for how long the process has hung, once, when that exceeds the limit. Otherwise return 0.

        `stamp` has a PID and a timestamp. A process without one is not watched. Time before `awake_since`, when the
        machine was paused, does not count.
        """
        if stamp is None or stamp[0] != pid or stamp != self._stamp:
            self._stamp, self._changed_at, self._is_reported = stamp, now, False
            return 0
        age_ns = now - max(self._changed_at, awake_since)
        if self._is_reported or age_ns < HANG_LIMIT_NS:
            return 0
        self._is_reported = age_ns >= self._starved_limit_ns or not self._is_starved(pid)
        return age_ns if self._is_reported else 0
