"""The plan changes while a connection is being opened. Actions on its remote node must wait for the outcome."""

from unittest import mock

from quorate.core.controller import current_transition
from quorate.core.controller.transition import Transition
from quorate.model.ids import SECOND
from quorate.simulation.faults.nodes import PowerCut
from quorate.simulation.faults.surroundings import RemoteNodeCut
from tests.simulation.crossed_cluster import form_cluster
from tests.simulation.regressions import assert_catches


@mock.patch.object(current_transition, "defer_interruptions", lambda graph, *_: graph)
def test_a_stop_does_not_time_out_behind_a_slow_connection():
    """The deferral would hold this stop too, but not an urgent one or that of a failed service."""

    def scenario():
        cluster = form_cluster("remote", "device", "three")
        boot_id = cluster.remotes["edge"].machine.boot_id
        RemoteNodeCut(node="edge", duration_ns=105 * SECOND).inject(cluster)  # A stop times out, but not the start.
        assert cluster.crm("configure location second edge 10: n3")
        PowerCut(node="n1", is_unplugged=True).inject(cluster)
        cluster.wait(20 * SECOND)
        assert cluster.crm("resource move edge n2")
        assert cluster.crm("resource stop site")
        cluster.wait(130 * SECOND)
        assert not cluster.owners("site")
        assert cluster.remotes["edge"].machine.boot_id == boot_id, "fenced"
        cluster.service_checker.check_plans()

    assert_catches(mock.patch.object(Transition, "awaits_connection", lambda *_: False), scenario, "fenced")
