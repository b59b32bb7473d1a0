"""Real daemons serve on a harmless virtual IP, which must look like any other address to them and to the kernel.

ntpd and BIND run on both nodes, and bind each address when netlink reports it. One HAProxy on each node binds the
address in advance, and another is a resource that starts after it. `make soak ONLY=files PART=address_daemons` runs these tests.
"""

from __future__ import annotations

import contextlib
import dataclasses
import os
import signal
import sysconfig
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from bench.keepalived_pairs import NODES, STACK, QuoratePair, other_node
from quorate.lab import LaboratoryError
from quorate.lab.stacks import VIRTUAL_IP
from quorate.model import python
from tests import REPO_ROOT
from tests.waiting import until

from .live import LiveLab, retrying

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]

UNPACKED = REPO_ROOT / "build/daemons"  # tests/machines/packages.sh unpacks the packages here.
SBIN = UNPACKED / "usr/sbin"
LIBRARIES = f"LD_LIBRARY_PATH={UNPACKED}/usr/lib/{sysconfig.get_config_var('MULTIARCH')}"
NEIGHBOUR = "neighbour"
CLIENT = str(Path(__file__).with_name("daemon_client.py"))
EVENTS = "/var/log/address-events"
ROUTED_NETWORK = "10.79.0.0/24"
STALL_S = 6  # longer than the token timeout
QUIET_S = 4  # the time in which the cluster could react wrongly

HAPROXY_CONF = """\
global
    maxconn 20
frontend web
    mode http
    timeout client 5s
    bind {}
    http-request return hdr node %[hostname] content-type text/plain string ok
"""
# ntpd has no server, and BIND asks nobody.
FILES = {
    "/etc/daemons/ntp.conf": "disable ntp\ndisable kernel\nrestrict default\nunrestrict default limited\n",
    "/etc/daemons/named.conf": 'options { directory "/run"; recursion no; dnssec-validation no; }; controls {};\n',
    "/etc/daemons/haproxy.cfg": HAPROXY_CONF.format(f"{VIRTUAL_IP}:8080 transparent"),
    "/etc/daemons/dependent.cfg": HAPROXY_CONF.format(f"{VIRTUAL_IP}:8081"),
}
BOOT_COMMANDS = (
    f"ip -4 -oneline monitor address >>{EVENTS}",
    # The nodes share the host's clock, so ntpd must not have the right to set it.
    f"setpriv --bounding-set=-sys_time,-sys_nice --inh-caps=-all {SBIN}/ntpd -n -c /etc/daemons/ntp.conf",
    f"{SBIN}/named -g -n 1 -c /etc/daemons/named.conf",
    f"{SBIN}/haproxy -f /etc/daemons/haproxy.cfg",
)
DEPENDENT = f"""\
primitive proxy ocf:heartbeat:anything meta overlap=harmless op monitor interval=10s \
    params binfile=/usr/bin/env cmdline_options="{LIBRARIES} {SBIN}/haproxy -f /etc/daemons/dependent.cfg"
colocation proxy-with-address inf: proxy address
order address-before-proxy Mandatory: address proxy
"""


@pytest.fixture(scope="module")
def pair() -> QuoratePair:
    if problem := STACK.missing_prerequisite():
        pytest.skip(problem)
    if not all((SBIN / name).exists() for name in ("ntpd", "named", "haproxy")):
        pytest.skip("ntpd, BIND and HAProxy are not unpacked: sh tests/machines/packages.sh daemons")
    plan = QuoratePair.plan(link_count=1)
    plan = dataclasses.replace(
        plan,
        nodes=(*NODES, NEIGHBOUR),
        node_boot={NEIGHBOUR: ()},
        boot=(*plan.boot, *(("env", LIBRARIES, "sh", "-c", f"exec {command}") for command in BOOT_COMMANDS)),
        files=plan.files | {path: (text, 0o644) for path, text in FILES.items()},
    )
    pair = QuoratePair(LiveLab(plan))
    pair.start()
    pair.lab.run(NODES[0], ["crm", "configure", "load", "update", "-"], input=DEPENDENT)
    return pair


def check_daemons(pair: QuoratePair, node: str) -> bool:
    """Return True if all daemons answer from this node. Raises LaboratoryError otherwise."""
    if failures := pair.lab.run(NEIGHBOUR, python.script_argv(CLIENT, VIRTUAL_IP, node)).stdout:
        raise LaboratoryError(failures)
    return True


def await_daemons(pair: QuoratePair, node: str) -> None:
    until(retrying(lambda: check_daemons(pair, node)), f"all daemons answer from {node}", pause=0.5)


@contextlib.contextmanager
def stalled(pair: QuoratePair, *nodes: str) -> Iterator[None]:
    """Stop the cluster software of these nodes, but neither the daemons nor the monitor."""
    pids: set[int] = set()
    for node in nodes:
        spared = (pair.lab.pids(node, word) for word in ("nginx: ", str(SBIN), "monitor address"))
        pids |= set(pair.lab.pids(node, "")).difference(*spared)
        assert pids & set(pair.lab.pids(node, *STACK.manager_patterns))

    def send(number: signal.Signals) -> None:
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):  # It was an agent, and has exited.
                os.kill(pid, number)

    send(signal.SIGSTOP)
    try:
        yield
    finally:
        send(signal.SIGCONT)


@contextlib.contextmanager
def undisturbed_holder(pair: QuoratePair) -> Iterator[str]:
    """Yield the holder. Afterwards no kernel may have reported an address, and a route with that source must remain."""
    lab, holder = pair.lab, pair.await_health()
    await_daemons(pair, holder)
    lab.run(holder, ["ip", "route", "replace", ROUTED_NETWORK, "dev", "eth0", "src", VIRTUAL_IP])
    events, daemons = {node: lab.read(node, EVENTS) for node in NODES}, lab.pids(holder, str(SBIN))
    assert VIRTUAL_IP in events[holder], "the monitor has missed the start"
    yield holder
    time.sleep(QUIET_S)
    assert pair.await_health() == holder
    assert VIRTUAL_IP in lab.run(holder, ["ip", "route", "show", ROUTED_NETWORK]).stdout
    assert [lab.read(node, EVENTS).removeprefix(events[node]) for node in NODES] == ["", ""]
    assert "valid_lft forever" in lab.run(holder, ["ip", "address", "show", "to", VIRTUAL_IP]).stdout
    assert lab.pids(holder, str(SBIN)) == daemons
    check_daemons(pair, holder)


def test_the_daemons_serve_after_a_power_cut(pair: QuoratePair) -> None:
    holder = pair.await_health()
    with pair.powered_off(holder):
        await_daemons(pair, other_node(holder))
    await_daemons(pair, pair.await_health())


def test_the_daemons_serve_during_and_after_a_stall_of_the_holder(pair: QuoratePair) -> None:
    holder = pair.await_health()
    pair.lab.expect_two_owners(VIRTUAL_IP)
    with stalled(pair, holder):
        await_daemons(pair, other_node(holder))
    holder = pair.await_health()
    await_daemons(pair, holder)
    assert not pair.lab.pids(other_node(holder), "dependent.cfg")


def test_a_stall_of_all_nodes_removes_nothing(pair: QuoratePair) -> None:
    with undisturbed_holder(pair) as holder, stalled(pair, *NODES):
        time.sleep(STALL_S)
        check_daemons(pair, holder)


def test_reloads_leave_the_address_alone(pair: QuoratePair) -> None:
    with undisturbed_holder(pair):
        for node in NODES:
            pair.lab.run(node, ["quorate", "reload"], timeout=900)


def test_maintenance_leaves_the_address_alone(pair: QuoratePair) -> None:
    with undisturbed_holder(pair) as holder:
        for command in (
            "configure property maintenance-mode=true",
            "configure property maintenance-mode=false",
            f"node maintenance {holder}",
            f"node ready {holder}",
            "resource unmanage address",
            "resource manage address",
            "resource refresh address",
        ):
            pair.lab.run(holder, ["crm", "--wait", *command.split()])


def test_the_daemons_serve_again_after_a_network_manager_has_deleted_the_address(pair: QuoratePair) -> None:
    pair.lab.run(pair.await_health(), ["ip", "address", "delete", f"{VIRTUAL_IP}/24", "dev", "eth0"])
    await_daemons(pair, pair.await_health())
