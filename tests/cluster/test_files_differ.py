"""Start a new cluster whose settings files disagree on the votes. No node may act until the file is fixed."""

from __future__ import annotations

import time

import pytest

from quorate.model.settings import Settings
from tests.waiting import until

from .daily_cluster import SETTINGS, Daily
from .live import SHORT_TOKEN_MS, retrying

pytestmark = pytest.mark.namespaces

PATIENT_S = 15  # by then n1, which has three of four votes by its own file, would have fenced n2


def test_files_that_differ_before_anything_was_agreed() -> None:
    pair = Daily(nodes=("n1", "n2"), token_ms=SHORT_TOKEN_MS)
    pair.begin("")
    text = pair.run("cat", SETTINGS, node="n1")
    for node in ("n1", "n2"):
        pair.stop(node)
        pair.run("rm", "-rf", str(Settings.parse(text, SETTINGS).state_dir), node=node)
    # Set wait_for_all, which two_node implies. Otherwise n1 would agree with itself if n2 is slow.
    three_votes = text.replace("two_node = true", "two_node = false\nwait_for_all = true").replace(
        "id = 1\n", "id = 1\nvotes = 3\n"
    )
    pair.run("sh", "-c", f"cat >{SETTINGS}", node="n1", stdin=three_votes)
    for node in ("n1", "n2"):
        pair.start(node)
    until(retrying(lambda: "THE FILES DIFFER" in pair.run("crm_mon", "-1V", node="n2")), "it is told")
    time.sleep(PATIENT_S)
    status = pair.run("crm_mon", "-1V", node="n1")
    assert "THE FILES DIFFER" in status and "votes" in status, status
    assert pair.fenced() == []
    pair.run("sh", "-c", f"cat >{SETTINGS}", node="n1", stdin=text)
    pair.stop("n1")
    pair.start("n1")
    until(retrying(lambda: "partition with quorum" in pair.run("crm_mon", "-1V", node="n2")), "they agree")
    assert "DIFFER" not in pair.run("quorate", "status", node="n2")
