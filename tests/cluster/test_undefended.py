"""Set up three nodes as a widely copied article does: without fencing, and with every partition ignoring quorum."""

from __future__ import annotations

import pytest

from quorate.lab import Laboratory
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.stacks.configuration import Configuration, virtual_ip_primitive
from tests.messages import has_message

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2", "n3")


def test_nothing_is_started_that_would_run_twice_until_the_operator_accepts_it() -> None:
    stack = QuorateStack()
    if problem := stack.missing_prerequisite():
        pytest.skip(problem)
    with Laboratory(stack.plan(NODES, observe=[VIRTUAL_IP])) as lab:
        lab.power_on()
        stack.wait_until_online(lab)
        options = {"stonith-enabled": "false", "no-quorum-policy": "ignore"}
        stack.configure(lab, "n1", Configuration(properties=options, resources=(virtual_ip_primitive(),)))
        stack.wait_until(
            "it is refused", lambda: has_message(lab.run("n2", ["crm_mon", "-1"]).stdout, "manager.nodes-undefended")
        )
        lab.cut("n3")
        stack.wait_until("the cut is seen", lambda: stack.online_nodes(lab, "n1") == {"n1", "n2"})
        stack.wait_until("the other side sees it", lambda: stack.online_nodes(lab, "n3") == {"n3"})
        assert lab.address_holdings(VIRTUAL_IP) == {node: [] for node in NODES}
        lab.heal("n3")
        stack.wait_until_online(lab)
        lab.run("n1", ["crm", "configure", "property", "two-nodes-without-defence=accepted"])
        stack.wait_until_running(lab, "n1", ["address"])
        # A partition without quorum now stops its resources, which counts as protection.
        lab.run("n1", ["crm", "configure", "property", "no-quorum-policy=stop"])
        stack.wait_until("it is over", lambda: "WITHOUT ANY DEFENCE" not in lab.run("n2", ["crm_mon", "-1"]).stdout)
