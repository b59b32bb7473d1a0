"""Kill the manager that executes a fencing, or the DC that requested it, while the fence device is still working.

The fencing must stay pending and then complete. When the node is powered on again, it must stay on.
"""

from __future__ import annotations

import dataclasses
import signal
import time

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.stacks.configuration import (
    Configuration,
    cluster_properties,
    fence_device_primitive,
    nginx_primitive,
    virtual_ip_primitive,
)
from tests.waiting import until

from .live import SHORT_TOKEN_MS, LiveLab, plan_web_cluster, retrying
from .settling import wait_until_idle

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2", "n3")
DC, EXECUTOR, VICTIM = NODES
SWITCH_S = 5.0  # The test must kill a manager within this time.


@pytest.fixture
def lab() -> LiveLab:
    stack = QuorateStack()
    plan = dataclasses.replace(
        plan_web_cluster(stack, NODES, token_ms=SHORT_TOKEN_MS),
        switch_delay_s=SWITCH_S,
    )
    lab = LiveLab(plan)
    lab.power_on(DC)  # start it first, so that it is the DC when the others join
    until(retrying(lambda: lab.run(DC, ["crmadmin", "-S", DC], check=False).returncode == 0), "the first is up")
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
    until(retrying(lambda: stack.running_resources(lab, DC).get("power") == {EXECUTOR}), "all is in its place")
    wait_until_idle(stack, lab)
    lab.client_start(VIRTUAL_IP)
    lab.await_answer(boottime_ns(), 30, [VICTIM])
    return lab


@pytest.mark.parametrize("who", [EXECUTOR, DC])
def test_who_dies_in_the_middle_of_a_fencing_leaves_a_debt_that_is_paid(lab: LiveLab, who: str) -> None:
    stack = QuorateStack()
    fault_at = boottime_ns()
    lab.expect_fencing(VICTIM)
    lab.cut(VICTIM)
    until(lambda: lab.orders_since(fault_at), "the switch has its order")
    assert lab.is_on(VICTIM)
    lab.signal(who, signal.SIGKILL, *stack.manager_patterns)
    answer = lab.await_answer(fault_at, 40, [node for node in NODES if node != VICTIM])
    off = min(e["t"] for e in lab.events() if e["event"] == "power" and e["node"] == VICTIM and not e["on"])
    taken = min(
        h.begin for node in (DC, EXECUTOR) for h in lab.address_holdings(VIRTUAL_IP)[node] if h.begin > fault_at
    )
    assert off < taken < answer.started_at + 10**9
    assert {target for _, target in lab.orders_since(fault_at)} == {VICTIM}
    stack.wait_until_online(lab, [DC, EXECUTOR])
    lab.heal(VICTIM)
    lab.power_on(VICTIM)
    stack.wait_until_online(lab)
    back = boottime_ns()
    time.sleep(5)
    assert lab.orders_since(back) == [], "what was owed was of its former boot"
    assert lab.is_on(VICTIM)
    history = lab.run(DC, ["stonith_admin", "--history", VICTIM, "--verbose"]).stdout
    assert f"off of {VICTIM} successful" in history
