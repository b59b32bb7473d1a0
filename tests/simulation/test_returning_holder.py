"""A node that was cut off from everything, and still has the grant when it returns, does not fence its healthy peer."""

from unittest import mock

import pytest

from quorate.core.events import ClusterSituation
from tests.simulation.patient_cluster import PatientCluster
from tests.simulation.regressions import assert_catches
from tests.simulation.watchdog_cluster import LOCK


def isolate_holder(seconds):
    patient = PatientCluster(arbiter=LOCK + "hold = true\nlease_ms = 20000\n")
    cluster = patient.cluster
    cluster.network.partition([patient.nodes["n1"].id], [patient.nodes["n2"].id])
    for model in cluster.arbiters.voting_models:
        model.cut_off_nodes.add("n1")
    patient.wait(seconds)
    cluster.arbiters.heal()
    patient.wait(1.5)
    cluster.network.heal()
    patient.wait(20)
    assert ("n2", "is fenced") not in patient.harm, "the healthy node is fenced"
    assert len(cluster.owners("web")) == 1


@pytest.mark.parametrize("seconds", [7, 8, 12])
def test_the_peer_gets_time_to_be_heard_again(seconds):
    isolate_holder(seconds)


def test_the_wait_needs_the_silence_of_the_arbiter():
    is_decided = property(lambda situation: situation.synced and not situation.rights.is_decision_pending)
    mutant = mock.patch.object(ClusterSituation, "is_permission_known", is_decided)
    assert_catches(mutant, lambda: isolate_holder(8), "the healthy node is fenced")
