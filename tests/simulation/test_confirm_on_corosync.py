"""After a power cut, one node of a pair on Corosync starts alone once its peer is confirmed off, and not before."""

from __future__ import annotations

import pytest

from quorate.core.manager.votequorum_wait import VotequorumWait
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from tests.campaigns.random_faults.campaign import plan_for
from tests.campaigns.random_faults.cluster import PlannedCluster

CONFIRM = "stonith_admin --confirm n2"


def run(cluster: PlannedCluster, seconds: int) -> None:
    cluster.world.run_until(cluster.world.now + seconds * SECOND)


def lone_node(seed: int = 3) -> PlannedCluster:
    plans = (plan_for(number, sizes=(2,), engine="corosync") for number in range(100))
    cluster = PlannedCluster(seed, next(plan for plan in plans if plan.two_node and plan.stonith))
    cluster.form()
    for node in cluster.nodes.values():
        node.power_off()
    cluster.nodes["n1"].boot()
    run(cluster, 40)
    return cluster


def status(cluster: PlannedCluster) -> tuple[bool, list[str]]:
    """Return whether n1 has quorum, and the commands that its status names."""
    answers = []
    cluster.ask("n1", protocol.StatusQuery(serial=cluster.new_request("status")[0], cib=False), answers.append)
    run(cluster, 1)
    return answers[0].quorate, [reason.command for reason in answers[0].wait_reasons]


def confirm(cluster: PlannedCluster) -> None:
    cluster.confirm_off("n1", "n2")
    run(cluster, 15)


@pytest.mark.parametrize("seed", range(3))
def test_the_command_in_the_status_starts_the_services(seed):
    cluster = lone_node(seed)
    assert status(cluster) == (False, [CONFIRM])
    start_count = cluster.outcome.start_count
    confirm(cluster)
    assert status(cluster) == (True, []) and cluster.outcome.start_count > start_count


@pytest.mark.parametrize("restarted", ["machine", "corosync", "corosync and manager"])
def test_it_waits_again_after_a_restart(restarted):
    cluster = lone_node()
    confirm(cluster)
    node = cluster.nodes["n1"]
    if restarted == "machine":
        node.power_off()
        node.boot()
    else:
        node.kill_corosync()
    if restarted.endswith("manager"):
        run(cluster, 40)
        node.kill_manager()
    run(cluster, 40)
    assert status(cluster) == (False, [CONFIRM])
    confirm(cluster)
    assert status(cluster) == (True, [])


def test_a_manager_that_crashes_before_corosync_has_heard_it_asks_again(monkeypatch):
    cluster = lone_node()
    with monkeypatch.context() as patch:
        patch.setattr(cluster.engine, "cancel_wait_for_all", lambda node: None)
        confirm(cluster)
        assert not status(cluster)[0]
        cluster.nodes["n1"].kill_manager()
    run(cluster, 20)
    assert status(cluster) == (False, [CONFIRM])
    confirm(cluster)
    assert status(cluster) == (True, [])


def test_a_quorum_device_keeps_its_veto():
    cluster = lone_node()
    cluster.engine.set_veto(True)
    confirm(cluster)
    assert not status(cluster)[0]
    cluster.engine.set_veto(False)
    run(cluster, 10)
    assert status(cluster) == (True, [])


def test_corosync_is_not_unblocked_without_a_confirmation(monkeypatch):
    def is_vetoed() -> bool:
        return lone_node().nodes["n1"].manager.situation.view.is_quorum_vetoed

    assert is_vetoed()
    monkeypatch.setattr(VotequorumWait, "unconfirmed_nodes", lambda self: [])
    assert not is_vetoed(), "the mutant is not caught"
