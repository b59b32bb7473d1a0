"""Set up three nodes as a widely copied article does: without fencing, and with every partition ignoring quorum."""

from __future__ import annotations

import pytest

from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.stacks.configuration import Configuration, virtual_ip_primitive
from tests.messages import has_message
from tests.waiting import until

from .live import SHORT_TOKEN_MS, plan_cluster, retrying, start_cluster

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2", "n3")


def test_nothing_is_started_that_would_run_twice_until_the_operator_accepts_it() -> None:
    stack = QuorateStack()
    lab = start_cluster(plan_cluster(stack, NODES, observe=[VIRTUAL_IP], token_ms=SHORT_TOKEN_MS))
    options = {"stonith-enabled": "false", "no-quorum-policy": "ignore"}
    stack.configure(lab, "n1", Configuration(properties=options, resources=(virtual_ip_primitive(),)))
    until(
        retrying(lambda: has_message(lab.run("n2", ["crm_mon", "-1V"]).stdout, "manager.nodes-undefended")),
        "it is refused",
    )
    lab.cut("n3")
    until(retrying(lambda: stack.online_nodes(lab, "n1") == {"n1", "n2"}), "the cut is seen")
    until(retrying(lambda: stack.online_nodes(lab, "n3") == {"n3"}), "the other side sees it")
    assert lab.address_holdings(VIRTUAL_IP) == {node: [] for node in NODES}
    lab.heal("n3")
    stack.wait_until_online(lab)
    lab.run("n1", ["crm", "configure", "property", "two-nodes-without-defence=accepted"])
    stack.wait_until_running(lab, "n1", ["address"])
    # A partition without quorum now stops its resources, which counts as protection.
    lab.run("n1", ["crm", "configure", "property", "no-quorum-policy=stop"])
    until(retrying(lambda: "WITHOUT ANY DEFENCE" not in lab.run("n2", ["crm_mon", "-1V"]).stdout), "it is over")
