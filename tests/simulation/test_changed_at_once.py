"""Change the settings just after a node has stopped, while the arbiter whose vote keeps quorum is still being asked."""

from __future__ import annotations

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.settings import changes
from quorate.simulation import idle
from quorate.simulation.world import World
from tests.campaigns.life.cluster import AdministeredCluster
from tests.campaigns.life.run import LOCK_ARBITER


def test_the_change_waits_for_the_answer_of_the_arbiter() -> None:
    cluster = AdministeredCluster(World(1), ["n1", "n2"], (LOCK_ARBITER,))
    assert cluster.wait(
        lambda: all(cluster.agreed_settings(name) for name in ("n1", "n2")) and not idle.busy_reason(cluster),
        60 * SECOND,
    )
    present = cluster.agreed_settings("n1")
    assert present is not None
    cluster.nodes["n2"].ask_to_stop()

    def is_thinking() -> bool:
        manager = cluster.nodes["n1"].manager
        assert manager is not None
        return manager.situation.rights.is_decision_pending

    end = cluster.world.now + 60 * SECOND
    while not is_thinking():
        assert cluster.world.now < end, "the arbiter was asked before"
        cluster.world.run_until(cluster.world.now + MILLISECOND)
    reply = cluster.request_settings("n1", changes.rename_node(present, "n2", "m2"))
    assert reply is not None and (reply.rc, reply.message) == (0, "")
