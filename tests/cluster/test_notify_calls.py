"""A real keepalived pair and its import go through the same faults, and must make the same calls of notify scripts."""

from __future__ import annotations

import dataclasses
import shutil
import signal
import time
from collections.abc import Iterator

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.lab import PATH
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.stacks.configuration import Configuration, cluster_properties, fence_device_primitive
from quorate.model.ids import SECOND
from tests.waiting import until

from .keepalived_pair import NODES, pair_plan, switch_to_quorate
from .live import LiveLab, plan_cluster, start_cluster

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]
PRIORITIES = {"lb1": 100, "lb2": 90}
CONF = f"""
vrrp_script healthy {{
    script "/usr/bin/test ! -e /var/lib/sick"
}}
vrrp_sync_group all {{
    group {{
        web
    }}
    notify /etc/record root
}}
vrrp_instance web {{
    interface eth0
    virtual_router_id 51
    priority PRIORITY
    virtual_ipaddress {{
        {VIRTUAL_IP}
    }}
    track_script {{
        healthy
    }}
    track_interface {{
        uplink
    }}
    notify_fault "/etc/record 'a fault'" root
    notify /etc/record root
}}
"""
# The scripts run side by side, so their PIDs give their order. They are slow, and they fail.
RECORD = '#!/bin/sh\necho "$$ $# $*" >>/var/log/calls\nsleep 20\nexit 1\n'
BOOT = """#!/bin/sh
ip link add uplink up type veth peer name far-end
ip link set far-end up
[ ! -e /etc/quorate/quorate.toml ] || exec quorate run
sleep "$(test "$(uname -n)" = lb1 && echo 1 || echo 3)"
exec keepalived --dont-fork --log-console
"""
FAULTS = {
    "touch /var/lib/sick": "rm /var/lib/sick",
    "ip link set far-end down": "ip link set far-end up",
    "ip link set eth0 down": "ip link set eth0 up",
}
SILENT_COMMANDS = (
    "quorate reload",
    "crm_resource --refresh",
    "crm resource param check-healthy set fall 2",
    "crm resource param notifier-all set patience 2",
    "crm resource restart notifier-all-clone",
    "quorate import --from keepalived manage --undo",
    "quorate import --from keepalived manage",
)
QUIET_SECONDS = 5  # This is longer than an election.


@pytest.fixture
def lab() -> LiveLab:
    if not shutil.which("keepalived", path=PATH):
        pytest.skip("keepalived is not installed")
    confs = {node: CONF.replace("PRIORITY", str(priority)) for node, priority in PRIORITIES.items()}
    plan = pair_plan(confs, [VIRTUAL_IP], {"/etc/record": RECORD, "/etc/boot": BOOT})
    lab = LiveLab(dataclasses.replace(plan, boot=(("/etc/boot",),)))
    lab.expect_two_owners(VIRTUAL_IP)  # A keepalived that preempts takes the address before its peer drops it.
    lab.power_on()
    return lab


def calls_of(node: str, states: str) -> Iterator[str]:
    for state in states.split():
        if state == "FAULT":
            yield "1 a fault"
        yield from (f"4 INSTANCE web {state} {PRIORITIES[node]}", f"4 GROUP all {state} 0")


def recorded_calls(lab: LiveLab, node: str) -> list[str]:
    lines = lab.run(node, ["sort", "-n", "/var/log/calls"], check=False).stdout.splitlines()
    return [line.partition(" ")[2] for line in lines]


def expect_states(lab: LiveLab, cause: str, **states: str) -> None:
    """Check that the nodes have entered these states since the last call of this function, and no others."""
    expected_calls = {node: list(calls_of(node, states.get(node, ""))) for node in NODES}
    deadline = boottime_ns() + 60 * SECOND
    for node, calls in expected_calls.items():
        while len(recorded_calls(lab, node)) < len(calls) and boottime_ns() < deadline:
            time.sleep(0.5)
    time.sleep(QUIET_SECONDS)
    assert {node: recorded_calls(lab, node) for node in NODES} == expected_calls, cause
    for node in NODES:
        lab.run(node, ["rm", "-f", "/var/log/calls"])


def run_and_expect(lab: LiveLab, node: str, command: str, **states: str) -> None:
    lab.run(node, ["sh", "-c", command], timeout=120)
    expect_states(lab, f"{node}: {command}", **states)


@pytest.mark.parametrize("is_imported", [False, True], ids=["original", "imported"])
def test_the_calls_through_all_faults(lab: LiveLab, is_imported: bool) -> None:
    expect_states(lab, "the first boot", lb1="BACKUP MASTER", lb2="BACKUP")
    if is_imported:
        switch_to_quorate(lab)
        expect_states(lab, "the import")
        for command in SILENT_COMMANDS:
            run_and_expect(lab, "lb1", command)
        assert lab.signal("lb1", signal.SIGKILL, "quorated")
        expect_states(lab, "a killed manager")
    stop = "quorate stop" if is_imported else "kill $(cat /run/keepalived.pid)"
    for node, peer_gain, recovery in (
        ("lb2", {}, {"lb2": "BACKUP"}),
        ("lb1", {"lb2": "MASTER"}, {"lb1": "BACKUP MASTER", "lb2": "BACKUP"}),
    ):
        for fault, repair in FAULTS.items():
            run_and_expect(lab, node, fault, **{node: "FAULT"}, **peer_gain)
            run_and_expect(lab, node, repair, **recovery)
        run_and_expect(lab, node, stop, **{node: "STOP"}, **peer_gain)
        lab.power_off(node)
        lab.power_on(node)
        expect_states(lab, f"a boot of {node}", **recovery)


# An address whose stop can fail, or without `ip`, a member that takes longer to start than a release may take.
MEMBER_AGENT = """#!/bin/sh
marker=/run/started-$OCF_RESOURCE_INSTANCE
case $1 in
meta-data) echo '<resource-agent name="address"><parameters><parameter name="ip"/></parameters></resource-agent>';;
monitor) test -e $marker || exit 7;;
start) if [ "$OCF_RESKEY_ip" ]; then ip address replace $OCF_RESKEY_ip/24 dev eth0; else sleep 4; fi; touch $marker;;
stop) [ ! -e /run/stuck ] || [ -z "$OCF_RESKEY_ip" ] || exit 1
    [ -z "$OCF_RESKEY_ip" ] || ip address del $OCF_RESKEY_ip/24 dev eth0; rm -f $marker;;
esac
"""
GROUP = """
primitive first ocf:test:address params ip=10.77.0.101
primitive second ocf:test:address params ip=10.77.0.102 op stop interval=0 timeout=20s on-fail=block
primitive slow ocf:test:address
primitive member ocf:quorate:notify meta kill-leftovers=false
group web first second slow member
location home web 50: lb1
primitive notifier ocf:quorate:notifier meta kill-leftovers=false op monitor interval=1s \
    params member=member ip=10.77.0.101 nics=eth0 scripts="instance=web notify=/etc/record notify_user=root"
clone notifiers notifier
"""


def test_backup_waits_for_a_restart_but_not_for_an_address_that_cannot_stop() -> None:
    stack, agents = QuorateStack(), "/usr/lib/ocf/resource.d"
    files = {"/etc/record": (RECORD, 0o755), "/etc/agents/address": (MEMBER_AGENT, 0o755)}
    lab = start_cluster(plan_cluster(stack, NODES, files=files))
    install = f"cp -a {agents} /run/agents && cp -a /etc/agents /run/agents/test && mount --bind /run/agents {agents}"
    for node in NODES:
        lab.run(node, ["sh", "-c", install])
    stack.configure(
        lab, "lb1", Configuration(properties=cluster_properties(NODES), resources=(fence_device_primitive(NODES),))
    )
    lab.run("lb1", ["crm", "-F", "--wait", "configure", "load", "update", "-"], input=GROUP)
    calls = [f"4 INSTANCE web {state} 100" for state in ("BACKUP", "MASTER")]
    until(lambda: recorded_calls(lab, "lb1") == calls, "lb1 is master")
    for command in ("resource restart slow", "configure delete first", "resource restart slow"):
        lab.run("lb1", ["crm", "-F", "--wait", *command.split()])
        assert recorded_calls(lab, "lb1") == calls, command
    lab.run("lb1", ["sh", "-c", "touch /run/stuck; crm resource move web lb2"])
    moved_at = boottime_ns()
    until(lambda: recorded_calls(lab, "lb1") == [*calls, calls[0]], "lb1 is backup")
    assert boottime_ns() - moved_at < 8 * SECOND
