"""A leaving node waits for one whose engine has joined, and whose manager is still starting.

If its vote is needed, it also waits a moment for a node that is not heard yet.
"""

from unittest import mock

from quorate.core.controller import leaving_votes
from quorate.core.controller.leaving_votes import LeavingVotes
from quorate.model.ids import SECOND
from tests.simulation.patient_cluster import PatientCluster
from tests.simulation.regressions import assert_catches


def stop_n2_while_n3_starts(start_s):
    patient = PatientCluster(3)
    node, world = patient.nodes["n3"], patient.cluster.world
    node.ask_to_stop()
    patient.wait(2)
    start_manager = node._start_manager
    node._start_manager = lambda boot: world.after(start_s * SECOND, lambda: start_manager(boot))
    node.start_software()
    patient.wait(1)
    patient.nodes["n2"].ask_to_stop()
    return patient


def test_the_vote_is_replaced_before_it_goes():
    def scenario():
        patient = stop_n2_while_n3_starts(3)
        patient.wait(4)
        assert not {("n1", "quorum-lost"), ("n1", "web has stopped")} & {*patient.harm}, "outage"
        assert patient.nodes["n2"].has_departed

    assert_catches(mock.patch.object(LeavingVotes, "wait_for_joining_nodes", lambda *_: False), scenario, "outage")


def test_the_wait_ends_after_a_token_timeout():
    patient = stop_n2_while_n3_starts(100)
    patient.wait(5)
    assert not patient.nodes["n2"].has_departed
    patient.wait(1.5)
    assert patient.nodes["n2"].has_departed


def stop_n2_without(size, absent):
    patient = PatientCluster(size)
    for name in absent:
        patient.nodes[name].ask_to_stop()
    patient.wait(2)
    patient.nodes["n2"].ask_to_stop()
    return patient


def test_a_needed_vote_stays_for_a_node_that_is_heard_only_seconds_later():
    def scenario():
        patient = stop_n2_without(3, ["n3"])
        patient.wait(4)
        patient.nodes["n3"].start_software()
        patient.wait(3)
        assert not {("n1", "quorum-lost"), ("n1", "web has stopped")} & {*patient.harm}, "outage"
        assert patient.nodes["n2"].has_departed

    assert_catches(mock.patch.object(leaving_votes, "_needs_absent_votes", lambda *_: False), scenario, "outage")


def test_a_needed_vote_goes_if_no_node_starts():
    patient = stop_n2_without(3, ["n3"])
    patient.wait(5.5)
    assert patient.nodes["n2"].has_departed


def test_a_vote_that_is_not_needed_goes_at_once():
    patient = stop_n2_without(5, ["n5"])
    patient.wait(1)
    assert patient.nodes["n2"].has_departed


def test_the_wait_ends_when_the_last_node_stops_too():
    patient = stop_n2_without(3, ["n3"])
    patient.wait(1)
    patient.nodes["n1"].ask_to_stop()
    patient.wait(1.5)
    assert patient.nodes["n1"].has_departed and patient.nodes["n2"].has_departed
