"""Run unmodified pcs against a live cluster: fence devices, fencing, properties, resources and constraints.

pcs needs only Pacemaker's commands, at their absolute paths, and their output.
"""

from __future__ import annotations

import dataclasses
import os
import re
import shutil
from collections.abc import Iterator

import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.quorate import BIN
from quorate.tools.invocation import PACEMAKER_DAEMONS
from tests.waiting import until

from .live import LiveLab, plan_cluster, retrying, start_cluster
from .settling import wait_until_idle

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2", "n3")
# pcs asks Pacemaker's daemons for their options. Nodes share /usr with the host, so programs with those names go into
# an overlay.
LAYER = """set -e
mkdir /run/layer; mount -t tmpfs layer /run/layer; mkdir /run/layer/new /run/layer/work
mount -t overlay layer -o lowerdir=/usr/lib,upperdir=/run/layer/new,workdir=/run/layer/work /usr/lib
mkdir -p /usr/lib/pacemaker
for name in {names}; do ln -sf {program} /usr/lib/pacemaker/$name; done
"""


class Pcs:
    """Runs pcs on n1, which is never fenced."""

    def __init__(self, lab: LiveLab, stack: QuorateStack) -> None:
        self.lab = lab
        self.stack = stack

    def __call__(self, *words: str) -> str:
        """Run a command that must succeed, and return its stdout and stderr."""
        result = self.lab.run("n1", ["pcs", *words], check=False, timeout=600)
        output = result.stdout + result.stderr
        assert result.returncode == 0, f"pcs {' '.join(words)}: {result.returncode}\n{output}"
        return output

    def refused(self, *words: str) -> str:
        result = self.lab.run("n1", ["pcs", *words], check=False, timeout=600)
        assert result.returncode == 1, f"pcs {' '.join(words)}: {result.returncode}\n{result.stdout}{result.stderr}"
        assert "Traceback" not in result.stderr, result.stderr
        return result.stderr

    def whole(self) -> None:
        """Power on all nodes and wait until they are online."""
        self.lab.power_on()
        self.stack.wait_until_online(self.lab)

    def runs_on(self, resource: str) -> set[str]:
        return self.stack.running_resources(self.lab, "n1").get(resource, set())


@pytest.fixture(scope="module")
def pcs() -> Pcs:
    stack = QuorateStack()
    program = shutil.which("pcs")
    if program is None:
        pytest.skip("pcs is not installed (apt-get install pcs)")
    plan = plan_cluster(stack, NODES)
    if os.path.realpath(os.path.dirname(program)) != "/usr/sbin":  # There, the added link would point to itself.
        plan = dataclasses.replace(plan, sbin={**plan.sbin, "pcs": program})
    lab = start_cluster(plan)
    lab.run("n1", ["sh", "-c", LAYER.format(names=" ".join(PACEMAKER_DAEMONS), program=f"{BIN}/crm_attribute")])
    return Pcs(lab, stack)


@pytest.fixture(scope="module")
def power(pcs: Pcs) -> Iterator[None]:
    """Create a fence device for all nodes with pcs, and delete it afterwards."""
    output = pcs(
        "stonith",
        "create",
        "power",
        "fence_laboratory",
        "pcmk_host_list=n1 n2 n3",
        "op",
        "monitor",
        "interval=60s",
        "--agent-validation",
    )
    assert output == "", "the agent has nothing to say about parameters that are the cluster's"
    pcs.stack.wait_until_running(pcs.lab, "n1", ["power"])
    yield
    pcs("stonith", "delete", "power")


def test_agents_are_listed_and_described(pcs: Pcs) -> None:
    assert pcs("stonith", "list", "fence_labora") == "fence_laboratory - Power switch of the namespace laboratory\n"
    described = pcs("stonith", "describe", "fence_laboratory")
    # pcs 0.11.5 prints the description behind the name, and later versions below it.
    assert re.search(r"  switch(\n    Description)?: Unix socket of the power switch", described)
    assert re.search(r"  pcmk_host_list[:\n]", described)
    assert "not installed" in pcs.refused("stonith", "create", "other", "fence_of_nobody")
    assert "invalid stonith option 'nonsense'" in pcs.refused(
        "stonith", "create", "other", "fence_laboratory", "nonsense=1"
    )


def test_a_device_is_changed_and_has_levels(pcs: Pcs, power: None) -> None:
    assert "power\t(stonith:fence_laboratory):\t Started" in pcs("stonith")
    pcs("stonith", "update", "power", "pcmk_delay_base=1s")
    pcs("stonith", "op", "add", "power", "monitor", "interval=120s", "--force")
    pcs("stonith", "op", "delete", "power", "monitor", "interval=120s")
    pcs("stonith", "meta", "power", "priority=3")
    shown = pcs("stonith", "config", "power")
    assert "pcmk_delay_base=1s" in shown and "priority=3" in shown and "120s" not in shown
    pcs("stonith", "level", "add", "1", "n3", "power")
    pcs("stonith", "level", "verify")
    assert "Level 1" in pcs("stonith", "level", "config")
    pcs("stonith", "level", "clear")
    assert "Level" not in pcs("stonith", "level", "config")
    pcs("stonith", "disable", "power")
    until(retrying(lambda: not pcs.runs_on("power")), "it is stopped")
    pcs("stonith", "enable", "power")
    pcs("stonith", "refresh", "power")
    pcs.stack.wait_until_running(pcs.lab, "n1", ["power"])


def test_a_node_is_fenced_and_confirmed(pcs: Pcs, power: None) -> None:
    pcs.lab.expect_fencing("n2", "n3")
    since = boottime_ns()
    assert "Node: n3 fenced" in pcs("stonith", "fence", "n3")
    assert pcs.lab.is_fenced("n3", since), "the power switch has done it when pcs says so"
    assert "Node: n2 fenced" in pcs("stonith", "fence", "n2", "--off")
    assert pcs.lab.is_fenced("n2", since) and not pcs.lab.is_on("n2")
    history = pcs("stonith", "history")
    assert "reboot of n3 successful" in history and "off of n2 successful" in history
    assert "1 event found" in pcs("stonith", "history", "show", "n3")
    assert "unable to fence 'nowhere'" in pcs.refused("stonith", "fence", "nowhere")
    assert "Node: n2 confirmed fenced" in pcs("stonith", "confirm", "n2", "--force")
    assert "gather fencing-history from all nodes" in pcs("stonith", "history", "update")
    pcs("stonith", "history", "cleanup")
    until(retrying(lambda: "0 events found" in pcs("stonith", "history")), "the history is empty")
    pcs.whole()


def test_properties_resources_and_constraints(pcs: Pcs, power: None) -> None:
    pcs("property", "set", "stonith-action=off", "no-quorum-policy=freeze")
    assert re.search("no-quorum-policy(=|: )freeze", pcs("property", "config"))
    assert "no-quorum-policy" in pcs.refused("property", "set", "no-quorum-policy=bogus")
    pcs("property", "unset", "no-quorum-policy")
    pcs("resource", "create", "many", "ocf:heartbeat:Dummy", "clone", "interleave=true")
    pcs(
        "resource",
        "create",
        "d",
        "ocf:heartbeat:Dummy",
        "op",
        "monitor",
        "interval=10s",
        "meta",
        "resource-stickiness=10",
    )
    pcs("constraint", "location", "d", "rule", "score=-INFINITY", "#uname", "eq", "n1")
    pcs("constraint", "order", "start", "many-clone", "then", "start", "d")
    pcs("constraint", "colocation", "add", "d", "with", "many-clone")
    shown = pcs("constraint", "config")
    assert "#uname eq n1" in shown and "many-clone" in shown
    wait_until_idle(pcs.stack, pcs.lab)
    home = until(retrying(lambda: pcs.runs_on("d") & {"n2", "n3"}), "d runs where the rule lets it")
    (other,) = {"n2", "n3"} - home
    pcs("resource", "move", "d", other)
    until(retrying(lambda: pcs.runs_on("d") == {other}), "it has moved")
    pcs("resource", "delete", "d")
    pcs("resource", "delete", "many")
    assert "many" not in pcs("resource")
