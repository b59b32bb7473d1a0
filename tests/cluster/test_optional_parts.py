"""An exception in each optional part of a live manager in turn. `make soak` runs this test."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.host.manager import daemon
from quorate.lab.stacks import QuorateStack
from tests.waiting import until

from .live import LiveLab, plan_cluster, retrying

pytestmark = [pytest.mark.namespaces, pytest.mark.soak]

NODES = ("n1", "n2")
# Appended to the manager's module on the nodes. Each method raises an exception as soon as a file with the name of its
# part exists.
INJECTION = """
import functools, os

def _inject(part, kind, name):
    original = getattr(kind, name)

    def method(*arguments, **keywords):
        if os.path.exists(f"/run/break-{part}"):
            raise RuntimeError(part)
        return original(*arguments, **keywords)

    setattr(kind, name, functools.wraps(original)(method))

from quorate.core.manager.updating import RollingUpdateCoordinator
from quorate.host.alerts.runner import AlertRunner
from quorate.host.manager import own_attributes, recorder
from quorate.host.services.watching import KernelWatch

own_attributes.FIRST_MEASUREMENT_S = own_attributes.MEASUREMENT_INTERVAL_S = 0.5
_inject("updates", RollingUpdateCoordinator, "handle")
_inject("usage", own_attributes.UsageMonitor, "on_measurement")
_inject("recording", recorder._FileRing, "append_events")
_inject("events", KernelWatch, "_dispatch_events")
_inject("alerts", AlertRunner, "perform")
"""
ALERT_AGENT = '#!/bin/sh\necho "$CRM_alert_task $CRM_alert_node $CRM_alert_desc" >>/var/lib/alerts/seen\n'
CONFIGURATION = """\
primitive power stonith:fence_laboratory params pcmk_host_list="n1 n2"
primitive app ocf:heartbeat:anything params binfile=/bin/sleep cmdline_options=9999 pidfile=/run/app.pid op monitor interval=2s
location home app 50: n1
alert log /var/lib/alerts/agent
"""


@pytest.mark.parametrize("part", ["updates", "usage", "recording", "events", "alerts"])
def test_a_fault_disables_only_its_part(part: str) -> None:
    stack = QuorateStack()
    lab = LiveLab(plan_cluster(stack, NODES, token_ms=3000))

    def shell(node: str, command: str, text: str = "") -> str:
        return lab.run(node, ["sh", "-ec", command], input=text, timeout=120).stdout

    def is_named() -> bool:
        shell("n1", "mount -t tmpfs poke /mnt; umount /mnt; quorate alert poke >/dev/null 2>&1 || true")
        return all(
            f'The part "{part}" of n1 is disabled' in " ".join(shell(node, "crm_mon -1V").split()) for node in NODES
        )

    lab.power_on()
    stack.wait_until_online(lab)
    for node in NODES:
        shell(
            node,
            "mkdir -m 1777 /var/lib/alerts; cat >/var/lib/alerts/agent; chmod 755 /var/lib/alerts/agent",
            ALERT_AGENT,
        )
    source = Path(daemon.__file__)
    cache = source.parent / "__pycache__"
    mounts = f"mount --bind /run/daemon.py {source}; test ! -d {cache} || mount -t tmpfs cache {cache}"
    shell("n1", f"cat >/run/daemon.py; {mounts}; quorate reload", source.read_text() + INJECTION)
    shell("n1", "crm -F configure load update -; crm_resource --wait", CONFIGURATION)
    service, managers = shell("n1", "cat /run/app.pid"), lab.pids("n1", *stack.manager_patterns)

    lab.expect_error("n1", f"part-disabled.*{part}|error internal-error|RuntimeError: {part}")
    shell("n1", f"touch /run/break-{part}")
    until(retrying(is_named), "the part in the status of both nodes")
    sender = "n2" if part == "alerts" else "n1"
    until(
        retrying(lambda: f'part-disabled n1 The part "{part}"' in shell(sender, "cat /var/lib/alerts/seen || true")),
        "the alert",
    )

    lab.expect_fencing("n2")
    lab.pause("n2")
    until(lambda: " fenced " in stack.logs(lab, "n1"), "the fencing of n2")
    assert shell("n1", "cat /run/app.pid; kill -0 $(cat /run/app.pid)") == service
    # A child has the manager's command line until it has executed its own program.
    until(lambda: lab.pids("n1", *stack.manager_patterns) == managers, "the same manager, and no other")

    shell("n1", "kill -9 $(cat /run/app.pid)")
    until(retrying(lambda: shell("n1", "cat /run/app.pid || true") not in ("", service)), "the restart of the service")
    shell("n1", f"rm /run/break-{part}; quorate reload")
    until(retrying(lambda: "is disabled" not in shell("n1", "crm_mon -1V")), "a status without the part")
