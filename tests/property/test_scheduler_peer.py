"""Compare this scheduler's actions with the distribution's crm_simulate (Pacemaker 2.1) on random clusters.

The tests are skipped if that is not installed. Two changes between Pacemaker 2.1 and 3 show here, both in clusters with
a colocation that is negative or whose primary is a clone (docs/dev/conformance.md). A few decisions may differ in those
clusters, and none in the others.
"""

from __future__ import annotations

import os
import re
import subprocess
from pathlib import Path

import pytest
from lxml import etree

from quorate.core.scheduler import schedule
from quorate.model.graph import ActionKind
from tests.property.cluster_shapes import shaped
from tests.property.scheduler_helpers import NOW, cluster, disturbed, settled
from tests.waiting import PATIENCE_SECONDS

PEER = "/usr/sbin/crm_simulate"
MOMENT = "2023-11-14T22:13:20Z"  # the same instant as NOW
CLUSTERS = 60
CHANGED_SHARE_MAX = 0.12
SHAPES = 40
SHAPES_DIFFER_MAX = 2

pytestmark = pytest.mark.skipif(
    not os.access(PEER, os.X_OK), reason="Pacemaker's crm_simulate is not installed: 0 clusters compared"
)
Decision = set[tuple[str, str | None]]


def plain(key: str) -> str:
    """Remove the instance number, because it does not matter which of a clone's equal instances runs on a node."""
    return re.sub(r":\d+_", "_", key)


def peers(root: etree._Element, scratch: Path) -> Decision:
    text = etree.tostring(root).decode().replace("fencing-enabled", "stonith-enabled")
    if root.get("validate-with") is None:
        text = text.replace("<cib ", '<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" ', 1)
    (scratch / "cib.xml").write_text(text)
    subprocess.run(
        [PEER, "-x", scratch / "cib.xml", "-t", MOMENT, "-R", "-Q", "-G", scratch / "graph.xml"],
        check=True,
        capture_output=True,
        timeout=PATIENCE_SECONDS,
    )
    graph = etree.parse(str(scratch / "graph.xml")).getroot()
    return {
        (plain(action.get("operation_key", "")), action.get("on_node"))
        for action in graph.iterfind("synapse/action_set/rsc_op")
    }


def ours(root: etree._Element) -> Decision:
    return {
        (plain(action.key), action.node)
        for synapse in schedule(root, NOW).graph.synapses
        for action in synapse.actions
        if action.kind is ActionKind.RESOURCE
    }


def concerns_a_change(root: etree._Element) -> bool:
    clones = {element.get("id") for element in root.iterfind("configuration/resources/clone")}
    return any(
        element.get("with-rsc") in clones or element.get("score", "").startswith("-")
        for element in root.iterfind("configuration/constraints/rsc_colocation")
    )


@pytest.mark.parametrize("kind", ["cold", "disturbed"])
def test_the_same_actions_as_pacemaker(kind: str, tmp_path: Path) -> None:
    differences: dict[int, tuple[Decision, Decision]] = {}
    concerned = 0
    for seed in range(CLUSTERS):
        root = cluster(seed, 1 + seed % 4)
        if kind == "disturbed":
            root = disturbed(settled(root), seed)
        mine, theirs = ours(root), peers(root, tmp_path)
        if concerns_a_change(root):
            concerned += 1
            if mine != theirs:
                differences[seed] = (mine - theirs, theirs - mine)
        else:
            assert mine == theirs, f"cluster {seed}"
    assert len(differences) <= CHANGED_SHARE_MAX * concerned, differences


@pytest.mark.parametrize("kind", ["cold", "disturbed"])
def test_the_same_actions_for_richer_shapes(kind: str, tmp_path: Path) -> None:
    """Use bundles, tickets, date and attribute rules, utilization and sets.

    Of 999 such clusters 15 differed, mostly in the placement of bundle replicas (docs/dev/conformance.md).
    """
    differences: dict[int, tuple[Decision, Decision]] = {}
    for seed in range(SHAPES):
        root = shaped(seed, 1 + seed % 4)
        if kind == "disturbed":
            root = disturbed(settled(root), seed)
        mine, theirs = ours(root), peers(root, tmp_path)
        if mine != theirs:
            differences[seed] = (mine - theirs, theirs - mine)
    assert len(differences) <= SHAPES_DIFFER_MAX, differences
