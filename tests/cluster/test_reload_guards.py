"""Run `quorate reload` on two nodes with a quorum disk and armed watchdogs. Nothing may expire, and nobody is
evicted.
"""

from __future__ import annotations

import pytest

from quorate.lab.kernel import boottime_ns
from tests.waiting import until

from .disk_cluster import DiskCluster, configuration
from .live import SHORT_TOKEN_MS
from .settling import wait_until_idle
from .web_cluster import interruptions

pytestmark = pytest.mark.namespaces


def test_watchdogs_stay_armed_and_nobody_is_evicted() -> None:
    cluster = DiskCluster(configuration(is_fenced=True), token_ms=SHORT_TOKEN_MS)
    serving, other = cluster.settle()
    since = boottime_ns()
    for node in (other, serving):
        before, mark = set(cluster.lab.pids(node, "quorate.host")), cluster.mark(node)
        result = cluster.lab.run(node, ["quorate", "reload", "--timeout", "120"], check=False, timeout=400)
        assert result.returncode == 0, result
        after = set(cluster.lab.pids(node, "quorate.host"))  # the engine, disk and watchdog processes
        assert len(before) == len(after) == 3 and not before & after, (before, after)
        until(lambda node=node, mark=mark: " reloaded: " in cluster.log_since(node, mark))
        wait_until_idle(cluster.stack, cluster.lab)
        assert " watchdog-armed: " not in cluster.log_since(node, mark), "it was never let go"
    assert cluster.settle() == (serving, other)
    assert interruptions(cluster.lab, serving, since) == []
    assert cluster.strikes(since) == set()
