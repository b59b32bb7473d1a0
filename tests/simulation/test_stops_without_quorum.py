"""A node without quorum stops a service whose dependent runs in the other partition, even if nobody fences it."""

from unittest import mock

from quorate.core.scheduler.steps import routes
from quorate.model.ids import SECOND
from tests.campaigns.crossed.faults import isolation
from tests.simulation.crossed_cluster import form_cluster
from tests.simulation.regressions import assert_catches


def test_a_dependent_on_a_lost_node_does_not_keep_its_provider_running():
    def scenario():
        cluster = form_cluster("remote", "device", "three")
        assert cluster.crm("configure primitive shop ocf:simulated:Service")
        for command in ("location a site 5000: n1", "location b shop 5000: n3", "order o Mandatory: site shop"):
            assert cluster.crm(f"configure {command}")
        cluster.wait(3 * SECOND)
        assert (cluster.owners("site"), cluster.owners("shop")) == (["n1"], ["n3"])
        cluster.fence = lambda *_: None  # The device never answers.
        for cut in isolation(cluster, "n1"):
            cut.inject(cluster)
        assert cluster.wait_until(lambda: not cluster.owners("site"), 10 * SECOND), "keeps running"

    assert_catches(mock.patch.object(routes, "_must_stop_services", lambda _: False), scenario, "keeps running")
