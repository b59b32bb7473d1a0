"""Test scenario S6 in namespaces, with a router as the reference address.

A node that cannot reach the router stops its services. If both nodes reach it, that decides nothing.
"""

from __future__ import annotations

import time

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP
from tests.waiting import until

from .live import SHORT_TOKEN_MS
from .third_party import ThirdPartyCluster, reference, with_switch

pytestmark = pytest.mark.namespaces


@pytest.fixture(scope="module")
def stopping() -> ThirdPartyCluster:
    return ThirdPartyCluster(reference(), with_switch(), two_node=True, token_ms=SHORT_TOKEN_MS)


@pytest.fixture(scope="module")
def rebooting() -> ThirdPartyCluster:
    return ThirdPartyCluster(reference(reboot=True), with_switch(), two_node=True, token_ms=SHORT_TOKEN_MS)


def test_who_reaches_nothing_gives_up_and_the_other_takes_over_once_it_is_fenced(stopping: ThirdPartyCluster) -> None:
    cluster = stopping
    serving, other = cluster.settle()
    cluster.lab.set_fence_device_mode("fail", serving)  # so that the node can be seen to stop by itself
    fault_at = boottime_ns()
    cluster.lab.expect_fencing(serving)
    cluster.lab.cut(serving)
    until(lambda: not cluster.lab.has_address(serving), "it gives its service up")
    assert cluster.lab.is_on(serving)
    time.sleep(2)
    assert not cluster.lab.has_address(other)  # a veto does not replace fencing, which has not happened yet
    assert serving not in {by for by, _ in cluster.lab.orders_since(fault_at)}  # the isolated node does not fence back
    cluster.lab.set_fence_device_mode("ok")
    cluster.lab.await_answer(fault_at, 60, [other])
    assert cluster.lab.taken_at(other, fault_at) > cluster.lab.confirmed_at(serving, fault_at)
    assert cluster.lab.overlapping_holdings(VIRTUAL_IP) == []


def test_both_reach_it_and_it_alone_decides_nothing(stopping: ThirdPartyCluster) -> None:
    """Only the heartbeats are cut, and fencing fails. The active node continues, and the other starts nothing."""
    cluster = stopping
    serving, other = cluster.settle()
    cluster.lab.set_fence_device_mode("fail")
    fault_at = boottime_ns()
    cluster.lab.expect_fencing(serving, other)
    cluster.lab.cut(serving, "net1")
    time.sleep(8)
    assert cluster.lab.has_address(serving) and not cluster.lab.has_address(other)
    answers = {r.answer for r in cluster.lab.client_requests() if r.answer is not None and r.started_at >= fault_at}
    assert answers == {serving}
    assert cluster.lab.is_on(serving) and cluster.lab.is_on(other)


def test_with_reboot_who_reaches_nothing_ends_itself(rebooting: ThirdPartyCluster) -> None:
    cluster = rebooting
    serving, other = cluster.settle()
    cluster.lab.set_fence_device_mode("fail", serving)
    fault_at = boottime_ns()
    cluster.lab.expect_fencing(serving)
    cluster.lab.cut(serving)
    until(lambda: not cluster.lab.lives(serving), "it ends itself")
    assert "self-fencing" in cluster.stack.logs(cluster.lab, serving)
    cluster.lab.set_fence_device_mode("ok")
    cluster.lab.await_answer(fault_at, 60, [other])
    assert cluster.lab.overlapping_holdings(VIRTUAL_IP) == []
