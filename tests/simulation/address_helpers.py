"""Forms a simulated cluster with a harmless address, and injects faults into it."""

from __future__ import annotations

from quorate.model.ids import SECOND
from tests.campaigns.addresses.checkers import AddressChecker
from tests.campaigns.addresses.cluster import FORMATION_S, AddressCluster
from tests.campaigns.addresses.plan import (
    AddressClusterPlan,
)
from tests.campaigns.addresses.scenarios import SCENARIOS
from tests.campaigns.shell import run_crm

FAULT_S = 8


def formed(**fields) -> AddressCluster:
    cluster = AddressCluster(1, AddressClusterPlan(**fields))
    cluster.observers.append(AddressChecker(cluster))
    cluster.form(6 if cluster.plan.do_probes_work else FORMATION_S)
    assert cluster.holders == [cluster.serving_node]
    return cluster


def inject(cluster: AddressCluster, name: str, seconds: int = FAULT_S, node: str = "") -> str:
    """Inject a fault, by default into the serving node, and wait until just before it ends. Return that node."""
    node = node or cluster.serving_node
    cluster.start_measuring()
    SCENARIOS[name](cluster, node, seconds * SECOND).inject(cluster)
    cluster.wait(seconds - 0.1)
    return node


def assert_undisturbed(cluster: AddressCluster, seconds: int = 12) -> None:
    """Assert that the serving node serves on, alone, and that nothing of it is stopped and no failure is recorded."""
    node = cluster.serving_node
    cluster.start_measuring()
    cluster.wait(seconds)
    assert (cluster.holders, cluster.serving_node, cluster.outage_ns) == ([node], node, 0)
    assert not [action for action in cluster.actions if (action[0], action[2]) == (node, "stop")]
    assert (cluster.fail_counts, cluster.reset_nodes) == ([], [])


def crm(cluster: AddressCluster, line: str) -> None:
    code, output = run_crm(cluster, "n1", line)
    assert code == 0, output
    cluster.wait(2)
