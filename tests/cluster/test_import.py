"""Migrate a real Corosync and Pacemaker cluster with `quorate import`. A client of its service must notice nothing."""

from __future__ import annotations

import dataclasses
import signal

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack, web_server_files
from quorate.lab.stacks.configuration import WEB_RESOURCES, web_group_configuration
from quorate.lab.stacks.quorate import BIN
from tests.machines.peer_stack import PeerStack
from tests.waiting import until

from .live import LiveLab, retrying
from .web_cluster import interruptions

pytestmark = pytest.mark.namespaces
NODES = ("n1", "n2", "n3")


def change_software(peer: PeerStack, lab: LiveLab, node: str, engine: str) -> None:
    """Do what `quorate import switch` asks systemd to do on a machine that has it."""
    for program in ("pacemakerd",) if engine == "corosync" else ("pacemakerd", "corosync"):
        lab.signal(node, signal.SIGTERM, program)
        until(lambda name=program: not lab.pids(node, name), f"{program} has ended on {node}")  # type: ignore[misc]
    command = f"exec {BIN}/quorate run --config /etc/quorate/quorate.toml >>/var/log/boot-0.log 2>&1"
    lab.run(node, ["sh", "-c", f"setsid sh -c '{command}' </dev/null >/dev/null 2>&1 &"])


@pytest.mark.parametrize("engine", ["heartbeat", "corosync"])
def test_a_service_keeps_running_while_its_cluster_is_imported(engine: str) -> None:
    peer, own = PeerStack(), QuorateStack()
    if problem := peer.missing_prerequisite() or own.missing_prerequisite():
        pytest.skip(problem)
    lab = LiveLab(peer.plan(NODES, observe=[VIRTUAL_IP], files=web_server_files()))
    lab.power_on()
    peer.wait_until_online(lab)
    peer.configure(lab, "n1", web_group_configuration(NODES))
    # A node that stays silent for this long would be fenced.
    lab.run("n1", ["crm_attribute", "-n", "dc-deadtime", "-v", "2s"])
    peer.wait_until_running(lab, "n1", ["power", *WEB_RESOURCES])
    lab.client_start(VIRTUAL_IP)
    started_at = boottime_ns()
    serving = lab.await_answer(started_at, 30).answer
    assert serving is not None

    def step(node: str, *words: str) -> str:
        return lab.run(node, [f"{BIN}/quorate", "import", *words]).stdout

    for node in NODES:
        assert "Written: /etc/quorate/quorate.toml" in step(node, "--engine", engine)
    refused = lab.run("n1", [f"{BIN}/quorate", "import", "switch"], check=False)
    assert refused.returncode == 107 and "`quorate import hold` first" in refused.stderr
    step("n2", "hold")
    # Use our commands from here on.
    lab.plan = dataclasses.replace(lab.plan, environment=own.plan(NODES).environment)
    for node in NODES:
        step(node, "switch")
        change_software(peer, lab, node, engine)
        if node == "n2":  # a majority that has not yet heard from the third node
            own.wait_until_online(lab, ("n1", "n2"))
            lab.run("n1", ["crm_resource", "--wait"])
            assert "UNCLEAN" not in lab.run("n1", ["crm_mon", "-1"]).stdout
    own.wait_until_online(lab)
    until(retrying(lambda: step("n1", "manage")), "what runs is found")
    own.wait_until_running(lab, "n1", ["power", *WEB_RESOURCES])
    assert interruptions(lab, serving, started_at) == []
    assert [event for event in lab.events() if event["event"] == "switch-order"] == []
    lab.run("n1", ["crm", "node", "standby", serving])  # the service is managed again, so it moves
    lab.await_answer(boottime_ns(), 60, [node for node in NODES if node != serving])
    assert lab.overlapping_holdings(VIRTUAL_IP) == []
