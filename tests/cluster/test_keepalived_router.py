"""Migrate a keepalived pair with routes and a virtual server. The server is empty, so the kernel needs no IPVS."""

from __future__ import annotations

import shutil

import pytest

from quorate.lab.lab import PATH
from quorate.lab.stacks import VIRTUAL_IP
from tests.waiting import until

from .keepalived_pair import NODES, documented_commands, pair_plan, switch_to_quorate
from .live import LiveLab, retrying

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]
CONF = f"""
static_routes {{
    blackhole 10.3.0.0/16
}}
vrrp_instance web {{
    interface eth0
    virtual_router_id 51
    priority PRIORITY
    virtual_ipaddress {{
        {VIRTUAL_IP}/24
    }}
    virtual_routes {{
        10.1.0.0/16 dev eth0 src {VIRTUAL_IP}
        10.2.0.0/16 via 192.0.2.9
    }}
}}
virtual_server {VIRTUAL_IP} 8080 {{
    protocol TCP
}}
"""


def routers(lab: LiveLab, network: str) -> list[str]:
    return [node for node in NODES if lab.run(node, ["ip", "route", "show", network]).stdout]


def wait_for_router(lab: LiveLab, node: str, network: str = "10.1.0.0/16") -> None:
    until(retrying(lambda: lab.address_holders(VIRTUAL_IP) == routers(lab, network) == [node]), f"only {node} routes")


def directors(lab: LiveLab) -> list[str]:
    return [node for node in NODES if lab.pids(node, "keepalived", "--check")]


def test_routes_follow_the_address_and_the_director_runs_beside_them() -> None:
    if not all(shutil.which(program, path=PATH) for program in ("keepalived", "nginx")):
        pytest.skip("keepalived or nginx is not installed")
    confs = {"lb1": CONF.replace("PRIORITY", "100"), "lb2": CONF.replace("PRIORITY", "90")}
    lab = LiveLab(pair_plan(confs, [VIRTUAL_IP], {}))
    lab.expect_two_owners(VIRTUAL_IP)  # A keepalived that preempts takes the address before its peer drops it.
    lab.power_on()
    wait_for_router(lab, "lb1")
    switch_to_quorate(lab)
    assert routers(lab, "10.1.0.0/16") == ["lb1"] and directors(lab) == list(NODES)
    until(retrying(lambda: "10.2.0.0/16" in lab.run("lb1", ["crm_mon", "-1V"]).stdout), "the refusal is shown")
    lab.run("lb1", ["ip", "address", "add", "192.0.2.1/24", "dev", "eth0"])
    wait_for_router(lab, "lb1", "10.2.0.0/16")

    lab.run("lb1", ["crm", "--wait", "node", "standby", "lb1"])
    wait_for_router(lab, "lb2")
    assert routers(lab, "10.3.0.0/16") == list(NODES) and directors(lab) == ["lb2"]
    lab.run("lb1", ["crm", "--wait", "node", "online", "lb1"])
    wait_for_router(lab, "lb1")

    for command in documented_commands("Go back to keepalived"):
        lab.run(*command)
    assert routers(lab, "10.1.0.0/16") == ["lb1"] and not directors(lab)
