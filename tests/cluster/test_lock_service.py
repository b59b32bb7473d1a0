"""S5 in namespaces: two nodes whose heartbeats are cut, and a lock service outside. Never two holders.

How often: 5 times with fencing, 2 with the agent's lock (a round lasts two leases), more in `make soak`. Without fencing a takeover
waits for the longest stop, 40 s: in `make soak` only.
"""

from __future__ import annotations

import os
import shutil
import signal
import time
from collections.abc import Iterator

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP

from .lock_cluster import (
    ARBITER,
    ARBITER_LEASE_MS,
    CERTIFICATE,
    LEASE_MS,
    PORT,
    LockCluster,
    as_arbiter,
    explained,
    with_agent,
    with_arbiter,
)
from .rounds import cuts, note
from .web_cluster import interruptions

pytestmark = pytest.mark.namespaces


PLACE = "10.77.0.3"  # of the lock service, on net0


def _closed(cluster: LockCluster) -> Iterator[LockCluster]:
    yield cluster
    holders = cluster.lab.overlapping_holdings(VIRTUAL_IP)
    cluster.lab.close()
    assert holders == []


@pytest.fixture(scope="module")
def agents_cluster() -> Iterator[LockCluster]:
    yield from _closed(LockCluster(with_agent(PLACE)))


@cuts(2)
def test_the_agents_lock_decides_who_serves_when_the_heartbeats_are_cut(
    agents_cluster: LockCluster, number: int
) -> None:
    """First the heartbeats only: who has the lock goes on serving, the other gets nothing. Then all cables of who serves: it
    has stopped before the other takes over, though nobody fences and each takes the other for gone."""
    cluster = agents_cluster
    with explained(cluster):
        serving, other = cluster.settle()
        struck = boottime_ns()
        cluster.lab.cut(serving, "net1")
        time.sleep(4)
        assert interruptions(cluster.lab, serving, struck) == []
        cut = boottime_ns()
        cluster.lab.cut(serving, "net0")
        cluster.lab.await_answer(cut, 3 * LEASE_MS / 1000, [other])
        released, taken = cluster.released_at(serving, cut), cluster.taken_at(other, cut)
        assert released < taken
        assert cluster.lab.overlapping_holdings(VIRTUAL_IP) == []
        note("S5, the agent's lock", cluster.lab, struck)
        print(f"released {(released - cut) / 1e9:.2f} s, taken {(taken - cut) / 1e9:.2f} s after the cut")


@pytest.fixture(scope="module")
def fenced_cluster() -> Iterator[LockCluster]:
    yield from _closed(LockCluster(with_arbiter(is_fenced=True), as_arbiter(PLACE)))


@pytest.fixture(scope="module")
def lapsing_cluster() -> Iterator[LockCluster]:
    yield from _closed(LockCluster(with_arbiter(is_fenced=False), as_arbiter(PLACE)))


@cuts(5)
def test_the_arbiter_lets_one_side_shoot_when_the_heartbeats_are_cut(fenced_cluster: LockCluster, number: int) -> None:
    """Both reach the lock service; one of them gets the grant, has the other switched off, and serves."""
    shots = shots_after_a_cut(fenced_cluster)
    assert len(set(shots)) == 1, shots


@pytest.mark.skipif(shutil.which("etcd") is None, reason="etcd is not installed: apt-get install etcd-server")
def test_the_same_with_the_locks_in_etcd() -> None:
    """Then the machine of the service loses its power, and etcd brings back what was granted."""
    for cluster in _closed(LockCluster(with_arbiter(is_fenced=True), as_arbiter(PLACE), store="etcd")):
        before = shots_after_a_cut(cluster)
        cluster.lab.power_off(ARBITER)
        cluster.lab.power_on(ARBITER)
        after = shots_after_a_cut(cluster)
        assert (len(set(before)), len(set(after))) == (1, 1), (before, after)


def test_an_arbiter_takes_the_place_of_two_node_in_a_running_cluster_and_goes_again() -> None:
    """It is the other one's cable that breaks, and who serves does not reach the arbiter: by `two_node` it would shoot and go on."""
    values = f"url=https://{PLACE}:{PORT} server_ca={CERTIFICATE} token_file=/etc/quorate/arbiter.token"
    times = f"lease_ms={ARBITER_LEASE_MS} timeout_ms=500 interval_ms=500"
    for cluster in _closed(LockCluster(with_arbiter(is_fenced=True))):
        with explained(cluster):
            serving, other = cluster.settle()
            since = boottime_ns()
            added = cluster.lab.run(
                "n1", f"quorate arbiter add outside lock {values} {times} --yes".split(), timeout=120
            ).stdout
            assert "two_node: true -> false" in added, added
            assert interruptions(cluster.lab, serving, since) == []

            cut = boottime_ns()
            cluster.lab.run(serving, ["ip", "route", "add", "unreachable", PLACE])
            cluster.lab.cut(other, "net1")
            assert set(cluster.orders_since(cut, timeout=60)) == {(other, serving)}
            cluster.lab.await_answer(cut, 60, [other])

            serving, _ = cluster.settle()
            since = boottime_ns()
            removed = cluster.lab.run("n1", "quorate arbiter remove outside --yes".split(), timeout=120).stdout
            assert "two_node: false -> true" in removed, removed
            assert interruptions(cluster.lab, serving, since) == []


def shots_after_a_cut(cluster: LockCluster) -> list[tuple[str, str]]:
    """(who shot, whom) once the heartbeats are cut; who shot first serves afterwards, alone."""
    with explained(cluster):
        serving, _ = cluster.settle()
        struck = boottime_ns()
        cluster.lab.cut(serving, "net1")
        orders = cluster.orders_since(struck, timeout=20)
        winner, loser = orders[0]
        cluster.lab.await_answer(boottime_ns(), 30, [winner])
        assert cluster.lab.overlapping_holdings(VIRTUAL_IP) == []
        assert not cluster.lab.is_on(loser)
        note("S5, the lock service as arbiter, with fencing", cluster.lab, struck)
    return orders


@pytest.mark.soak
@pytest.mark.parametrize("number", range(1, 6))
def test_the_arbiters_grant_ends_the_other_sides_service_before_the_takeover(
    lapsing_cluster: LockCluster, number: int
) -> None:
    """Nothing fences. Who serves is cut off from everything: it has stopped before the other, which has the grant, serves."""
    cluster = lapsing_cluster
    with explained(cluster):
        serving, other = cluster.settle()
        cut = boottime_ns()
        cluster.lab.cut(serving)
        cluster.lab.await_answer(cut, 90, [other])
        released, taken = cluster.released_at(serving, cut), cluster.taken_at(other, cut)
        assert released < taken
        assert cluster.lab.overlapping_holdings(VIRTUAL_IP) == []
        print(f"released {(released - cut) / 1e9:.2f} s, taken {(taken - cut) / 1e9:.2f} s after the cut")


def test_without_the_arbiter_and_the_heartbeats_nobody_takes_over(lapsing_cluster: LockCluster) -> None:
    cluster = lapsing_cluster
    with explained(cluster):
        serving, other = cluster.settle()
        cut = boottime_ns()
        cluster.lab.power_off(ARBITER)
        cluster.lab.cut(serving, "net1")
        cluster.stack.wait_until("who served stops", lambda: not cluster.has_address(serving))
        time.sleep(5)
        assert [
            each for each in cluster.lab.address_holdings(VIRTUAL_IP)[other] if each.end is None or each.end > cut
        ] == []
        cluster.lab.power_on(ARBITER)
        cluster.lab.heal(serving, "net1")
        cluster.lab.await_answer(boottime_ns(), 60)
        assert cluster.lab.overlapping_holdings(VIRTUAL_IP) == []


def test_a_node_whose_manager_hangs_takes_itself_down_before_the_lease_has_run_out(agents_cluster: LockCluster) -> None:
    """Nothing on the node could stop the services: the agent's process does what on_loss=reboot says."""
    cluster = agents_cluster
    with explained(cluster):
        serving, other = cluster.settle()
        for words in (("quorate", " run"), cluster.stack.manager_patterns, cluster.stack.engine_patterns):
            cluster.lab.signal(serving, signal.SIGSTOP, *words)
        cut = boottime_ns()
        init = cluster.lab.state(serving)["pid"]
        cluster.lab.cut(serving)
        while os.path.exists(f"/proc/{init}/exe") and boottime_ns() < cut + LEASE_MS * 1_000_000:
            time.sleep(0.02)
        ended = boottime_ns()
        assert ended < cut + LEASE_MS * 1_000_000
        cluster.lab.power_off(serving)  # its power supply learns that it is off
        cluster.lab.await_answer(cut, 3 * LEASE_MS / 1000, [other])
        assert ended < cluster.taken_at(other, cut)
        print(
            f"down {(ended - cut) / 1e9:.2f} s, taken {(cluster.taken_at(other, cut) - cut) / 1e9:.2f} s after the cut"
        )


def test_without_the_lock_service_nobody_takes_over(agents_cluster: LockCluster) -> None:
    """The service's machine is off and the heartbeats are cut: who served stops, the other starts nothing."""
    cluster = agents_cluster
    with explained(cluster):
        serving, other = cluster.settle()
        cut = boottime_ns()
        cluster.lab.power_off(ARBITER)
        cluster.lab.cut(serving, "net1")
        cluster.stack.wait_until("who served stops", lambda: not cluster.has_address(serving))
        time.sleep(LEASE_MS / 1000)
        assert [
            each for each in cluster.lab.address_holdings(VIRTUAL_IP)[other] if each.end is None or each.end > cut
        ] == []
        cluster.lab.power_on(ARBITER)
        cluster.lab.await_answer(cut, 60)
        assert cluster.lab.overlapping_holdings(VIRTUAL_IP) == []
