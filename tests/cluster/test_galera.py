"""Run three Galera nodes with the stock agent ocf:heartbeat:galera, through bootstrap and power cuts.

The agent relies on our commands. The roles in crm_mon tell it whether there is a database to join. crm_attribute holds
each node's last transaction, from which it chooses the bootstrap node.
"""

from __future__ import annotations

import dataclasses
import os

import pytest

from quorate.lab.stacks import QuorateStack
from tests.waiting import until

from .live import SHORT_TOKEN_MS, LiveLab, plan_cluster, retrying, start_cluster

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2", "n3")
NEEDED = (
    "/usr/sbin/mariadbd",
    "/usr/bin/mysqld_safe",
    "/usr/bin/mysql",
    "/usr/lib/galera/libgalera_smm.so",
    "/usr/bin/rsync",
    "/usr/bin/lsof",
    "/usr/lib/ocf/resource.d/heartbeat/galera",
)
PACKAGES = (
    "mariadb-server galera-4 resource-agents rsync lsof; on Debian 13 also mariadb-server-compat mariadb-client-compat"
)
DATA = "/var/lib/galera"
DATABASE = """\
[mysqld]
binlog_format = ROW
default_storage_engine = InnoDB
innodb_autoinc_lock_mode = 2
innodb_buffer_pool_size = 32M
innodb_log_file_size = 16M
wsrep_on = ON
wsrep_provider = /usr/lib/galera/libgalera_smm.so
wsrep_provider_options = "gcache.size=16M"
wsrep_cluster_name = laboratory
wsrep_cluster_address = gcomm://n1,n2,n3
wsrep_node_name = {node}
wsrep_node_address = %s
wsrep_sst_method = rsync
"""
CONFIGURATION = f"""\
property stonith-enabled=true stonith-action=off no-quorum-policy=stop
primitive power stonith:fence_laboratory params pcmk_host_list="n1 n2 n3" op monitor interval=60s timeout=20s
primitive db ocf:heartbeat:galera params wsrep_cluster_address="gcomm://n1,n2,n3" enable_creation=true datadir={DATA} \\
    op start interval=0 timeout=900s op stop interval=0 timeout=900s op promote interval=0 timeout=900s op demote interval=0 timeout=900s \\
    op monitor interval=5s timeout=300s op monitor interval=10s role=Promoted timeout=300s
clone database db meta promotable=true promoted-max=3 interleave=true
"""
PATIENCE = 1800  # seconds; enough for the slowest of three servers on a busy machine


class Galera:
    def __init__(self, lab: LiveLab, stack: QuorateStack) -> None:
        self.lab = lab
        self.stack = stack

    def sql(self, node: str, statement: str) -> str:
        """Run a statement on the node's own server, and return the output including errors."""
        result = self.lab.run(node, ["mysql", "--batch", "--skip-column-names", "--execute", statement], check=False)
        return (result.stdout + result.stderr).strip()

    def promoted(self, viewer: str) -> set[str]:
        return {
            node.get("name", "")
            for resource in self.stack.status(self.lab, viewer).iter("resource")
            if resource.get("id") == "db" and resource.get("role") == "Promoted"
            for node in resource.iterfind("node")
        }

    def members(self, node: str) -> str:
        return self.sql(
            node,
            "select variable_value from information_schema.global_status where variable_name = 'wsrep_cluster_size'",
        )

    def whole(self) -> None:
        """Wait until all nodes are promoted and form one Galera cluster. Power on any node that is fenced meanwhile."""

        def ask() -> bool:
            self.lab.power_on()
            return self.promoted("n1") == set(NODES) and all(self.members(node) == "3" for node in NODES)

        until(retrying(ask), "all three are promoted", seconds=PATIENCE)


@pytest.fixture(scope="module")
def galera() -> Galera:
    stack = QuorateStack()
    if missing := [path for path in NEEDED if not os.path.exists(path)]:
        pytest.skip(f"Galera needs {', '.join(missing)} (apt-get install {PACKAGES})")
    plan = plan_cluster(stack, NODES, token_ms=SHORT_TOKEN_MS)
    node_files = {
        node: {"/etc/mysql/mariadb.conf.d/99-laboratory.cnf": (DATABASE % plan.address(node), 0o644)} for node in NODES
    }
    lab = start_cluster(dataclasses.replace(plan, node_files=node_files))
    for node in NODES:
        lab.run(node, ["install", "-d", "-o", "mysql", "-g", "mysql", DATA, "/var/log/mysql"])
    lab.run("n1", ["crm", "configure"], input=CONFIGURATION)
    return Galera(lab, stack)


def test_one_node_bootstraps_and_all_three_are_promoted(galera: Galera) -> None:
    galera.whole()
    assert (
        galera.sql(
            "n1", "create database if not exists d; create table d.t (v int primary key); insert into d.t values (1)"
        )
        == ""
    )
    until(
        retrying(lambda: all(galera.sql(node, "select v from d.t") == "1" for node in NODES)),
        "the others have the row",
        seconds=PATIENCE,
    )


def test_a_node_rejoins_after_a_power_cut_and_catches_up(galera: Galera) -> None:
    galera.whole()
    galera.lab.power_off("n3")
    until(
        retrying(lambda: galera.promoted("n1") == {"n1", "n2"} and galera.members("n1") == "2"),
        "the others go on",
        seconds=PATIENCE,
    )
    assert (
        galera.sql(
            "n2",
            "create database if not exists d; create table d.missed (v int primary key); insert into d.missed values (2)",
        )
        == ""
    )
    galera.whole()
    assert galera.sql("n3", "select v from d.missed") == "2"


def test_all_lose_their_power_and_come_back_with_all_rows(galera: Galera) -> None:
    galera.whole()
    assert (
        galera.sql(
            "n3",
            "create database if not exists d; create table d.last (v int primary key); insert into d.last values (3)",
        )
        == ""
    )
    for node in NODES:
        galera.lab.power_off(node)
    galera.whole()
    assert [galera.sql(node, "select v from d.last") for node in NODES] == ["3"] * 3
