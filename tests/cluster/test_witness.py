"""Test scenario S11 in namespaces: a witness on a third machine grants one partition and powers off the other."""

from __future__ import annotations

import time

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP
from quorate.lab.stacks.quorate import BIN
from tests.waiting import until

from .third_party import THIRD, WITNESS, ThirdPartyCluster, with_witness_switches, witness_files

pytestmark = pytest.mark.namespaces

REPORTED_SECONDS = 5  # by then each node has reported its services to the witness, which it does every second


@pytest.fixture(scope="module")
def cluster() -> ThirdPartyCluster:
    shared_files, node_files = witness_files()
    cluster = ThirdPartyCluster(
        WITNESS,
        with_witness_switches(),
        f"{BIN}/python -m quorate.cli.quorate_witness run",
        files=shared_files,
        node_files=node_files,
    )
    return cluster


def served_by(cluster: ThirdPartyCluster, node: str) -> tuple[str, str]:
    """Wait until the cluster has settled with the service on `node`. Return that node and the other one."""
    serving, other = cluster.settle()
    if serving == node:
        return serving, other
    cluster.lab.run(node, ["crm_resource", "--move", "--resource", "web", "--node", node])
    cluster.lab.await_answer(boottime_ns(), 30, [node])
    cluster.lab.run(node, ["crm_resource", "--clear", "--resource", "web"])
    assert cluster.settle() == (node, serving)
    return node, serving


def test_who_is_cut_off_from_everything_loses_its_power_and_the_other_serves(cluster: ThirdPartyCluster) -> None:
    serving, other = served_by(cluster, "n1")
    time.sleep(REPORTED_SECONDS)
    fault_at = boottime_ns()
    cluster.lab.expect_fencing(serving)
    cluster.lab.cut(serving)
    cluster.lab.await_answer(fault_at, 60, [other])
    assert cluster.lab.taken_at(other, fault_at) > cluster.lab.confirmed_at(serving, fault_at)
    assert {by for by, _ in cluster.lab.orders_since(fault_at)} == {THIRD}
    assert cluster.lab.overlapping_holdings(VIRTUAL_IP) == []


def test_the_side_that_serves_is_granted_and_the_losers_power_is_cut(cluster: ThirdPartyCluster) -> None:
    """Only the heartbeats are cut. Both nodes ask, one gets the grant, and only the witness uses the fence device.

    The service runs on n2, because n1 would win a tie.
    """
    serving, other = served_by(cluster, "n2")
    time.sleep(REPORTED_SECONDS)
    cluster.lab.expect_fencing(other)
    fault_at = boottime_ns()
    for node in (other, serving):  # both NICs lose their carrier, so that decides nothing
        cluster.lab.cut(node, "net1")
    until(lambda: not cluster.lab.is_on(other), "the loser's power is cut")
    time.sleep(3)
    assert cluster.lab.is_on(serving) and cluster.lab.has_address(serving)
    orders = cluster.lab.orders_since(fault_at)
    assert {by for by, _ in orders} == {THIRD} and {plug for _, plug in orders} == {other}
    answers = {r.answer for r in cluster.lab.client_requests() if r.answer is not None and r.started_at >= fault_at}
    assert answers == {serving}


def test_without_the_witness_and_the_heartbeats_nobody_takes_over(cluster: ThirdPartyCluster) -> None:
    serving, other = cluster.settle()
    fault_at = boottime_ns()
    cluster.lab.power_off(THIRD)
    cluster.lab.cut(serving, "net1")
    until(lambda: not cluster.lab.has_address(serving), "who served stops")
    time.sleep(3)
    assert not cluster.lab.has_address(other) and cluster.lab.orders_since(fault_at) == []
    cluster.lab.expect_fencing(serving, other)
    cluster.lab.power_on(THIRD)  # it grants nothing new for a while, and then picks one node
    cluster.lab.await_answer(fault_at + 10**9, 60)
    assert cluster.lab.overlapping_holdings(VIRTUAL_IP) == []
