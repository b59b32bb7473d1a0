"""The places in which the service can run, with their files and their resources.

The containers are real podman's. Their image holds only a few files of /etc, and borrows the node's /usr and Python.
A guest node is such a container too, whose first process keeps the remote daemon running as systemd would.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Sequence
from pathlib import Path

from tests.cluster.bundle_cluster import PODMAN_FILES
from tests.cluster.remote_cluster import KEY
from tests.machines import ROOT

from .cell import FAR, Cell

REMOTED = f"{ROOT}/build/remoted/usr/sbin/pacemaker-remoted"  # tests/machines/packages.sh unpacks it here.
PEER_KEY = "/etc/pacemaker/authkey"
SHARED = "/var/lib/grid"
KEEP_DAEMON, DAEMON_PID, HOLD_DAEMON = "/etc/keep-daemon", "/run/daemon.pid", "/run/hold-daemon"
MONITOR_S = 5
CONTAINERS = {"guest": "vm", "container": "db", "bundle": "box-podman-0"}
_SERVICE, _IMAGE = Path(__file__).parent / "inside/db.sh", "localhost/grid"
_MONITOR = f"op monitor interval={MONITOR_S}s timeout=20s"
_PODMAN = f"ocf:heartbeat:podman params image={_IMAGE} run_opts=--network=host"
_PODMAN_OPERATIONS = "op monitor interval=10s timeout=30s op start timeout=90s op stop timeout=30s"
# crmsh cannot read a bundle with podman.
BUNDLE = (
    f'<configuration><resources><bundle id="box"><podman image="{_IMAGE}" replicas="1" network="host"/>'
    '<network control-port="3124"/><primitive id="db" class="lsb" type="db"><operations>'
    f'<op id="db-monitor" name="monitor" interval="{MONITOR_S}s" timeout="20s"/></operations></primitive></bundle>'
    '</resources><constraints><rsc_location id="home" rsc="box" score="100" node="{home}"/></constraints></configuration>'
)
# The container shares the node's network, in which pacemaker-remoted's abstract sockets are taken.
IMPORT_IMAGE = f"""mkdir -p /tmp/image; cd /tmp/image
mkdir -p run tmp var/log/pacemaker var/lib/pacemaker/cores etc/libqb; ln -s ../run var/run
touch etc/libqb/force-filesystem-sockets
cp -a --parents /bin /sbin /lib /lib64 /etc/passwd /etc/group /etc/alternatives /etc/init.d/db {KEEP_DAEMON} .
for key in {KEY} {PEER_KEY}; do [ ! -e $key ] || cp -a --parents $key .; done
tar -cf ../image.tar .; podman import --quiet ../image.tar {_IMAGE}"""


def list_files(is_peer: bool, checkouts: Sequence[str]) -> dict[str, tuple[str, int]]:
    """Return the files that every machine gets."""
    keeper = f"""#!/bin/sh
trap exit TERM
while :; do
    [ -e {HOLD_DAEMON} ] || {{ /usr/sbin/{"pacemaker-remoted" if is_peer else "quorate remote"} & echo $! >{DAEMON_PID}; wait $!; }}
    rm -f {DAEMON_PID}; sleep 1
done >>{SHARED}/daemon.log 2>&1
"""
    borrowed_paths = sorted({"/usr", sys.base_prefix, "/run/laboratory-sbin", *checkouts})
    volumes = [*(f"{path}:{path}:ro" for path in borrowed_paths), f"{SHARED}:{SHARED}"]
    settings = "/etc/containers/containers.conf"
    text, mode = PODMAN_FILES[settings]
    return {
        **PODMAN_FILES,
        settings: (text.replace("[containers]\n", f"[containers]\nvolumes = {json.dumps(volumes)}\n"), mode),
        KEEP_DAEMON: (keeper, 0o755),
        "/etc/init.d/db": (f'#!/bin/sh\nexec bash {_SERVICE} "$@"\n', 0o755),
        f"{SHARED}/machine": ("{node}\n", 0o644),
    }


def format_resources(cell: Cell) -> str:
    """Return the resources for the crm shell, except a bundle. The outermost one prefers {home}."""
    service = f"primitive db lsb:db {_MONITOR} {cell.service_options}"
    lines = {
        "node": [service, "location home db 100: {home}"],
        "remote": [
            f"primitive {FAR} ocf:pacemaker:remote params server={FAR} {cell.connection_options}"
            " op monitor interval=10s timeout=20s op start timeout=20s meta resource-stickiness=200",
            f"location home {FAR} 100: {{home}}",
            service,
            f"location inside db 100: {FAR}",
        ],
        "guest": [
            f"primitive vm {_PODMAN} run_cmd={KEEP_DAEMON} {_PODMAN_OPERATIONS}"
            f" meta remote-node={FAR} remote-addr=127.0.0.1",
            "location home vm 100: {home}",
            service,
            f"location inside db inf: {FAR}",
            f"location only-inside db rule -inf: #uname ne {FAR}",
        ],
        "container": [
            f"primitive db {_PODMAN} run_cmd='/etc/init.d/db write' {_PODMAN_OPERATIONS}",
            "location home db 100: {home}",
        ],
        "bundle": [],
    }[cell.place]
    targets = "n1 n2" + (f" {FAR}" if cell.place == "remote" and cell.can_fence_far else "")
    device = f"primitive power stonith:fence_laboratory params pcmk_host_list='{targets}' op monitor interval=600s"
    return "\n".join([device, *lines, cell.configuration, ""])
