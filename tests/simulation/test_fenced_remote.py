"""No service waits for the attempts to connect to a remote node that was fenced."""

from unittest import mock

import pytest

from quorate.core.scheduler.state import nodes
from quorate.core.scheduler.steps import connections
from quorate.model.ids import SECOND
from quorate.simulation.faults.nodes import PowerCut
from quorate.simulation.faults.surroundings import RemoteNodeCut
from tests.simulation.crossed_cluster import form_cluster
from tests.simulation.regressions import assert_catches


def count_on_running_attempt():
    original = nodes.judge_link

    def judge_link(tallies, node, connection):
        return nodes.Link.UP if connection.start_pending else original(tallies, node, connection)

    return mock.patch.object(nodes, "judge_link", judge_link)


def count_on_planned_attempt():
    return mock.patch.object(connections, "is_fenced_remote", lambda *_: False)


@pytest.mark.parametrize("mutant", [count_on_running_attempt, count_on_planned_attempt])
def test_a_service_moves_and_fails_over_until_the_node_is_back(mutant):
    def scenario():
        cluster = form_cluster("remote", "device", "three")
        assert cluster.crm("configure location home site 1000: edge")
        cut = RemoteNodeCut(node="edge")
        cut.inject(cluster)
        cluster.wait(20 * SECOND)
        for target in ("n2", "n1"):
            assert cluster.crm(f"resource move site {target}")
            cluster.wait(2 * SECOND)
            assert cluster.owners("site") == [target], "waits"
        assert cluster.crm("resource clear site")
        PowerCut(node="n1", is_unplugged=True).inject(cluster)
        assert cluster.wait_until(lambda: cluster.owners("site"), 10 * SECOND), "waits"
        cut.repair(cluster)
        assert cluster.wait_until(lambda: cluster.owners("site") == ["edge"], 60 * SECOND)

    assert_catches(mutant(), scenario, "waits")
