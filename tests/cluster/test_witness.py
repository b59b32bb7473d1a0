"""S11 in namespaces: a third machine holds the power switches. One side is granted, the other's power is cut by the witness."""

from __future__ import annotations

import time
from collections.abc import Iterator

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP
from quorate.lab.stacks.quorate import BIN

from .third_party import THIRD, WITNESS, ThirdPartyCluster, explained, with_witness_switches, witness_files

pytestmark = pytest.mark.namespaces

REPORTED_SECONDS = (
    5  # after which each node has certainly written to the witness what it serves; it does so each second
)


@pytest.fixture(scope="module")
def cluster() -> Iterator[ThirdPartyCluster]:
    shared, own = witness_files()
    made = ThirdPartyCluster(
        WITNESS,
        with_witness_switches(),
        f"{BIN}/python -m quorate.cli.quorate_witness run",
        files=shared,
        node_files=own,
    )
    yield made
    holders = made.lab.overlapping_holdings(VIRTUAL_IP)
    made.lab.close()
    assert holders == []


def served_by(cluster: ThirdPartyCluster, node: str) -> tuple[str, str]:
    """Settles the cluster with the service on `node`. Returns that node and the other one."""
    serving, other = cluster.settle()
    if serving == node:
        return serving, other
    cluster.lab.run(node, ["crm_resource", "--move", "--resource", "web", "--node", node])
    cluster.lab.await_answer(boottime_ns(), 30, [node])
    cluster.lab.run(node, ["crm_resource", "--clear", "--resource", "web"])
    return node, serving


def test_who_is_cut_off_from_everything_loses_its_power_and_the_other_serves(cluster: ThirdPartyCluster) -> None:
    with explained(cluster):
        serving, other = served_by(cluster, "n1")
        time.sleep(REPORTED_SECONDS)
        struck = boottime_ns()
        cluster.lab.cut(serving)
        cluster.lab.await_answer(struck, 60, [other])
        assert cluster.taken_at(other, struck) > cluster.confirmed_at(serving, struck)
        assert {by for by, _ in cluster.orders_since(struck)} == {THIRD}
        assert cluster.lab.overlapping_holdings(VIRTUAL_IP) == []


def test_the_side_that_serves_is_granted_and_the_losers_power_is_cut(cluster: ThirdPartyCluster) -> None:
    """Heartbeats only are cut: both ask, one is granted, and nobody but the witness touches the switch. It is n2 that serves,
    and with nothing between them n1 would win."""
    with explained(cluster):
        serving, other = served_by(cluster, "n2")
        time.sleep(REPORTED_SECONDS)
        struck = boottime_ns()
        for node in (serving, other):  # both cards are without a cable: that decides nothing
            cluster.lab.cut(node, "net1")
        cluster.until("the loser's power is cut", lambda: not cluster.lab.is_on(other))
        time.sleep(3)
        assert cluster.lab.is_on(serving) and cluster.has_address(serving)
        orders = cluster.orders_since(struck)
        assert {by for by, _ in orders} == {THIRD} and {plug for _, plug in orders} == {other}
        answers = {r.answer for r in cluster.lab.client_requests() if r.answer is not None and r.started_at >= struck}
        assert answers == {serving}


def test_without_the_witness_and_the_heartbeats_nobody_takes_over(cluster: ThirdPartyCluster) -> None:
    with explained(cluster):
        serving, other = cluster.settle()
        struck = boottime_ns()
        cluster.lab.power_off(THIRD)
        cluster.lab.cut(serving, "net1")
        cluster.until("who served stops", lambda: not cluster.has_address(serving))
        time.sleep(3)
        assert not cluster.has_address(other) and cluster.orders_since(struck) == []
        cluster.lab.power_on(THIRD)  # nothing new for a while, then one of them
        cluster.lab.await_answer(struck + 10**9, 60)
        assert cluster.lab.overlapping_holdings(VIRTUAL_IP) == []
