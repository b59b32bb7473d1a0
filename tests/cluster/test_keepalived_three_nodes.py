"""Migrate three real keepalived machines, go back, and find one that was left out."""

from __future__ import annotations

import dataclasses
import shutil
import subprocess
from collections.abc import Sequence

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.lab import PATH
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from tests.waiting import make_punctual, until

from .keepalived_pair import GAP_NS_MAX, REQUEST_INTERVAL_NS, longest_gap_ns
from .live import LiveLab, plan_web_cluster, retrying

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]
NODES = ("lb1", "lb2", "lb3")
IMPORT = ("quorate", "import", "--from", "keepalived")
CONF = """
vrrp_instance web {{
    interface eth0
    virtual_router_id 51
    priority {priority}
    virtual_ipaddress {{
        {ip}
    }}
    notify /etc/record root
}}
vrrp_instance cloud {{
    interface eth0
    virtual_router_id 52
    priority {priority}
    notify /etc/record root
}}
"""


@pytest.fixture
def lab() -> LiveLab:
    if not all(shutil.which(program, path=PATH) for program in ("keepalived", "nginx")):
        pytest.skip("keepalived or nginx is not installed")
    plan = plan_web_cluster(QuorateStack(), NODES, like_production=True)
    confs = {node: (CONF.format(priority=200 - 80 * rank, ip=VIRTUAL_IP), 0o644) for rank, node in enumerate(NODES)}
    files = {path: content for path, content in plan.files.items() if not path.startswith("/etc/quorate/")}
    files |= {f"/var/lib/{node}.conf": conf for node, conf in confs.items()}
    files["/etc/record"] = ('#!/bin/sh\necho "$2 $3" >>/var/log/transitions\n', 0o755)
    node_files = {node: {"/etc/keepalived/keepalived.conf": conf} for node, conf in confs.items()}
    boot = (("/usr/sbin/nginx",), ("/usr/bin/env", "TMPDIR=/run", "/usr/sbin/keepalived", "--dont-fork"))
    lab = LiveLab(dataclasses.replace(plan, files=files, node_files=node_files, boot=boot))
    lab.expect_two_owners(VIRTUAL_IP)  # A keepalived that preempts takes the address before its peer drops it.
    lab.power_on()
    lab.client_start(VIRTUAL_IP, every_ms=REQUEST_INTERVAL_NS / 1e6)
    wait_for_master(lab, "lb1")
    for pid in lab.pids("lb1", "nginx: worker"):
        make_punctual(pid)
    return lab


def transitions(lab: LiveLab, node: str) -> list[str]:
    return lab.run(node, ["cat", "/var/log/transitions"]).stdout.splitlines()


def wait_for_master(lab: LiveLab, node: str) -> None:
    until(retrying(lambda: sorted(transitions(lab, node)[-2:]) == ["cloud MASTER", "web MASTER"]), f"{node} is master")
    lab.await_answer(boottime_ns(), 30, [node])


def switch(lab: LiveLab, peers: Sequence[str]) -> None:
    """Import lb1 and the peers. quorate starts last on lb1, and `switch` is typed there first."""
    options = [f"--peer={peer}=10.77.0.{peer[-1]} --peer-conf=/var/lib/{peer}.conf" for peer in peers]
    lab.run("lb1", [*IMPORT, *" ".join(options).split()])
    with lab.popen("lb1", ["quorate", "invite", *peers], stdout=subprocess.PIPE, text=True) as inviting:
        assert inviting.stdout is not None
        for peer in peers:
            code = next(line.split()[-1] for line in inviting.stdout if "quorate join" in line)
            assert "keepalived switch" in lab.run(peer, ["quorate", "join", "10.77.0.1"], input=code).stdout
        assert inviting.wait(60) == 0
    for node in (*peers, "lb1"):
        if node == "lb1" and len(peers) > 1:
            until(retrying(lambda: "with quorum" in lab.run("lb2", ["crm_mon", "-1"]).stdout), "quorum")
        lab.popen(node, ["systemctl", "enable", "--now", "quorate"])
        until(retrying(lambda name=node: lab.run(name, ["crm_mon", "-1"])), "quorate runs")  # type: ignore[misc]
    switching = lab.popen("lb1", [*IMPORT, "switch"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    for peer in peers:
        lab.run(peer, [*IMPORT, "switch"])
    output = switching.communicate(timeout=120)[0]
    assert switching.returncode == 0, output


def undo(lab: LiveLab, nodes: Sequence[str]) -> None:
    for node in nodes:
        assert "warning" not in lab.run(node, [*IMPORT, "switch", "--undo"]).stdout
        assert "undone" in lab.run(node, [*IMPORT, "--undo"]).stdout


def test_three_nodes_switch_and_go_back_without_a_gap(lab: LiveLab) -> None:
    started_at, calls = boottime_ns(), [transitions(lab, node) for node in NODES]
    switch(lab, NODES[1:])
    assert "warning" not in lab.run("lb3", [*IMPORT, "manage"]).stdout
    lab.run("lb1", ["crm_resource", "--wait"])
    lab.run("lb2", [*IMPORT, "manage", "--undo"])
    assert "on lb1 first" in lab.run("lb3", [*IMPORT, "switch", "--undo"], check=False).stderr
    assert [transitions(lab, node) for node in NODES] == calls
    undo(lab, NODES)
    assert longest_gap_ns(lab, started_at) < GAP_NS_MAX


def test_a_machine_that_was_left_out_is_found_and_becomes_a_node(lab: LiveLab) -> None:
    switch(lab, ["lb2"])
    assert f"10.77.0.3 advertises {VIRTUAL_IP}" in lab.run("lb1", [*IMPORT, "manage"], check=False).stderr
    undo(lab, NODES[:2])
    switch(lab, NODES[1:])
    lab.run("lb1", [*IMPORT, "manage"])
    for node, successor in (("lb1", "lb2"), ("lb2", "lb3")):
        lab.power_off(node)
        wait_for_master(lab, successor)
