"""A node that runs nothing is lost on its way out. Nothing can fail over until it is fenced."""

from unittest import mock

import pytest
from msgspec.structs import replace

from quorate.core.scheduler import policy
from quorate.model.ids import SECOND
from quorate.simulation.faults.nodes import PowerCut
from quorate.simulation.faults.surroundings import FenceDeviceTrouble
from tests.campaigns.crossed.faults import isolation
from tests.simulation.crossed_cluster import form_cluster
from tests.simulation.regressions import assert_catches


def trust_attributes():
    return mock.patch.object(policy, "QUORATE", replace(policy.QUORATE, unconfirmed_exit=False))


@pytest.mark.parametrize(("operation", "failure"), [("migrate_to", "stays down"), ("migrate_from", "bad-plan")])
def test_the_target_of_a_migration_is_lost_during_its_shutdown(operation, failure):
    def scenario():
        cluster = form_cluster("guest", "device", "three")
        cluster.agents.duration_override = lambda node, effect: (
            6 * SECOND if effect.operation == operation else SECOND // 20
        )
        assert cluster.crm("resource move vm n1")
        cluster.wait(SECOND)
        cluster.nodes["n1"].ask_to_stop()
        cluster.wait(2 * SECOND)
        PowerCut(node="n1", is_unplugged=True).inject(cluster)
        cluster.wait(20 * SECOND)
        assert cluster.owners("vm"), "stays down"
        cluster.service_checker.check_plans()

    assert_catches(trust_attributes(), scenario, failure)


def test_a_node_is_lost_before_its_requested_fencing():
    def scenario():
        cluster = form_cluster("primitive", "device", "three")
        service, (owner,) = cluster.workload.service, cluster.owners(cluster.workload.service)
        FenceDeviceTrouble(fail_probability=1, duration_ns=5 * SECOND).inject(cluster)
        assert cluster.crm("node status-attr n3 set terminate true")
        PowerCut(node="n3", is_unplugged=True).inject(cluster)
        cluster.wait(10 * SECOND)
        assert cluster.crm(f"node standby {owner}")
        cluster.wait(20 * SECOND)
        assert cluster.owners(service), "stays down"
        cluster.service_checker.check_plans()

    assert_catches(trust_attributes(), scenario, "stays down")


@pytest.mark.parametrize("name", ["n1", "n3"], ids=["the DC", "another node"])
def test_an_empty_node_that_is_cut_off_just_after_its_stop_began_is_not_fenced(name):
    """Its shutdown is confirmed at once, although a slow action runs elsewhere."""
    cluster = form_cluster("primitive", "device", "three")
    service = cluster.workload.service
    assert cluster.crm(f"configure location only-n2 {service} inf: n2")
    cluster.wait(2 * SECOND)
    cluster.agents.duration_override = lambda node, effect: 10 * SECOND if node == "n2" else SECOND // 20
    assert cluster.crm(f"resource stop {service}")
    cluster.wait(SECOND)
    cluster.nodes[name].ask_to_stop()
    cluster.wait(SECOND // 2)
    for cut in isolation(cluster, name):
        cut.inject(cluster)
    cluster.wait(15 * SECOND)
    assert not cluster.nodes["n2"].manager.state.fences
