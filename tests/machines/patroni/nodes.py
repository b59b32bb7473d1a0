"""The lab plan for the two database nodes: their files, and the programs that start at boot."""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from quorate.lab import LabPlan
from quorate.lab.stacks import QuorateStack

from .programs import ETCD, postgres

NODES = ("n1", "n2")
WRITTEN = "/var/log/written"
HERE = Path(__file__).resolve().parent
STORE = '\n[store]\nnodes = ["n1", "n2"]\nlisten = "127.0.0.1:2379"\n'
_PARAMETERS = {
    "fsync": "off",
    "shared_buffers": "16MB",
    "max_connections": 30,
    "checkpoint_timeout": "30s",  # keeps crash recovery short
    "wal_sender_timeout": "5s",  # as in docs/patroni.md
}
TIMES = {"ttl": 20, "loop_wait": 2, "retry_timeout": 5}

_DATABASE = """\
#!/bin/sh
# Restart Patroni when it exits, as its systemd service would.
install -d -o postgres -g postgres -m 755 /run/postgresql /var/lib/postgresql
export HOME=/var/lib/postgresql
while :; do
    setpriv --reuid postgres --regid postgres --init-groups {patroni} /etc/patroni/config.yml >>/var/log/patroni.log 2>&1
    sleep 1
done
"""
_LOAD = """\
#!/bin/sh
# Run pgbench on whichever node accepts writes.
while :; do
    if [ "$(psql -h /run/postgresql -U postgres -Atc 'SELECT pg_is_in_recovery()' 2>/dev/null)" = f ]; then
        psql -h /run/postgresql -U postgres -Atc 'SELECT 1 FROM pgbench_accounts LIMIT 1' >/dev/null 2>&1 ||
            pgbench -h /run/postgresql -U postgres -i -q postgres
        pgbench -h /run/postgresql -U postgres -n -c 2 -R {rate} -T 3600 postgres
    fi
    sleep 4
done
"""


def plan(patroni: str, *, synchronous: bool, with_etcd: bool, rate: int) -> LabPlan:
    """Return the plan. With `with_etcd`, etcd runs instead of quorate. `rate` is pgbench's transactions per second."""
    base = QuorateStack().plan(NODES, two_node=True, like_production=True)
    path = "/etc/quorate/quorate.toml"
    settings, mode = base.files[path]
    files = {
        **base.files,
        path: (settings + STORE, mode),
        "/etc/laboratory/database": (_DATABASE.replace("{patroni}", patroni), 0o755),
        "/etc/laboratory/load": (_LOAD.replace("{rate}", str(rate)), 0o755),
    }
    boot = (
        ("/etc/laboratory/database",),
        ("/usr/bin/python3", f"{HERE}/writer.py", WRITTEN),
        ("/etc/laboratory/load",),
    )
    node_files, node_boot = {}, {}
    for node in NODES:
        node_files[node] = {
            "/etc/patroni/config.yml": (json.dumps(_configuration(base, node, synchronous, with_etcd), indent=1), 0o644)
        }
        node_boot[node] = ((_etcd_command(base, node),) if with_etcd else base.boot) + boot
    environment = {**base.environment, "PATH": f"{postgres()}:{base.environment['PATH']}"}
    return dataclasses.replace(base, files=files, node_files=node_files, node_boot=node_boot, environment=environment)


def _configuration(plan: LabPlan, node: str, synchronous: bool, with_etcd: bool) -> Mapping[str, Any]:
    """Return Patroni's configuration. It is written as JSON, which is valid YAML.

    A power cut in the lab kills all processes but not the kernel, so `fsync` would only cost time.
    """
    address = plan.address(node)
    hosts = ",".join(f"{plan.address(member)}:2379" for member in NODES)
    return {
        "scope": "demo",
        "name": node,
        "restapi": {"listen": "0.0.0.0:8008", "connect_address": f"{address}:8008"},
        "etcd3": {"hosts": hosts} if with_etcd else {"host": "127.0.0.1:2379"},
        "bootstrap": {
            "dcs": {
                **TIMES,
                "synchronous_mode": synchronous,
                "postgresql": {"use_pg_rewind": True, "parameters": _PARAMETERS},
            },
            "initdb": [{"encoding": "UTF8"}, "data-checksums"],
        },
        "postgresql": {
            "listen": "0.0.0.0:5432",
            "connect_address": f"{address}:5432",
            "data_dir": "/var/lib/postgresql/demo",
            "bin_dir": postgres(),
            "pg_hba": ["local all all trust", "host all all samenet trust", "host replication all samenet trust"],
            "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
            "parameters": {"unix_socket_directories": "/run/postgresql"},
            "basebackup": [{"checkpoint": "fast"}],
        },
        "watchdog": {"mode": "off"},
    }


def _etcd_command(plan: LabPlan, node: str) -> tuple[str, ...]:
    urls = {member: f"http://{plan.address(member)}" for member in NODES}
    return (
        str(ETCD),
        "--name",
        node,
        "--data-dir",
        "/var/lib/etcd-laboratory",
        "--initial-cluster-state",
        "new",
        "--listen-client-urls",
        f"{urls[node]}:2379",
        "--advertise-client-urls",
        f"{urls[node]}:2379",
        "--listen-peer-urls",
        f"{urls[node]}:2380",
        "--initial-advertise-peer-urls",
        f"{urls[node]}:2380",
        "--initial-cluster",
        ",".join(f"{name}={url}:2380" for name, url in urls.items()),
    )
