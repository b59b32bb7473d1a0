"""Test alert agents on live nodes: which node calls them, with which environment, and what a killed manager loses.

With `QUORATE_PEER_FACTS=1` the same agent also runs under Corosync and Pacemaker, where they are installed. That shows
which node Pacemaker uses to send each event.
"""

from __future__ import annotations

import os
import signal
import subprocess
import time
import uuid

import pytest

from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.configuration import Configuration, cluster_properties, fence_device_primitive, primitive
from quorate.lab.stacks.stack import ClusterStack
from tests.machines.peer_stack import PeerStack
from tests.waiting import until

from .live import SHORT_TOKEN_MS, plan_cluster, retrying, start_cluster
from .settling import wait_until_idle

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2", "n3")
AGENT = "/etc/alert"
OUT = "/var/log/alerts"
SCRIPT = f"""#!/bin/sh
umask 0
printf '%s\\n' "$(env | grep -E '^(CRM_alert_|QUORATE_alert_|mine=)' | tr '\\n' '\\037')" >> {OUT}/calls
"""
SLOW = SCRIPT.replace("umask 0\n", "umask 0\nsleep 0.4\n")
STACKS: list[type[ClusterStack]] = [QuorateStack, *([PeerStack] if os.environ.get("QUORATE_PEER_FACTS") else [])]


def alerts(path: str, more: str = "") -> str:
    return (
        f'<alerts><alert id="a" path="{path}">{more}<instance_attributes id="a-i"><nvpair id="a-m" name="mine" value="v1"/>'
        '</instance_attributes><recipient id="a-r" value="one"/></alert></alerts>'
    )


ATTRIBUTES = (
    "<select><select_attributes/><select_nodes/><select_fencing/><select_resources/></select>"
    '<meta_attributes id="a-t"><nvpair id="a-f" name="timestamp-format" value="%s.%06N"/></meta_attributes>'
)


class Told:
    """A cluster whose nodes record every call of their alert agents."""

    def __init__(self, stack: ClusterStack) -> None:
        self.stack = stack
        files = {AGENT: (SCRIPT, 0o755), f"{AGENT}-slow": (SLOW, 0o755)}
        self.lab = start_cluster(plan_cluster(stack, NODES, files=files, token_ms=SHORT_TOKEN_MS))
        for node in NODES:
            self.lab.run(node, ["sh", "-c", f"mkdir -p {OUT} && touch {OUT}/calls && chmod 777 {OUT} {OUT}/calls"])
        dummy = primitive("d", "ocf:heartbeat:Dummy", {"state": "/run/d.state"}, [("monitor", "1s", "20s")])
        stack.configure(
            self.lab,
            "n1",
            Configuration(
                properties=cluster_properties(NODES) | {"stonith-action": "reboot"},
                resources=(fence_device_primitive(NODES), dummy),
                constraints=('<rsc_location id="l" rsc="d" node="n3" score="100"/>',),
            ),
        )
        stack.wait_until_running(self.lab, "n1", ["power", "d"])
        self.use(AGENT)

    def use(self, path: str) -> None:
        command = [
            "cibadmin",
            "--modify",
            "--allow-create",
            "--xml-text",
            f"<configuration>{alerts(path, ATTRIBUTES)}</configuration>",
        ]
        self.lab.run("n1", command)
        wait_until_idle(self.stack, self.lab)

    def drain(self) -> None:
        """Wait until the cluster is idle and its alerts are delivered. A node delivers them in order."""
        wait_until_idle(self.stack, self.lab)
        marker = str(uuid.uuid4())
        for node in NODES:
            until(retrying(lambda node=node: self.are_links_up(node)), f"{node} has reported its links as up")
            self.lab.run(node, ["quorate", "alert", marker])
        for node in NODES:
            self.await_alert(node, "test", desc=marker)

    def are_links_up(self, node: str) -> bool:
        states = {
            (call["CRM_alert_node"], call["QUORATE_alert_link"]): call["CRM_alert_task"]
            for call in self.of(node, "link")
            if call["CRM_alert_task"] in ("up", "down")
        }
        return "down" not in states.values()

    def calls(self, node: str) -> list[dict[str, str]]:
        calls = []
        for line in self.lab.read(node, f"{OUT}/calls").split("\n")[:-1]:
            calls.append(dict(part.split("=", 1) for part in line.split("\x1f") if "=" in part))
        return calls

    def of(self, teller: str, kind: str, /, **wanted: str) -> list[dict[str, str]]:
        names = {f"CRM_alert_{name}": value for name, value in wanted.items()}
        return [
            call
            for call in self.calls(teller)
            if call["CRM_alert_kind"] == kind and all(call.get(name) == value for name, value in names.items())
        ]

    def await_alert(self, teller: str, kind: str, /, **wanted: str) -> dict[str, str]:
        return until(lambda: self.of(teller, kind, **wanted), f"{teller} is told of {kind} {wanted}")[-1]


@pytest.fixture(scope="module", params=STACKS, ids=lambda stack: stack.name)
def told(request: pytest.FixtureRequest) -> Told:
    return Told(request.param())


def test_each_event_is_told_by_the_nodes_that_pacemaker_lets_tell_it(told: Told) -> None:
    lab = told.lab
    lab.run("n3", ["rm", "/run/d.state"])
    failure = told.await_alert("n3", "resource", task="monitor", desc="not running")
    expected = {
        "CRM_alert_node": "n3",
        "CRM_alert_rsc": "d",
        "CRM_alert_interval": "1000",
        "CRM_alert_rc": "7",
        "CRM_alert_target_rc": "0",
        "CRM_alert_status": "0",
        "CRM_alert_recipient": "one",
        "mine": "v1",
    }
    assert {name: failure.get(name) for name in expected} == expected
    assert failure["CRM_alert_timestamp"].startswith(failure["CRM_alert_timestamp_epoch"] + ".")
    assert abs(int(failure["CRM_alert_timestamp_epoch"]) - time.time()) < 60
    told.await_alert("n3", "resource", task="start", rsc="d")
    lab.run("n2", ["attrd_updater", "-n", "marked", "-U", "7"])
    until(lambda: any(told.of(node, "attribute", attribute_name="marked") for node in NODES), "it is told")
    time.sleep(2)  # long enough for a duplicate from another node to arrive
    marked = [call for node in NODES for call in told.of(node, "attribute", attribute_name="marked")]
    assert [(c["CRM_alert_node"], c["CRM_alert_attribute_value"]) for c in marked] == [("n2", "7")], (
        "once in the cluster"
    )
    lab.power_off("n3")
    for node in ("n1", "n2"):
        lost = told.await_alert(node, "node", node="n3", desc="lost")
        assert lost["CRM_alert_nodeid"] == "3"
        fenced = told.await_alert(node, "fencing", node="n3", rc="0")
        assert fenced["CRM_alert_task"] == "st_notify_fence"
        assert (
            fenced["CRM_alert_desc"].startswith("Operation reboot of n3 by n")
            and ": OK (ref=" in fenced["CRM_alert_desc"]
        )
    until(lambda: any(told.of(node, "resource", task="start", rsc="d") for node in ("n1", "n2")), "d is taken over")
    starts = [node for node in ("n1", "n2") if told.of(node, "resource", task="start", rsc="d")]
    assert len(starts) == 1, "the executing node tells"
    lab.power_on("n3")
    told.stack.wait_until_online(lab)
    for node in ("n1", "n2"):
        told.await_alert(node, "node", node="n3", desc="member")


def test_a_reload_sends_no_alert(told: Told) -> None:
    """`crm_mon` also shows the service as running throughout the reload."""
    if not isinstance(told.stack, QuorateStack):
        pytest.skip("only the project's own stack can be reloaded")
    lab = told.lab
    until(retrying(lambda: told.stack.running_resources(lab, "n1").get("d") == {"n3"}), "d is at home")
    told.drain()
    before = {node: len(told.calls(node)) for node in NODES}
    with lab.popen("n3", ["timeout", "900", "quorate", "reload"], stdin=subprocess.DEVNULL) as reload:
        samples = []
        while reload.poll() is None:
            shown = told.stack.status(lab, "n1").find(".//resource[@id='d']")
            assert shown is not None
            samples.append((shown.get("active"), [node.get("name") for node in shown.findall("node")]))
    assert reload.returncode == 0
    assert samples and all(sample == ("true", ["n3"]) for sample in samples), samples
    time.sleep(6)  # an offline node would have caused an alert by now
    told.drain()
    for node, number in before.items():
        assert [call for call in told.calls(node)[number:] if call["CRM_alert_kind"] != "test"] == [], node


def has_no_gap(told: Told, node: str) -> bool:
    numbers = {int(call["CRM_alert_node_sequence"]) for call in told.calls(node)}
    return numbers == set(range(min(numbers), max(numbers) + 1))


def test_a_manager_killed_in_the_middle_loses_no_alert(told: Told) -> None:
    if not isinstance(told.stack, QuorateStack):
        pytest.skip("only the project's own stack promises this")
    lab = told.lab
    told.use(f"{AGENT}-slow")
    victim, others = "n3", ["n1", "n2"]
    until(retrying(lambda: told.stack.running_resources(lab, "n1").get("d") == {victim}), "d is at home")
    members = len(told.of(others[0], "node"))

    def count_failures() -> int:
        """Count each alert once. The next manager repeats the one whose agent was running."""
        return len({call["CRM_alert_node_sequence"] for call in told.of(victim, "resource", desc="not running")})

    for _ in range(3):
        before = count_failures()
        lab.run(victim, ["rm", "/run/d.state"])
        until(lambda before=before: count_failures() > before, "it has failed")
        lab.signal(victim, signal.SIGKILL, *told.stack.manager_patterns)  # the next manager sends the pending alerts
        until(retrying(lambda: lab.run(victim, ["test", "-e", "/run/d.state"])), "d is started again")
        wait_until_idle(told.stack, lab)
        until(retrying(lambda: told.stack.running_resources(lab, others[0]).get("d") == {victim}), "d runs")

    # A fencing in an earlier test, or a stall of this machine, has caused alerts about other links too.
    def alert_count(task):
        return sum(call["QUORATE_alert_link"] == "net1" for call in told.of(others[0], "link", task=task))

    for task, change_link in (("down", lab.cut), ("up", lab.heal)):
        before = alert_count(task)
        change_link(others[0], "net1")
        until(lambda task=task, before=before: alert_count(task) > before, f"net1 is reported {task}")
    for node in NODES:
        until(lambda node=node: has_no_gap(told, node), f"{node} has told each one")  # type: ignore[misc]
    assert len(told.of(others[0], "node")) == members, "the node itself was never away"
