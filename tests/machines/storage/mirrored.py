"""A second set, whose write cache the controllers mirror by DRBD (D5), and what happens when the mirror is lost before a controller is."""

from __future__ import annotations

import time
from collections.abc import Sequence

from .exports import SHELF, Volume
from .stack import Stack, on_both, until

SET = "md21"
FENCED_SECONDS = 20  # until the other one has noticed it, and tried to go on alone
CABLE = "hb2"  # the mirror's; by the other one the controllers hear each other and pass on what clients send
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
_IN_STEP = f"drbdadm wait-connect {SET} && drbdadm -- --clear-bitmap new-current-uuid {SET}"


class Mirrored(Volume):
    kind = "iSCSI with a write cache"

    def __init__(self, stack: Stack, disks: Sequence[str] = SHELF[3:6]) -> None:
        super().__init__(stack, SET, disks, "fast")

    @property
    def wanted(self) -> str:
        return f"{super().wanted} --journal /dev/drbd21"

    def make_array(self, *, is_zeros: bool) -> None:
        on_both(lambda each: self._machines.run(each, _MIRROR))
        self._machines.run("c1", _IN_STEP)
        super().make_array(is_zeros=is_zeros)

    def lost(self, victim: str) -> None:
        """The mirror's cable is cut, and when the cluster has noticed it, the power of `victim`. The set is at home on c1."""
        self._machines.order("cut", "c1", CABLE)
        self.await_cache("write-through")
        self._machines.order("off", victim)
        time.sleep(FENCED_SECONDS)
        until("both controllers are back", self._stack.is_back)
        self._machines.order("join", "c1", CABLE)

    def await_cache(self, mode: str = "write-back") -> None:
        until(f"the cache is {mode}", lambda: self._stack.sets().get(self.name, {}).get("cache") == mode)
