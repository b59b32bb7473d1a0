"""Rename a stopped node, run a service on it, and power it off. Its fence device must still be found."""

from __future__ import annotations

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.stacks.configuration import WEB_RESOURCES, web_group_configuration
from tests.waiting import until

from .live import SHORT_TOKEN_MS, plan_web_cluster, retrying, start_cluster
from .settling import wait_until_exited

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2")


def test_a_renamed_node_is_fenced_when_it_dies() -> None:
    stack = QuorateStack()
    lab = start_cluster(plan_web_cluster(stack, NODES, token_ms=SHORT_TOKEN_MS))
    stack.configure(lab, "n1", web_group_configuration(NODES))
    stack.wait_until_running(lab, "n1", WEB_RESOURCES)
    lab.client_start(VIRTUAL_IP)
    lab.run("n1", ["crm", "configure", "location", "there", "web", "1000:", "n2"])
    lab.await_answer(boottime_ns(), 60, ["n2"])

    lab.run("n1", ["quorate", "stop", "--node", "n2", "--force"], timeout=120)
    until(retrying(lambda: "n2" not in stack.online_nodes(lab, "n1")), "n2 has left")
    wait_until_exited(stack, lab, "n2")
    lab.run("n1", ["quorate", "node", "rename", "n2", "db2", "--yes"])
    lab.power_off("n2")
    lab.power_on("n2")
    until(retrying(lambda: stack.online_nodes(lab, "n1") == {"n1", "db2"}), "it is back as db2")
    # The constraint uses the new name, but the machine still answers with the old one.
    lab.await_answer(boottime_ns(), 60, ["n2"])

    lab.run("n1", ["crm_resource", "--wait"])
    fault_at = boottime_ns()
    lab.power_off("n2")
    lab.await_answer(fault_at, 60, ["n1"])
    assert {event["plug"] for event in lab.events_since("switch-order", fault_at)} == {"n2"}
    assert lab.overlapping_holdings(VIRTUAL_IP) == []
