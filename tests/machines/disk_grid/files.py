"""The table of file systems and LVM on a shared disk, with the agents `Filesystem` and `LVM-activate`.

Source: the agents' parameters and stop actions in resource-agents 4.12, lvmsystemid(7), fstab(5), mount_namespaces(7).
"""

from __future__ import annotations

from . import events
from .cells import HEALTHY, MONITOR_SECONDS, Condition, Round, Service, Table

_MKFS = "mkfs.ext4 -q -F -E nodiscard -e remount-ro"
# The agent demands a `volume_list` for tagging, which must then admit the other volume group.
_INSTALL = """touch /etc/grid/has-volumes
cat >/etc/lvm/lvmlocal.conf <<'END'
global { system_id_source = "uname" }
activation { volume_list = [ "sysid" ] }
devices { global_filter = [ "a|^/dev/mapper/disk-|", "r|.*|" ] }
END
"""
_WITH_TAG = """--config 'activation{volume_list=["tagged"]}'"""


def _format_mount(device: str, directory: str, parameters: str, check_level: int = 0) -> str:
    return (
        f"ocf:heartbeat:Filesystem params device={device} directory={directory} {parameters} "
        f"op monitor interval={MONITOR_SECONDS}s OCF_CHECK_LEVEL={check_level}"
    )


def _make_volume_service(name: str, mode: str, group_options: str, volume_options: str = "") -> Service:
    return Service(
        name=name,
        device=f"{name}-data",
        members={
            "volume": f"ocf:heartbeat:LVM-activate params vgname={name} vg_access_mode={mode} "
            f"op monitor interval={MONITOR_SECONDS}s",
            "mount": _format_mount(f"/dev/{name}/data", f"/srv/{name}", "fstype=ext4"),
        },
        create=f"vgcreate {group_options} {name} /dev/mapper/disk-{name}\n"
        f"lvcreate {volume_options} -y -l 100%FREE -n data {name}\n"
        f"{_MKFS} /dev/{name}/data; lvchange -an {name}",
    )


SERVICES = (
    Service(
        name="ext4",
        device="disk-ext4",
        members={"mount": _format_mount("/dev/mapper/disk-ext4", "/srv/ext4", "fstype=ext4", 20)},
        create=f"{_MKFS} /dev/mapper/disk-ext4",
    ),
    Service(
        name="xfs",
        device="disk-xfs",
        members={
            "mount": _format_mount("/dev/mapper/disk-xfs", "/srv/xfs", "fstype=xfs force_unmount=safe fast_stop=yes")
        },
        disk_mib=304,
        create="mkfs.xfs -q -K /dev/mapper/disk-xfs",
    ),
    Service(
        name="bound",
        device="disk-bound",
        members={
            "base": _format_mount("/dev/mapper/disk-bound", "/srv/base", "fstype=ext4 force_unmount=no fast_stop=yes"),
            "mount": _format_mount(
                "/srv/base/export", "/srv/bound", "fstype=none options=bind force_unmount=no fast_stop=yes"
            ),
        },
        install="mkdir /srv/base",
        create=f"mkdir -p /root/tree/export; {_MKFS} -d /root/tree /dev/mapper/disk-bound",
    ),
    _make_volume_service("sysid", "system_id", ""),
    _make_volume_service("tagged", "tagging", "--systemid ''", _WITH_TAG),
)

_SLEEP = "exec sleep infinity"
_REMOVE_FROM_FSTAB = 'sed -i "\\| $DIRECTORY |d" /etc/fstab; sync'


def _make_fstab_condition(name: str, option: str, finding: str = "") -> Condition:
    script = f'echo "/dev/mapper/disk-$SERVICE $DIRECTORY auto {option} 0 0" >>/etc/fstab; sync'
    return Condition(name=name, here=script, repair_here=_REMOVE_FROM_FSTAB, finding=finding)


# Something keeps the file system busy.
SHELL = Condition(name="shell", here=f'hold "cd $DIRECTORY; {_SLEEP}"', repair_here="release")
OPEN_FILE = Condition(name="open-file", here=f'hold "{_SLEEP} <$DIRECTORY/ledger"', repair_here="release")
STUBBORN = Condition(name="stubborn", here=f"hold \"trap '' TERM; {_SLEEP} >$DIRECTORY/log\"", repair_here="release")
UNKILLED = Condition(name="unkilled", here=SHELL.here, repair_here="release", prevents_stop=True)
NESTED = Condition(name="nested", here="mkdir -p $DIRECTORY/below; mount -t tmpfs none $DIRECTORY/below")
NAMESPACE = Condition(
    name="namespace",
    here="""hold "exec unshare -m sh -c 'umount \\$(ls -d /srv/* | grep -vx $DIRECTORY); >/run/grid/unshared; """
    f"""{_SLEEP}'" """,
    is_reached="[ -e /run/grid/unshared ]",
    repair_here="release; rm -f /run/grid/unshared",
)
# A program of the cluster that stayed in this directory, or kept this file, would be killed by the agent's stop.
TOOLS = Condition(name="tools", here="cd $DIRECTORY; crm_mon -1 >status 2>&1; crm status >>status 2>&1")
# Somebody works on it by hand.
DETACHED = Condition(name="detached", here="umount --lazy $DIRECTORY", disturbs=True)
DEACTIVATED = Condition(
    name="deactivated",
    # The cluster may mount the volume again between the two steps.
    here="stop_ledger; umount $DIRECTORY; lvchange -an $SERVICE || mountpoint -q $DIRECTORY",
    disturbs=True,
)
READ_ONLY = Condition(name="read-only", here="stop_ledger; mount -o remount,ro $DIRECTORY", disturbs=True)
FROZEN = Condition(name="frozen", here="fsfreeze -f $DIRECTORY; sleep 8; fsfreeze -u $DIRECTORY")
ACTIVE_THERE = Condition(name="active-there", there=f"lvchange {_WITH_TAG} -ay $SERVICE")
IN_FSTAB = _make_fstab_condition("fstab", "nofail", finding="enabled-at-boot")
NOAUTO = _make_fstab_condition("noauto", "noauto")
# The file system or its disk fails.
CORRUPT = Condition(
    name="corrupt",
    here="device=$(realpath $(findmnt -no SOURCE $DIRECTORY)); echo test >/sys/fs/ext4/${device##*/}/trigger_fs_error",
    disturbs=True,
)
SHUT_DOWN = Condition(name="shut-down", here="xfs_io -x -c shutdown $DIRECTORY", disturbs=True)
DISK_ERRORS = Condition(name="disk-errors", here="break_disk", repair_here="restore_disk", disturbs=True)
ERRORS_THERE = Condition(
    name="errors-there",
    there="break_disk",
    repair_there="restore_disk",
    prevents_failover=True,
    finding="cannot-take-over",
)
MISSING_THERE = Condition(
    name="missing-there",
    there="dmsetup remove disk-$SERVICE",
    repair_there="restore_disk",
    prevents_failover=True,
    finding="cannot-take-over",
)

# The last two rounds mount a file system twice under either stack. After that, a site is built again.
TABLE = Table(
    name="files",
    disk="/dev/ubdc",
    install=_INSTALL,
    services=SERVICES,
    rounds=(
        Round(event=events.MOVE, conditions=(SHELL, STUBBORN, HEALTHY, NESTED, OPEN_FILE), is_quick=True),
        Round(event=events.WAIT, conditions=(CORRUPT, SHUT_DOWN, DETACHED, DEACTIVATED, FROZEN)),
        Round(event=events.RELOAD, conditions=(TOOLS, NESTED, HEALTHY, SHELL, HEALTHY)),
        Round(event=events.STOP_CLUSTER, conditions=(TOOLS, OPEN_FILE, NESTED, SHELL, ACTIVE_THERE)),
        Round(
            event=events.MOVE,
            conditions=(MISSING_THERE, ERRORS_THERE, NOAUTO, MISSING_THERE, HEALTHY),
            asks_doctor=True,
        ),
        Round(event=events.WAIT, conditions=(DISK_ERRORS, DISK_ERRORS, HEALTHY, DISK_ERRORS, READ_ONLY)),
        Round(event=events.STANDBY_IN_DRILL, conditions=(HEALTHY, HEALTHY, HEALTHY, HEALTHY, HEALTHY)),
        Round(event=events.SHUTDOWN, conditions=(NOAUTO, NESTED, HEALTHY, HEALTHY, SHELL)),
        Round(event=events.STANDBY, conditions=(NESTED, SHELL, UNKILLED, OPEN_FILE, HEALTHY)),
        Round(event=events.POWER_CUT, conditions=(IN_FSTAB, NOAUTO, HEALTHY, HEALTHY, HEALTHY), asks_doctor=True),
        Round(event=events.STANDBY, conditions=(NAMESPACE, HEALTHY, TOOLS, HEALTHY, NESTED)),
    ),
)
