"""Tests for a node in maintenance whose cluster software is stopped right after a refresh, while its services are being
probed.
"""

from __future__ import annotations

import pytest

from quorate.core.quorum.conditions import Presence
from quorate.core.replication.apply import apply_entry, mark_stopped
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.cib.holdings import possibly_active_resources

from .never_seen_helpers import RULES, Cluster


@pytest.mark.parametrize("fencing", [True, False])
@pytest.mark.parametrize("asked", [True, False], ids=["asked", "to be asked"])
def test_it_is_started_nowhere_else(asked: bool, fencing: bool) -> None:
    cluster = Cluster(fencing=fencing)
    for name in ("n2", "n3"):
        cluster.did("monitor", name, rc=7)
    cluster.did("start", "n1")
    status.set_attribute(cluster.state.cib, "n1", "maintenance", "true")
    apply_entry(cluster.state, entries.HistoryCleared(request_id="", node="n1", resource="svc"), RULES)
    if asked:
        cluster.asked("monitor", "n1")
    mark_stopped(cluster.state, "n1", Presence.LEFT)
    assert cluster.state.presence("n1") is Presence.LEFT_WITH_SERVICES and possibly_active_resources(
        cluster.state.cib, "n1"
    ) == ("svc",)
    assert cluster.where() == ["n1"] and cluster.actions() == set()
