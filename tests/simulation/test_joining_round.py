"""A joining node's round overtakes the report that a member hears it. A node that is dropped again would be fenced."""

from unittest import mock

from quorate.core.messaging.rounds import ViewChangeProtocol
from tests.campaigns.group.cluster import GroupCluster
from tests.simulation.regressions import assert_catches


def join_as_the_lowest_node():
    for seed in range(24, 40):
        cluster = GroupCluster(f"rejoin/{seed}", 3, token_ms=6000)
        cluster.start(2, 3)
        assert cluster.run_while(lambda cluster=cluster: not cluster.is_converged(), 9)
        cluster.run(0.3 + seed / 997)
        view_count = cluster.checker.view_count
        cluster.start(1)
        cluster.run(1)
        assert cluster.checker.view_count == view_count + 3, "a node has installed several views"


def restart_waits_but_the_hold_down(protocol, now):
    protocol._waiting_since, protocol._should_skip_hold_down = now, False


def test_a_node_joins_in_one_view():
    mutant = mock.patch.object(ViewChangeProtocol, "_restart_waits", restart_waits_but_the_hold_down)
    assert_catches(mutant, join_as_the_lowest_node, "several views")
