"""A set whose volume is a file system by NFS. The client has a file of it open and locked all the time."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from .exports import SHELF, Export
from .machines import CONTROLLERS
from .stack import Stack, Told, on_both, until
from .writes import Verdict

ADDRESS = "10.77.4.100"
_LOCKS = "grep -qs 'type: lock' /proc/fs/nfsd/clients/*/states"
# One run of a stock agent takes these machines two seconds. At the usual intervals, the monitors would take half of a controller.
_SELDOM = """set -e
crm configure show fs-{name}-{volume} export-{name}-{volume} 'VIP-*' > /run/seldom
sed -E 's/interval=[12]0s/interval=120s/' /run/seldom | crm configure load update -
crm_resource --wait
"""


class Files(Export):
    kind = "NFS"

    def __init__(self, stack: Stack, disks: Sequence[str] = SHELF[3:6]) -> None:
        super().__init__(stack, "md31", disks, "home")

    @property
    def wanted(self) -> str:
        return f"{super().wanted} --export nfs --address {ADDRESS}/24"

    @property
    def served(self) -> str:
        return f"{{ read -rd '' known < /proc/net/fib_trie; [[ $known == *{ADDRESS}* ]]; }}"

    def is_served(self, told: Told, *, alone: bool) -> bool:
        """The first release says nothing of files. A controller is back when it tells of its port."""
        if not alone and None in map(told["ports"].get("san1", {}).get, CONTROLLERS):
            return False
        is_running = told["state"] in ("home", "away") and not told.get("unsure")
        return is_running and not any(each["missing"] for each in told.get("files", {}).values())

    def create(self) -> None:
        on_both(lambda each: self._machines.run(each, "systemctl enable --now -q nfs-server; sync"))
        super().create()
        self._machines.run("c1", _SELDOM.format(name=self.name, volume=self.volume))

    def connect(self, volume: str) -> str:
        directory = self._stack.sets()[self.name]["files"][volume]["directory"]
        mount = f"mkdir -p /mnt/{volume}; mountpoint -q /mnt/{volume} || mount -t nfs4 -o vers=4.2 {ADDRESS}:{directory} /mnt/{volume}"
        until(f"the client mounts {directory}", lambda: self._machines.ask("client", mount)[0] == 0)
        return f"/mnt/{volume}/locked"

    def begin(self) -> None:
        super().begin()
        record = "compgen -G '/srv/*/*/.nfs-clients' > /dev/null && grep -qs . /srv/*/*/.nfs-clients"
        self._stack.wait(self.node, "the agent has written down who has something open", record)

    def disconnect(self, volume: str) -> None:
        self._machines.run("client", f"umount /mnt/{volume}")

    def size(self) -> int:
        return int(self._machines.run("client", f"stat -f -c %b /mnt/{self.volume}"))

    def verdict(self) -> Verdict:
        """A lock that no server knows counts as an error."""
        found = super().verdict()
        is_locked = any(self._machines.ask(each, _LOCKS)[0] == 0 for each in dict.fromkeys((self.node, *CONTROLLERS)))
        return (
            found
            if is_locked
            else replace(found, errors=found.errors + 1, more=f"{found.more} no server knows the lock")
        )
