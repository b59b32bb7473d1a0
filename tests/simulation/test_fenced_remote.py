"""No service waits for the attempts to connect to a remote node that was fenced."""

from unittest import mock

import pytest

from quorate.core.scheduler.facts import status
from quorate.core.scheduler.placement import assignment
from quorate.model.ids import SECOND
from quorate.simulation.faults.nodes import PowerCut
from quorate.simulation.faults.surroundings import RemoteNodeCut
from tests.simulation.crossed_cluster import form_cluster
from tests.simulation.regressions import assert_catches


@pytest.mark.parametrize("stage", [status, assignment], ids=["running attempt", "planned attempt"])
def test_a_service_moves_and_fails_over_until_the_node_is_back(stage):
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

    assert_catches(mock.patch.object(stage, "is_fenced_remote", lambda *_: False), scenario, "waits")
