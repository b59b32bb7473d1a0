"""The LIO side of a front: one object that all exports of a volume share, a target for its clients, and one that lends it to the peer.

Source: the kernel's target/ in configfs. LIO opens a device for itself alone, so the peer is lent the object that the clients have
too. Each front has targets of its own: closing one takes nothing else away. A lending has a name that is used once, so that a
controller which stood still cannot log in again by itself.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Mapping, Sequence

from quorate.model.files import is_name

from .requests import Access, Volume
from .system import StepFailed, System

ROOT = "/sys/kernel/config/target"
MODULES = ("dm-multipath", "dm-round-robin", "target_core_mod", "target_core_iblock", "iscsi_target_mod")
HBA = f"{ROOT}/core/iblock_0"
OPTIMIZED, NON_OPTIMIZED = "0", "1"
IMPLICIT = "1"
NOTHING = "NULL"  # takes a user's name or a password out again
CLOSING_SECONDS = 0.5  # sessions with requests that wait end when these have failed
DRAIN_SECONDS = 8.0
_OPEN_TO_ALL = {
    "authentication": "0",
    "generate_node_acls": "1",
    "demo_mode_write_protect": "0",
    "cache_dynamic_acls": "1",
}
_HIDDEN = {"authentication": "0", "generate_node_acls": "0", "demo_mode_discovery": "0", "prod_mode_write_protect": "0"}


class Export:
    """The LIO object and the targets of one front. `node`: this one."""

    def __init__(self, system: System, volume: Volume, node: str, device: str) -> None:
        self._system, self._volume, self._node, self._device = system, volume, node, device
        self._core = f"{HBA}/{volume.name}"
        self._target = f"{ROOT}/iscsi/{volume.target_of(node)}"
        self._closing: threading.Thread | None = None
        self._access = Access()

    def load(self) -> None:
        """Load the kernel modules that a front needs. A missing one is named here; dmsetup would only say "Invalid argument"."""
        self._system.run("modprobe", "-a", *MODULES)

    def create(self) -> None:
        system, core = self._system, self._core
        # Without these folders LIO answers each reservation command with an error, though it carries it out.
        for root in {system.read(f"{ROOT}/dbroot") or "/var/target", "/var/target"}:
            system.make(f"{root}/pr")
        system.make(core)
        if system.read(f"{core}/enable") != "1":
            system.write(f"{core}/control", f"udev_path={self._device}")
            system.write(f"{core}/udev_path", self._device)
            system.write(f"{core}/enable", "1")
            system.write(f"{core}/wwn/vpd_unit_serial", self._volume.serial)
            system.write(f"{core}/attrib/emulate_caw", "0")  # it would hold for one controller alone
        for number, node in enumerate(self._volume.nodes, 1):
            group = f"{core}/alua/{node}"
            if not system.exists(group):
                system.make(group)
                system.write(f"{group}/tg_pt_gp_id", str(number))
                system.write(f"{group}/alua_access_type", IMPLICIT)
        self._make_target(self._target, self._volume.portals[self._node], _OPEN_TO_ALL)
        self._admit()

    def _make_target(self, target: str, portals: Sequence[str], attributes: Mapping[str, str]) -> None:
        system, lun = self._system, f"{target}/tpgt_1/lun/lun_0"
        system.make(lun)
        for portal in portals:
            system.make(f"{target}/tpgt_1/np/{portal}")
        system.link(f"{lun}/{self._volume.name}", self._core)
        system.write(f"{lun}/alua_tg_pt_gp", self._node)
        for name, value in attributes.items():
            system.write(f"{target}/tpgt_1/attrib/{name}", value)

    def remove(self) -> None:
        system, core = self._system, self._core
        self._remove_target(self._target)
        if system.exists(core):
            for node in self._volume.nodes:
                system.remove(f"{core}/alua/{node}")
            system.remove(core)
        if system.exists(HBA) and not [each for each in system.list(HBA) if system.exists(f"{HBA}/{each}/control")]:
            system.remove(HBA)

    def _remove_target(self, target: str) -> None:
        system, group = self._system, f"{target}/tpgt_1"
        if system.exists(group):
            for known in system.list(f"{group}/acls"):
                self._forget(group, known)
            lun = f"{group}/lun/lun_0"
            if system.exists(lun):
                system.unlink(f"{lun}/{self._volume.name}")
                system.remove(lun)
            for portal in system.list(f"{group}/np"):
                system.remove(f"{group}/np/{portal}")
            system.remove(group)
        system.remove(target)

    def admit(self, access: Access) -> None:
        """Set who may log in. Those who are connected and may be go on; the others lose their sessions."""
        self._access = access
        if self._system.exists(f"{self._target}/tpgt_1"):
            self._admit()

    def _admit(self) -> None:
        """Tell the kernel who may log in. With a list, it lets in whom it knows by name; else it gets to know everybody who comes. Those
        who may come are made known before the others are shut out."""
        system, access, group = self._system, self._access, f"{self._target}/tpgt_1"
        self._ask_for(group, access)
        for client in access.clients:
            self._make_known(group, client)
            self._ask_for(f"{group}/acls/{client}", access)
        system.write(f"{group}/attrib/authentication", str(int(bool(access.user))))
        for name in ("generate_node_acls", "demo_mode_discovery"):
            system.write(f"{group}/attrib/{name}", str(int(not access.clients)))
        if not access.clients:
            for client in system.list(f"{group}/acls"):
                self._ask_for(f"{group}/acls/{client}", access)
            return
        strangers = [each for each in system.read(f"{group}/dynamic_sessions").replace("\0", "\n").splitlines() if each]
        for client in {*system.list(f"{group}/acls"), *filter(is_name, strangers)} - {*access.clients}:
            self._make_known(group, client)  # only who has a name here can be sent away
            self._forget(group, client)
        if not all(map(is_name, strangers)) and self.is_open():
            self.close()  # all log in anew, and one whose name cannot be written here is shut out
            self.open()

    def _ask_for(self, place: str, access: Access) -> None:
        for name, value in (("userid", access.user), ("password", access.password)):
            self._system.write_secret(f"{place}/auth/{name}", value or NOTHING)

    def _make_known(self, group: str, client: str) -> None:
        mapped = f"{group}/acls/{client}/lun_0"
        self._system.make(mapped)
        self._system.link(f"{mapped}/{self._volume.name}", f"{group}/lun/lun_0")

    def _forget(self, group: str, client: str) -> None:
        system, known = self._system, f"{group}/acls/{client}"
        system.unlink(f"{known}/lun_0/{self._volume.name}")
        system.remove(f"{known}/lun_0")
        system.remove(known)

    def is_open(self) -> bool:
        """Whether clients can log in. The kernel says that a target is enabled until the last of its requests has ended, though nobody
        can use it any more."""
        if self._closing is not None:
            return False
        return self._system.read(f"{self._target}/tpgt_1/enable") == "1"

    def open(self) -> None:
        if self._closing is not None:
            self._closing.join(DRAIN_SECONDS)
            if self._closing.is_alive():
                raise StepFailed("the clients' former sessions do not end")
            self._closing = None
        self._system.write(f"{self._target}/tpgt_1/enable", "1")

    def close(self) -> None:
        """End the clients' sessions. The kernel waits for each session's requests, and those may wait in the front: they fail next, and
        then this ends too."""
        if self._closing is None or not self._closing.is_alive():
            self._closing = self._disable(self._target)
        self._closing.join(CLOSING_SECONDS)

    def _disable(self, target: str) -> threading.Thread:
        def write() -> None:
            try:
                self._system.write(f"{target}/tpgt_1/enable", "0")
            except StepFailed:
                pass  # it was disabled already: who waits looks at `enable` itself

        thread = threading.Thread(target=write, daemon=True, name="disable")
        thread.start()
        return thread

    def lendings(self) -> list[str]:
        """The names of the targets by which this node lends the volume."""
        begin = self._volume.lending_of(self._node)
        return [each for each in self._system.list(f"{ROOT}/iscsi") if each.startswith(begin)]

    def lend(self) -> None:
        """Lend the volume to the other controllers alone: clients that ask for targets are not told of it."""
        system, volume = self._system, self._volume
        group = f"{ROOT}/iscsi/{volume.lending_of(self._node, f'{time.time_ns():x}')}/tpgt_1"
        self._make_target(group.removesuffix("/tpgt_1"), [volume.inner[self._node]], _HIDDEN)
        for node in volume.nodes:
            if node != self._node:
                self._make_known(group, volume.borrower_of(node))
        system.write(f"{group}/enable", "1")

    def take_back(self) -> None:
        for each in self.lendings():
            target = f"{ROOT}/iscsi/{each}"
            disabling = self._disable(target)
            disabling.join(DRAIN_SECONDS)
            if disabling.is_alive():
                raise StepFailed("requests of the other controller do not end")
            self._remove_target(target)

    def best(self) -> str:
        """ "The node with the optimized path; "" until somebody has said it."""
        states = {node: self._system.read(f"{self._core}/alua/{node}/alua_access_state") for node in self._volume.nodes}
        best = [node for node, state in states.items() if state == OPTIMIZED]
        return best[0] if len(best) == 1 else ""

    def prefer(self, best: str) -> None:
        for node in self._volume.nodes:
            self._system.write(
                f"{self._core}/alua/{node}/alua_access_state", OPTIMIZED if node == best else NON_OPTIMIZED
            )
