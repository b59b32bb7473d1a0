"""A node whose majority depends on a grant that its peer holds counts that grant as one token old."""

from unittest import mock

import pytest

from quorate.core.promises import times

from .regressions import assert_catches
from .watchdog_cluster import LOCK, WatchdogCluster


@pytest.mark.long
def test_a_peers_grant_keeps_a_long_watchdog_fed():
    def scenario():
        cluster = WatchdogCluster(4, settings="timeout_ms = 18000\n" + LOCK, token_ms=3_000)
        cluster.add_service("web", "n2")
        for name in ("n3", "n4"):
            cluster.nodes[name].power_off()
        cluster.wait(25)
        assert not cluster.reset, "a healthy node was reset"
        assert not cluster.stopped

    assert_catches(mock.patch.object(times, "token_beyond_pace_ms", lambda token_ms: 0), scenario, "a healthy node")
