"""More faults of the blind test, chosen from outages of real Pacemaker pairs by somebody who had not read quorate.

Each begins while its service runs on n1, interrupts that service, and leaves n2 up.
"""

from __future__ import annotations

import shlex
import time

import msgspec

from tests.machines.nemesis import steps as nemesis
from tests.machines.parity.cluster import Cluster
from tests.machines.parity.disks import Disk
from tests.machines.parity.scenario import ScenarioError, Workload
from tests.machines.parity.workloads import INSIDE

from .services import MOUNT_POINT, NGINX, PGDATA, POSTGRES, Service
from .steps import STANDBY, Fault, Step, cut_power, restart, run_on

_UNIT = Workload("unit")
_UNIT_DIRECTORY = "/run/systemd/system"
_SYSTEMCTL = "XDG_RUNTIME_DIR=/run/user/0 /usr/bin/systemctl --user"  # A node's systemd is a user's manager.
_GATEWAY = "10.77.0.254"  # The lab has no router, so n1 answers at this address.
_DISK_STALL_S = 40  # A monitor times out in this time, and the stop after it does not.
_PAUSE_S = 40


def _change_resources(service: Service, old: str, new: str) -> Service:
    if old not in service.resources:
        raise ScenarioError(f"the configuration of {service.name} lacks {old!r}")
    return msgspec.structs.replace(service, resources=service.resources.replace(old, new, 1))


def _extend_unit(nodes: str, text: str, name: str = "shop") -> Step:
    """Return the step that appends the text to a unit file, which may be new."""
    return run_on(nodes, f"echo {shlex.quote(text)} >>{_UNIT_DIRECTORY}/{name}.service; {_SYSTEMCTL} daemon-reload")


def _drop_input(nodes: str, match: str) -> Step:
    chain = f"chain incoming {{ type filter hook input priority 0; {match} drop; }};"
    return run_on(nodes, f"nft 'table ip firewall {{ {chain} }}'")


def _stall_disk(_: Cluster, disk: Disk) -> None:
    with disk.freeze():
        time.sleep(_DISK_STALL_S)


def _pause_node(cluster: Cluster, _: Disk) -> None:
    pause = nemesis.Fault(nemesis.Kind.PAUSE, "n1", "")
    cluster.injector.inject(pause)
    time.sleep(_PAUSE_S)
    cluster.injector.repair(pause)


_POSTGRES_WITH_WRITE_CHECK = _change_resources(POSTGRES, "timeout=20s", "timeout=20s OCF_CHECK_LEVEL=20")
_POSTGRES_WITH_GENTLE_UNMOUNT = _change_resources(POSTGRES, "force_unmount=safe", "force_unmount=false")
_NGINX_WITH_PING = msgspec.structs.replace(
    NGINX,
    resources=f"{NGINX.resources}primitive ping ocf:pacemaker:ping params host_list={_GATEWAY} dampen=5s"
    " op monitor interval=10s timeout=60s op start timeout=60s\nclone ping-clone ping\n"
    "location connected service rule -inf: defined pingd and pingd lt 1\n",
    initialization=f"ip address add {_GATEWAY}/32 dev lo",
)
_SECRETS_UNIT = """[Unit]
DefaultDependencies=no
[Service]
Type=oneshot
ExecStart=/bin/cp /etc/vault/shop.token /run/shop.token
StandardOutput=journal"""
_QUEUE_UNIT = "[Unit]\nDefaultDependencies=no\n[Service]\nExecStart=/bin/sleep infinity"
# The emulated BMCs are not on the network, so no firewall would keep n1 from them.
_CUT_OFF_BMCS = run_on("n1", f"mount --bind /bin/false {INSIDE / 'device_tool.py'}")
OUTAGES: dict[str, Fault] = {
    # Units
    "unit-masked": Fault(
        _UNIT,
        "n1 is in standby, and the unit is masked on n2.",
        (run_on("n2", f"ln -sf /dev/null {_UNIT_DIRECTORY}/shop.service; {_SYSTEMCTL} daemon-reload"), STANDBY),
    ),
    "unit-unknown-user": Fault(
        _UNIT,
        "n1 is in standby, and the unit's user does not exist on n2.",
        (_extend_unit("n2", "[Service]\nUser=shop"), STANDBY),
    ),
    "unit-not-executable": Fault(
        _UNIT, "The unit's program is not executable.", restart("nginx", run_on("n1 n2", "chmod 644 /etc/shop"))
    ),
    "unit-missing-environment": Fault(
        _UNIT,
        "The unit's environment file does not exist.",
        restart("nginx", _extend_unit("n1 n2", "[Service]\nEnvironmentFile=/etc/default/shop")),
    ),
    "unit-failed-dependency": Fault(
        _UNIT,
        "The unit requires secrets.service, which fails to start.",
        restart(
            "nginx",
            _extend_unit("n1 n2", _SECRETS_UNIT, "secrets"),
            _extend_unit("n1 n2", "[Unit]\nRequires=secrets.service\nAfter=secrets.service"),
        ),
    ),
    "unit-never-ready": Fault(
        _UNIT,
        "The unit never reports that it is ready, so systemd's own start timeout ends it.",
        restart("nginx", _extend_unit("n1 n2", "[Service]\nType=notify\nTimeoutStartSec=20")),
    ),
    "unit-stopped-dependency": Fault(
        _UNIT,
        "systemd stopped the unit on n1 together with queue.service, which it requires.",
        (
            _extend_unit("n1 n2", _QUEUE_UNIT, "queue"),
            _extend_unit("n1 n2", "[Unit]\nRequires=queue.service\nAfter=queue.service"),
            run_on("n1", f"{_SYSTEMCTL} start queue; sleep 20; {_SYSTEMCTL} stop queue"),
        ),
    ),
    "unit-runs-twice": Fault(
        _UNIT,
        "The unit was started on n2 outside the cluster, so it was active on both nodes.",
        (run_on("n2", f"{_SYSTEMCTL} start shop; sleep 10; crm_resource --refresh -r nginx"),),
    ),
    # Storage
    "busy-mount": Fault(
        _POSTGRES_WITH_GENTLE_UNMOUNT,
        "n1 could not unmount the data file system, because a process was using it.",
        (run_on("n1", f"cd {MOUNT_POINT}; setsid --fork sleep 3600 </dev/null >/dev/null 2>&1"), STANDBY),
    ),
    "stalled-disk": Fault(_POSTGRES_WITH_WRITE_CHECK, "Writes to the data file system hung.", (_stall_disk,)),
    "deleted-wal": Fault(
        POSTGRES,
        "PostgreSQL's write-ahead log is gone, so it finds no valid checkpoint.",
        restart("postgres", run_on("n1", f"rm {PGDATA}/pg_wal/0*")),
    ),
    # Network
    "closed-firewall": Fault(
        NGINX,
        "n1 was cut off from the network while it was still running.",
        (_CUT_OFF_BMCS, _drop_input("n1", "meta iif != lo")),
    ),
    "silent-gateway": Fault(
        _NGINX_WITH_PING,
        "The ping target answers neither node, so a location rule bans the service from both.",
        (_drop_input("n1", f"ip daddr {_GATEWAY}"),),
    ),
    "unconfigured-interface": Fault(
        NGINX,
        "n1 is in standby, and n2 has no interface in the network of the virtual IP.",
        (run_on("n2", "ip address flush dev eth0; sleep 20"), STANDBY),
    ),
    # Node loss and fencing
    "paused-machine": Fault(NGINX, "n1 stopped responding, and was fenced for that.", (_pause_node,)),
    "fenced-by-hand": Fault(
        NGINX,
        "An administrator on n2 had the healthy n1 fenced.",
        (run_on("n2", "setsid --fork stonith_admin --reboot n1 </dev/null >/dev/null 2>&1"),),
    ),
    "wrong-host-list": Fault(
        NGINX,
        "n1 is lost, and no fence device has its name in the host list.",
        (run_on("n1", "crm_resource --force -r bmc-n1 -p pcmk_host_list -v node1; sleep 20"), cut_power),
    ),
    # Operators' mistakes
    "forgotten-maintenance": Fault(
        NGINX,
        "nginx died, and is not recovered because the cluster is in maintenance mode.",
        (run_on("n1", "crm_attribute --name maintenance-mode --update true; sleep 20; kill $(cat /run/nginx.pid)"),),
    ),
    "stopped-group-member": Fault(
        NGINX,
        "An administrator stopped vip, which nginx follows in its group.",
        (run_on("n1", "crm -F resource stop vip"),),
    ),
    "forgotten-standby": Fault(
        NGINX,
        "The cluster software on n1 was stopped while n2 was still in standby.",
        (
            run_on("n2", "crm node standby n2; sleep 20"),
            lambda cluster, disk: run_on("n1", f"set +e; {cluster.stack.stop_script}")(cluster, disk),
        ),
    ),
}
