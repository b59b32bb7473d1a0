"""Test scenarios M1 and M2 in namespaces: two nodes with short settings files, a multicast link and a
broadcast link.
"""

from __future__ import annotations

import dataclasses
import re

import pytest

from quorate.lab.stacks import QuorateStack
from tests.waiting import until

from .live import SHORT_TOKEN_MS, LiveLab, plan_cluster, retrying
from .settling import wait_until_idle

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2")


def test_two_nodes_find_each_other_by_multicast_and_by_broadcast() -> None:
    """Each link must carry the cluster alone while the other is cut."""
    stack = QuorateStack()
    plan = plan_cluster(stack, NODES, token_ms=SHORT_TOKEN_MS)
    text, mode = plan.files["/etc/quorate/quorate.toml"]
    first, second, third = text.split('kind = "udp"')
    text = f'{first}kind = "multicast"\ngroup = "239.192.7.1"{second}kind = "broadcast"{third}'
    assert len(text.splitlines()) < 40
    plan = dataclasses.replace(plan, files={**plan.files, "/etc/quorate/quorate.toml": (text, mode)})
    lab = LiveLab(plan)
    lab.power_on()
    wait_until_idle(stack, lab)
    for network in ("net0", "net1"):
        _both_say(stack, lab, dict.fromkeys(NODES, 0), f"link-up: Link {network} to {{peer}} is up")
    statuses = [lab.run(node, ["crm_mon", "-1"]).stdout for node in NODES]
    assert all("Online: [ n1 n2 ]" in status for status in statuses), statuses
    assert len({re.findall(r"Current DC: (\w+)", status)[0] for status in statuses}) == 1, statuses
    for network in ("net0", "net1"):
        marks = {node: len(stack.logs(lab, node)) for node in NODES}
        lab.cut("n2", network)
        _both_say(stack, lab, marks, f"link-down: Link {network} to {{peer}} is down")
        assert stack.online_nodes(lab, "n1") == stack.online_nodes(lab, "n2") == set(NODES)
        lab.heal("n2", network)
        _both_say(stack, lab, marks, f"link-up: Link {network} to {{peer}} is up")
        assert all("view-changed" not in stack.logs(lab, node)[mark:] for node, mark in marks.items())


def _both_say(stack: QuorateStack, lab: LiveLab, marks: dict[str, int], words: str) -> None:
    def said() -> bool:
        return all(
            words.format(peer=peer) in stack.logs(lab, node)[marks[node] :] for node, peer in (NODES, NODES[::-1])
        )

    until(retrying(said), words)
