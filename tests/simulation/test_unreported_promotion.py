"""Replicas learn of a promotion whose result reached only another partition."""

from unittest import mock

from quorate.core.replication import establish
from quorate.model.ids import SECOND
from quorate.simulation import idle
from quorate.simulation.faults.nodes import MachinePause
from tests.simulation.crossed_cluster import form_cluster, promoted_nodes
from tests.simulation.regressions import assert_catches


def test_a_promotion_that_ends_during_a_pause_is_notified():
    def scenario():
        cluster = form_cluster("promotable", "watchdog", "three")
        target = max(cluster.nodes.keys() - promoted_nodes(cluster))
        cluster.agents.duration_override = lambda node, effect: SECOND // (1 if effect.operation == "promote" else 20)
        assert cluster.crm(f"resource move ms {target}")
        cluster.wait(SECOND // 2)
        MachinePause(node=target, duration_ns=2 * SECOND).inject(cluster)
        cluster.wait(8 * SECOND)
        assert promoted_nodes(cluster) == [target]
        idle.check_idle_cluster(cluster)

    assert_catches(
        mock.patch.object(establish, "find_unreported_operations", lambda *_: []), scenario, "follows-nobody"
    )
