"""Test that `quorate explain --incident` shows the whole chain from a user's command over a failed stop to fencing."""

from __future__ import annotations

import pytest

from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.configuration import Configuration, cluster_properties, fence_device_primitive, primitive
from tests.waiting import until

from .live import LiveLab, plan_cluster, retrying, start_cluster
from .settling import wait_until_idle, wait_until_recorded

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2", "n3")
WORDS = "the disk does not answer"
SCRIPT = f"""#!/bin/sh
state=/run/stubborn
case "$1" in
start) touch $state;;
status) test -e $state || exit 3;;
stop) if test -e /run/stuck; then echo "{WORDS}" >&2; exit 1; fi; rm -f $state;;
esac
"""


@pytest.fixture
def lab() -> LiveLab:
    stack = QuorateStack()
    lab = start_cluster(plan_cluster(stack, NODES, files={"/etc/init.d/stubborn": (SCRIPT, 0o755)}))
    service = primitive("service", "lsb:stubborn", {}, [("monitor", "10s", "20s")])
    stack.configure(
        lab,
        "n1",
        Configuration(properties=cluster_properties(NODES), resources=(fence_device_primitive(NODES), service)),
    )
    stack.wait_until_running(lab, "n1", ["service"])
    wait_until_idle(stack, lab)
    return lab


def test_a_failed_stop_is_reported_with_the_output_of_the_agent(lab: LiveLab) -> None:
    stack = QuorateStack()
    active = lab.run("n1", ["crm_resource", "--locate", "-r", "service", "-Q"]).stdout.split()[0]
    other = next(node for node in NODES if node != active)
    lab.expect_fencing(active)
    lab.run(active, ["touch", "/run/stuck"])
    lab.run(other, ["crm", "resource", "move", "service", other, "force"], check=False)
    until(retrying(lambda: stack_runs(lab, other, active)), "the service runs elsewhere")
    survivors = [node for node in NODES if node != active]
    wait_until_idle(stack, lab, survivors)
    for node in survivors:
        wait_until_recorded(lab, node)
    account = lab.run(other, ["quorate", "explain", "--incident"]).stdout
    steps = [
        "Unavailable: service for",
        "changed the configuration (crm resource move service",
        f"stop of service on {active} FAILED",
        f"{active} is to be fenced",
        f"{active} IS FENCED",
        f"service started on {other}",
    ]
    positions = [account.find(step) for step in steps]
    assert -1 not in positions and positions == sorted(positions), account
    assert WORDS in account


def stack_runs(lab: LiveLab, viewer: str, former: str) -> bool:
    nodes = lab.run(viewer, ["crm_resource", "--locate", "-r", "service", "-Q"], check=False).stdout.split()
    return bool(nodes) and former not in nodes
