"""Test that the status says so where watchdogs cannot fence."""

import pytest

from quorate.model.settings.changes import remove_node
from tests.simulation.outages import Outage
from tests.simulation.watchdog_cluster import WatchdogCluster


def test_a_cluster_that_shrinks_to_a_pair_says_that_nothing_can_fence():
    site = WatchdogCluster()
    site.nodes["n3"].ask_to_stop()
    site.wait(3)
    assert "Nothing can fence" not in site.crm("status")
    outage = Outage.__new__(Outage)
    outage.cluster, outage.nodes = site.cluster, site.nodes
    assert outage.change(remove_node, "n3", force=False) == ""
    site.wait(5)
    status = site.crm("status")
    assert "!! Nothing can fence n1 and n2" in status and "n3" not in status
    assert (site.owners("db"), site.stopped) == (["n1"], [])
    site.crm("-F configure primitive bmc stonith:fence_ipmilan params pcmk_host_list=n1")
    assert "!! Nothing can fence n2," in site.crm("status")


@pytest.mark.parametrize("is_enabled", ["true", "false"])
def test_the_status_says_how_to_end_the_wait_for_a_remote_node(is_enabled):
    site = WatchdogCluster(options={"stonith-enabled": is_enabled})
    far = site.cluster.add_remote("far")
    far.boot()
    site.crm("-F configure primitive far ocf:pacemaker:remote op monitor interval=2s timeout=2s op start timeout=2s")
    site.wait(3)
    site.add_service("web", "far")
    assert "--confirm" not in site.crm("status")
    far.power_off()
    site.wait(20)
    for node in site.nodes:
        status = site.crm("status", node)
        assert "!! far was lost and is not fenced, so these are not started elsewhere: web" in status
        assert "stonith_admin --confirm far" in status
    site.nodes["n1"].power_off()
    site.wait(15)
    assert "about to start" not in site.crm("status")
    site.crm("-F node clearstate far")
    site.wait(10)
    assert site.owners("web") and "--confirm" not in site.crm("status")
