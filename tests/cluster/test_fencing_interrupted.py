"""Kill the manager that executes a fencing, or the DC that requested it, while the fence device is still working.

The fencing must stay pending and then complete. When the node is powered on again, it must stay on.
"""

from __future__ import annotations

import dataclasses
import signal
import time
from collections.abc import Iterator

import pytest

from quorate.lab import Laboratory
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack, web_server_files
from quorate.lab.stacks.configuration import (
    Configuration,
    cluster_properties,
    fence_device_primitive,
    nginx_primitive,
    virtual_ip_primitive,
)

from .settling import wait_until_idle

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2", "n3")
DC, EXECUTOR, VICTIM = NODES
SWITCH_S = 5.0  # The test must kill a manager within this time.


@pytest.fixture
def lab() -> Iterator[Laboratory]:
    stack = QuorateStack()
    if problem := stack.missing_prerequisite():
        pytest.skip(problem)
    plan = dataclasses.replace(
        stack.plan(NODES, observe=[VIRTUAL_IP], files=web_server_files()), switch_delay_s=SWITCH_S
    )
    with Laboratory(plan) as lab:
        lab.power_on(DC)  # start it first, so that it is the DC when the others join
        stack.wait_until("the first is up", lambda: lab.run(DC, ["crmadmin", "-S", DC], check=False).returncode == 0)
        lab.power_on()
        stack.wait_until_online(lab)
        places = "".join(
            f'<rsc_location id="place-{resource}" rsc="{resource}" node="{node}" score="100"/>'
            for resource, node in (("power", EXECUTOR), ("web", VICTIM))
        )
        configuration = Configuration(
            properties=cluster_properties(NODES),
            resources=(
                fence_device_primitive(NODES),
                f'<group id="web">{virtual_ip_primitive()}{nginx_primitive()}</group>',
            ),
            constraints=(places,),
        )
        stack.configure(lab, DC, configuration)
        stack.wait_until("all is in its place", lambda: stack.running_resources(lab, DC).get("power") == {EXECUTOR})
        wait_until_idle(stack, lab)
        lab.client_start(VIRTUAL_IP)
        lab.await_answer(boottime_ns(), 30, [VICTIM])
        yield lab
        assert lab.overlapping_holdings(VIRTUAL_IP) == []


def orders(lab: Laboratory, since: int) -> list[dict[str, object]]:
    return [e for e in lab.events() if e["event"] == "switch-order" and e["t"] >= since]


@pytest.mark.parametrize("who", [EXECUTOR, DC])
def test_who_dies_in_the_middle_of_a_fencing_leaves_a_debt_that_is_paid(lab: Laboratory, who: str) -> None:
    stack = QuorateStack()
    fault_at = boottime_ns()
    lab.cut(VICTIM)
    stack.wait_until(
        "the switch has its order", lambda: orders(lab, fault_at), timeout=15, interval_s=0.02, backs_off=False
    )
    assert lab.is_on(VICTIM)
    lab.signal(who, signal.SIGKILL, *stack.manager_patterns)
    answer = lab.await_answer(fault_at, 40, [node for node in NODES if node != VICTIM])
    off = min(e["t"] for e in lab.events() if e["event"] == "power" and e["node"] == VICTIM and not e["on"])
    taken = min(
        h.begin for node in (DC, EXECUTOR) for h in lab.address_holdings(VIRTUAL_IP)[node] if h.begin > fault_at
    )
    assert off < taken < answer.started_at + 10**9
    assert {order["plug"] for order in orders(lab, fault_at)} == {VICTIM}
    stack.wait_until_online(lab, [DC, EXECUTOR])
    lab.heal(VICTIM)
    lab.power_on(VICTIM)
    stack.wait_until_online(lab)
    back = boottime_ns()
    time.sleep(5)
    assert orders(lab, back) == [], "what was owed was of its former boot"
    assert lab.is_on(VICTIM)
    history = lab.run(DC, ["stonith_admin", "--history", VICTIM, "--verbose"]).stdout
    assert f"off of {VICTIM} successful" in history
