"""Test that `quorate explain --incident` shows the whole chain from a user's command over a failed stop to fencing."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from quorate.lab import Laboratory
from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.configuration import Configuration, cluster_properties, fence_device_primitive, primitive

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
def lab() -> Iterator[Laboratory]:
    stack = QuorateStack()
    if problem := stack.missing_prerequisite():
        pytest.skip(problem)
    with Laboratory(stack.plan(NODES, files={"/etc/init.d/stubborn": (SCRIPT, 0o755)})) as lab:
        lab.power_on()
        stack.wait_until_online(lab)
        service = primitive("service", "lsb:stubborn", {}, [("monitor", "10s", "20s")])
        stack.configure(
            lab,
            "n1",
            Configuration(properties=cluster_properties(NODES), resources=(fence_device_primitive(NODES), service)),
        )
        stack.wait_until_running(lab, "n1", ["service"])
        wait_until_idle(stack, lab)
        yield lab


def test_a_failed_stop_is_reported_with_the_output_of_the_agent(lab: Laboratory) -> None:
    stack = QuorateStack()
    active = lab.run("n1", ["crm_resource", "--locate", "-r", "service", "-Q"]).stdout.split()[0]
    other = next(node for node in NODES if node != active)
    lab.run(active, ["touch", "/run/stuck"])
    lab.run(other, ["crm", "resource", "move", "service", other, "force"], check=False)
    stack.wait_until("the service runs elsewhere", lambda: stack_runs(lab, other, active), timeout=120)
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


def stack_runs(lab: Laboratory, viewer: str, former: str) -> bool:
    nodes = lab.run(viewer, ["crm_resource", "--locate", "-r", "service", "-Q"], check=False).stdout.split()
    return bool(nodes) and former not in nodes
