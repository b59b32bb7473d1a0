"""A second set whose write cache DRBD mirrors between the controllers (D5 in docs/dev/scenarios.md), and the mirror's
loss.
"""

from __future__ import annotations

import time
from collections.abc import Sequence

from .exports import SHELF, Volume
from .stack import Stack, on_both, until

SET = "md21"
FENCED_SECONDS = 20  # time for the survivor to detect the loss and try to continue alone
CABLE = "hb2"  # the mirror's link; heartbeats and forwarded client I/O still have hb1
_MIRROR = f"""set -e
cat > /etc/drbd.d/{SET}.res <<'R'
resource {SET} {{
  protocol C;
  device /dev/drbd21;
  disk /dev/ubdb;
  meta-disk internal;
  on c1 {{ address 10.77.2.1:7821; }}
  on c2 {{ address 10.77.2.2:7821; }}
}}
R
yes yes | drbdadm create-md {SET}
drbdadm up {SET}
systemctl enable -q drbd; sync
"""
_SKIP_INITIAL_SYNC = f"drbdadm wait-connect {SET} && drbdadm -- --clear-bitmap new-current-uuid {SET}"


class Mirrored(Volume):
    kind = "iSCSI with a write cache"

    def __init__(self, stack: Stack, disks: Sequence[str] = SHELF[3:6]) -> None:
        super().__init__(stack, SET, disks, "fast")

    @property
    def create_arguments(self) -> str:
        return f"{super().create_arguments} --journal /dev/drbd21"

    def make_array(self, *, is_zeros: bool) -> None:
        on_both(lambda controller: self._machines.run(controller, _MIRROR))
        self._machines.run("c1", _SKIP_INITIAL_SYNC)
        super().make_array(is_zeros=is_zeros)

    def lose_mirror_then_power(self, victim: str) -> None:
        """Cut the mirror's cable, wait until the cluster has reacted, and then cut the power of `victim`.

        The set must be on its home controller, c1.
        """
        self._machines.order("cut", "c1", CABLE)
        self.await_cache("write-through")
        self._machines.order("off", victim)
        time.sleep(FENCED_SECONDS)
        until("both controllers are back", self._stack.is_back)
        self._machines.order("join", "c1", CABLE)

    def await_cache(self, mode: str = "write-back") -> None:
        until(f"the cache is {mode}", lambda: self._stack.sets().get(self.name, {}).get("cache") == mode)
