"""A host that was stopped behind a cut has closed its connection to a remote node. That is no failure."""

from unittest import mock

from quorate.core.replication import establish
from quorate.model.ids import SECOND
from quorate.simulation.faults.nodes import KillManager
from tests.simulation.crossed_cluster import form_cluster
from tests.simulation.regressions import assert_catches


def check_return_after(restart_manager):
    cluster = form_cluster("remote", "watchdog", "three")
    assert cluster.crm("configure property failover-time=60s")
    assert cluster.crm("configure location host edge 1000: n1")
    cluster.wait(3 * SECOND)
    host, *others = cluster.nodes.values()
    cluster.network.partition([host.id], [node.id for node in others])
    cluster.on_network_changed()
    cluster.wait(3 * SECOND)
    restart_manager(cluster, host)
    cluster.network.heal()
    cluster.on_network_changed()
    host.start_software()
    cluster.wait(20 * SECOND)
    assert "edge" not in {fence.request.target for fence in others[0].manager.state.fences.values()}, "fenced"
    assert cluster.owners("site") == ["edge"]


def test_the_remote_node_is_connected_again_and_not_fenced():
    def stop(cluster, host):
        host.ask_to_stop()
        assert cluster.wait_until(lambda: host.manager is None, 40 * SECOND)

    check_return_after(stop)


def test_it_is_not_fenced_if_the_new_manager_has_started_behind_the_cut():
    def crash(cluster, host):
        KillManager(node=host.name, duration_ns=0).inject(cluster)
        cluster.wait(3 * SECOND)

    mutant = mock.patch.object(establish, "open_connections", lambda node_state: ["edge"])
    assert_catches(mutant, lambda: check_return_after(crash), "fenced")
