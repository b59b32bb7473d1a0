"""Remove the active node from its cluster permanently, with a command on that node."""

from __future__ import annotations

import pytest

from .daily_cluster import Daily, told

pytestmark = pytest.mark.namespaces


def test_the_active_node_leaves_permanently() -> None:
    daily = Daily()
    with daily.lab, told(daily):
        daily.begin()
        daily.until("n2 serves", lambda: daily.holders() == ["n2"])
        daily.run("quorate", "leave", "--forget", "--yes", node="n2")
        daily.until("its software has ended", lambda: not daily.lab.pids("n2", "quorate", "run"))
        daily.until("two are left", lambda: "n2" not in daily.run("quorate", "node", "list"))
        daily.until("another serves", lambda: daily.holders() in (["n1"], ["n3"]))
        assert daily.fenced() == []
