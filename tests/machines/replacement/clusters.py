"""The four Pacemaker clusters, each set up as the usual guides describe it."""

from __future__ import annotations

import re
from abc import ABC, abstractmethod

from tests.machines.drbd.pair import DRBD_CONFIGURATION, IN_SYNC, IS_MOUNTED, create_drbd
from tests.machines.storage.machines import CONTROLLERS, Trouble
from tests.machines.vms.site import FENCE_DEVICES, LEDGER_RESOURCE, LEDGER_UNIT, MOUNT_POINT, Site, address_of
from tests.machines.vms.writer import Writer, open_postgres

ADDRESS = "10.77.0.100"
_TIMEOUTS = "op monitor interval=300s timeout=60s op start timeout=120s op stop timeout=120s"
_ADDRESS_RESOURCE = f"primitive address ocf:heartbeat:IPaddr2 params ip={ADDRESS} cidr_netmask=24 {_TIMEOUTS}"
_DEVICES = FENCE_DEVICES.format(delay=" pcmk_delay_base=5s")
_POSTGRES_PROGRAMS = "/usr/lib/postgresql/15/bin"
_CREATE_DATABASE = f"""install -d -m 700 -o postgres {MOUNT_POINT}/db; cd {MOUNT_POINT}/db
runuser -u postgres -- {_POSTGRES_PROGRAMS}/initdb --no-sync --auth=trust . >/dev/null
echo 'CREATE TABLE ledger (number integer)' | runuser -u postgres -- {_POSTGRES_PROGRAMS}/postgres --single -D . >/dev/null
printf '%s\\n' "listen_addresses = '*'" 'shared_buffers = 16MB' >>postgresql.conf
echo 'host all all 10.77.0.0/24 trust' >>pg_hba.conf
"""
_SHARED_DISK = "/dev/shelf/d7"
# This kernel's softdog cannot be disarmed by default, unlike that of the distributions.
_ENABLE_SBD = """set -e
echo 'options softdog nowayout=0' >/etc/modprobe.d/softdog.conf; rmmod softdog; modprobe softdog
sed -i 's|^SBD_WATCHDOG_DEV=.*|SBD_WATCHDOG_DEV=/dev/watchdog1|' /etc/default/sbd
echo 'SBD_DEVICE="{devices}"' >>/etc/default/sbd
systemctl enable -q sbd
"""


class Cluster(ABC):
    """A cluster, its service, and the client of that service. Every method raises `Trouble` if it fails."""

    nodes: tuple[str, ...] = CONTROLLERS
    other_machines: tuple[str, ...] = ()

    def __init__(self, name: str) -> None:
        self.site = Site(name, "pacemaker", self.nodes)

    @abstractmethod
    def set_up(self) -> None:
        """Build the cluster on Pacemaker, on machines that have just booted."""

    def start_writer(self) -> Writer:
        return Writer(self.site.name, [ADDRESS])

    def prioritize_service(self) -> None:
        """Give the service real-time priority, as a stand-in for the further CPUs that a real machine has."""
        self.site.run(self.active_node(), "for pid in $(pgrep -x 'postgres|nfsd'); do chrt -r -p 1 $pid; done")

    def stored_numbers(self) -> list[int]:
        return self.site.ledger_numbers(self.active_node())

    def wait_until_redundant(self) -> None:
        """Wait until the cluster would survive the loss of any node."""
        self.site.wait_until_online()

    def active_node(self) -> str:
        nodes = [node for node in CONTROLLERS if self.site.is_on(node) and self.site.succeeds(node, IS_MOUNTED)]
        if len(nodes) != 1:
            raise Trouble(f"the file system is mounted on {' and '.join(nodes) or 'no node'}")
        return nodes[0]


class _DrbdCluster(Cluster):
    def wait_until_redundant(self) -> None:
        self.site.wait("c1", "DRBD is in sync", IN_SYNC)
        has_both_scores = "[[ $(crm_mon -1A) = *master-drbd*10000*master-drbd*10000* ]]"
        has_no_ban = "[[ $(cibadmin -Q -o constraints) != *drbd-fence-by-handler* ]]"
        self.site.wait("c1", "both nodes can be promoted", f"{has_both_scores} && {has_no_ban} || ! sleep 2")
        super().wait_until_redundant()


class PostgresOnDrbd(_DrbdCluster):
    def set_up(self) -> None:
        create_drbd(self.site, "resource-only", fill=_CREATE_DATABASE)
        self.site.start_pacemaker()
        group = (
            f"primitive database ocf:heartbeat:pgsql params pgctl={_POSTGRES_PROGRAMS}/pg_ctl "
            f"psql={_POSTGRES_PROGRAMS}/psql pgdata={MOUNT_POINT}/db {_TIMEOUTS}\n"
            f"{_ADDRESS_RESOURCE}\ngroup service files database address"
        )
        self.site.configure(_DEVICES + DRBD_CONFIGURATION.format(group=group))

    def start_writer(self) -> Writer:
        return Writer(self.site.name, [ADDRESS], open_postgres)

    def stored_numbers(self) -> list[int]:
        query = f"{_POSTGRES_PROGRAMS}/psql -h {ADDRESS} -U postgres -Atc 'SELECT number FROM ledger'"
        return [int(digits) for digits in re.findall(r"(?m)^[0-9]+$", self.site.run(self.active_node(), query))]


class NfsOnDrbd(_DrbdCluster):
    """The ledger runs on the machine `client`, and writes to a hard NFS mount."""

    other_machines = ("client",)

    def set_up(self) -> None:
        site = self.site
        site.run_on_all("printf '[nfsd]\\ngrace-time=10\\nlease-time=10\\n' >>/etc/nfs.conf")
        site.run_on_all("systemctl enable --now -q rpcbind")  # as on Debian; the lab's image has it disabled
        create_drbd(site, "resource-and-stonith", fill=f"mkdir {MOUNT_POINT}/export")
        site.start_pacemaker()
        group = (
            f"primitive server ocf:heartbeat:nfsserver params nfs_shared_infodir={MOUNT_POINT}/state {_TIMEOUTS}\n"
            f"primitive export ocf:heartbeat:exportfs params directory={MOUNT_POINT}/export fsid=0 "
            f'clientspec=10.77.0.0/24 options="rw,sync,no_root_squash" {_TIMEOUTS}\n'
            f"{_ADDRESS_RESOURCE}\ngroup service files server export address"
        )
        site.configure(_DEVICES + DRBD_CONFIGURATION.format(group=group))
        self.wait_until_redundant()
        site.run(
            "client", f"{LEDGER_UNIT}mount -t nfs4 -o timeo=30 {ADDRESS}:/ {MOUNT_POINT} && systemctl start ledger"
        )

    def start_writer(self) -> Writer:
        return Writer(self.site.name, [address_of("client")])

    def stored_numbers(self) -> list[int]:
        return self.site.ledger_numbers(self.active_node(), f"{MOUNT_POINT}/export")


class _SbdCluster(Cluster):
    """The ledger on a shared disk. It prefers the node that switches last, which is the one at risk."""

    other_machines = ("shelf",)

    def _start(self, sbd_devices: list[str], token_ms: int | None, statements: str) -> None:
        self.site.run("c1", f"mkfs.ext4 -q -E nodiscard {_SHARED_DISK} 128M")
        self.site.run_on_all(LEDGER_UNIT + _ENABLE_SBD.format(devices=";".join(sbd_devices)))
        self.site.start_pacemaker(token_ms)
        self.site.configure(
            f"primitive files ocf:heartbeat:Filesystem params device={_SHARED_DISK} directory={MOUNT_POINT} "
            f"fstype=ext4 {_TIMEOUTS}\n{LEDGER_RESOURCE}\n{_ADDRESS_RESOURCE}\ngroup service files ledger address\n"
            f"rsc_defaults resource-stickiness=100\nlocation prefer-c2 service 50: c2\n{statements}"
        )


class DisklessSbd(_SbdCluster):
    nodes = ("client", "c1", "c2")

    def set_up(self) -> None:
        no_disk = "location no-disk service resource-discovery=never -inf: client"
        self._start([], None, f"property stonith-watchdog-timeout=10s\n{no_disk}")


class DiskSbd(_SbdCluster):
    disk_count = 1

    def set_up(self) -> None:
        devices = [f"/dev/shelf/d{index}" for index in range(self.disk_count)]
        self.site.run("c1", f"sbd {' '.join(f'-d {device}' for device in devices)} -1 15 -4 30 create")
        device = f'primitive fence-sbd stonith:fence_sbd params devices="{",".join(devices)}" pcmk_delay_max=5'
        self._start(devices, 5000, f"{device} power_timeout=40\nproperty stonith-timeout=60s")


class ThreeDiskSbd(DiskSbd):
    disk_count = 3


CLUSTERS: dict[str, type[Cluster]] = {
    "postgres": PostgresOnDrbd,
    "nfs": NfsOnDrbd,
    "diskless": DisklessSbd,
    "disk": DiskSbd,
    "three-disks": ThreeDiskSbd,
}
