"""A node gives up waiting for a free process only if the others can take over."""

from tests.simulation.watchdog_cluster import WatchdogCluster


def test_a_failover_needs_fencing_and_the_quorum_of_the_others():
    cluster = WatchdogCluster()
    manager = cluster.nodes["n1"].manager
    for is_enabled in (False, True):
        cluster.crm(f"-F configure property stonith-enabled={str(is_enabled).lower()}")
        cluster.wait(1)
        assert manager.can_fail_over() == is_enabled
    cluster.nodes["n3"].power_off()
    cluster.wait(3)
    assert not manager.can_fail_over()
