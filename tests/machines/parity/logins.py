"""The logins of BMCs that have room for only a few. IPMI uses UDP, so a BMC does not notice that its client has died."""

from __future__ import annotations

import threading
from collections import defaultdict

from tests.machines.nemesis.judge import SECOND

EXPIRY_NS = 60 * SECOND  # A BMC keeps a silent login for this long.


class Logins:
    """The open logins of each node's BMC. A login is known by the time at which it began."""

    def __init__(self, count_max: int) -> None:
        self._count_max = count_max
        self._times: defaultdict[str, list[int]] = defaultdict(list)
        self._lock = threading.Lock()
        self.full_bmcs: set[str] = set()  # The nodes whose BMCs have refused a login.

    def log_in(self, node: str, now: int) -> bool:
        """Open a login, and return False if the BMC has no room for it."""
        with self._lock:
            if self.count_since(node, now - EXPIRY_NS) >= self._count_max:
                self.full_bmcs.add(node)
                return False
            self._times[node].append(now)
            return True

    def log_out(self, node: str, began: int) -> None:
        with self._lock:
            self._times[node].remove(began)

    def count_since(self, node: str, since: int) -> int:
        """Return how many logins began after that time, and were not logged out."""
        return sum(began > since for began in self._times[node])
