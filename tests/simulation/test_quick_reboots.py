"""A node is fenced because its agent keeps failing, and boots within the token timeout."""

from unittest import mock

from quorate.core.fencing.power_evidence import PowerEvidence
from quorate.model.ids import SECOND
from quorate.simulation.faults.nodes import ActionsFail
from tests.simulation.crossed_cluster import form_cluster
from tests.simulation.regressions import assert_catches


def fence_owner():
    cluster = form_cluster("remote", "device", "three", "token-default", "heartbeat")
    assert cluster.crm("configure location home site 5000: n2")
    cluster.wait(2 * SECOND)
    cluster.boot_delay_range_ns = (4 * SECOND, 4 * SECOND)
    ActionsFail(node="n2", resource="site", operations=("monitor", "stop"), hangs=False).inject(cluster)
    assert cluster.wait_until(lambda: not cluster.owners("site"), 60 * SECOND)
    return cluster


def test_the_service_fails_over_before_the_node_is_back():
    def scenario():
        cluster = fence_owner()
        assert cluster.wait_until(lambda: cluster.owners("site"), 3 * SECOND), "waits"

    assert_catches(mock.patch.object(PowerEvidence, "_report_off", lambda *_: None), scenario, "waits")
