"""Remove the active node from its cluster permanently, with a command on that node."""

from __future__ import annotations

import pytest

from tests.waiting import until

from .daily_cluster import Daily
from .live import retrying

pytestmark = pytest.mark.namespaces


def test_the_active_node_leaves_permanently() -> None:
    daily = Daily()
    daily.begin()
    until(retrying(lambda: daily.holders() == ["n2"]), "n2 serves")
    daily.run("quorate", "leave", "--forget", "--yes", node="n2")
    until(lambda: not daily.lab.pids("n2", "quorate", "run"), "its software has ended")
    until(retrying(lambda: "n2" not in daily.run("quorate", "node", "list")), "two are left")
    until(retrying(lambda: daily.holders() in (["n1"], ["n3"])), "another serves")
    assert daily.fenced() == []
