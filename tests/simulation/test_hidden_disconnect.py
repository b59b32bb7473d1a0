"""A host that was stopped behind a cut has closed its connection to a remote node. That is no failure."""

from quorate.model.ids import SECOND
from tests.simulation.crossed_cluster import form_cluster


def test_the_remote_node_is_connected_again_and_not_fenced():
    cluster = form_cluster("remote", "watchdog", "three")
    assert cluster.crm("configure property failover-time=60s")
    assert cluster.crm("configure location host edge 1000: n1")
    cluster.wait(3 * SECOND)
    host, *others = cluster.nodes.values()
    cluster.network.partition([host.id], [node.id for node in others])
    cluster.on_network_changed()
    cluster.wait(3 * SECOND)
    host.ask_to_stop()
    assert cluster.wait_until(lambda: host.manager is None, 40 * SECOND)
    cluster.network.heal()
    cluster.on_network_changed()
    host.start_software()
    cluster.wait(20 * SECOND)
    assert "edge" not in {fence.request.target for fence in others[0].manager.state.fences.values()}
    assert cluster.owners("site") == ["edge"]
