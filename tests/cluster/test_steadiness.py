"""Test that no member is lost at a short token timeout while other processes keep both cores busy for minutes."""

from __future__ import annotations

import time

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.configuration import WEB_RESOURCES, web_group_configuration

from .live import SHORT_TOKEN_MS, plan_web_cluster, start_cluster
from .steadiness_helpers import MINUTES, busy_cores  # noqa: F401 - fixtures

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]

NODES = ("n1", "n2", "n3")


def test_no_false_loss_of_membership(busy_cores: None) -> None:  # noqa: F811
    stack = QuorateStack()
    lab = start_cluster(plan_web_cluster(stack, NODES, token_ms=SHORT_TOKEN_MS))
    stack.configure(lab, "n1", web_group_configuration(NODES))
    stack.wait_until_running(lab, "n1", ["power", *WEB_RESOURCES])
    time.sleep(3)
    before = {node: len(stack.logs(lab, node).splitlines()) for node in NODES}
    started_at = boottime_ns()
    while boottime_ns() - started_at < MINUTES * 60e9:
        time.sleep(1)
    for node in NODES:
        lines = stack.logs(lab, node).splitlines()[before[node] :]
        assert [line for line in lines if " view-changed:" in line or " link-down:" in line] == []
    assert [event for event in lab.events() if event["event"] == "switch-order"] == []
