"""With the token timeout of a new cluster, a pause or a blackout of 5 s costs no node, no service and no quorum."""

import pytest

from quorate.core.arbitration import requests as arbiter_requests
from tests.simulation.patient_cluster import PROTECTIONS, PatientCluster, format_address, format_new_lock
from tests.simulation.watchdog_cluster import LOCK


@pytest.mark.parametrize("protection", PROTECTIONS)
def test_five_seconds_of_silence_do_no_harm(protection):
    patient = PatientCluster(**PROTECTIONS[protection])
    assert patient.suffer(PatientCluster.pause) == []
    assert patient.suffer(PatientCluster.black_out) == []
    assert patient.cluster.owners("web") == ["n1"]


@pytest.mark.parametrize(("size", "absent"), [(2, ["n2"]), (4, ["n3", "n4"])])
def test_only_the_lease_of_a_new_arbiter_outlasts_nearly_a_token_timeout(monkeypatch, size, absent):
    monkeypatch.setattr("tests.simulation.patient_cluster.TROUBLE_S", 6.2)
    assert PatientCluster(size, arbiter=format_new_lock(size), absent=absent).suffer(PatientCluster.black_out) == []
    assert PatientCluster(size, arbiter=LOCK, absent=absent).suffer(PatientCluster.black_out)


def test_a_grant_that_is_renewed_at_the_usual_interval_would_expire(monkeypatch):
    monkeypatch.setattr(arbiter_requests, "token_beyond_pace_ms", lambda token_ms: 0)
    assert PatientCluster(**PROTECTIONS["lock-and-one-of-two"]).suffer(PatientCluster.black_out)


@pytest.mark.parametrize(("attributes", "patience_s"), [({"overlap": "harmless"}, 2.4), ({}, 6.5)])
def test_only_a_harmless_address_leaves_a_nic_without_carrier_before_the_token(attributes, patience_s):
    patient = PatientCluster(service=format_address(**attributes))
    patient.set_carrier(False)
    patient.wait(patience_s - 0.1)
    assert patient.harm == []
    patient.wait(1)
    assert patient.cluster.owners("web") == ["n2"]


def test_a_pair_gives_up_on_a_shortage_only_with_a_fence_device_and_both_nodes():
    assert not PatientCluster(**PROTECTIONS["harmless"]).nodes["n1"].manager.can_fail_over()
    cluster = PatientCluster()
    assert cluster.nodes["n1"].manager.can_fail_over()
    cluster.nodes["n2"].power_off()
    cluster.wait(10)
    assert not cluster.nodes["n1"].manager.can_fail_over()
