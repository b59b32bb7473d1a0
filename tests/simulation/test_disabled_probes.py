"""A service whose history is cleared is probed where it ran, even if the configuration turns probes off there."""

from unittest import mock

import pytest

from quorate.core.replication import establish, possibly_running
from quorate.core.scheduler.steps import probes
from quorate.model.cib.status import find_history
from quorate.model.ids import SECOND
from quorate.simulation.faults.nodes import ActionsFail
from tests.simulation.crossed_cluster import form_cluster, promoted_nodes
from tests.simulation.regressions import assert_catches


@pytest.mark.parametrize(
    ("workload", "resource", "setting"),
    [
        ("primitive", "one", "location here one resource-discovery=never 10: {owner}"),
        ("primitive", "one", "property enable-startup-probes=false"),
        ("promotable", "ms", "location there ms resource-discovery=exclusive 10: {other}"),
    ],
)
def test_it_is_stopped_before_it_starts_elsewhere(workload, resource, setting):
    def scenario():
        cluster = form_cluster(workload, "device")
        service = cluster.workload.service
        (owner,) = promoted_nodes(cluster) or cluster.owners(service)
        (other,) = cluster.nodes.keys() - {owner}
        for command in (
            f"resource unmanage {resource}",
            "configure " + setting.format(owner=owner, other=other),
            "resource refresh",
            f"node standby {owner}",
            f"resource manage {resource}",
        ):
            assert cluster.crm(command), command
        cluster.wait(3 * SECOND)
        assert cluster.owners(service) == [other]

    assert_catches(mock.patch.object(probes, "is_refreshed", lambda *_: False), scenario, "two-")


def test_a_node_where_the_agent_never_worked_is_left_alone():
    cluster = form_cluster("primitive", "stonith-disabled")
    (node,) = cluster.nodes.keys() - cluster.owners("one")
    ActionsFail(node=node, resource="one", operations=("monitor", "stop")).inject(cluster)
    assert cluster.crm("resource refresh")
    cluster.wait(3 * SECOND)
    assert cluster.crm(f"configure location never one resource-discovery=never -inf: {node}")
    assert cluster.crm("resource cleanup")
    cluster.wait(3 * SECOND)
    assert find_history(cluster.nodes[node].manager.state.cib, node, "one") is None


def test_it_is_found_although_no_manager_has_kept_its_history():
    def scenario():
        cluster = form_cluster("primitive", "device")
        (owner,) = cluster.owners("one")
        assert cluster.crm(f"configure location here one resource-discovery=never 10: {owner}")
        (other,) = cluster.nodes.keys() - {owner}
        assert cluster.crm(f"configure location there one 90: {other}")
        for node in cluster.nodes.values():
            node.kill_manager()
        cluster.wait(8 * SECOND)
        assert cluster.owners("one") == [owner]

    assert_catches(mock.patch.object(establish, "mark_unrecorded_services", lambda *_: None), scenario, "two-owners")


def test_a_ban_and_a_cleanup_end_the_search_where_the_agent_has_broken():
    def scenario():
        cluster = form_cluster("primitive", "stonith-disabled")
        (owner,) = cluster.owners("one")
        ActionsFail(node=owner, resource="one", operations=("monitor", "stop")).inject(cluster)
        assert cluster.crm(f"configure location never one resource-discovery=never -inf: {owner}")
        cluster.wait(3 * SECOND)
        del cluster.nodes[owner].machine.services["one"]
        assert cluster.crm("resource cleanup") and cluster.crm("resource refresh")
        cluster.wait(3 * SECOND)
        assert cluster.owners("one"), "still blocked"

    assert_catches(mock.patch.object(possibly_running, "mark_dismissed", lambda _: None), scenario, "still blocked")
