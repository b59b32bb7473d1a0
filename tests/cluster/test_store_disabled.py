"""Inject exceptions into the store of a live node.

`make soak ONLY=files PART='store*'` runs this test. The quick ones are in tests/unit/store/core/test_disabled.py.
"""

from __future__ import annotations

import shlex
import sys

import pytest

from tests.cluster.store_helpers import Nodes, two_nodes
from tests.waiting import until

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]

# This runs quorate with methods that raise while a file of their name exists.
FAULTY = """
import os, runpy
from quorate.store.core.machine import Store
from quorate.store.core.table import KeyTable
from quorate.store.service import StoreService

def inject(owner, name):
    original = getattr(owner, name)
    def faulty(*arguments):
        if os.path.exists(f"/run/fail-{name}"):
            raise ZeroDivisionError("injected")
        return original(*arguments)
    setattr(owner, name, faulty)

inject(KeyTable, "apply"), inject(Store, "handle"), inject(StoreService, "_report_holdings")
runpy.run_module("quorate.cli.main", run_name="__main__")
"""
# Both jobs ignore SIGTERM, so they hold their lock until SIGKILL.
COMMAND = "quorate claim command -- sh -c 'trap \"\" TERM; exec flock /run/command.lock sleep 600'"
BLOCK = """
import fcntl, signal, time
from quorate import claims
signal.signal(signal.SIGTERM, signal.SIG_IGN)
with claims.claim("block") as held:
    lock = open("/run/block.lock", "w")
    fcntl.flock(lock, fcntl.LOCK_EX)
    time.sleep(600)
"""
ALERT = "printf '#!/bin/sh\\necho $CRM_alert_task $CRM_alert_desc >>/tmp/alerts\\n' >/etc/quorate/alert; chmod 755 /etc/quorate/alert"
STORE_PID = "for p in /proc/[0-9]*; do if grep -sqx quorate-store $p/comm; then echo ${p#/proc/}; fi; done"


@pytest.fixture
def nodes() -> Nodes:
    return two_nodes()


def shell(nodes: Nodes, node: str, script: str) -> str:
    code, output = nodes.on(node, "sh", "-c", script)
    assert code == 0, output
    return output


def start(nodes: Nodes, command: str) -> None:
    shell(nodes, "n1", f"setsid {command} </dev/null >>/var/log/started.log 2>&1 &")


def wait_for(nodes: Nodes, node: str, script: str, text: str) -> None:
    def output() -> str:
        return nodes.on(node, "sh", "-c", script)[1]

    until(lambda: text in output(), lambda: (text, output(), shell(nodes, "n1", "tail -40 /var/log/started.log")))


def is_running(nodes: Nodes, job: str) -> bool:
    return nodes.on("n1", "flock", "--nonblock", f"/run/{job}.lock", "true")[0] != 0


def inject(nodes: Nodes, method: str) -> None:
    nodes.live.expect_error("n1", "ZeroDivisionError")
    shell(nodes, "n1", f"touch /run/fail-{method}")
    shell(nodes, "n2", f"quorate claim {method} --wait 30")
    for node in ("n1", "n2"):
        wait_for(nodes, node, "crm_mon -1V", "The store of n1 has failed with ZeroDivisionError")
        assert "quorate reload" in shell(nodes, node, "crm_mon -1V")
    assert "disabled" in nodes.on("n1", "quorate", "store", "status")[1]


def test_an_exception_disables_the_store_and_nothing_else(nodes: Nodes) -> None:
    shell(nodes, "n1", "quorate stop")
    start(nodes, shlex.join([sys.executable, "-c", FAULTY, "run", "--config", "/etc/quorate/quorate.toml"]))
    wait_for(nodes, "n1", "quorate store status", "works on n1 and n2")
    shell(nodes, "n1", f"{ALERT}; crm -F configure alert file /etc/quorate/alert")
    shell(nodes, "n1", "crm -F configure primitive service ocf:pacemaker:Dummy params state=/run/service.state")
    shell(nodes, "n1", "crm -F configure location here service inf: n1")
    wait_for(nodes, "n1", "crm_resource --locate -r service", "running on: n1")
    started = shell(nodes, "n1", "stat -c %y /run/service.state")
    shell(nodes, "n1", "quorate claim plain")
    start(nodes, COMMAND)
    start(nodes, shlex.join([sys.executable, "-c", BLOCK]))
    until(lambda: is_running(nodes, "command") and is_running(nodes, "block"), "both jobs run")

    inject(nodes, "apply")
    for job in ("command", "block"):
        shell(nodes, "n2", f"quorate claim {job} --wait 60")
        assert not is_running(nodes, job)
    assert nodes.on("n2", "quorate", "claim", "plain") == (1, "n1 has the claim plain\n")
    shell(nodes, "n1", "quorate claim plain --release")
    shell(nodes, "n2", "quorate claim plain")
    wait_for(nodes, "n1", "cat /tmp/alerts", "part-disabled The store of n1 has failed")

    shell(nodes, "n1", f"rm /run/fail-*; kill $({STORE_PID})")
    wait_for(nodes, "n1", "quorate store status", "works on n1 and n2")
    wait_for(nodes, "n2", "crm_mon -1V | grep -c 'store of n1'", "0")
    inject(nodes, "_report_holdings")
    shell(nodes, "n1", f"rm /run/fail-*; kill $({STORE_PID})")
    wait_for(nodes, "n1", "quorate store status", "works on n1 and n2")
    wait_for(nodes, "n2", "crm_mon -1V | grep -c 'store of n1'", "0")
    inject(nodes, "handle")

    stand_in = shell(nodes, "n1", STORE_PID)
    nodes.lab("off", "n2")
    wait_for(nodes, "n1", "crm_mon -1V", "OFFLINE: [ n2 ]")
    assert "n2" in shell(nodes, "n1", "stonith_admin --history n2")
    assert shell(nodes, "n1", STORE_PID) == stand_in
    assert "running on: n1" in shell(nodes, "n1", "crm_resource --locate -r service")
    assert shell(nodes, "n1", "stat -c %y /run/service.state") == started

    nodes.lab("on", "n2")
    shell(nodes, "n1", "quorate reload")
    for node in ("n1", "n2"):
        wait_for(nodes, node, "quorate store status", "works on " + ("n1 and n2" if node == "n1" else "n2 and n1"))
    assert len({shell(nodes, node, "quorate store status | tail -1") for node in ("n1", "n2")}) == 1
    assert nodes.on("n1", "quorate", "claim", "handle", "--show")[0] == 1
