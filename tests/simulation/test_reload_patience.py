"""An outage that is shorter than the token timeout does no harm during a reload either."""

from unittest import mock

import pytest

from quorate.core.fencing.requester import FenceRequester
from quorate.core.lost_nodes.rest_of_token import RestOfToken
from quorate.core.manager import no_view, situation
from quorate.core.manager.log_input import LogInput
from quorate.model.cib.handovers import RELOAD_ATTRIBUTE
from quorate.model.ids import SECOND
from tests.simulation import patient_cluster
from tests.simulation.patient_cluster import PROTECTIONS, PatientCluster
from tests.simulation.regressions import assert_catches
from tests.unit.tools.served_cluster import crm


def reload(patient, name, trouble, offset_s):
    """Reload a node. The trouble begins this long after its engine has exited."""
    node, world = patient.nodes[name], patient.cluster.world
    node.set_attribute("reload", RELOAD_ATTRIBUTE, str(node.wall_time))
    world.after(round((4 + offset_s) * SECOND), trouble)
    patient.wait(4)
    for replace_process in (node.replace_engine, node.replace_manager):
        replace_process()
        patient.wait(0.1)
        world.wait_for(lambda: node.manager and node.manager.situation.synced, 10 * SECOND, SECOND // 10)
        patient.wait(0.3)


@pytest.mark.parametrize(
    ("protection", "reloaded", "cut_off", "offset_s", "owner", "rule"),
    [
        ("lock", "n1", "n2", -0.5, RestOfToken, "on_own_engine_exited"),
        ("pair", "n2", "n1", 0.02, RestOfToken, "on_peer_engine_exited"),
        ("three", "n1", "n3", -0.5, situation, "needs_proof_of_stop"),
        ("three", "n1", "n1", 0.65, LogInput, "_may_hellos_be_held_up"),
        ("pair", "n2", "n1", 0.65, no_view, "needs_proof_of_stop"),
    ],
)
def test_six_seconds_of_silence_do_no_harm(monkeypatch, protection, reloaded, cut_off, offset_s, owner, rule):
    monkeypatch.setattr(patient_cluster, "TROUBLE_S", 6)

    def scenario():
        patient = PatientCluster(**PROTECTIONS[protection])
        reload(patient, reloaded, lambda: patient.black_out([cut_off]), offset_s)
        patient.wait(8)
        assert {harm for _, harm in patient.harm} <= {"manager-gone"}, "harmed"

    assert_catches(mock.patch.object(owner, rule, lambda *_: False), scenario, "harmed")


def test_the_silence_before_a_reload_counts():
    patient = PatientCluster(**PROTECTIONS["lock"])
    cluster, cut_at = patient.cluster, patient.cluster.world.now + SECOND
    reload(patient, "n1", lambda: cluster.network.partition(*([node.id] for node in patient.nodes.values())), -3)
    (wait,) = patient.nodes["n1"].manager.waiting_for.current_waits(patient.nodes["n1"].now)
    assert wait.code == "engine"
    assert cluster.world.wait_for(lambda: ("n2", "is fenced") in patient.harm, 10 * SECOND, SECOND // 10)
    assert 6.5 * SECOND < cluster.world.now - cut_at < 8 * SECOND


def test_the_dc_pauses_before_it_asks_an_executor_again_that_still_waits_for_the_target():
    def scenario():
        patient = PatientCluster(**PROTECTIONS["three"])
        crm(patient.cluster, "configure location bmc-not-on-n1 bmc -inf: n1")
        patient.wait(2)
        codes = []
        patient.on_report = lambda node, report: node == "n1" and codes.append(report.code)
        reload(patient, "n3", patient.nodes["n2"].power_off, 0.02)
        patient.wait(12)
        assert codes.count("fenced") == 1
        assert codes.count("fencing-void") == 1, "restless"

    assert_catches(mock.patch.object(FenceRequester, "_is_postponed_elsewhere", lambda *_: False), scenario, "restless")


@pytest.mark.parametrize("is_lost", [False, True])
def test_the_log_names_a_fencing_only_if_the_reloading_node_does_not_return(is_lost):
    patient, plans = PatientCluster(), []
    patient.on_report = lambda _, report: report.code == "transition-begun" and plans.append(report.fields["plan"])
    reload(patient, "n1", patient.nodes["n1"].power_off if is_lost else lambda: None, 0.05)
    patient.wait(8)
    assert [plan for plan in plans if "fence" in plan] == ["fence n1; start web on n2"] * is_lost
