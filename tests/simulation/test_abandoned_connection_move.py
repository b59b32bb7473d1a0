"""A remote node stays usable if the move of its connection is abandoned halfway."""

from unittest import mock

from quorate.core.scheduler.cluster.queries import current_node
from quorate.core.scheduler.steps import connections
from quorate.model.cib.holdings import connection_host
from quorate.model.ids import MILLISECOND, SECOND
from tests.simulation.crossed_cluster import form_cluster
from tests.simulation.regressions import assert_catches


def stop_host_and_then_its_peer():
    cluster = form_cluster("remote", "watchdog")
    host = cluster.nodes[connection_host(cluster.nodes["n1"].manager.state.cib, "edge")]
    (peer,) = (node for node in cluster.nodes.values() if node is not host)
    host.ask_to_stop()
    cluster.wait(10 * MILLISECOND)
    cluster.network.partition([host.id], [peer.id])
    cluster.on_network_changed()
    cluster.wait(100 * MILLISECOND)
    peer.ask_to_stop()
    cluster.wait(200 * MILLISECOND)
    cluster.network.heal()
    cluster.on_network_changed()
    assert cluster.wait_until(lambda: not cluster.owners("site"), 10 * SECOND), "hangs"


def test_the_cluster_stops():
    mutant = mock.patch.object(
        connections, "current_node", lambda rsc: rsc.half_migration.target if rsc.half_migration else current_node(rsc)
    )
    assert_catches(mutant, stop_host_and_then_its_peer, "hangs")
