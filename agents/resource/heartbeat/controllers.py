"""The two controllers: whose key a reservation has, who is up, and the claim to the disks of the one that is gone."""

from __future__ import annotations

import os

from block_devices import all_disks, kernel_name, user_of, word
from ocf_contract import GENERIC, NOT_RUNNING, SUCCESS, Failure, Marker, meta, run, tell
from scsi_reservations import Disk, DiskError, Refused, Silent, Unfit, is_of_cluster, key_of

NAME_FILES = (("/etc/quorate/quorate.toml", "cluster", "="), ("/etc/corosync/corosync.conf", "cluster_name", ":"))


def cluster_name() -> str:
    """It is in the keys, so that two clusters that see the same disks do not take each other's."""
    own = os.environ.get("QUORATE_CONFIG")
    for path, name, sign in (*([(own, "cluster", "=")] if own else []), *NAME_FILES):
        for line in word(path).splitlines():
            key, found, value = line.partition(sign)
            if found and key.strip("\ufeff \t") == name:
                return value.partition("#")[0].strip().strip("\"'")
    return ""


def this_node() -> str:
    return meta("on_node") or run("crm_node", "-n").strip()


class Rights:
    """`own`: the key with which this controller reserves disks."""

    def __init__(self) -> None:
        self.cluster = cluster_name()
        self.own = key_of(self.cluster, this_node())
        self._members: dict[int, str] | None = None

    def is_known(self, key: int) -> bool:
        """Whether a controller of this cluster has made it."""
        return is_of_cluster(key, self.cluster)

    def member(self, key: int) -> str:
        """The controller that has this key and is up; "" if its controller is gone. A start is asked for only once that is certain."""
        if self._members is None:
            members = {key_of(self.cluster, node): node for node in run("crm_node", "-p").split()}
            if self.own not in members:
                raise Failure(
                    GENERIC,
                    "the cluster does not say who is up (crm_node -p), so no disk of another controller is taken",
                )
            self._members = members
        return self._members.get(key, "")


class Claim:
    """`home`: the controller whose disks are taken once it is gone. At home there is nothing to take."""

    def __init__(self, home: str) -> None:
        self.home = home
        self._marker = Marker(f"makeRAID-of-{home}")

    def _holders(self) -> dict[str, int | None]:
        """Whose each disk is, of those that know reservations."""
        found = {}
        for path in all_disks():
            try:
                with Disk(path) as disk:
                    found[path] = disk.holder()
            except DiskError:
                continue  # a disk of the machine's own, or a broken one
        if not found:
            raise Failure(
                GENERIC, "this controller sees no disk that can be reserved: are the shelf and its cables in order?"
            )
        return found

    def start(self) -> int:
        holders, taken, rights = self._holders(), [], Rights()
        dead = key_of(rights.cluster, self.home)
        if dead != rights.own:
            taken = [path for path, holder in holders.items() if holder == dead]
            if taken and rights.member(dead):
                raise Failure(
                    GENERIC, f"{self.home} is up and has reserved {taken[0]}: its disks are taken only when it is gone"
                )
        self._marker.write(taken)
        refused = ""
        for path in taken:  # all that can be had, whatever one of them says
            try:
                with Disk(path) as disk:
                    disk.claim(rights.own, {dead})
            except Refused as error:
                refused = str(error)
            except DiskError as error:
                tell(str(error))
        if refused:
            raise Failure(GENERIC, refused)
        return SUCCESS

    def stop(self) -> int:
        """What was taken and is not in use is free again, for its owner that is back."""
        for path in self._marker.names:
            name = kernel_name(path)
            if name and not user_of(path, name):
                try:
                    with Disk(path) as disk:
                        disk.give_up(Rights().own)
                except (Silent, Unfit) as error:
                    tell(str(error))
        self._marker.remove()
        return SUCCESS

    def monitor(self, only_look: bool = False) -> int:
        if not self._marker.exists:
            return NOT_RUNNING
        self._holders()
        return SUCCESS

    def validate(self) -> int:
        self._holders()
        return SUCCESS
