"""A node is fenced because its agent keeps failing, and boots within the token timeout."""

from unittest import mock

from quorate.core.fencing import reboots
from quorate.core.fencing.power_evidence import PowerEvidence
from quorate.model.ids import SECOND
from quorate.simulation.faults.nodes import ActionsFail
from tests.simulation.crossed_cluster import form_cluster
from tests.simulation.regressions import assert_catches


def fence_owner(engine="heartbeat", transition_delay_s=0):
    cluster = form_cluster("remote", "device", "three", "token-default", engine)
    assert cluster.crm("configure location home site 5000: n2")
    cluster.wait(2 * SECOND)
    assert cluster.crm(f"configure property transition-delay={transition_delay_s}s")
    cluster.boot_delay_range_ns = (4 * SECOND, 4 * SECOND)
    ActionsFail(node="n2", resource="site", operations=("monitor", "stop"), hangs=False).inject(cluster)
    assert cluster.wait_until(lambda: not cluster.owners("site"), 60 * SECOND)
    return cluster


def test_the_service_fails_over_before_the_node_is_back():
    def scenario():
        cluster = fence_owner()
        assert cluster.wait_until(lambda: cluster.owners("site"), 3 * SECOND), "waits"

    assert_catches(mock.patch.object(PowerEvidence, "_report_off", lambda *_: None), scenario, "waits")


def test_a_node_that_was_back_too_soon_stays_off_until_it_has_left_the_view():
    """Like Corosync, this engine keeps a fenced member for the token timeout."""

    def scenario():
        cluster = fence_owner("views", transition_delay_s=1)  # The start must not beat the join by luck.
        assert cluster.wait_until(lambda: cluster.owners("site"), 90 * SECOND), "loops"

    assert_catches(mock.patch.object(reboots, "_has_failed_since_boot", lambda *_: False), scenario, "loops")
