"""The lab plan for the two database nodes: their files, and the programs that start at boot."""

from __future__ import annotations

import dataclasses
from pathlib import Path

from quorate.lab import LabPlan
from quorate.lab.stacks import QuorateStack

from . import page
from .programs import ETCD, postgres

NODES = ("n1", "n2")
WRITTEN = "/var/log/written"
HERE = Path(__file__).resolve().parent
DATABASE = "/etc/laboratory/database"
ETCD_DATA = "/var/lib/etcd-laboratory"

_DATABASE = """\
#!/bin/sh
# Run Patroni as Debian's patroni.service does: as the user postgres, and again if it fails.
install -d -o postgres -g postgres -m 755 /run/postgresql /var/lib/postgresql
export HOME=/var/lib/postgresql
until setpriv --reuid postgres --regid postgres --init-groups {patroni} {config} >>/var/log/patroni.log 2>&1; do
    sleep 1
done
"""
_LOAD = """\
#!/bin/sh
# Run pgbench on whichever node accepts writes. Its tables wait for the standby, whose first copy they would delay.
export PGHOST=localhost PGUSER={user}
while :; do
    if [ "$(psql -Atc 'SELECT pg_is_in_recovery()' 2>/dev/null)" = f ]; then
        if psql -Atc 'SELECT 1 FROM pgbench_accounts LIMIT 1' >/dev/null 2>&1; then
            pgbench -n -c 2 -R {rate} -T 3600
        elif psql -Atc 'SELECT state FROM pg_stat_replication' | grep -q streaming; then
            pgbench -i -q
        fi
    fi
    sleep 4
done
"""


def plan(patroni: str, *, with_etcd: bool = False, rate: int = 0) -> LabPlan:
    """Return the plan of the nodes of docs/recipes/patroni.md. `patroni` is the path of the executable.

    With `with_etcd`, etcd runs instead of quorate. `rate` is pgbench's transactions per second, or 0 for no pgbench.
    """
    base = QuorateStack().plan(NODES, two_node=True, like_production=True)
    path = "/etc/quorate/quorate.toml"
    settings, mode = base.files[path]
    user, password = page.superuser()
    files = {
        **base.files,
        path: (f"{settings}\n{page.store_section()}", mode),
        f"{base.environment['HOME']}/.pgpass": (f"*:*:*:{user}:{password}\n", 0o600),
        DATABASE: (_DATABASE.format(patroni=patroni, config=page.CONFIG), 0o755),
        "/etc/laboratory/load": (_LOAD.format(user=user, rate=rate), 0o755),
    }
    boot = (
        (DATABASE,),
        ("/usr/bin/python3", f"{HERE}/writer.py", WRITTEN),
        *((("/etc/laboratory/load",),) if rate else ()),
    )
    node_files = {node: {page.CONFIG: (page.patroni_config(base, node, postgres()), 0o644)} for node in NODES}
    node_boot = {node: ((etcd_command(base, node),) if with_etcd else base.boot) + boot for node in NODES}
    environment = {**base.environment, "PATH": f"{postgres()}:{base.environment['PATH']}"}
    return dataclasses.replace(base, files=files, node_files=node_files, node_boot=node_boot, environment=environment)


def etcd_command(plan: LabPlan, node: str) -> tuple[str, ...]:
    """Return the command of one etcd member. Each machine of the plan runs one."""
    urls = {member: f"http://{plan.address(member)}" for member in plan.nodes}
    return (
        str(ETCD),
        "--name",
        node,
        "--data-dir",
        ETCD_DATA,
        "--initial-cluster-state",
        "new",
        "--listen-client-urls",
        f"{urls[node]}:2379,http://127.0.0.1:2379",
        "--advertise-client-urls",
        f"{urls[node]}:2379",
        "--listen-peer-urls",
        f"{urls[node]}:2380",
        "--initial-advertise-peer-urls",
        f"{urls[node]}:2380",
        "--initial-cluster",
        ",".join(f"{name}={url}:2380" for name, url in urls.items()),
    )
