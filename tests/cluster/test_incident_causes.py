"""Test that `quorate explain --incident` names the real first cause on every node: a kernel event or a
signal's sender.
"""

from __future__ import annotations

import re

import pytest

from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.configuration import Configuration, cluster_properties, fence_device_primitive, primitive
from tests.waiting import until

from .live import LiveLab, plan_cluster, retrying, start_cluster

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]  # `make soak`

NODES = ("n1", "n2")
# If /run/victim names a process, the stop sends it SIGTERM, as `Filesystem` does to all that use a busy mount.
SCRIPT = """#!/bin/sh
case "$1" in
start) setsid sleep 9999 </dev/null >/dev/null 2>&1 & echo $! >/run/sleeper.pid;;
status) grep -qs sleep /proc/$(cat /run/sleeper.pid)/cmdline && test -e /run/sleeper.pid || exit 3;;
stop) if test -e /run/victim; then kill $(cat /run/victim); rm /run/victim; sleep 3; fi
      kill $(cat /run/sleeper.pid); rm -f /run/sleeper.pid;;
esac
"""


@pytest.fixture(scope="module")
def lab() -> LiveLab:
    stack = QuorateStack()
    lab = start_cluster(plan_cluster(stack, NODES, files={"/etc/init.d/sleeper": (SCRIPT, 0o755)}, two_node=False))
    service = primitive("service", "lsb:sleeper", {}, [("monitor", "600s", "20s")])
    stack.configure(
        lab,
        "n1",
        Configuration(properties=cluster_properties(NODES), resources=(fence_device_primitive(NODES), service)),
    )
    stack.wait_until_running(lab, "n1", ["service"])
    return lab


def active_and_standby(lab: LiveLab) -> tuple[str, str]:
    active = lab.run("n1", ["crm_resource", "--locate", "-r", "service", "-Q"]).stdout.split()[0]
    return active, next(node for node in NODES if node != active)


def incident_with(lab: LiveLab, node: str, words: str) -> str:
    def account() -> str:
        return lab.run(node, ["quorate", "explain", "--incident"], check=False).stdout

    until(retrying(lambda: words in account()), f"{node} reports {words!r}")
    return account()


def test_the_exit_of_a_process_is_the_first_line_on_every_node(lab: LiveLab) -> None:
    active, _ = active_and_standby(lab)
    # Events in the first seconds after a start are ignored.
    lab.run(active, ["sh", "-c", "sleep 5; kill -9 $(cat /run/sleeper.pid)"])
    for node in NODES:
        account = incident_with(lab, node, "over after")
        assert account.split("\n\n")[1].splitlines()[0].endswith(f"+0.0 s  a process of service ended on {active}"), (
            account
        )
        # A slow stop gives a range. An unknown time of the failure would add a note.
        assert re.search(r"Unavailable: service for ([\d.]+ to )?[\d.]+ s\n", account), account


def test_a_stop_action_that_signals_quorate_is_named(lab: LiveLab) -> None:
    active, standby = active_and_standby(lab)
    lab.run(active, ["cp", "/run/quorate/supervisor.lock", "/run/victim"])
    lab.run(standby, ["crm_resource", "--move", "-r", "service", "--node", standby])
    account = incident_with(lab, standby, f"{active} is to be stopped")
    assert re.search(r"stopped by a signal, SIGTERM from sleeper \(PID \d+\), during the stop of service", account), (
        account
    )
