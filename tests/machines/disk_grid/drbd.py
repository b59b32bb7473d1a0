"""The table of DRBD, with the agent `ocf:linbit:drbd` and its fence handlers.

Source: the connection, disk and fencing states in drbdsetup-8.4(8), and the agent's parameters in drbd-utils 9.22.
"""

from __future__ import annotations

from tests.machines.drbd.pair import TUNE_DRBD
from tests.machines.vms.lab import NETWORKS
from tests.machines.vms.site import address_of

from . import events
from .cells import HEALTHY, MONITOR_SECONDS, Condition, Round, Service, Table

_INSTALL = """cat >/etc/drbd.d/{name}.res <<END
resource {name} {{
  device /dev/drbd{minor}; disk /dev/mapper/disk-{name}; meta-disk internal;
  net {{ protocol C; }}
  disk {{ fencing {policy}; }}
  handlers {{ fence-peer "/usr/lib/drbd/crm-fence-peer.sh"; after-resync-target "/usr/lib/drbd/crm-unfence-peer.sh"; }}
  on c1 {{ address {c1}:7788; }}
  on c2 {{ address {c2}:7788; }}
}}
END
drbdadm create-md {name}; drbdadm up {name}"""
_CREATE = """drbdadm wait-connect {name}; drbdadm -- --clear-bitmap new-current-uuid {name}
drbdadm primary {name}; mkfs.ext4 -q -E nodiscard /dev/drbd{minor}; udevadm settle; drbdadm secondary {name}"""
_STATEMENTS = """primitive {name}-drbd ocf:linbit:drbd params drbd_resource={name} {parameters} \\
  op monitor interval={rare}s role=Promoted op monitor interval={often}s role=Unpromoted
clone {name}-clone {name}-drbd meta promotable=true promoted-max=1 clone-max=2 notify=true
colocation {name}-with-drbd inf: {name} {name}-clone:Promoted
order {name}-after-drbd Mandatory: {name}-clone:promote {name}:start"""


def _make_service(name: str, minor: int, cable: str, policy: str, parameters: str = "") -> Service:
    addresses = {node: address_of(node, NETWORKS.index(cable)) for node in ("c1", "c2")}
    mount = f"ocf:heartbeat:Filesystem params device=/dev/drbd{minor} directory=/srv/{name} fstype=ext4"
    return Service(
        name=name,
        device=f"drbd{minor}",
        members={"mount": f"{mount} op monitor interval={2 * MONITOR_SECONDS}s"},
        statements=_STATEMENTS.format(
            name=name, parameters=parameters, rare=2 * MONITOR_SECONDS, often=MONITOR_SECONDS
        ),
        install=_INSTALL.format(name=name, minor=minor, policy=policy, **addresses),
        create=_CREATE.format(name=name, minor=minor),
        is_ready="drbd_shows 'cs:Connected*ds:UpToDate/UpToDate'",
        cable=cable,
    )


# A service's minor number is its position here.
SERVICES = (
    _make_service("suspending", 0, "san1", "resource-and-stonith"),
    _make_service("banning", 1, "san2", "resource-only"),
    _make_service("outdating", 2, "bus", "resource-and-stonith", "stop_outdates_secondary=true"),
)

_ADJUST = "[ ! -e /dev/drbd$MINOR ] || drbdadm adjust $SERVICE"
_IS_PEER_OUTDATED = "drbd_shows ds:UpToDate/Outdated"

OUTDATED = Condition(
    name="outdated", cuts_cable=True, is_reached=_IS_PEER_OUTDATED, prevents_failover=True, finding="drbd-disconnected"
)
STANDALONE = Condition(
    name="standalone",
    here="drbdadm disconnect --force $SERVICE",
    is_reached=_IS_PEER_OUTDATED,
    repair_here=_ADJUST,
    prevents_failover=True,
    finding="drbd-disconnected",
)
SYNCING = Condition(
    name="syncing",
    there="drbdsetup disk-options $MINOR --resync-rate=100k; drbdadm invalidate $SERVICE",
    is_reached="drbd_shows cs:SyncSource",
    repair_there=_ADJUST,
    prevents_failover=True,
    finding="drbd-not-in-sync",
)
DISKLESS_HERE = Condition(
    name="diskless-here",
    here="break_disk",
    is_reached="drbd_shows ds:Diskless/",
    repair_here=f"restore_disk; {_ADJUST}",
    disturbs=True,  # The agent lowers the score, so the service may move to the node that has a disk.
    finding="drbd-not-in-sync",
)
DISKLESS_THERE = Condition(
    name="diskless-there",
    there="break_disk",
    is_reached="drbd_shows /Diskless",
    repair_there=f"restore_disk; {_ADJUST}",
    prevents_failover=True,
    finding="drbd-not-in-sync",
)
DOWN_THERE = Condition(name="down-there", there="drbdadm down $SERVICE")
DEMOTED = Condition(
    name="demoted",
    # The cluster may mount the device again between the two steps.
    here="stop_ledger; umount $DIRECTORY; drbdadm secondary $SERVICE || mountpoint -q $DIRECTORY",
    disturbs=True,
)

TABLE = Table(
    name="drbd",
    disk="/dev/ubdb",
    install=f"modprobe drbd\n{TUNE_DRBD}",
    services=SERVICES,
    rounds=(
        Round(event=events.STANDBY, conditions=(SYNCING, HEALTHY, STANDALONE)),
        Round(event=events.POWER_CUT, conditions=(OUTDATED, DISKLESS_THERE, HEALTHY), asks_doctor=True),
        Round(event=events.SPLIT, conditions=(HEALTHY, STANDALONE, HEALTHY)),
        Round(event=events.STOP_CLUSTER, conditions=(HEALTHY, OUTDATED, DISKLESS_HERE)),
        Round(event=events.PEER_POWER_CUT, conditions=(HEALTHY, SYNCING, OUTDATED)),
        Round(event=events.MAINTENANCE, conditions=(OUTDATED, HEALTHY, DISKLESS_THERE)),
        Round(event=events.MOVE, conditions=(HEALTHY, OUTDATED, SYNCING), asks_doctor=True),
        Round(event=events.WAIT, conditions=(DEMOTED, DISKLESS_HERE, DOWN_THERE)),
        Round(event=events.RELOAD, conditions=(DISKLESS_THERE, STANDALONE, SYNCING)),
    ),
)
