"""Exhaust the space and inodes of a node's /run, a tmpfs of the lab, and keep taking whatever becomes free."""

from __future__ import annotations

import pytest

from quorate.lab.stacks import QuorateStack
from tests.messages import has_message
from tests.waiting import until

from .live import LiveLab, plan_cluster, retrying

pytestmark = pytest.mark.namespaces

# This agent keeps its state outside /run, and logs a line at the end of each action, as many stock agents do.
AGENT = """#!/bin/sh
. ${OCF_ROOT}/lib/heartbeat/ocf-shellfuncs
echo $1 >>/tmp/actions
case $1 in
meta-data) echo '<resource-agent name="logger"><version>1.0</version><parameters/><actions/></resource-agent>'; exit;;
start) touch /tmp/started;;
stop) rm -f /tmp/started;;
monitor) [ -e /tmp/started ] || exit 7;;
esac
ocf_log info "$(printf %5000s done)"
"""
PROGRAM = "/usr/lib/ocf/resource.d/test/logger"
FILL = "cat /dev/zero >>/run/flood; i=0; while true >/run/flood.$$.$n.$i; do i=$((i + 1)); done"
FLOOD = f"n=0; while [ ! -e /tmp/enough ]; do n=$((n + 1)); {FILL}; sleep 0.05; done"


def test_a_full_run_directory_fails_no_action() -> None:
    stack = QuorateStack()
    lab = LiveLab(plan_cluster(stack, ("n1", "n2"), two_node=False))

    def shell(command: str, node: str = "n1") -> str:
        return lab.run(node, ["sh", "-c", command]).stdout

    def await_actions(action: str, more: int) -> None:
        wanted = shell("cat /tmp/actions").split().count(action) + more
        until(
            retrying(lambda: is_healthy() and shell("cat /tmp/actions").split().count(action) >= wanted),
            f"{more} more of {action}",
        )

    def is_healthy() -> bool:
        status = shell("crm_mon -1 -f", "n2")
        assert "Failed" not in status and "fail-count" not in status, status
        return True

    lab.power_on()
    stack.wait_until_online(lab)
    for node in ("n1", "n2"):
        shell(f"mount -t tmpfs tmpfs /usr/lib/ocf/resource.d && mkdir {PROGRAM.rpartition('/')[0]}", node)
        lab.run(node, ["sh", "-c", f'printf %s "$0" >{PROGRAM}; chmod 755 {PROGRAM}', AGENT])
    shell("crm configure property stonith-enabled=false")
    lines = "primitive job ocf:test:logger op monitor interval=1s\nlocation home job inf: n1"
    shell(f"echo '{lines}' | crm -F configure load update -")
    stack.wait_until_running(lab, "n1", ["job"])

    shell(
        f"mount -o remount,size=8m,nr_inodes=500 /run && {{ n=0; {FILL}; }} 2>/dev/null; setsid sh -c '{FLOOD}' >/dev/null 2>&1 &"
    )
    await_actions("monitor", 3)
    shell("crm resource stop job && crm_resource --wait && test ! -e /tmp/started")
    shell("crm resource start job && crm_resource --wait && test -e /tmp/started")
    until(
        retrying(
            lambda: has_message(
                shell("crm status", "n2"), "manager.run-directory-full", directory="/run/quorate", node="n1"
            )
        ),
        "the other node warns",
    )
    until(lambda: "run-directory-full" in stack.logs(lab, "n1"), "the log warns")
    assert has_message(
        " ".join(lab.run("n1", ["quorate", "doctor"], check=False).stdout.split()),
        "doctor.run-directory-full",
        directory="/run/quorate",
    )

    starts = shell("cat /tmp/actions").split().count("start")
    shell("kill -9 $(od -An -tu4 -j16 -N4 /run/quorate/manager.stamp)")
    until(lambda: stack.logs(lab, "n1").count("manager notice started") == 2, "a new manager runs")
    await_actions("monitor", 3)
    assert shell("cat /tmp/actions").split().count("start") == starts
    assert "internal-error" not in stack.logs(lab, "n1") and "storage-failed" not in stack.logs(lab, "n1")
