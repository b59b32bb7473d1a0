"""Test in namespaces that a heartbeat cut costs nothing when it heals while the standby still asks for the lock."""

from __future__ import annotations

import time

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP
from tests.waiting import until

from .live import SHORT_TOKEN_MS, retrying
from .lock_cluster import AGENT_LEASE_MS, NODES, WEB, LockCluster, with_agent
from .web_cluster import interruptions

pytestmark = pytest.mark.namespaces

PLACE = "10.77.0.3"  # the lock service's address, on net0
START_SECONDS = 30  # the timeout of the lock's start in `with_agent`


def test_the_holder_serves_on_when_the_cut_heals_during_the_standbys_start() -> None:
    cluster = LockCluster(with_agent(PLACE), longest_ms=AGENT_LEASE_MS, token_ms=SHORT_TOKEN_MS)
    lab, stack = cluster.lab, cluster.stack
    serving, other = cluster.settle()

    def is_standby_asking() -> bool:
        return stack.status(lab, other).find(".//resource[@id='lock'][@role='Starting']") is not None

    cut_at = boottime_ns()
    lab.cut(serving, "net1")
    until(retrying(is_standby_asking), "the standby asks for the lock")
    lab.heal(serving)
    stack.wait_until_online(lab, NODES)
    time.sleep(START_SECONDS)  # until that start has failed
    stack.wait_until_settled(lab, NODES, WEB)
    assert interruptions(lab, serving, cut_at) == []
    assert cluster.lab.has_address(serving) and lab.overlapping_holdings(VIRTUAL_IP) == []
