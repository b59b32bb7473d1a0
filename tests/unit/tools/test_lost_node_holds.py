"""Tests that the status names the wait for a node that is still missing after a split has healed."""

from __future__ import annotations

import re
from pathlib import Path

from quorate.model.ids import SECOND
from quorate.simulation.faults.surroundings import Partition

from .served_cluster import crm, format_settings, start_cluster, status, wait

NODES = ("n1", "n2", "n3")


def test_the_status_counts_down_the_wait_after_regained_quorum_and_asks_for_no_confirmation(tmp_path: Path) -> None:
    settings = "token_ms = 6500\n" + re.sub(r"(?m)^token_ms.*\n", "", format_settings(tmp_path, NODES))
    cluster = start_cluster(tmp_path, NODES, settings)
    wait(cluster, 30)
    Partition.isolating_all(cluster).begin(cluster)
    wait(cluster, 20)
    Partition.isolating(cluster, ["n3"]).begin(cluster)
    seconds_left = []
    for _ in range(60):
        cluster.world.run_until(cluster.world.now + SECOND // 4)
        reply = status(cluster)
        for reason in reply.wait_reasons if reply.quorate else ():
            assert (reason.node, reason.command) == ("n3", "")
            if reason.code == "hold":
                (hold,) = reason.holds
                assert hold.reason == "quorum-regained" and f"n3 has {hold.left_s} s more" in reason.text
                assert not reply.fences and not reply.pending_decisions
                seconds_left.append(hold.left_s)
    assert [*dict.fromkeys(seconds_left)] == [8, 7, 6, 5, 4, 3, 2, 1]
    assert [node.presence for node in status(cluster).nodes] == ["online", "online", "down"]


def heal_without_n3(tmp_path: Path, token_ms: int, *commands: str):
    settings = f"token_ms = {token_ms}\n" + re.sub(r"(?m)^token_ms.*\n", "", format_settings(tmp_path, NODES))
    cluster = start_cluster(tmp_path, NODES, settings)
    for command in commands:
        crm(cluster, command)
    wait(cluster, 30)
    Partition.isolating_all(cluster).begin(cluster)
    wait(cluster, token_ms // 1000 + 14)
    Partition.isolating(cluster, ["n3"]).begin(cluster)
    return cluster


def test_a_long_hold_puts_no_question_to_the_operator(tmp_path: Path) -> None:
    cluster = heal_without_n3(tmp_path, 20_000)
    wait(cluster, 14)
    reply = status(cluster)
    assert ([reason.code for reason in reply.wait_reasons], reply.pending_decisions) == (["hold"], ())


def test_a_hold_does_not_hide_that_no_member_may_use_the_device(tmp_path: Path) -> None:
    bans = (f"configure location not-{node} power -inf: {node}" for node in ("n1", "n2"))
    cluster = heal_without_n3(tmp_path, 6500, *bans)
    wait(cluster, 2)
    (reason,) = status(cluster).wait_reasons
    assert (reason.code, reason.command, len(reason.holds)) == ("fencing", "stonith_admin --confirm n3", 1)
