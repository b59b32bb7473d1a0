"""A service whose history was cleared still counts as running when the probe that looks for it fails."""

from unittest import mock

import pytest
from msgspec.structs import replace

from quorate.core.replication import possibly_running
from quorate.core.scheduler.placement import promotion
from quorate.model.ids import SECOND
from quorate.model.return_codes import OCF_NOT_INSTALLED
from quorate.simulation.faults.nodes import ActionsFail
from tests.simulation.crossed_cluster import form_cluster, promoted_nodes
from tests.simulation.regressions import assert_catches


def hang_and_refresh(cluster, node):
    fault = ActionsFail(node=node, resource=cluster.workload.service, operations=("monitor", "stop"))
    fault.inject(cluster)
    assert cluster.crm("resource refresh")
    cluster.wait(3 * SECOND)
    return fault


def test_its_failed_stop_gets_the_node_fenced():
    def scenario():
        cluster = form_cluster("primitive", "device")
        (node,) = cluster.owners("one")
        hang_and_refresh(cluster, node)
        assert set(cluster.owners("one")) - {node}, "no failover"

    assert_catches(
        mock.patch.object(possibly_running, "is_possibly_running", lambda *_: False), scenario, "no failover"
    )


@pytest.mark.parametrize("in_maintenance", [False, pytest.param(True, marks=pytest.mark.soak)])
def test_no_other_instance_is_promoted_until_it_answers(in_maintenance):
    def scenario():
        cluster = form_cluster("promotable", "stonith-disabled")
        (node,) = promoted_nodes(cluster)
        assert not in_maintenance or cluster.crm(f"node maintenance {node}")
        hang_and_refresh(cluster, node).repair(cluster)
        assert promoted_nodes(cluster) == [node]
        assert not in_maintenance or cluster.crm(f"node ready {node}")
        assert cluster.crm("resource cleanup") and cluster.crm(f"node standby {node}")
        assert cluster.wait_until(lambda: set(promoted_nodes(cluster)) - {node}, 20 * SECOND)

    mutant = mock.patch.object(promotion, "STILL_POSSIBLY_RUNNING_ATTRIBUTE", "never-set")
    assert_catches(mutant, scenario, "two-promoted")


def test_a_node_that_loses_the_agent_of_a_started_service_is_fenced():
    def scenario():
        cluster = form_cluster("promotable", "device")
        (node,) = promoted_nodes(cluster)
        outcome = cluster.agents.outcome

        def outcome_without_agent(name, effect, service):
            result = outcome(name, effect, service)
            is_refused = name == node and effect.resource == "db" and service is not None
            return replace(result, rc=OCF_NOT_INSTALLED) if is_refused else result

        cluster.agents.outcome = outcome_without_agent
        assert cluster.crm(f"configure location away ms role=Promoted -inf: {node}")
        assert cluster.wait_until(lambda: set(promoted_nodes(cluster)) - {node}, 20 * SECOND)

    assert_catches(mock.patch.object(possibly_running, "has_erased_start", lambda *_: False), scenario, "two-promoted")
