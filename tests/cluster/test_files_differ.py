"""A new cluster whose files differ in who counts, on real nodes: nobody acts by its own count, and a mended file ends it."""

from __future__ import annotations

import time

import pytest

from quorate.model.settings import Settings

from .daily_cluster import SETTINGS, Daily, told

pytestmark = pytest.mark.namespaces

PATIENT_S = 15  # n1, which counts three of four votes by its file, would have had n2 switched off by then


def test_files_that_differ_before_anything_was_agreed() -> None:
    pair = Daily(nodes=("n1", "n2"))
    try:
        with told(pair):
            pair.begin("")
            text = pair.run("cat", SETTINGS, node="n1")
            for node in ("n1", "n2"):
                pair.stop(node)
                pair.run("rm", "-rf", str(Settings.parse(text, SETTINGS).state_dir), node=node)
            # It waits for the other, as a pair does without being told: else it agrees with itself where n2 is slow.
            heavy = text.replace("two_node = true", "two_node = false\nwait_for_all = true").replace(
                "id = 1\n", "id = 1\nvotes = 3\n"
            )
            pair.run("sh", "-c", f"cat >{SETTINGS}", node="n1", stdin=heavy)
            for node in ("n1", "n2"):
                pair.start(node)
            pair.until("it is told", lambda: "THE FILES DIFFER" in pair.run("crm_mon", "-1", node="n2"))
            time.sleep(PATIENT_S)
            status = pair.run("crm_mon", "-1", node="n1")
            assert "THE FILES DIFFER" in status and "votes" in status, status
            assert pair.fenced() == []
            pair.run("sh", "-c", f"cat >{SETTINGS}", node="n1", stdin=text)
            pair.stop("n1")
            pair.start("n1")
            pair.until("they agree", lambda: "partition with quorum" in pair.run("crm_mon", "-1", node="n2"))
            assert "DIFFER" not in pair.run("quorate", "status", node="n2")
    finally:
        pair.lab.close()
