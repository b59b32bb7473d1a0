"""The two storage controllers: their reservation keys, which of them is online, and claiming a dead one's disks."""

from __future__ import annotations

import os

from block_devices import all_disks, kernel_name, read_text, user_of
from ocf_contract import GENERIC, NOT_RUNNING, SUCCESS, Failure, Marker, log, meta, run
from scsi_reservations import Disk, DiskError, ReservationConflict, Silent, Unfit, is_of_cluster, key_of

NAME_FILES = (("/etc/quorate/quorate.toml", "cluster", "="), ("/etc/corosync/corosync.conf", "cluster_name", ":"))


def cluster_name() -> str:
    """Return the cluster name. It is part of the keys, so clusters that share disks do not take each other's."""
    override = os.environ.get("QUORATE_CONFIG")
    for path, name, separator in (*([(override, "cluster", "=")] if override else []), *NAME_FILES):
        for line in read_text(path).splitlines():
            key, found, value = line.partition(separator)
            if found and key.strip("\ufeff \t") == name:
                return value.partition("#")[0].strip().strip("\"'")
    return ""


def this_node() -> str:
    return meta("on_node") or run("crm_node", "-n").strip()


class ReservationKeys:
    """Maps SCSI reservation keys to this cluster's controllers. `own` is the key of this controller."""

    def __init__(self, cluster: str = "") -> None:
        self.cluster = cluster or cluster_name()
        self.own = key_of(self.cluster, this_node())
        self._members: dict[int, str] | None = None

    def is_known(self, key: int) -> bool:
        """Return whether the key belongs to a controller of this cluster."""
        return is_of_cluster(key, self.cluster)

    def member(self, key: int) -> str:
        """Return the online controller that has this key, or "" if its controller is offline.

        The cluster requests a start only once it is certain that an offline controller is down.
        """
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
    """The resource that takes over the disks of controller `home` once that controller is down.

    On `home` itself there is nothing to take over.
    """

    def __init__(self, home: str) -> None:
        self.home = home
        self._marker = Marker(f"makeRAID-of-{home}")

    def _holders(self) -> dict[str, int | None]:
        """Return the reservation holder of each disk that supports reservations."""
        holders = {}
        for path in all_disks():
            try:
                with Disk(path) as disk:
                    holders[path] = disk.holder()
            except DiskError:
                continue  # a local disk, or a failed one
        if not holders:
            raise Failure(
                GENERIC, "this controller sees no disk that can be reserved: are the shelf and its cables in order?"
            )
        return holders

    def start(self) -> int:
        holders, taken, reservation_keys = self._holders(), [], ReservationKeys()
        home_key = key_of(reservation_keys.cluster, self.home)
        if home_key != reservation_keys.own:
            taken = [path for path, holder in holders.items() if holder == home_key]
            if taken and reservation_keys.member(home_key):
                raise Failure(
                    GENERIC, f"{self.home} is up and has reserved {taken[0]}: its disks are taken only when it is gone"
                )
        self._marker.write(taken)
        refused = ""
        for path in taken:  # take as many disks as possible, even if one refuses
            try:
                with Disk(path) as disk:
                    disk.claim(reservation_keys.own, {home_key})
            except ReservationConflict as error:
                refused = str(error)
            except DiskError as error:
                log(str(error))
        if refused:
            raise Failure(GENERIC, refused)
        return SUCCESS

    def stop(self) -> int:
        """Release the claimed disks that are not in use, so that their owner can have them back."""
        for path in self._marker.names:
            name = kernel_name(path)
            if name and not user_of(path, name):
                try:
                    with Disk(path) as disk:
                        disk.give_up(ReservationKeys().own)
                except (Silent, Unfit) as error:
                    log(str(error))
        self._marker.remove()
        return SUCCESS

    def monitor(self, is_probe: bool = False) -> int:
        if not self._marker.exists:
            return NOT_RUNNING
        self._holders()
        return SUCCESS

    def validate(self) -> int:
        self._holders()
        return SUCCESS
