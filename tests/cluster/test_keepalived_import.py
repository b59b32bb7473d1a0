"""Migrate a real keepalived pair with the commands of docs/recipes/keepalived-import.md, while a client uses its address."""

from __future__ import annotations

import shutil

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.lab import PATH
from quorate.lab.stacks import VIRTUAL_IP
from tests.waiting import make_punctual, until

from .keepalived_pair import (
    GAP_NS_MAX,
    NODES,
    REQUEST_INTERVAL_NS,
    documented_commands,
    longest_gap_ns,
    pair_plan,
    switch_to_quorate,
)
from .live import LiveLab, retrying

pytestmark = pytest.mark.namespaces
CONF = f"""
vrrp_script healthy {{
    script "/usr/bin/test ! -e /var/lib/sick"
    weight -20
}}
vrrp_instance web {{
    interface eth0
    virtual_router_id 51
    priority PRIORITY
    virtual_ipaddress {{
        {VIRTUAL_IP} label eth0:web
    }}
    track_script {{
        healthy
    }}
    notify /etc/keepalived/record root
}}
"""
RECORD = '#!/bin/sh\necho "$@" >>/var/log/transitions\n'


@pytest.fixture
def lab() -> LiveLab:
    if not all(shutil.which(program, path=PATH) for program in ("keepalived", "nginx")):
        pytest.skip("keepalived or nginx is not installed")
    confs = {"lb1": CONF.replace("PRIORITY", "100"), "lb2": CONF.replace("PRIORITY", "90")}
    lab = LiveLab(pair_plan(confs, [VIRTUAL_IP], {"/etc/keepalived/record": RECORD}))
    lab.expect_two_owners(VIRTUAL_IP)  # A keepalived that preempts takes the address before its peer drops it.
    lab.power_on()
    lab.client_start(VIRTUAL_IP, every_ms=REQUEST_INTERVAL_NS / 1e6)
    wait_for_holder(lab, "lb1")
    wait_for_transitions(lab, "INSTANCE web MASTER 100", "INSTANCE web BACKUP 90")
    for pid in lab.pids("lb1", "nginx: worker"):
        make_punctual(pid)  # A server that waits for the CPU would look like a missing address.
    return lab


def wait_for_holder(lab: LiveLab, node: str) -> None:
    until(retrying(lambda: lab.address_holders(VIRTUAL_IP) == [node]), f"only {node} holds the address")
    lab.await_answer(boottime_ns(), 30, [node])


def transitions(lab: LiveLab, node: str) -> list[str]:
    return lab.run(node, ["cat", "/var/log/transitions"]).stdout.splitlines()


def wait_for_transitions(lab: LiveLab, *last_lines: str) -> None:
    until(
        retrying(lambda: tuple(line for node in NODES for line in transitions(lab, node)[-1:]) == last_lines),
        f"the nodes' last notifications are {last_lines}",
    )


def test_the_address_is_served_during_the_switch_and_fails_over_afterwards(lab: LiveLab) -> None:
    started_at, calls = boottime_ns(), [transitions(lab, node) for node in NODES]
    switch_to_quorate(lab)
    assert longest_gap_ns(lab, started_at) < GAP_NS_MAX
    assert lab.address_holders(VIRTUAL_IP) == ["lb1"] and not any(
        lab.pids(node, "keepalived", "--dont-fork") for node in NODES
    )
    assert [transitions(lab, node) for node in NODES] == calls
    assert "Failed" not in lab.run("lb1", ["crm_mon", "-1"]).stdout

    lab.run("lb1", ["touch", "/var/lib/sick"])
    wait_for_holder(lab, "lb2")
    lab.run("lb1", ["crm_resource", "--wait"])
    wait_for_transitions(lab, "INSTANCE web BACKUP 80", "INSTANCE web MASTER 90")
    lab.run("lb1", ["rm", "/var/lib/sick"])
    wait_for_holder(lab, "lb1")
    lab.power_off("lb1")
    wait_for_holder(lab, "lb2")


def test_the_undo_gives_the_address_back_to_keepalived(lab: LiveLab) -> None:
    def try_with_a_broken_script() -> None:
        lab.run("lb1", ["chmod", "644", "/etc/keepalived/record"])
        refusal = lab.run("lb2", ["quorate", "import", "--from", "keepalived", "switch"], check=False)
        assert "on lb1: /etc/keepalived/record is not executable" in refusal.stderr
        assert all(lab.pids(node, "keepalived", "--dont-fork") for node in NODES)
        lab.run("lb1", ["chmod", "755", "/etc/keepalived/record"])

    started_at = boottime_ns()
    switch_to_quorate(lab, try_with_a_broken_script)
    release, on_holder, on_backup = documented_commands("Go back to keepalived")
    assert "manage --undo" in lab.run(*on_holder, check=False).stderr
    lab.run(*release)
    assert "on lb1 first" in lab.run(*on_backup, check=False).stderr
    for command in (on_holder, on_backup):
        assert "keepalived runs again" in lab.run(*command).stdout
    assert longest_gap_ns(lab, started_at) < GAP_NS_MAX
    assert lab.address_holders(VIRTUAL_IP) == ["lb1"] and not any(lab.pids(node, "quorated") for node in NODES)
    lab.power_off("lb1")
    wait_for_holder(lab, "lb2")
